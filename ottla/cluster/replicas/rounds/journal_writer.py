"""The event loop's handle on the journal thread, which writes and releases entries in order.

The journal grows on another thread, so that no round waits for that.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.replicas.rounds.cycle import JournalFull, WriteFailed, WriteOutcome, Written
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.scheduler import running_scheduler
from ottla.common.runtime.worker import Nothing, Rounds, Worker
from ottla.storage.io_errors import storage_error
from ottla.storage.journal.journal import Journal

GROW_AGAIN_S: Final = 10.0
"""The delay before the journal grows again, after the disk had no space for a file."""

type Receiver = Callable[[WriteOutcome], None]

type Job = tuple[Callable[[], bool], Receiver] | None
"""Work that returns whether it wrote anything, and its receiver; or the request to stop."""


class JournalWriter:
    """Writes the journal on its own thread. Used on the event loop."""

    def __init__(
        self, journal: Journal, *, worker: Worker[Job], grower: Executor, guard: Callable[..., None]
    ) -> None:
        """Write on ``worker``; ``guard(call, *arguments)`` delivers each outcome."""
        self.journal: Final = journal
        self._worker = worker
        self._grower = grower
        self._guard = guard
        self._loop = asyncio.get_running_loop()
        self._scheduler = running_scheduler()
        self._given = 0
        self._done = 0
        self._grow_at_s: float | None = 0.0
        """When the journal may next grow; ``None`` while it grows, and after the stop."""
        self._is_stopping = False
        self.end_number = journal.next_number
        """The outcomes of all entries below this number have been delivered."""

    def start(self) -> asyncio.Future[None]:
        """Start the thread; the future completes when it ends, with any error."""
        return self._worker.start(self._work())

    def stop(self) -> None:
        """End the thread after its pending jobs."""
        self._is_stopping = True
        self._worker.put(None)

    def close(self) -> None:
        """Release the thread."""
        self._worker.close()

    def waits(self) -> list[DiskWait]:
        """Return what the thread is waiting for."""
        return [DiskWait("a sync", self._done, self.journal.directory)] * (self._done < self._given)

    def write(self, body: bytes, written: Receiver) -> None:
        """Make an entry durable."""
        self._given += 1
        self._scheduler.pause()
        self._worker.put((partial(self.journal.write, body), written))

    async def release(self, number: int) -> None:
        """Make the entries below ``number`` obsolete; raises :exc:`StorageError`."""

        def release() -> bool:
            self.journal.release(number)
            return True

        await self._perform(release)

    async def scrub(self, number: int) -> None:
        """Zero the released entries below ``number``; raises :exc:`StorageError`.

        Each step is a job of its own, so a round waits for at most one.
        """
        while await self._perform(partial(self.journal.scrub, number)):
            pass

    async def _perform(self, work: Callable[[], bool]) -> bool:
        outcome: asyncio.Future[WriteOutcome] = self._loop.create_future()
        self._given += 1
        self._worker.put((work, lambda it: None if outcome.done() else outcome.set_result(it)))
        if isinstance(result := await outcome, WriteFailed):
            raise result.error
        return isinstance(result, Written)

    def _work(self) -> Rounds[Job]:
        journal = self.journal
        while (job := (yield None)) is not None:
            assert not isinstance(job, Nothing), "it waits without a limit"
            work, written = job
            outcome: WriteOutcome
            try:
                outcome = Written() if work() else JournalFull()
            except OSError as error:
                outcome = WriteFailed(
                    storage_error("writing the journal", journal.directory, error)
                )
            self._loop.call_soon_threadsafe(
                self._guard, self._deliver, written, outcome, journal.next_number
            )
            if isinstance(outcome, Written):
                journal.record_end()  # afterwards, so that no acknowledgement waits for it

    def _deliver(self, written: Receiver, outcome: WriteOutcome, end_number: int) -> None:
        self._done += 1
        self.end_number = end_number
        written(outcome)
        self._scheduler.resume()
        if self.journal.wants_file:
            self._grow()

    def _grow(self) -> None:
        if self._is_stopping or self._grow_at_s is None or self._loop.time() < self._grow_at_s:
            return
        self._grow_at_s = None
        growing = self._loop.run_in_executor(self._grower, self.journal.grow)
        growing.add_done_callback(partial(self._guard, self._grown))

    def _grown(self, growing: asyncio.Future[bool]) -> None:
        self._grow_at_s = 0.0 if growing.result() else self._loop.time() + GROW_AGAIN_S
