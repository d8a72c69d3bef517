"""The event loop's handle on the journal thread, which writes and releases entries in order.

The journal grows on another thread, so that no round waits for that.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import Executor
from functools import partial
from typing import Final, TypeAlias

from ottla.model.errors import StorageError
from ottla.runtime.disk_waits import DiskWait
from ottla.runtime.worker import Nothing, Rounds, Worker
from ottla.storage.io_errors import storage_error
from ottla.storage.journal.journal import Journal

GROW_AGAIN_S: Final = 10.0
"""After the disk had no room for another file."""

Written: TypeAlias = Callable[[bool | StorageError], None]
"""Gets whether the journal had room, or why the write failed."""

Job: TypeAlias = tuple[Callable[[], bool], Written] | None
"""Work for the thread, and who gets its outcome; or the end."""


class JournalWriter:
    """See the module. Used on the event loop."""

    def __init__(
        self, journal: Journal, *, worker: Worker[Job], grower: Executor, guard: Callable[..., None]
    ) -> None:
        """Write on ``worker``; ``guard(call, *arguments)`` delivers each outcome."""
        self._journal = journal
        self._worker = worker
        self._grower = grower
        self._guard = guard
        self._loop = asyncio.get_running_loop()
        self._given = 0
        self._done = 0
        self._grow_at_s: float | None = 0.0
        """``None`` while it grows, and after the stop."""
        self._is_stopping = False
        self.end_number = journal.next_number
        """The outcomes of all entries below have been delivered."""

    def start(self) -> asyncio.Future[None]:
        """Start the thread; done when it has ended, with what it raised."""
        return self._worker.start(self._work())

    def stop(self) -> None:
        """End the thread when it has done what it was given."""
        self._is_stopping = True
        self._worker.put(None)

    def close(self) -> None:
        """Let go of the thread."""
        self._worker.close()

    def waits(self) -> list[DiskWait]:
        """Return what the thread is waiting for."""
        return [DiskWait("a sync", self._done, self._journal.directory)] * (
            self._done < self._given
        )

    def write(self, body: bytes, written: Written) -> None:
        """Have an entry made durable."""
        self._given += 1
        self._worker.put((partial(self._journal.write, body), written))

    async def release(self, number: int) -> None:
        """Make the entries below ``number`` void; raises :exc:`StorageError`."""
        outcome: asyncio.Future[bool | StorageError] = self._loop.create_future()

        def release() -> bool:
            self._journal.release(number)
            return True

        self._given += 1
        self._worker.put((release, lambda it: None if outcome.done() else outcome.set_result(it)))
        if isinstance(error := await outcome, StorageError):
            raise error

    def _work(self) -> Rounds[Job]:
        journal = self._journal
        while (job := (yield None)) is not None:
            assert not isinstance(job, Nothing), "it waits without a limit"
            work, written = job
            outcome: bool | StorageError
            try:
                outcome = work()
            except OSError as error:
                outcome = storage_error("writing the journal", journal.directory, error)
            self._loop.call_soon_threadsafe(
                self._guard, self._deliver, written, outcome, journal.next_number
            )
            if outcome is True:
                journal.record_end()  # afterwards, so that no acknowledgement waits for it

    def _deliver(self, written: Written, outcome: bool | StorageError, end_number: int) -> None:  # noqa: FBT001
        self._done += 1
        self.end_number = end_number
        written(outcome)
        if self._journal.wants_file:
            self._grow()

    def _grow(self) -> None:
        if self._is_stopping or self._grow_at_s is None or self._loop.time() < self._grow_at_s:
            return
        self._grow_at_s = None
        growing = self._loop.run_in_executor(self._grower, self._journal.grow)
        growing.add_done_callback(partial(self._guard, self._grown))

    def _grown(self, growing: asyncio.Future[bool]) -> None:
        self._grow_at_s = 0.0 if growing.result() else self._loop.time() + GROW_AGAIN_S
