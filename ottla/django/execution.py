"""Runs one attempt of a task, in a thread of a worker.

| the record                           | the job                                           |
| ------------------------------------ | ------------------------------------------------- |
| names a task that returns            | is finished                                       |
| names a task that raises             | is retried, and finally a dead letter             |
| names what cannot be imported        | likewise, because a newer worker may have it      |
| is malformed, or names anything else | is a dead letter at once                          |
| repeats a task; see ``outbox``       | is finished without running                       |

Signals report the status of an attempt. The stored status is that of the task, so it is ``READY``
after a failure that is retried. An attempt waits for unavailable results, outside its time limit.
"""

import os
import socket
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from django.db import close_old_connections
from django.utils import timezone
from msgspec import structs

from ottla.client.job_origins import origin_of_delivery
from ottla.client.results import until_stored
from ottla.client.worker.job import Job, JobEnded, chosen_outcome, delivery_of
from ottla.client.worker.time_limit import untimed
from ottla.django.framework import BaseTaskBackend, InvalidTask, base, normalize_json, signals
from ottla.django.outbox import is_duplicate
from ottla.django.records import decode
from ottla.django.results import (
    ResultRecord,
    Results,
    described,
    result_of,
    state_of,
    task_error,
    task_of,
    update_result,
)
from ottla.model.errors import MessageTooLargeError
from ottla.model.wording import why_invalid
from ottla.v1.share_groups_pb2 import Acknowledgement

UNKNOWN_WORKER: Final = "unknown"
"""Stands for the worker of an earlier attempt. Django counts attempts by their workers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OttlaTaskContext(base.TaskContext):
    """The first argument of a task with ``takes_context=True``."""

    job: Job
    """Has ``retry``, ``reject`` and ``is_last_attempt``."""


class _Attempt:
    """The state of a task during one attempt. Without ``results``, nothing is stored."""

    def __init__(self, results: Results | None, new: ResultRecord, job: Job) -> None:
        earlier = (results and _patiently(partial(results.load, new.id))) or new
        now = timezone.now()
        workers = [*earlier.worker_ids, *[UNKNOWN_WORKER] * job.attempt][: job.attempt - 1]
        self._results, self._job = results, job
        self._origin = origin_of_delivery(delivery_of(job)) if results else b""
        self.state = structs.replace(
            new,
            status="RUNNING",
            started_at=earlier.started_at or now,
            last_attempted_at=now,
            worker_ids=[*workers, f"{socket.gethostname()[:55]}:{os.getpid()}"],
            errors=earlier.errors,
        )
        self.save()

    def save(self, **changes: object) -> None:
        if self._results:
            state = structs.replace(self.state, **changes)
            _patiently(
                partial(self._results.save, state, self._origin, self._job.record.timestamp_ms)
            )

    def save_success(self, value: object) -> None:
        """Store the return value. If it is invalid or too large, fail the task without a retry."""
        try:
            plain = self._results and normalize_json(value)
            self.save(status="SUCCESSFUL", finished_at=timezone.now(), return_value=plain)
        except (TypeError, ValueError, RecursionError, MessageTooLargeError) as error:
            with suppress(JobEnded):
                self._job.reject(
                    f"the task has run, but its return value cannot be stored: {why_invalid(error)}"
                )
            raise

    def save_failure(self, error: BaseException) -> None:
        errors, outcome = [*self.state.errors, described(error)], chosen_outcome(self._job)
        if self._job.is_last_attempt or (outcome and outcome.type == Acknowledgement.REJECT):
            self.save(status="FAILED", finished_at=timezone.now(), errors=errors)
        else:
            self.save(status="READY", errors=errors)


def run_task(backend: BaseTaskBackend, queue_name: str, value: bytes | None, job: Job) -> None:
    """The function of a worker, once the first two arguments are bound."""
    try:
        record = decode(value or b"")
    except (ValueError, RecursionError) as error:
        job.reject(f"the record is not a Django task: {why_invalid(error)}")
    close_old_connections()  # as Django does before and after each request
    try:
        if not is_duplicate(record.id, job.record.headers):
            _attempt(backend, state_of(record, queue_name), job)
    finally:
        close_old_connections()


def _attempt(backend: BaseTaskBackend, state: ResultRecord, job: Job) -> None:
    attempt = _Attempt(backend._results, state, job)  # noqa: SLF001
    try:
        task = _import(attempt.state, backend.alias, job)
    except BaseException as error:
        attempt.save_failure(error)
        raise
    _run(type(backend), result_of(task, attempt.state, backend.alias), attempt, job)


def _import(state: ResultRecord, alias: str, job: Job) -> base.Task:
    try:
        return task_of(state, alias)
    except InvalidTask as error:
        job.reject(str(error))


def _run(sender: type, result: base.TaskResult, attempt: _Attempt, job: Job) -> None:
    """A receiver's error is only logged, because it must not repeat a task that has succeeded."""
    task = result.task
    signals.task_started.send_robust(sender, task_result=result)
    context = [OttlaTaskContext(task_result=result, job=job)] if task.takes_context else []
    try:
        value = task.call(*context, *result.args, **result.kwargs)
        update_result(result, _return_value=value)
        if not _is_postponed(job):
            attempt.save_success(value)
    except BaseException as error:
        if not _is_postponed(job):
            result.errors.append(task_error(*described(error)))
            try:
                attempt.save_failure(error)
            finally:
                _finish(sender, result, base.TaskResultStatus.FAILED)  # receivers log the exception
            raise
    if _is_postponed(job):
        attempt.save(status="READY")
        _finish(sender, result, base.TaskResultStatus.READY)
    else:
        _finish(sender, result, base.TaskResultStatus.SUCCESSFUL)


def _patiently[T](call: Callable[[], T]) -> T:
    with untimed():
        return until_stored(call)


def _is_postponed(job: Job) -> bool:
    """Whether the task asked for a retry and gets one, which is not an error to report."""
    outcome = chosen_outcome(job)
    asked = outcome is not None and outcome.type == Acknowledgement.RELEASE
    return asked and not job.is_last_attempt


def _finish(sender: type, result: base.TaskResult, status: base.TaskResultStatus) -> None:
    update_result(result, status=status, finished_at=timezone.now())
    signals.task_finished.send_robust(sender, task_result=result)
