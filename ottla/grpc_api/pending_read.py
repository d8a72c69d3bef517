"""A read of a gRPC message in two steps: its arrival, and the copy into Python's memory.

``await context.read()`` does both, and must not be cancelled: gRPC leaks a message that arrives for
a cancelled read. So the coroutine is stepped here instead of by a task. That lets a call stop
waiting at any time, and lets the broker decide when the event loop spends time on the copy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

import grpc


class PendingRead:
    """One read. Call :meth:`step` until it returns true, or :meth:`discard`."""

    __slots__ = ("_arrival", "_arrived", "_coroutine", "_message")

    def __init__(self, coroutine: Coroutine[Any, Any, object], arrived: Callable[[], None]) -> None:
        """``arrived`` is called when the next step is due."""
        self._coroutine = coroutine
        self._arrived = arrived
        self._arrival: asyncio.Future[object] | None = None
        self._message: object = None

    @property
    def size_bytes(self) -> int:
        """Of the message that was read; 0 at the end of the stream."""
        return len(self._message) if isinstance(self._message, bytes) else 0

    def step(self) -> bool:
        """Begin the read, or go on with it; return whether the message is there."""
        self._arrival = None
        try:
            self._arrival = arrival = self._coroutine.send(None)
        except StopIteration as finished:
            self._message = finished.value
            return True
        arrival.add_done_callback(self._on_arrival)
        return False

    def take(self) -> object:
        """Return the message, and keep no reference to it."""
        message, self._message = self._message, None
        return message

    def discard(self, *, delay_s: float) -> None:
        """Drop the message; one that has not been copied yet, ``delay_s`` after its arrival."""
        self._message = None
        if self._arrival is not None:
            self._arrival.remove_done_callback(self._on_arrival)
            call_later = asyncio.get_running_loop().call_later
            self._arrival.add_done_callback(lambda _: call_later(delay_s, self._drop))

    def _on_arrival(self, _: object) -> None:
        self._arrived()

    def _drop(self) -> None:
        if self._arrival is not None and self._arrival.done():
            with suppress(grpc.aio.BaseError, MemoryError):  # The call has ended anyway.
                self.step()
            self._message = None
