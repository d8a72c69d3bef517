"""Runs one attempt of a task, in a thread of a worker.

| the record                           | the job                                           |
| ------------------------------------ | ------------------------------------------------- |
| names a task that returns            | is finished                                       |
| names a task that raises             | is retried, and finally a dead letter             |
| names what cannot be imported        | likewise, because a newer worker may have it      |
| is malformed, or names anything else | is a dead letter at once                          |
"""

from __future__ import annotations

import os
import socket
from dataclasses import dataclass
from traceback import format_exception
from typing import Final

from django.db import close_old_connections
from django.utils import timezone

from ottla.client.worker.job import Job, chosen_outcome
from ottla.django.framework import BaseTaskBackend, InvalidTask, base, signals
from ottla.django.records import TaskRecord, decode, import_task
from ottla.v1.share_groups_pb2 import Acknowledgement

UNKNOWN_WORKER: Final = "unknown"
"""Stands for the worker of an earlier attempt. Django counts attempts by their workers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OttlaTaskContext(base.TaskContext):
    """The first argument of a task with ``takes_context=True``."""

    job: Job
    """Has ``retry``, ``reject`` and ``is_last_attempt``."""


def result_of(task: base.Task, record: TaskRecord, alias: str) -> base.TaskResult:
    """Return Django's description of a task that is ready to run."""
    return base.TaskResult(
        task=task,
        id=record.id,
        status=base.TaskResultStatus.READY,
        enqueued_at=record.enqueued_at,
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=record.args,
        kwargs=record.kwargs,
        backend=alias,
        errors=[],
        worker_ids=[],
    )


def run_task(backend: BaseTaskBackend, queue_name: str, value: bytes | None, job: Job) -> None:
    """The function of a worker, once the first two arguments are bound."""
    try:
        record = decode(value or b"")
    except (ValueError, RecursionError) as error:
        job.reject(f"the record is not a Django task: {error}")
    try:
        task = import_task(record.task).using(
            backend=backend.alias, queue_name=queue_name, run_after=record.run_after
        )
    except InvalidTask as error:
        job.reject(str(error))
    close_old_connections()  # as Django does before and after each request
    try:
        _attempt(type(backend), result_of(task, record, backend.alias), job)
    finally:
        close_old_connections()


def _attempt(sender: type, result: base.TaskResult, job: Job) -> None:
    """A receiver's error is only logged, because it must not repeat a task that has succeeded."""
    task, now = result.task, timezone.now()
    result.worker_ids.extend([UNKNOWN_WORKER] * (job.attempt - 1))
    result.worker_ids.append(f"{socket.gethostname()[:55]}:{os.getpid()}")
    update_result(
        result, status=base.TaskResultStatus.RUNNING, started_at=now, last_attempted_at=now
    )
    signals.task_started.send_robust(sender, task_result=result)
    context = [OttlaTaskContext(task_result=result, job=job)] if task.takes_context else []
    try:
        update_result(result, _return_value=task.call(*context, *result.args, **result.kwargs))
    except BaseException as error:
        if not _is_postponed(job):
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            traceback = "".join(format_exception(error))
            result.errors.append(base.TaskError(exception_class_path=path, traceback=traceback))
            _finish(sender, result, base.TaskResultStatus.FAILED)  # receivers log the exception
            raise
    status = base.TaskResultStatus.READY if _is_postponed(job) else base.TaskResultStatus.SUCCESSFUL
    _finish(sender, result, status)


def _is_postponed(job: Job) -> bool:
    """Whether the task asked for a retry and gets one, which is not an error to report."""
    outcome = chosen_outcome(job)
    asked = outcome is not None and outcome.type == Acknowledgement.RELEASE
    return asked and not job.is_last_attempt


def _finish(sender: type, result: base.TaskResult, status: base.TaskResultStatus) -> None:
    update_result(result, status=status, finished_at=timezone.now())
    signals.task_finished.send_robust(sender, task_result=result)


def update_result(result: base.TaskResult, **values: object) -> None:
    """A result is frozen for applications, and Django's own backends change it this way."""
    for name, value in values.items():
        object.__setattr__(result, name, value)
