"""Runs a read or a write of gRPC without a task: a callback steps its coroutine."""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

import grpc


class PendingOperation:
    """One read or write."""

    __slots__ = ("_awaited", "_coroutine", "_result")

    def __init__(self, coroutine: Coroutine[Any, Any, object]) -> None:
        self._coroutine = coroutine
        self._awaited: asyncio.Future[object] | None = None
        self._result: object = None

    def step(self) -> bool:
        """Begin the operation, or go on with it; return whether it has succeeded."""
        self._awaited = None
        try:
            self._awaited = awaited = self._coroutine.send(None)
        except StopIteration as finished:
            self._result = finished.value
            return True
        awaited.add_done_callback(self._step_is_due)
        return False

    def _step_is_due(self, _: object) -> None:
        raise NotImplementedError


class PendingWrite(PendingOperation):
    """One write. Whoever has a response sends it at once, instead of waking a task for that.

    Wait for its end before the next write, and before the call returns: gRPC drops the status of a
    call whose message is being written.
    """

    __slots__ = ("_ended",)

    def __init__(
        self, coroutine: Coroutine[Any, Any, object], ended: Callable[[Exception | None], None]
    ) -> None:
        """``ended`` gets the write's error, if any. It may be called from within :meth:`begin`."""
        super().__init__(coroutine)
        self._ended = ended

    def begin(self) -> None:
        """Hand the message to gRPC."""
        self._step_is_due(None)

    def _step_is_due(self, _: object) -> None:
        try:
            is_written = self.step()
        except (grpc.aio.BaseError, MemoryError) as error:
            self._ended(error.with_traceback(None))
            return
        if is_written:
            self._ended(None)
