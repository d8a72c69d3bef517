"""A read of a gRPC message in two steps: its arrival, and the copy into Python's memory.

``await context.read()`` does both, and must not be cancelled: gRPC leaks a message that arrives for
a cancelled read. So the coroutine is stepped here instead of by a task. That lets a call stop
waiting at any time, and lets the broker decide when the event loop spends time on the copy.
"""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

import grpc

from ottla.broker.grpc.pending_operation import PendingOperation


class PendingRead(PendingOperation):
    """One read. Call :meth:`step` until it returns true, or :meth:`discard`."""

    __slots__ = ("_arrived",)

    def __init__(self, coroutine: Coroutine[Any, Any, object], arrived: Callable[[], None]) -> None:
        """``arrived`` is called when the next step is due."""
        super().__init__(coroutine)
        self._arrived = arrived

    @property
    def size_bytes(self) -> int:
        """Of the message that was read; 0 at the end of the stream."""
        return len(self._result) if isinstance(self._result, bytes) else 0

    def take(self) -> object:
        """Return the message, and keep no reference to it."""
        message, self._result = self._result, None
        return message

    def discard(self, *, delay_s: float) -> None:
        """Drop the message; one that has not been copied yet, ``delay_s`` after its arrival."""
        self._result = None
        if self._awaited is not None:
            self._awaited.remove_done_callback(self._step_is_due)
            call_later = asyncio.get_running_loop().call_later
            self._awaited.add_done_callback(lambda _: call_later(delay_s, self._drop))

    def _step_is_due(self, _: object) -> None:
        self._arrived()

    def _drop(self) -> None:
        if self._awaited is not None and self._awaited.done():
            with suppress(grpc.aio.BaseError, MemoryError):  # The call has ended anyway.
                self.step()
            self._result = None
