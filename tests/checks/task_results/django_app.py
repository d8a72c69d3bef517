"""Plays tasks with Django. Those of the backend ``risky`` have a time limit, or kill its worker."""

import asyncio
import os
import time
from datetime import timedelta

import django
import msgspec
from django.conf import settings
from django.core.management import call_command
from django.utils import timezone

from tests.checks.task_results import record
from tests.checks.task_results.judge import Result
from tests.checks.task_results.plans import POSTPONED, UNATTENDED, Step
from tests.checks.task_results.record import PlannedError, is_first, note

_KILLERS = ("is killed once", "is always killed", "always dies late")
_SLOW = ("exceeds soft limit", "exceeds hard limit")
_LIMIT_S = 1


def _backend(queues, **options):
    options |= {"bootstrap_servers": os.environ["BOOTSTRAP"], "store_results": True}
    options["queue_prefix"] = "django."
    return {"BACKEND": "ottla.django.OttlaBackend", "QUEUES": queues, "OPTIONS": options}


settings.configure(
    INSTALLED_APPS=["ottla.django"],
    TASKS={
        "default": _backend(["default", *set(UNATTENDED.values())]),
        "risky": _backend(["risky"], time_limit_ms=1000 * _LIMIT_S),
    },
)
django.setup()

from ottla.django.framework import base, signals, task_backends  # noqa: E402 -- needs the settings

signals.task_finished.connect(record.end)
_ids = {}


@base.task(takes_context=True)
def run(context, step):
    step = msgspec.convert(step, Step)
    record.begin(step)
    try:
        _misbehave(context.job, step)
    except BaseException as error:
        note(step.id, "faltered", type(error).__name__)
        raise
    return record.finish(step)


@base.task
async def run_async(step):
    step = msgspec.convert(step, Step)
    note(step.id, "started", [])
    return await asyncio.to_thread(record.finish, step)


@base.task
def unknown(step):
    """Workers do not have it."""


def _misbehave(job, step):  # noqa: C901 -- one case per end
    match step.end:
        case "raises":
            raise PlannedError(step.id)
        case "raises once" if is_first(step.id):
            raise PlannedError(step.id)
        case "retries" if is_first(step.id):
            job.retry(after=0.2)
        case "retries in vain":
            job.retry(after=0)
        case "is cancelled retrying":
            job.retry(after=timedelta(hours=1))
        case "is rejected" | "is discarded" | "is resent" if not record.is_mended(step):
            job.reject(step.id)
        case "is killed once" if is_first(step.id):
            record.die(step.id)
        case "is always killed":
            record.die(step.id)
        case "exceeds soft limit":
            for _ in range(1000):
                time.sleep(0.05)
        case "exceeds hard limit":  # The worker abandons it.
            time.sleep(3600)


def send(step):
    task = {"is async": run_async, "is unknown": unknown}.get(step.end, run)
    if step.end in _KILLERS + _SLOW:
        task = task.using(backend="risky", queue_name="risky")
    if step.end in UNATTENDED:
        task = task.using(queue_name=UNATTENDED[step.end])
    if step.end in POSTPONED:
        task = task.using(run_after=timezone.now() + timedelta(hours=1))
    result = task.enqueue(step=msgspec.to_builtins(step))
    _ids[step.id] = result.backend, result.id
    note(step.id, "sent")


def read(name):
    alias, result_id = _ids[name]
    result = task_backends[alias].get_result(result_id)
    errors = tuple(each.exception_class.__name__ for each in result.errors)
    if result.status == "SUCCESSFUL":
        return Result("SUCCESS", record.short(result.return_value), errors)
    return Result("FAILURE" if result.is_finished else str(result.status), errors=errors)


def work(alias, queues, slots):
    del globals()["unknown"]
    call_command("ottla_worker", *queues.split(","), backend=alias, slots=int(slots))
