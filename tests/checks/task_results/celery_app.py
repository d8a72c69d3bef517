"""Plays workflows with Celery, with the settings of the manual's first example."""

import os
import time

import celery
import msgspec
from celery import signals
from celery.exceptions import Ignore, Reject, Retry

import ottla.celery  # noqa: F401 -- registers ottla://
from tests.checks.task_results import record
from tests.checks.task_results.judge import Result
from tests.checks.task_results.plans import POSTPONED, UNATTENDED, Chain, Group, Step
from tests.checks.task_results.record import PlannedError, is_first, note

HOUR_S = 3600
_OVERRUN_S = 40

app = celery.Celery("judged", broker=os.environ["URL"], backend=os.environ["URL"])
app.conf.update(
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    broker_transport_options={"socket_timeout": 20, "priority_steps": [0]},
    worker_lost_wait=0.5,
    worker_proc_alive_timeout=60,
)
signals.task_postrun.connect(record.end)


@signals.after_task_publish.connect
def _note_sent(body, **_):
    if "step" in body[1]:
        note(body[1]["step"]["id"], "sent")


def _run(task, *received, step, prefix=""):
    step = msgspec.convert(step, Step)
    record.begin(step, received)
    try:
        _misbehave(task, step)
        _extend(task, step)
    except Ignore, Retry:
        raise
    except Exception as error:
        is_requeued = isinstance(error, Reject) and error.requeue
        note(step.id, "faltered" if is_requeued else "raised", type(error).__name__)
        raise
    value = record.finish(step, received)
    return prefix + value if prefix else value


def _misbehave(task, step):  # noqa: C901 -- one case per end
    match step.end:
        case "raises" | "raises unacknowledged" | "has a dying errback":
            raise PlannedError(step.id)
        case "retries" if not task.request.retries:
            raise task.retry(countdown=0.2)
        case "retries in vain":
            raise task.retry(countdown=0, max_retries=1, exc=PlannedError(step.id))
        case "is cancelled retrying":
            raise task.retry(countdown=HOUR_S)
        case "is rejected" | "is discarded" | "is resent" if not record.is_mended(step):
            raise Reject(step.id, requeue=False)
        case "is requeued once" if is_first(step.id):
            raise Reject(step.id, requeue=True)
        case "is always requeued" | "is dead with a dying errback":
            raise Reject(step.id, requeue=True)
        case "is killed once" if is_first(step.id):
            record.die(step.id)
        case "is always killed" | "is lost":
            record.die(step.id)
        case "is acknowledged early" if record.FAULTS.exists():
            time.sleep(0.3)
            record.die(step.id, "worker")
        case "is terminated" | "exceeds soft limit" | "exceeds hard limit":
            time.sleep(_OVERRUN_S)


def _extend(task, step):
    if step.end == "is replaced":
        task.replace(_canvas(step.inner, has_ids=False))
    elif step.inner:
        added = _canvas(step.inner, has_ids=False).clone(kwargs={"prefix": record.ADDED})
        if step.end == "adds and dies" and record.FAULTS.exists() and is_first(step.id):
            task.add_to_chord(added, lazy=True)
            record.die(step.id)
        task.add_to_chord(added)


_VARIANTS = {
    "returns": {},
    "is tracked": {"track_started": True},
    "is acknowledged early": {"acks_late": False},
    "is lost": {"reject_on_worker_lost": False},
    "raises unacknowledged": {"acks_on_failure_or_timeout": False},
    "exceeds soft limit": {"soft_time_limit": 1},
    "exceeds hard limit": {"time_limit": 1},
}
for _name, _options in _VARIANTS.items():
    app.task(_run, name=_name, bind=True, **_options)


@app.task(name="task")
def _errback(*, owner, dies):
    note(owner, "errback")


@app.task(name="inline")
def _inline_errback(request, error, traceback, owner, dies):
    if dies and record.FAULTS.exists() and is_first(f"errback of {owner}"):
        record.die(owner)
    note(owner, "errback")


def _canvas(node, *, has_ids):
    if isinstance(node, Step):
        signature = _signature(node, has_ids=has_ids)
    elif isinstance(node, Chain | Group):
        parts = [_canvas(each, has_ids=has_ids) for each in node.parts]
        return (celery.chain if isinstance(node, Chain) else celery.group)(*parts)
    else:
        header = [_canvas(each, has_ids=has_ids) for each in node.parts]
        signature = celery.chord(header, _canvas(node.body, has_ids=has_ids))
    if node.errback:
        is_task = node.errback == "task"
        keywords = {"owner": node.id, "dies": getattr(node, "end", "").endswith("dying errback")}
        signature.link_error(app.signature(node.errback, (), keywords, immutable=is_task))
    return signature


def _signature(step, *, has_ids):
    options = {"task_id": step.id} if has_ids else {}
    if step.end in UNATTENDED:
        options["queue"] = UNATTENDED[step.end]
    if step.end in POSTPONED:
        options["countdown"] = HOUR_S
    if step.end == "expires":
        options |= {"countdown": 0.3, "expires": 0.1}
    name = step.end if step.end in {*_VARIANTS, "is unknown"} else "returns"
    return app.signature(name, (), {"step": msgspec.to_builtins(step)}, **options)


def send(workflow):
    _canvas(workflow, has_ids=True).apply_async()


def read(name):
    result = app.AsyncResult(name)
    if not result.ready():
        return Result(result.state)
    value = result.get(timeout=30, propagate=False)
    if result.successful():
        return Result(result.state, record.short(value))
    return Result(result.state, errors=(type(value).__name__,))


def work(name, queues, processes):
    options = ["-n", name, "-Q", queues, "-c", processes, "-l", "info", "--without-gossip"]
    app.worker_main(["worker", *options])
