"""The value of a task's record, which is a JSON object.

    {"task": "shop.tasks.welcome", "id": "3f2a...", "args": ["ada"], "kwargs": {},
     "enqueued_at": "2027-01-31T12:00:00+00:00", "run_after": null}

Records outlive releases, so only optional fields may be added, and unknown ones are ignored.
"""

import json
from datetime import datetime
from typing import Any

import msgspec
from django.utils.module_loading import import_string

from ottla.django.framework import InvalidTask, base


class TaskRecord(msgspec.Struct, frozen=True):
    """One call of a task."""

    task: str
    """The path from which the task is imported."""
    id: str
    args: list[Any]
    kwargs: dict[str, Any]
    enqueued_at: datetime | None = None
    run_after: datetime | None = None


def encode(record: TaskRecord) -> bytes:
    """Use the standard library, because msgspec would turn NaN and infinity into null."""
    text = json.dumps(
        msgspec.structs.asdict(record), ensure_ascii=False, default=datetime.isoformat
    )
    return text.encode(errors="backslashreplace")  # a lone surrogate becomes its JSON escape


def decode(value: bytes) -> TaskRecord:
    """Raise :exc:`ValueError` unless the value is a task's record."""
    return msgspec.convert(json.loads(value), TaskRecord)


def import_task(path: str) -> base.Task:
    """Return the task at ``path``. Nothing else can be called through a record.

    Raises :exc:`ImportError`, or ``InvalidTask`` if something else has that path.
    """
    if "__main__" in path.split("."):
        raise InvalidTask(
            f"{path} is in a main program, which a worker cannot import; define the task in a "
            "module"
        )
    if not isinstance(task := import_string(path), base.Task):
        raise InvalidTask(f"{path} is not a task; define that function with the decorator @task")
    return task
