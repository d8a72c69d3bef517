"""Turns kombu's messages into records: its JSON envelope, placed by priority and ETA."""

import base64
import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from celery._state import get_current_worker_task
from kombu.utils.json import JSONEncoder

from ottla.celery._internal.job_headers import header_of
from ottla.celery._internal.names import Layout
from ottla.celery._internal.requests import ToQueue
from ottla.model.limits import MIB

_ENCODER: Final = JSONEncoder()

_DELAY_MAX: Final = timedelta(days=365)
"""Brokers schedule up to 366 days ahead. A worker waits for the rest."""

_SCHEDULED_BYTES_MAX: Final = 6 * MIB
"""Brokers schedule up to 7 MiB. A task with a larger body waits in a worker."""

_IS_SCHEDULED: Final = "ottla_scheduled"
"""Marks an envelope that the brokers hold until its ETA."""

_TASK_ID: Final = re.compile(r"[!-~]{1,200}")
"""One that is also a valid schedule id."""


def encode(message: Mapping[str, Any]) -> bytes:
    """Return a record's value."""
    text: str = _ENCODER.encode(message)
    return text.encode()


def to_queue(layout: Layout, queue: str, message: Mapping[str, Any]) -> ToQueue:
    """Return the record for a queue."""
    step = 0
    with suppress(KeyError, TypeError, ValueError):  # as on Redis, that is the default priority
        step = layout.step_of(int(message["properties"]["priority"]))
    header, eta = header_of(message), _future_eta(message)
    if eta is None or len(message["body"]) > _SCHEDULED_BYTES_MAX:
        is_from_task = get_current_worker_task() is not None
        return ToQueue(queue, encode(message), step, is_from_task=is_from_task, header=header)
    due = min(eta, datetime.now(UTC) + _DELAY_MAX)
    value, due_ms = (
        encode({**message, _IS_SCHEDULED: due == eta}),
        math.ceil(due.timestamp() * 1000),
    )
    task_id = message["headers"].get("id")
    is_usable = isinstance(task_id, str) and _TASK_ID.fullmatch(task_id)
    return ToQueue(queue, value, step, due_ms, task_id if is_usable else None, header=header)


def end_wait(envelope: dict[str, Any]) -> None:
    """Make a received task due. It arrives before its ETA if an operator runs it now."""
    if envelope.pop(_IS_SCHEDULED, False) and _future_eta(envelope):
        envelope["headers"]["eta"] = datetime.now(UTC).isoformat()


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


def _future_eta(message: Mapping[str, Any]) -> datetime | None:
    """An ETA that is not understood here stays in the task, and the worker waits for it."""
    with suppress(KeyError, TypeError, ValueError):
        if (eta := datetime.fromisoformat(message["headers"]["eta"])) > datetime.now(UTC):
            return eta
    return None
