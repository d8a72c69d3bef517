"""Celery's result backend ``rpc://``, which would block a sender for as long as an outage lasts.

Celery declares the reply queue before it publishes a task, and retries that without a limit. On
Ottla the declaration is part of each attempt to publish, so the task's retry policy applies to it.
An application's own subclass of Celery's backend declares first, so only its failure is deferred.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from celery._state import _get_active_apps, task_join_will_block
from celery.backends import rpc
from kombu import Producer, Queue
from kombu.exceptions import ConnectionError as BrokerConnectionError

_last_call: Final[ContextVar[tuple[str, Queue] | None]] = ContextVar("last_call", default=None)
"""The task id and the reply queue of this thread's or greenlet's last call."""

_deferred: Final[ContextVar[str | None]] = ContextVar("deferred", default=None)
"""The reply queue whose last declaration has failed in this thread or greenlet."""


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


@contextmanager
def deferring_failure(queue: str) -> Iterator[None]:
    """Declare a reply queue. If Celery would retry that without a limit, leave it to the task."""
    try:
        yield
    except BrokerConnectionError:
        backends = (app._backend for app in list(_get_active_apps()))  # noqa: SLF001
        if not any(_declares_first(each) and each.binding.name == queue for each in backends):
            raise
        _deferred.set(queue)
    else:
        if _deferred.get() == queue:
            _deferred.set(None)


def deferred_queue_of(message: Mapping[str, Any]) -> str | None:
    """Return the name of a message's reply queue, if its declaration was deferred."""
    queue = _deferred.get()
    return queue if queue and queue == message["properties"].get("reply_to") else None


def _declares_first(backend: object) -> bool:
    return isinstance(backend, rpc.RPCBackend) and not isinstance(backend, RPCBackend)
