"""Carries a job's origin (``client/job_origins``) to all that is written because of the job.

The channel puts it into the message's properties, which reach the task's request in any pool.
Events and replies name their tasks only by id, so a process also remembers its latest tasks.
"""

# ruff: noqa: ANN401 -- Celery has no types

import base64
import json
from collections import OrderedDict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any, Final

from celery._state import get_current_worker_task

from ottla.celery._internal.names import Layout
from ottla.celery._internal.requests import ToQueue
from ottla.client.job_origins import origin_of
from ottla.common.erasing.fields import fields_of
from ottla.common.erasing.origins import Origin

_PROPERTY: Final = "ottla_origin"
_RECEIVED_MAX: Final = 10_000
"""More than a worker holds at a time."""

_received: Final[OrderedDict[str, bytes]] = OrderedDict()
_last_sent: Final[ContextVar[tuple[str, Layout, ToQueue] | None]] = ContextVar("sent", default=None)
_current: Final[ContextVar[tuple[bytes, ...]]] = ContextVar("origins", default=())


def attach(message: Mapping[str, Any], origin: bytes) -> None:
    """Put an origin into the properties of a received message."""
    message["properties"][_PROPERTY] = base64.b64encode(origin).decode()
    _received[str(message["properties"].get("correlation_id"))] = origin
    if len(_received) > _RECEIVED_MAX:
        _received.popitem(last=False)


def note_sent(message: Mapping[str, Any], layout: Layout, record: ToQueue) -> None:
    """Remember a task for the event ``task-sent``, which follows it in the same thread."""
    _last_sent.set((str(message["properties"].get("correlation_id")), layout, record))


def reported_by(message: Mapping[str, Any]) -> tuple[bytes, ...]:
    """Return the origins of the tasks that an event or a reply is about."""
    ids = _task_ids(message)
    found = list(filter(None, map(_received.get, ids)))
    if (task := get_current_worker_task()) is not None:
        found.append(of_request(task.request))
    if (last := _last_sent.get()) is not None and last[0] in ids:
        _, layout, record = last
        found += (origin_of(Origin(topic=it), record.value) for it in layout.topics(record.queue))
    return tuple(found)


def _task_ids(message: Mapping[str, Any]) -> set[str]:
    """A result has its task's id as a property; events and replies to commands are JSON."""
    if task_id := message["properties"].get("correlation_id"):
        return {task_id}
    with suppress(ValueError, TypeError, RecursionError):
        body, is_base64 = message["body"], message["properties"].get("body_encoding") == "base64"
        fields = fields_of(json.loads(base64.b64decode(body) if is_base64 else body))
        return {text for path, text in fields if path.rpartition(".")[2] in {"uuid", "id"}}
    return set()


def of_request(request: Any) -> bytes:
    """Return the origin of a task's request; empty if it has none."""
    properties = getattr(request, "properties", None)
    return base64.b64decode(properties.get(_PROPERTY, "")) if isinstance(properties, dict) else b""


@contextmanager
def writing_for(*origins: bytes) -> Iterator[None]:
    """Meanwhile, results have content of these jobs too."""
    token = _current.set((*_current.get(), *origins))
    try:
        yield
    finally:
        _current.reset(token)


def current() -> tuple[bytes, ...]:
    """Return the origins of a result that is written now."""
    return _current.get()


def continued_by(message: Mapping[str, Any]) -> bytes:
    """Return the origin of the running task, if a message may be its retry or its next step."""
    if (task := get_current_worker_task()) is None or "task" not in message["headers"]:
        return b""
    request = task.request
    has_followers = request.chain or request.callbacks or request.errbacks
    return (
        of_request(request) if has_followers or message["headers"].get("id") == request.id else b""
    )
