"""A thread that syncs the segments of logs while the event loop appends to them.

This handles data that bypasses the journal (:mod:`ottla.cluster.replicas.rounds.rounds`). While
the disk works on one round, requests for the next accumulate, and that round covers them all with
one sync per log.

Rules
-----
* A request made after an append covers it: the flag ``flush_requested`` is cleared *before*
  the log is synced, so a concurrent append makes a new request.
* A round covers only the requests that are waiting when it begins; later ones go into the next.
  Under steady load the queue is never empty, so results would otherwise wait for an endless round
  (with four busy partitions: 21 syncs and 117 ms per round instead of 3 syncs and 8 ms).
* Several threads sync the logs of a round concurrently: a disk handles their writes in parallel,
  and one flush of its cache covers many.
* Syncs that no commit waits for are *background* work: those of a periodic checkpoint, and of
  replicas that are not in sync. They join the rounds a few at a time, and fewer while the journal
  is slow. So they neither delay the other syncs, nor make a healthy disk look degraded.
* A round's results are delivered in one callback on the event loop, in request order.
* A log is flushed by one thread at a time. Once its requests have stopped and
  :meth:`LogSyncs.barrier` has returned, it is not flushed again and may be closed.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import islice
from queue import SimpleQueue
from typing import Final, NamedTuple, Protocol

from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.worker import Nothing, Rounds, Worker, WorkerThread
from ottla.model.errors import StorageError
from ottla.model.ids import Offset

REQUESTS_PER_ROUND_MAX: Final = 1_000
"""A round ends here even if more wait, so that the first of them get their results."""

SYNC_THREADS: Final = 8
"""Logs that are synced at the same time. The threads start when a round needs them."""

BACKGROUND_LOGS_MIN: Final = 2
"""Logs of background work in one round. One more joins each later round, up to ``SYNC_THREADS``."""

CONTENDED_WRITE_S: Final = 0.015
"""A slower write to the journal resets that number: the disk may limit its syncs per second."""


class Flushable(Protocol):
    """A log that can be synced, and receives the result on the event loop."""

    flush_requested: bool
    """Whether a sync is pending; only :class:`LogSyncs` uses it."""

    def flush(self) -> Offset:
        """Sync the log and return the end that is durable. Called on another thread.

        Raises :exc:`StorageError` if the disk failed.
        """

    def flushed(self, durable_end: Offset) -> None:
        """Record that the log is durable below ``durable_end``. Called on the event loop."""

    def flush_failed(self, error: StorageError) -> None:
        """Record that the disk failed. Called on the event loop."""


Request = Flushable | asyncio.Future[None] | None
"""A log to sync, a barrier to pass, or the end."""


class _Round(NamedTuple):
    """What one round of the thread passes to the event loop."""

    results: list[Callable[[], None]]
    logs: int
    seconds: float


class LogSyncs:
    """Syncs the logs of one data directory on threads."""

    def __init__(
        self,
        *,
        instruments: Instruments,
        worker: Worker[Request] | None = None,
        threads: int = SYNC_THREADS,
        stopwatch: Callable[[], float] = time.perf_counter,
    ) -> None:
        """Sync on ``worker``, a thread of its own if none is given, and ``threads - 1`` others.

        ``stopwatch`` counts seconds.
        """
        self._stopwatch = stopwatch
        self._gathered: list[Flushable] = []
        """Requests that were not passed to the thread yet."""
        self._background: dict[Flushable | asyncio.Future[None], None] = {}
        """The same for background work, and the barriers after it."""
        self._with_thread = 0
        """Logs whose syncs have not returned."""
        self._until_background = 0
        """How many of those must return before more background work is passed on."""
        self._background_logs = BACKGROUND_LOGS_MIN
        self.last_write_s = 0.0
        """How long the journal's last write took; each round sets it."""
        self._flushes_done = 0
        """Counted by the syncing threads; only whether it changes matters."""
        self._threads = threads
        self._others = ThreadPoolExecutor(max(1, threads - 1), thread_name_prefix="ottla-sync")
        self._instruments = instruments
        self._loop = asyncio.get_running_loop()
        self._worker = worker or WorkerThread[Request]("ottla-syncs")
        self._rounds: deque[_Round] = deque()
        self._arrived = asyncio.Event()

    def request(self, log: Flushable, *, is_awaited: bool = True) -> bool:
        """Have ``log`` synced, in the next round if it ``is_awaited``.

        Returns ``False`` if that was requested already.
        """
        if log.flush_requested:
            if is_awaited:
                self.hurry(log)
            return False
        log.flush_requested = True
        if is_awaited:
            self._gathered.append(log)
        else:
            self._background[log] = None
        self._arrived.set()
        return True

    def hurry(self, log: Flushable) -> None:
        """Move a request for ``log`` from the background to the next round, if there is one."""
        if log in self._background:
            del self._background[log]
            self._gathered.append(log)
            self._arrived.set()

    def waits(self) -> list[DiskWait]:
        """Return what the thread is waiting for; each log that is synced counts as progress."""
        return [DiskWait("a sync", self._flushes_done)] if self._with_thread else []

    async def barrier(self, *, with_background: bool = True) -> None:
        """Wait until all earlier requests have completed and their results are delivered."""
        passed: asyncio.Future[None] = self._loop.create_future()
        self._give_to_thread()
        if self._background and with_background:
            self._background[passed] = None
        else:
            self._worker.put(passed)
        await passed

    async def run(self) -> None:
        """Sync logs until :meth:`stop`.

        This task delivers the results, so that errors of the receivers and of the thread are raised
        here, and not lost in a callback.
        """
        driving = self._worker.start(self._sync())
        driving.add_done_callback(lambda _: self._arrived.set())
        try:
            while self._rounds or not driving.done():
                await self._arrived.wait()
                self._arrived.clear()
                self._deliver_rounds()
                self._give_to_thread()
            driving.result()
        finally:
            self.stop()  # the thread still runs if this task was cancelled
            self._worker.close()

    def stop(self) -> None:
        """Finish what was requested before this call; :meth:`run` then returns."""
        self._give_to_thread()
        self._give_background(len(self._background))
        self._worker.put(None)

    def _give_to_thread(self) -> None:
        self._with_thread += len(self._gathered)
        for log in self._gathered:
            self._worker.put(log)
        self._gathered.clear()
        while self._background and self._until_background <= 0:
            if self.last_write_s >= CONTENDED_WRITE_S:
                self._background_logs = BACKGROUND_LOGS_MIN
            self._give_background(self._background_logs)
            self._background_logs = min(self._background_logs + 1, SYNC_THREADS)

    def _give_background(self, count: int) -> None:
        for request in list(islice(self._background, count)):
            del self._background[request]
            self._worker.put(request)
            if not isinstance(request, asyncio.Future):
                self._with_thread += 1
                self._until_background = self._with_thread

    # --- On the thread ---

    def _sync(self) -> Rounds[Request]:
        with self._others:
            while self._round((yield None)):
                pass

    def _round(self, request: Request | Nothing) -> bool:
        """Serve a request and those queued after it; return ``False`` after the stop."""
        logs: list[Flushable] = []
        barriers: list[Callable[[], None]] = []
        waiting = min(self._worker.waiting(), REQUESTS_PER_ROUND_MAX - 1)
        while True:
            assert not isinstance(request, Nothing), "the inbox has one reader"
            if request is None:
                break
            if isinstance(request, asyncio.Future):
                barriers.append(partial(_pass, request))
            else:
                logs.append(request)
            if not waiting:
                break
            waiting -= 1
            request = self._worker.take()
        started = self._stopwatch()
        results = self._flush_together(logs)
        finished = _Round(results + barriers, len(logs), self._stopwatch() - started)
        self._loop.call_soon_threadsafe(self._arrive, finished)
        return request is not None

    def _flush_together(self, logs: Sequence[Flushable]) -> list[Callable[[], None]]:
        """Sync ``logs``; return the calls that report it, in their order."""
        if len(logs) == 1:
            return [self._flush(logs[0])]
        waiting = deque(enumerate(logs))
        results: SimpleQueue[tuple[int, Callable[[], None]]] = SimpleQueue()

        def work() -> None:
            while True:
                try:
                    number, log = waiting.popleft()
                except IndexError:
                    return
                try:
                    results.put((number, self._flush(log)))
                except BaseException as error:  # a defect: the round must not wait for ever
                    results.put((number, partial(_raise, error)))
                    raise

        # If no further thread can be started, the existing ones do all the work.
        with suppress(RuntimeError):
            for _ in range(min(len(logs), self._threads) - 1):
                self._others.submit(work)
        work()
        by_number = dict(results.get() for _ in logs)
        return [by_number[number] for number in range(len(logs))]

    def _flush(self, log: Flushable) -> Callable[[], None]:
        """Sync one log and return the call that reports it."""
        # Before the sync: an append that comes during it must be able to ask for the next round.
        log.flush_requested = False
        try:
            durable_end = log.flush()
        except StorageError as error:
            return partial(log.flush_failed, error)
        finally:
            self._flushes_done += 1
        return partial(log.flushed, durable_end)

    # --- Back on the event loop ---

    def _arrive(self, finished: _Round) -> None:
        self._rounds.append(finished)
        self._arrived.set()

    def _deliver_rounds(self) -> None:
        while self._rounds:
            finished = self._rounds.popleft()
            self._with_thread -= finished.logs
            self._until_background -= finished.logs
            self._deliver(finished)

    def _deliver(self, finished: _Round) -> None:
        if finished.logs:
            self._instruments.flush_round_finished(logs=finished.logs, seconds=finished.seconds)
        for deliver in finished.results:
            deliver()


# --- What a round passes to the event loop ---------------------------------------------


def _raise(error: BaseException) -> None:
    raise error


def _pass(barrier: asyncio.Future[None]) -> None:
    if not barrier.done():
        barrier.set_result(None)
