"""One event loop in a thread of its own, for the blocking clients of this process.

The first client to start creates the thread, and the last one to stop ends it. It is shared because
gRPC wakes every event loop that uses it for every message.

Where grpcio cannot work, the loop is a :class:`~ottla.client.sockets.caller_loop.CallerLoop`. Its
thread may then be a greenlet, or be missing.
"""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, ClassVar

from ottla.client import host_process
from ottla.client.errors import ClientClosedError
from ottla.client.sockets.caller_loop import CallerLoop

_WAITS_FOR_ITSELF = "a blocking client was called from a callback, which would wait for itself"


class LoopThread:
    """A running event loop that other threads may use."""

    _guard: ClassVar[threading.RLock] = threading.RLock()
    _shared: ClassVar[LoopThread | None] = None
    _users: ClassVar[int] = 0

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()  # here, so that the caller gets its failure
        self._loop.set_exception_handler(report_exception)
        self._stopping = asyncio.Event()
        self._thread = threading.Thread(target=self._run, name="ottla-client", daemon=True)
        self._thread.start()

    @classmethod
    def acquire(cls) -> LoopThread:
        """Return the shared thread, running; each call is to be followed by a :meth:`release`."""
        host_process.notice_fork()
        with cls._guard:
            if cls._shared is None:
                cls._shared = cls() if host_process.suits_grpc() else _SocketLoopThread()
            cls._users += 1
            return cls._shared

    def release(self) -> None:
        """End the thread if it is not used otherwise."""
        with self._guard:
            LoopThread._users -= 1
            if LoopThread._users:
                return
            LoopThread._shared = None
        self._stop()

    def runs_in_background(self) -> bool:
        """Return whether the loop also runs while no caller waits for it."""
        return True

    @classmethod
    def is_current(cls) -> bool:
        """Return whether the shared thread is the one that asks."""
        thread = cls._shared
        return thread is not None and thread._is_here()  # noqa: SLF001

    @classmethod
    def hold(cls) -> None:
        """Let no other thread acquire or release until :meth:`let_go`."""
        cls._guard.acquire()

    @classmethod
    def let_go(cls) -> None:
        """End what :meth:`hold` began, if it did."""
        with suppress(RuntimeError):
            cls._guard.release()

    @classmethod
    def forget(cls) -> None:
        """Start again in a child process, which has none of its parent's threads."""
        cls._guard, cls._shared, cls._users = threading.RLock(), None, 0

    def call[Result](
        self, work: Coroutine[Any, Any, Result], *, timeout_s: float | None = None
    ) -> Result:
        """Run a coroutine on the loop and wait for its result.

        Raises what it raises, and :exc:`TimeoutError` after ``timeout_s``. If the wait ends early,
        by time-out or Ctrl-C, the coroutine is cancelled.
        """
        assert not self._is_here(), _WAITS_FOR_ITSELF
        future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result(timeout_s)
        finally:
            future.cancel()

    def call_soon(self, function: Callable[..., object], *arguments: object) -> None:
        """Have the loop call a function, without waiting for it."""
        self._loop.call_soon_threadsafe(function, *arguments)

    def _is_here(self) -> bool:
        return self._thread is threading.current_thread()

    def _stop(self) -> None:
        self._loop.call_soon_threadsafe(self._stopping.set)
        self._thread.join()

    def _run(self) -> None:
        # The runner cancels what is left and closes the loop.
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            asyncio.set_event_loop(self._loop)
            runner.run(self._stopping.wait())


class _SocketLoopThread(LoopThread):
    """A thread that is one more caller of its loop, and starts as soon as the process allows."""

    _loop: CallerLoop

    def __init__(self) -> None:
        self._loop = CallerLoop()
        self._stopping = asyncio.Event()
        self._thread = threading.Thread(target=self._run, name="ottla-client", daemon=True)
        self._started = threading.Lock()

    def runs_in_background(self) -> bool:
        is_due = not self._started.locked() and host_process.allows_threads()
        if is_due and self._started.acquire(blocking=False):
            self._thread.start()
        return self._started.locked()

    def call[Result](
        self, work: Coroutine[Any, Any, Result], *, timeout_s: float | None = None
    ) -> Result:
        assert not self._is_here(), _WAITS_FOR_ITSELF
        self.runs_in_background()
        return self._loop.run(work, timeout_s)

    def call_soon(self, function: Callable[..., object], *arguments: object) -> None:
        super().call_soon(function, *arguments)
        if not self.runs_in_background() and not self._is_here():
            self._loop.run(asyncio.sleep(0))

    def _is_here(self) -> bool:
        return self._loop.is_driven_here()

    def _stop(self) -> None:
        if self._started.locked():
            super()._stop()
        self._loop.shut_down()

    def _run(self) -> None:
        try:
            self._loop.run(self._stopping.wait())
        except ClientClosedError:  # a greenlet in the child of a fork
            threading.Event().wait()  # it cannot end, because `threading` has forgotten it


def call_once[Result](
    work: Coroutine[Any, Any, Result], *, timeout_s: float | None = None
) -> Result:
    """Run a coroutine as :meth:`LoopThread.call` does, for a caller that keeps no thread."""
    thread = LoopThread.acquire()
    try:
        return thread.call(work, timeout_s=timeout_s)
    finally:
        thread.release()


def report_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    """Report an exception in a callback, unless nothing is lost by it.

    gRPC uses any running loop to deliver the late results of a loop that is closed, which fails.
    """
    is_of_grpc = "PollerCompletionQueue" in repr(context.get("handle"))
    if not is_of_grpc or not isinstance(context.get("exception"), RuntimeError):
        loop.default_exception_handler(context)
