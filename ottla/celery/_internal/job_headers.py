"""Adds the result's address to a task's headers, so that a cancelling client can end it.

A channel does not know its application. Celery tells the result backend of each task just before it
publishes it, unless the result is ignored. Such a task can still be part of a chain or a chord.
"""

import base64
from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any, Final

from celery._state import get_current_app, get_current_worker_task

from ottla.celery._internal.worker_hooks import is_ours

last_call: Final[ContextVar[tuple[str, Any]]] = ContextVar("last_call", default=("", None))
"""The task id and the backend of this thread's or greenlet's last call."""

_NO_WORKFLOW: Final = b'{"callbacks": null, "errbacks": null, "chain": null, "chord": null}]'
"""How the JSON of a plain task ends. Any other is assumed to have followers."""

_TAIL_CHARACTERS: Final = 100
"""Of base64: enough for that, and a multiple of four."""


def header_of(message: Mapping[str, Any]) -> tuple[str, bytes] | None:
    """Return the header, if the message is a task of an application with Ottla's backend."""
    headers, properties = message.get("headers") or {}, message.get("properties") or {}
    task_id, backend = last_call.get()
    # Version 1 of Celery's protocol has no header with the id.
    if backend is None or task_id not in (headers.get("id"), properties.get("correlation_id")):
        if not headers.get("ignore_result") or (backend := _presumed_backend(backend)) is None:
            return None
        task_id = ""
    is_plain = (
        properties.get("body_encoding") == "base64"
        and message.get("content-type") == "application/json"
        and base64.b64decode(message["body"][-_TAIL_CHARACTERS:]).endswith(_NO_WORKFLOW)
    )
    header: tuple[str, bytes] = backend.address_of(task_id, has_followers=not is_plain).header()
    return header


def _presumed_backend(last: Any) -> Any:  # noqa: ANN401 -- Celery has no types
    if (task := get_current_worker_task()) is not None:
        return task.backend if is_ours(task.backend) else None
    if last is not None:
        return last
    app = get_current_app()
    return app.backend if app.configured and "ottla://" in str(app.conf.result_backend) else None
