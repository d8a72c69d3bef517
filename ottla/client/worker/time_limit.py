"""Calls a job's function with a time limit.

The function runs in a second task or thread, for which the slot waits. At the limit, the task is
cancelled, or an exception is raised in the thread. A thread notices that only while it runs Python
code, so a job that has not ended a moment later is *abandoned*: its attempt fails, and its slot
takes the next job. An interrupted thread is never used again.

A thread's time in :func:`untimed` does not count.
"""

import asyncio
import contextvars
import ctypes
import logging
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from queue import Empty, SimpleQueue
from traceback import walk_stack
from types import FrameType, TracebackType
from typing import Any, Final, NamedTuple
from weakref import finalize

from ottla.client.errors import ClientClosedError
from ottla.model.errors import OttlaError

CANCEL_TIMEOUT_MS: Final = 1_000
"""How long cancelled jobs may take to clean up."""

ABANDONED_JOBS_MAX: Final = 100
"""Beyond one per slot. Each keeps its memory and connections, so then the worker stops."""

_PAUSED_POLL_MIN_S: Final = 0.05
"""How often a slot looks at a clock that was stopped with no time left."""

_log = logging.getLogger(__name__)


class TimeLimitExceeded(BaseException):
    """Interrupts a thread. Like ``SystemExit``, it passes through ``except Exception``."""


class _Ended(NamedTuple):
    result: object = None
    error: BaseException | None = None

    def unwrap(self) -> object:
        if self.error is not None:
            raise self.error
        return self.result


class _Clock:
    """The time that a job's thread has left."""

    def __init__(self, limit_s: float) -> None:
        self._lock = threading.Lock()
        self._deadline_s = time.monotonic() + limit_s
        self._paused_s: float | None = None

    def wait_s(self) -> float:
        """Return how long the slot may wait before it asks again; 0 at the limit."""
        with self._lock:
            if self._paused_s is not None:
                return max(self._deadline_s - self._paused_s, _PAUSED_POLL_MIN_S)
            return max(0, self._deadline_s - time.monotonic())

    def pause(self) -> None:
        with self._lock:
            self._paused_s = time.monotonic()

    def resume(self) -> None:
        with self._lock:
            assert self._paused_s is not None
            self._deadline_s += time.monotonic() - self._paused_s
            self._paused_s = None


_clock: Final[contextvars.ContextVar[_Clock | None]] = contextvars.ContextVar(
    "ottla_job_clock", default=None
)


@contextmanager
def untimed() -> Iterator[None]:
    """Stop the clock of this thread's job, for work that is not the job's own. Do not nest it."""
    if (clock := _clock.get()) is None:
        yield
        return
    clock.pause()
    try:
        yield
    finally:
        clock.resume()


class _JobThread:
    """Runs the jobs of one slot, so that they share thread-local connections. It ends with it."""

    def __init__(self) -> None:
        self.calls: SimpleQueue[Callable[[], _Ended] | None] = SimpleQueue()
        self.ends: SimpleQueue[_Ended] = SimpleQueue()
        name = threading.current_thread().name + "-limited"
        self.thread = threading.Thread(
            target=_serve, args=(self.calls, self.ends), name=name, daemon=True
        )
        self.thread.start()
        finalize(self, self.calls.put, None)

    def interrupt(self) -> list[FrameType]:
        """Raise an exception in the thread; return where it was, innermost frame first."""
        ident = self.thread.ident or 0
        frame = sys._current_frames().get(ident)  # noqa: SLF001 -- documented
        frames = [each for each, _ in walk_stack(frame)] if frame else []
        ctypes.pythonapi.PyThreadState_SetAsyncExc(
            ctypes.c_ulong(ident), ctypes.py_object(TimeLimitExceeded)
        )
        self.calls.put(None)
        return frames


def _serve(calls: SimpleQueue[Callable[[], _Ended] | None], ends: SimpleQueue[_Ended]) -> None:
    with suppress(TimeLimitExceeded):  # The job ended just as it was interrupted.
        while (call := calls.get()) is not None:
            ends.put(call())
            del call


class TimeLimit:
    """See above.

    Args:
        function: the job's.
        limit_ms: for each call.
        slots: how many calls run at a time.
        left: called in the function's task or thread when it has returned or raised.
        crashed: called, in any thread, when too many abandoned jobs are still running.
    """

    def __init__(
        self,
        function: Callable[..., Any],
        limit_ms: int,
        *,
        slots: int,
        left: Callable[[BaseException | None], None],
        crashed: Callable[[OttlaError], None],
    ) -> None:
        self._function = function
        self._limit_ms = limit_ms
        self._abandoned_max = slots + ABANDONED_JOBS_MAX
        self._left = left
        self._crashed = crashed
        self._slot = threading.local()
        self._abandoned: list[Callable[[], bool]] = []
        """Each returns whether its job still runs."""
        self._abandoning = threading.Lock()

    def call(self, *arguments: object) -> object:
        """Call a plain function; raises what it raises, or :exc:`TimeoutError`."""
        runner: _JobThread = vars(self._slot).pop("runner", None) or _JobThread()
        clock, context = _Clock(self._limit_ms / 1000), contextvars.copy_context()
        context.run(_clock.set, clock)
        runner.calls.put(partial(context.run, self._run, arguments))
        while wait_s := clock.wait_s():
            try:
                ended = runner.ends.get(timeout=wait_s)
            except Empty:
                continue
            self._slot.runner = runner
            return ended.unwrap()
        return self._interrupt(runner).unwrap()

    def _interrupt(self, runner: _JobThread) -> _Ended:
        timeout = self._timeout_at(runner.interrupt())
        runner.thread.join(CANCEL_TIMEOUT_MS / 1000)
        if runner.ends.empty():
            if runner.thread.is_alive():
                self._abandon(runner.thread.is_alive)
            return timeout
        ended = runner.ends.get()
        return timeout if isinstance(ended.error, TimeLimitExceeded) else ended

    def _run(self, arguments: tuple[object, ...]) -> _Ended:
        try:
            ended = _Ended(self._function(*arguments))
        except BaseException as error:  # noqa: BLE001 -- raised again by the slot
            ended = _Ended(error=error)
        self._left(ended.error)
        return ended

    async def call_async(self, *arguments: object) -> object:
        """Call a coroutine function; raises what it raises, or :exc:`TimeoutError`."""
        task = asyncio.create_task(self._run_async(arguments))
        try:
            await asyncio.wait((task,), timeout=self._limit_ms / 1000)
            if task.done():
                return task.result().unwrap()
            timeout = self._timeout_at(reversed(list(_awaiting_frames(task.get_coro()))))
        finally:
            if task.cancel():  # also when the worker stops
                await asyncio.wait((task,), timeout=CANCEL_TIMEOUT_MS / 1000)
        if not task.done():
            self._abandon(lambda: not task.done())
        elif not (task.cancelled() or isinstance(task.result().error, asyncio.CancelledError)):
            return task.result().unwrap()
        return timeout.unwrap()

    async def _run_async(self, arguments: tuple[object, ...]) -> _Ended:
        try:
            ended = _Ended(await self._function(*arguments))
        except GeneratorExit:
            raise
        except BaseException as error:  # noqa: BLE001 -- raised again by the slot
            ended = _Ended(error=error)
        self._left(ended.error)
        return ended

    def _timeout_at(self, frames: Iterable[FrameType]) -> _Ended:
        """Return the failure, with the job's frames as its traceback; the innermost comes first."""
        traceback = None
        for frame in frames:
            if frame.f_globals is globals():
                break
            traceback = TracebackType(traceback, frame, frame.f_lasti, frame.f_lineno or 0)
        error = TimeoutError(f"the job ran longer than {self._limit_ms} ms (time_limit_ms)")
        return _Ended(error=error.with_traceback(traceback))

    def _abandon(self, is_running: Callable[[], bool]) -> None:
        with self._abandoning:
            self._abandoned = [each for each in (*self._abandoned, is_running) if each()]
            count = len(self._abandoned)
        _log.warning("a job cannot be stopped at its time limit; %d such jobs still run", count)
        if count > self._abandoned_max:
            self._crashed(
                ClientClosedError(
                    f"{count} jobs still run beyond time_limit_ms, and cannot be stopped; restart "
                    "the process, and give their blocking calls a timeout"
                )
            )


def _awaiting_frames(coroutine: object) -> Iterator[FrameType]:
    """Yield the frames of a suspended coroutine, outermost first."""
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        yield frame
        coroutine = getattr(coroutine, "cr_await", None)
