"""Takes ordinary tasks from an application's threads to the event loop's producer, in rounds.

Waking the loop and running a coroutine costs more than publishing a record. So while tasks are
unconfirmed, new ones gather here, and the confirmation takes them all: the producer would not send
them earlier.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import Final

from ottla.celery._internal.operations import Operations, unconfirmed
from ottla.celery._internal.requests import ToQueue
from ottla.client.errors import ClientClosedError
from ottla.client.loop_thread import LoopThread
from ottla.client.producer.stream import ROUND_WAIT_MAX_MS
from ottla.model.errors import OttlaError

_Outcomes = SimpleQueue[OttlaError | bool | None]
"""``None`` means published, and ``False`` that the task needs the general path."""


class Outbox:
    """See above. Only :meth:`publish` runs outside the loop."""

    def __init__(self, operations: Operations) -> None:
        self.operations: Final = operations
        self._waiting: deque[tuple[ToQueue, _Outcomes]] = deque()
        self._awaited: _Outcomes | None = None
        """Of the last task that was sent, while it is unconfirmed."""

    def publish(self, thread: LoopThread, message: ToQueue) -> bool:
        """Return when a task is replicated, or ``False`` if it needs :meth:`Operations.perform`."""
        outcomes: _Outcomes = SimpleQueue()
        self._waiting.append((message, outcomes))
        if self._awaited is None:
            thread.call_soon(self._send)
        try:
            outcome = outcomes.get(timeout=ROUND_WAIT_MAX_MS / 1000)
        except Empty:
            outcome = self._wait_longer(thread, outcomes)
        if isinstance(outcome, OttlaError):
            raise outcome.with_traceback(None)
        return outcome is None

    def _wait_longer(self, thread: LoopThread, outcomes: _Outcomes) -> OttlaError | bool | None:
        """One unavailable queue must not delay the others."""
        with suppress(Empty, RuntimeError):  # a stopped client confirms nothing, and has no loop
            thread.call_soon(self._send)
            return outcomes.get(timeout=2 * self.operations.settings.delivery_timeout_ms / 1000)
        return unconfirmed(ClientClosedError("the client was stopped"))

    def _send(self) -> None:
        while self._waiting:
            message, outcomes = self._waiting.popleft()
            if self.operations.publish_now(message, partial(self._settled, outcomes)):
                self._awaited = outcomes
            else:
                outcomes.put(item=False)

    def _settled(self, outcomes: _Outcomes, error: OttlaError | None) -> None:
        if outcomes is self._awaited:
            self._awaited = None
            self._send()
        outcomes.put(error)
