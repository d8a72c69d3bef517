"""Carries a job's origin (``client/job_origins``) to all that is written because of the job.

The channel puts it into the message's properties, which reach the task's request in any pool.
"""

# ruff: noqa: ANN401 -- Celery has no types

from __future__ import annotations

import base64
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from celery._state import get_current_worker_task

_PROPERTY: Final = "ottla_origin"

_current: Final[ContextVar[tuple[bytes, ...]]] = ContextVar("origins", default=())


def attach(properties: dict[str, Any], origin: bytes) -> None:
    """Put an origin into a message's properties."""
    properties[_PROPERTY] = base64.b64encode(origin).decode()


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
