"""Stores the state of each task under its id, if the backend has the option ``store_results``.

A job can end where no attempt stores that. A client that cancels it marks the stored state, and
readers turn the mark into a failure. Workers fail the tasks of dead letters (``client/end_watch``).
"""

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from traceback import format_exception
from typing import Any, Final

import msgspec
from django.conf import settings

from ottla.client.end_watch import EndWatch
from ottla.client.result_records import Ending, JobEnd, Progress, ending_of
from ottla.client.results import ResultStore
from ottla.django.framework import base
from ottla.django.options import QUEUE_PREFIX, producer_options, result_lifetime_s
from ottla.django.records import TaskRecord, decode, encode, import_task
from ottla.model.errors import ConflictError, MessageTooLargeError, OriginErasedError
from ottla.model.keys import ABSENT, KEY_BYTES_MAX

_ERRORS_MAX: Final = 20
_TRACEBACK_CHARACTERS_MAX: Final = 100_000
"""With these limits, a failure always fits into a record."""

_PROGRESS: Final = {"FAILED": Progress.FAILED, "SUCCESSFUL": Progress.SUCCEEDED}

_CANCELLED: Final = "concurrent.futures.CancelledError"
_DEAD: Final = "ottla.client.worker.job.JobEnded"
"""The classes of the errors that stand for an end outside the task."""


class ResultRecord(TaskRecord, frozen=True, kw_only=True):
    """A task's record with its state. As there, only optional fields may be added."""

    queue_name: str
    status: str = "READY"
    started_at: datetime | None = None
    last_attempted_at: datetime | None = None
    finished_at: datetime | None = None
    worker_ids: list[str] = msgspec.field(default_factory=list)
    errors: list[tuple[str, str]] = msgspec.field(default_factory=list)
    """The path of each exception's class, and its traceback."""
    return_value: Any = None


class Results:
    """See above."""

    def __init__(self, options: Mapping[str, Any]) -> None:
        self._lifetime_s = result_lifetime_s(options)
        topic = f"{options.get(QUEUE_PREFIX) or ''}django---states"
        self._options = producer_options(options)
        self._store = ResultStore.of(topic, self._options, self._lifetime_s)

    def header(self, task_id: str) -> tuple[str, bytes]:
        """Return the header by which a job names its result."""
        return self._store.address(_key(task_id), self._lifetime_s).header()

    def load(self, task_id: str) -> ResultRecord | None:
        """Return a task's state. The id may come from a URL, and be any text."""
        key = _key(task_id)
        record = self._store.get_many([key]).get(key) if _is_valid(key) else None
        if record is None or not record.value:  # it had expired when its job was cancelled
            return None
        state = msgspec.convert(json.loads(record.value), ResultRecord)
        ending = ending_of(record)
        return state if ending is None else _ended(state, ending, record.timestamp_ms)

    def save(self, record: ResultRecord, origin: bytes, sent_ms: float = -math.inf) -> None:
        """Store a state, unless the task has got further, apart from failing before ``sent_ms``."""
        errors = [(path, text[:_TRACEBACK_CHARACTERS_MAX]) for path, text in record.errors]
        value = encode(msgspec.structs.replace(record, errors=errors[-_ERRORS_MAX:]))
        progress = _PROGRESS.get(record.status, Progress.UNFINISHED)
        if _is_valid(key := _key(record.id)):
            advance = partial(self._store.advance, since_ms=sent_ms, origins=[origin])
            advance(key, value, progress, self._lifetime_s)

    def save_first(self, record: ResultRecord, origin: bytes) -> None:
        """Store the state of a task that was just sent, unless a worker has been faster."""
        with suppress(ConflictError, OriginErasedError):
            key, value = _key(record.id), encode(record)
            self._store.put(key, value, self._lifetime_s, ABSENT, origins=[origin])

    def watch(self, queue_names: Mapping[str, str]) -> EndWatch:
        """Return a thread for the dead letters of queues, given Django's name for each of them."""

        def fail(end: JobEnd) -> None:
            with suppress(ValueError, RecursionError, MessageTooLargeError):  # not a valid task
                record = decode(end.value)
                state = self.load(record.id) or state_of(record, queue_names[end.queue])
                if state.status not in _PROGRESS:
                    self.save(_ended(state, end.ending, end.timestamp_ms), end.origin)

        return EndWatch(self._store, self._options, queue_names.keys, fail)


def state_of(record: TaskRecord, queue_name: str) -> ResultRecord:
    """Return the state of a task that has never run."""
    return ResultRecord(**msgspec.structs.asdict(record), queue_name=queue_name)


def task_of(state: ResultRecord, alias: str) -> base.Task:
    """Return the task as it was enqueued. Raises as :func:`import_task`."""
    task = import_task(state.task)
    return task.using(backend=alias, queue_name=state.queue_name, run_after=state.run_after)


def result_of(task: base.Task, state: ResultRecord, alias: str) -> base.TaskResult:
    """Return Django's description of a state."""
    result = base.TaskResult(
        task=task,
        id=state.id,
        status=base.TaskResultStatus(state.status),
        enqueued_at=state.enqueued_at,
        started_at=state.started_at,
        last_attempted_at=state.last_attempted_at,
        finished_at=state.finished_at,
        args=state.args,
        kwargs=state.kwargs,
        backend=alias,
        errors=[task_error(*each) for each in state.errors],
        worker_ids=list(state.worker_ids),
    )
    update_result(result, _return_value=state.return_value)
    return result


def task_error(path: str, traceback: str) -> base.TaskError:
    """Return Django's description of an error."""
    return base.TaskError(exception_class_path=path, traceback=traceback)


def described(error: BaseException) -> tuple[str, str]:
    """Return an entry of ``ResultRecord.errors``."""
    return f"{type(error).__module__}.{type(error).__qualname__}", "".join(format_exception(error))


def update_result(result: base.TaskResult, **values: object) -> None:
    """A result is frozen for applications, and Django's own backends change it this way."""
    for name, value in values.items():
        object.__setattr__(result, name, value)


def _ended(state: ResultRecord, ending: Ending, timestamp_ms: int) -> ResultRecord:
    path = _CANCELLED if ending.kind == "cancelled" else _DEAD
    text = f"{ending.traceback}\n{path}: {ending.reason}\n".lstrip()
    at = datetime.fromtimestamp(timestamp_ms / 1000, UTC if settings.USE_TZ else None)
    errors = [*state.errors, (path, text)]
    return msgspec.structs.replace(state, status="FAILED", finished_at=at, errors=errors)


def _is_valid(key: bytes) -> bool:
    return 0 < len(key) <= KEY_BYTES_MAX


def _key(task_id: str) -> bytes:
    return str(task_id).encode(errors="backslashreplace")
