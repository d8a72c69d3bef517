"""Celery's result backend ``rpc://``, which would block a sender for as long as an outage lasts.

Celery declares the reply queue before it publishes a task, and retries that without a limit. On
Ottla the declaration is part of each attempt to publish, so the task's retry policy applies to it.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any, Final

from celery._state import task_join_will_block
from celery.backends import rpc
from kombu import Producer, Queue

_last_call: Final[ContextVar[tuple[str, Queue] | None]] = ContextVar("last_call", default=None)
"""The task id and the reply queue of this thread's or greenlet's last call."""


class RPCBackend(rpc.RPCBackend):
    """Leaves the declaration of its reply queue to the channel, if that is Ottla's."""

    def on_task_call(self, producer: Producer, task_id: str) -> None:
        if producer.connection.transport.driver_type != "ottla":
            super().on_task_call(producer, task_id)
        elif not task_join_will_block():
            _last_call.set((task_id, self.binding))


def reply_queue_of(message: Mapping[str, Any]) -> Queue | None:
    """Return the queue that must be declared before a message is published, if there is one."""
    if (call := _last_call.get()) is None:
        return None
    task_id, queue = call
    # Version 1 of Celery's protocol has no header with the id.
    ids = message["headers"].get("id"), message["properties"].get("correlation_id")
    return queue if task_id in ids else None
