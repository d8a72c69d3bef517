"""What the blocking clients have in common: starting, stopping, and calling the event loop."""

from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Any, Final, Self

from ottla.client import forks, host_process
from ottla.client.errors import ClientClosedError
from ottla.client.loop_thread import LoopThread

CONNECTS_MAX: Final = 5
"""The most times that one call connects. A call keeps its client connected, so only a fork that
began earlier costs another connection."""


def connection_attempts() -> Iterator[int]:
    """Count the attempts of one call, and raise :exc:`ClientClosedError` after the last."""
    yield from range(CONNECTS_MAX)
    raise ClientClosedError(
        f"other threads disconnected the client {CONNECTS_MAX} times during one call, by a fork, a "
        "pause or an interruption; repeat the call"
    )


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
        self._callers: set[object] = set()
        """Calls that are under way. While there is one, the client stays connected."""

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

    def _call[Result](
        self,
        method: Callable[..., Coroutine[Any, Any, Result]],
        *arguments: Any,  # noqa: ANN401  # the method's own
        **options: Any,  # noqa: ANN401  # the method's own
    ) -> Result:
        """Call a waiting method of the client behind, where it belongs, and wait for it."""
        with self._in_use():
            return self._running().call(method(*arguments, **options))

    def _call_nowait[Result](
        self,
        method: Callable[..., Result],
        *arguments: Any,  # noqa: ANN401  # the method's own
        **options: Any,  # noqa: ANN401  # the method's own
    ) -> Result:
        """Call an immediate method of the client behind, where it belongs."""

        async def run() -> Result:
            return method(*arguments, **options)

        return self._call(run)

    def _running(self) -> LoopThread:
        host_process.notice_fork()
        return self._thread or self._start_for(lambda: self._thread)

    def _start_for[Result](self, needed: Callable[[], Result | None]) -> Result:
        """Start, and return a part of the running client, which another thread's fork can end."""
        attempts = connection_attempts()
        with self._in_use():
            while (found := needed()) is None:
                next(attempts)
                self.start()
        return found

    @contextmanager
    def _in_use(self) -> Iterator[None]:
        self._callers.add(call := object())
        try:
            yield
        finally:
            self._callers.discard(call)
