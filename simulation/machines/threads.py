"""Replaces the threads of a simulated broker with work that is scheduled on virtual time.

Each :class:`SimulatedExecutor` or :class:`SimulatedWorker` runs its jobs one after another, with
delays that the seed determines. A slow disk lengthens the delays.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future
from contextlib import suppress
from typing import Any, Final

from ottla.common.runtime.worker import NOTHING, Nothing, Rounds
from simulation.machines.process import Process
from simulation.world import Action

Delay = Callable[[], int]
"""Draws how long a piece of work takes, in milliseconds."""

_SYNC_THREADS: Final = ("ottla-syncs", "ottla-journal", "ottla-disk-probe")
_DISK_THREADS: Final = (*_SYNC_THREADS, "ottla-raft", "ottla-logs", "ottla-reader", "compaction")


def _at_once(action: Action) -> None:
    action()


class DiskHang:
    """Keeps the threads of one process waiting while its disk does not respond."""

    def __init__(self, process: Process) -> None:
        """Begin with a disk that responds."""
        self._process = process
        self._threads: tuple[str, ...] = ()
        self._waiting: list[Action] = []
        self.has_happened = False

    def begin(self, *, whole_disk: bool) -> None:
        """Let syncs of logs hang from now on, and with ``whole_disk`` all other operations too."""
        self.has_happened = True
        self._threads = _DISK_THREADS if whole_disk else _SYNC_THREADS

    def end(self) -> None:
        """Let everything go on."""
        self._threads = ()
        waiting, self._waiting = self._waiting, []
        for action in waiting:
            self._process.after(0, "disk responds", action)

    def gate(self, thread: str) -> Callable[[Action], None]:
        """Return what runs the work of a thread: at once, or when the disk responds again."""
        return lambda action: self._waiting.append(action) if thread in self._threads else action()


class SimulatedExecutor(Executor):
    """One thread, or several that happen never to work at the same time."""

    def __init__(
        self, process: Process, delay_ms: Delay, gate: Callable[[Action], None] = _at_once
    ) -> None:
        """Do everything within ``process``, when ``gate`` lets it."""
        self._process = process
        self._gate = gate
        self._delay_ms = delay_ms
        self._waiting: deque[Callable[[], None]] = deque()

    def submit[**P, R](  # type: ignore[override]  # the parameters are not positional only
        self, fn: Callable[P, R], *args: P.args, **kwargs: P.kwargs
    ) -> Future[R]:
        """Do something soon."""
        future: Future[R] = Future()

        def work() -> None:
            if not future.set_running_or_notify_cancel():
                return
            try:
                result = fn(*args, **kwargs)
            except Exception as error:  # noqa: BLE001 -- handed on
                future.set_exception(error)
            else:
                future.set_result(result)

        self._waiting.append(work)
        if len(self._waiting) == 1:
            self._work_soon()
        return future

    def _work_soon(self) -> None:
        self._process.after(self._delay_ms(), "thread", lambda: self._gate(self._work))

    def _work(self) -> None:
        self._waiting[0]()
        self._waiting.popleft()
        if self._waiting:
            self._work_soon()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:  # noqa: FBT001, FBT002
        """Have nothing to end."""


class SimulatedWorker[T]:
    """See :class:`~ottla.common.runtime.worker.Worker`."""

    def __init__(
        self, process: Process, delay_ms: Delay, gate: Callable[[Action], None] = _at_once
    ) -> None:
        """Do everything within ``process``, when ``gate`` lets it."""
        self._process = process
        self._gate = gate
        self._delay_ms: Final = delay_ms
        self._inbox: deque[T] = deque()
        self._rounds: Rounds[T] | None = None
        self._ended: asyncio.Future[None] | None = None
        self._round = 0
        self._is_woken = False

    def put(self, item: T) -> None:
        """See :class:`~ottla.common.runtime.worker.Worker`."""
        self._inbox.append(item)
        self._wake()

    def take(self) -> T | Nothing:
        """See :class:`~ottla.common.runtime.worker.Worker`."""
        return self._inbox.popleft() if self._inbox else NOTHING

    def waiting(self) -> int:
        """See :class:`~ottla.common.runtime.worker.Worker`."""
        return len(self._inbox)

    def call[R](self, work: Callable[[], R]) -> asyncio.Future[R]:
        """See :class:`~ottla.common.runtime.worker.Worker`."""
        loop = asyncio.get_running_loop()
        return loop.run_in_executor(SimulatedExecutor(self._process, self._delay_ms), work)

    def start(self, rounds: Rounds[T]) -> asyncio.Future[None]:
        """See :class:`~ottla.common.runtime.worker.Worker`."""
        self._rounds = rounds
        self._ended = asyncio.get_running_loop().create_future()
        self._process.after(self._delay_ms(), "first round", lambda: self._do(lambda: next(rounds)))
        return self._ended

    def close(self) -> None:
        """See :class:`~ottla.common.runtime.worker.Worker`."""

    def kill(self) -> None:
        """End in the midst of the work, and drop its result."""
        rounds, self._rounds = self._rounds, None
        if rounds is not None:
            with suppress(BaseException):
                rounds.close()

    def _wake(self) -> None:
        if self._inbox and self._round and not self._is_woken:
            self._is_woken = True
            self._process.after(self._delay_ms(), "round", lambda: self._gate(self._next))

    def _next(self) -> None:
        self._is_woken = False
        rounds = self._rounds
        if rounds is not None:
            self._do(lambda: rounds.send(self.take()))

    def _do(self, work: Callable[[], float | None]) -> None:
        assert self._ended is not None
        self._round += 1
        number = self._round
        try:
            wait_s = work()
        except StopIteration:
            self._rounds = None
            _finish(self._ended, None)
            return
        except Exception as error:  # noqa: BLE001 -- handed on
            self._rounds = None
            _finish(self._ended, error)
            return
        if self._inbox:
            self._wake()
        elif wait_s is not None:
            self._process.after(wait_s * 1000, "idle round", lambda: self._idle(number))

    def _idle(self, number: int) -> None:
        if number == self._round and not self._is_woken:
            self._is_woken = True
            self._gate(self._next)


def _finish(future: asyncio.Future[Any], error: Exception | None) -> None:
    if future.done():
        return
    if error is None:
        future.set_result(None)
    else:
        future.set_exception(error)
