"""Tracks which logs have entries in the journal, and frees it with checkpoints.

A *checkpoint* syncs the logs that have journal entries, a few at a time and concurrently with the
rounds, and then releases the entries. A checkpoint is required before such a log is truncated, and
before a log is created after such a log was deleted. Otherwise replay would restore removed
records.

Released entries may have records that were deleted since, so *scrubbing* overwrites them with
zeros. Periodic scrubbing is one period behind: by then, a busy broker has overwritten them anyway.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from ottla.cluster.replicas.rounds.cycle import JournalFull, WriteOutcome, Written
from ottla.cluster.replicas.rounds.journal_writer import JournalWriter
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.cluster.replicas.rounds.log_syncs import SYNC_THREADS, LogSyncs
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.ids import Offset
from ottla.storage.log.log import PartitionLog

JOURNAL_PARTS_MAX: Final = 50_000
"""Journal parts that trigger a checkpoint, however small they are. Recovery examines each of them.
"""

CHECKPOINT_LOGS_AT_ONCE: Final = 2 * SYNC_THREADS
"""Logs that a checkpoint syncs at once, which limits how long a round's own sync waits."""


class JournalCheckpoints:
    """The checkpoints of one data directory's journal. Used on the event loop."""

    def __init__(self, logs: Mapping[PartitionLog, LogFlushes], syncs: LogSyncs) -> None:
        """``logs`` are those that are managed at any moment."""
        self._logs = logs
        self._syncs = syncs
        self._writer: JournalWriter | None = None
        self._journaled: dict[LogFlushes, None] = {}
        """The logs with entries that no checkpoint covers."""
        self._in_checkpoint: dict[LogFlushes, None] = {}
        self.has_orphans = False
        """Whether deleted logs have such entries."""
        self.has_failed_entry = False
        """Whether a write failed. The journal takes no round until a checkpoint replaces it."""
        self._parts = 0
        self._released_below = 0
        self._aged_below = 0
        """The entries below this number were released at the last :meth:`scrub_aged`."""
        self._waiters = 0
        """The calls of :meth:`make` that are not in the background."""
        self._lock = asyncio.Lock()
        self._due = asyncio.Event()

    # --- Entries ---

    def use_journal(self, writer: JournalWriter, journaled: Iterable[LogFlushes | None]) -> None:
        """``journaled`` are the logs that have entries; ``None`` for one that is not open."""
        self._writer = writer
        for flushes in journaled:
            if flushes is None:
                self.has_orphans = True
            else:
                self._journaled[flushes] = None

    def add_entry(self, logs: Sequence[LogFlushes], outcome: WriteOutcome) -> None:
        """Record an attempt to write one part for each of ``logs``."""
        if isinstance(outcome, JournalFull):
            return
        self._journaled.update(dict.fromkeys(logs))
        if isinstance(outcome, Written):
            self._parts += len(logs)
        else:
            self.has_failed_entry = True

    def has_entries(self, log: PartitionLog) -> bool:
        """Return whether replay may find parts of a log."""
        flushes = self._logs.get(log)
        return flushes in self._journaled or flushes in self._in_checkpoint

    def forget(self, log: PartitionLog) -> None:
        """Record that a log is about to be deleted or moved."""
        self.has_orphans |= self.has_entries(log)

    # --- Checkpoints ---

    def start_if_due(self) -> None:
        """Have :meth:`run` make a checkpoint if the journal needs one."""
        assert self._writer is not None
        if self._writer.journal.is_half_full or self._parts >= JOURNAL_PARTS_MAX:
            self._due.set()

    async def make(self, *, in_background: bool = False) -> None:
        """Sync the logs that have entries now, and release these; raises :exc:`StorageError`.

        A checkpoint stays ``in_background`` only until another caller waits for it.
        """
        self._waiters += not in_background
        try:
            await self._make()
        finally:
            self._waiters -= not in_background

    async def _make(self) -> None:
        async with self._lock:
            if self._writer is None or not (self._journaled or self.has_orphans):
                return
            self._in_checkpoint, self._journaled = self._journaled, {}
            number, had_failed_entry = self._writer.end_number, self.has_failed_entry
            self._parts = 0
            try:
                await self._sync_all(list(self._in_checkpoint))
                await self._release_below(number)
            except BaseException:
                self._journaled |= self._in_checkpoint
                raise
            finally:
                self._in_checkpoint = {}
            self.has_failed_entry &= not had_failed_entry
            self.has_orphans = any(each.log not in self._logs for each in self._journaled)

    async def _release_below(self, number: int) -> None:
        assert self._writer is not None
        try:
            await self._writer.release(number)
        except StorageError as error:
            self.has_failed_entry = True
            self._report(error)
            raise
        self._released_below = number

    def _report(self, error: StorageError) -> None:
        if not isinstance(error, TransientStorageError):
            for flushes in list(self._logs.values()):
                flushes.failed(error)

    async def _sync_all(self, logs: Sequence[LogFlushes]) -> None:
        for first in range(0, len(logs), CHECKPOINT_LOGS_AT_ONCE):
            some = logs[first : first + CHECKPOINT_LOGS_AT_ONCE]
            some = [flushes for flushes in some if flushes.log in self._logs]
            ends = [self._sync_with_journaled(flushes) for flushes in some]
            await self._syncs.barrier()
            for flushes, end_offset in zip(some, ends, strict=True):
                if flushes.log.recovery_point < end_offset:
                    assert flushes.error is not None, flushes.log
                    raise type(flushes.error)(str(flushes.error))

    def _sync_with_journaled(self, flushes: LogFlushes) -> Offset:
        """Have all that the journal has of a log synced; return where that ends."""
        flushes.apply_journaled()
        if self._waiters:
            flushes.sync()
        else:
            flushes.sync_in_background()
        return flushes.log.log_end_offset

    async def run(self) -> None:
        """Make checkpoints when they are due, until cancelled."""
        while True:
            await self._due.wait()
            try:
                await self.make()
            except StorageError:
                # The logs have reported it. Meanwhile the journal fills up, and they are synced.
                await asyncio.sleep(1)
            self._due.clear()

    # --- Scrubbing ---

    async def scrub(self) -> None:
        """Zero all released entries; raises :exc:`StorageError`."""
        await self._scrub_below(self._released_below)

    async def scrub_aged(self) -> None:
        """Zero the entries that were released at the previous call; raises as :meth:`scrub`."""
        number, self._aged_below = self._aged_below, self._released_below
        await self._scrub_below(number)

    async def _scrub_below(self, number: int) -> None:
        if self._writer is not None:
            try:
                await self._writer.scrub(number)
            except StorageError as error:
                self._report(error)
                raise
