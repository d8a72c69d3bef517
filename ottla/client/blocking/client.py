"""What the blocking clients have in common: starting, stopping, and calling the event loop."""

from __future__ import annotations

import threading
from collections.abc import Callable, Coroutine
from types import TracebackType
from typing import Any, Self, TypeVar

from ottla.client import forks, host_process
from ottla.client.errors import ClientClosedError
from ottla.client.loop_thread import LoopThread

Result = TypeVar("Result")


class BlockingClient:
    """The blocking wrapper of an asyncio client.

    Args:
        start: starts the wrapped client.
        stop: stops it.
    """

    def __init__(
        self,
        *,
        start: Callable[[], Coroutine[Any, Any, None]],
        stop: Callable[[], Coroutine[Any, Any, None]],
    ) -> None:
        self._start_behind = start
        self._stop_behind = stop
        self._thread: LoopThread | None = None
        self._is_stopped = False
        self._refusal: ClientClosedError | None = None
        self._callers: set[int] = set()
        """Threads that wait for an answer."""

    def start(self) -> None:
        """Connect now instead of at first use. Does nothing if already connected.

        Raises:
            NoBrokersAvailableError: no broker responded within ``connect_timeout_ms``.
            ClientClosedError: the client was stopped; create a new one.
            OttlaError: as in ``start`` of the asyncio client.
        """
        host_process.notice_fork()
        if self._refusal is not None:
            raise self._refusal.with_traceback(None)
        if self._is_stopped:
            raise ClientClosedError("the client was stopped; create a new one")
        if self._thread is not None:
            return
        forks.started.add(self)
        # Set before it has started, because a rebalance listener may use the client in between.
        thread = self._thread = LoopThread.acquire()
        try:
            thread.call(self._start_behind())
        except BaseException:
            self._thread = None
            thread.release()
            raise

    def stop(self) -> None:
        """Finish and disconnect, like the asyncio client's ``stop``. Safe to call twice."""
        host_process.notice_fork()
        thread, was_stopped = self._thread, self._is_stopped
        self._is_stopped = True
        forks.started.discard(self)
        if thread is not None and not was_stopped:
            try:
                # A rebalance listener may use the client until it is stopped.
                thread.call(self._stop_behind())
            finally:
                self._thread = None
                thread.release()

    def close(self) -> None:
        """Stop the client. This is :meth:`stop` under the name that other Python clients use."""
        self.stop()

    def begin_anew(self, refusal: ClientClosedError | None) -> None:
        """Run the hook that follows a fork. Applications need not call this; 0.2.0 offered it."""
        self._after_fork(refusal)

    def _before_fork(self) -> None:
        """Disconnect until the next use, if the client is idle. By default it stays connected."""

    def _can_restart_in_child(self) -> bool:
        """Return whether the child of a fork can use the client with new connections."""
        return self._thread is None

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        """Reset the client in the child of a fork. With a ``refusal``, every call raises it."""
        self._refusal = refusal
        self._thread = None
        self._callers = set()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.stop()

    def _call(
        self,
        method: Callable[..., Coroutine[Any, Any, Result]],
        *arguments: Any,  # noqa: ANN401  # the method's own
        **options: Any,  # noqa: ANN401  # the method's own
    ) -> Result:
        """Call a waiting method of the client behind, where it belongs, and wait for it."""
        caller = threading.get_ident()
        self._callers.add(caller)
        try:
            return self._running().call(method(*arguments, **options))
        finally:
            self._callers.discard(caller)

    def _call_nowait(
        self,
        method: Callable[..., Result],
        *arguments: Any,  # noqa: ANN401  # the method's own
        **options: Any,  # noqa: ANN401  # the method's own
    ) -> Result:
        """Call an immediate method of the client behind, where it belongs."""

        async def run() -> Result:
            return method(*arguments, **options)

        return self._running().call(run())

    def _running(self) -> LoopThread:
        host_process.notice_fork()
        while (thread := self._thread) is None:  # repeats only after another thread's fork
            self.start()
        return thread
