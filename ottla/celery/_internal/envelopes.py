"""Turns kombu's messages into records: its JSON envelope, placed by priority and ETA."""

from __future__ import annotations

import base64
import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from kombu.utils.json import dumps

from ottla.celery._internal.names import Layout
from ottla.celery._internal.requests import ToQueue

_DELAY_MAX: Final = timedelta(days=365)
"""Brokers schedule up to 366 days ahead. A worker waits for the rest."""

_TASK_ID: Final = re.compile(r"[!-~]{1,200}")
"""One that is also a valid schedule id."""


def encode(message: Mapping[str, Any]) -> bytes:
    """Return a record's value."""
    text: str = dumps(message)
    return text.encode()


def to_queue(layout: Layout, queue: str, message: Mapping[str, Any]) -> ToQueue:
    """Return the record for a queue."""
    step = 0
    with suppress(KeyError, TypeError, ValueError):  # as on Redis, that is the default priority
        step = layout.step_of(int(message["properties"]["priority"]))
    if (due_ms := _due_ms(message)) is None:
        return ToQueue(queue, encode(message), step)
    task_id = message["headers"].get("id")
    is_usable = isinstance(task_id, str) and _TASK_ID.fullmatch(task_id)
    return ToQueue(queue, encode(message), step, due_ms, task_id if is_usable else None)


def revoked_ids(command: bytes) -> list[str]:
    """Return the ids of the tasks that a remote control command revokes."""
    with suppress(ValueError, TypeError, LookupError, RecursionError):
        envelope = json.loads(command)
        is_base64 = envelope["properties"]["body_encoding"] == "base64"
        body = json.loads(base64.b64decode(envelope["body"]) if is_base64 else envelope["body"])
        if body["method"] == "revoke":
            ids = body["arguments"]["task_id"]
            return list(filter(_TASK_ID.fullmatch, [ids] if isinstance(ids, str) else ids))
    return []


def _due_ms(message: Mapping[str, Any]) -> int | None:
    """An ETA that is not understood here stays in the task, and the worker waits for it."""
    with suppress(KeyError, TypeError, ValueError):
        eta, now = datetime.fromisoformat(message["headers"]["eta"]), datetime.now(UTC)
        if eta > now:
            return math.ceil(min(eta, now + _DELAY_MAX).timestamp() * 1000)
    return None
