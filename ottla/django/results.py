"""Stores the state of each task under its id, if the backend has the option ``store_results``."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any, Final

import msgspec

from ottla.client.results import Progress, ResultStore
from ottla.django.framework import base
from ottla.django.options import QUEUE_PREFIX, producer_options, result_lifetime_s
from ottla.django.records import TaskRecord, encode, import_task
from ottla.model.keys import KEY_BYTES_MAX

_ERRORS_MAX: Final = 20
_TRACEBACK_CHARACTERS_MAX: Final = 100_000
"""With these limits, a failure always fits into a record."""

_PROGRESS: Final = {"FAILED": Progress.FAILED, "SUCCESSFUL": Progress.SUCCEEDED}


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
        self._store = ResultStore.of(topic, producer_options(options), self._lifetime_s)

    def load(self, task_id: str) -> ResultRecord | None:
        """Return a task's state. The id may come from a URL, and be any text."""
        key = _key(task_id)
        value = self._store.get(key) if 0 < len(key) <= KEY_BYTES_MAX else None
        return None if value is None else msgspec.convert(json.loads(value), ResultRecord)

    def save(self, record: ResultRecord) -> None:
        """Store a state, unless the task has got further."""
        errors = [(path, text[:_TRACEBACK_CHARACTERS_MAX]) for path, text in record.errors]
        value = encode(msgspec.structs.replace(record, errors=errors[-_ERRORS_MAX:]))
        progress = _PROGRESS.get(record.status, Progress.UNFINISHED)
        self._store.advance(_key(record.id), value, progress, self._lifetime_s)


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


def update_result(result: base.TaskResult, **values: object) -> None:
    """A result is frozen for applications, and Django's own backends change it this way."""
    for name, value in values.items():
        object.__setattr__(result, name, value)


def _key(task_id: str) -> bytes:
    return str(task_id).encode(errors="backslashreplace")
