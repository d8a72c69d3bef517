"""Takes care of the logs that rounds write to, from their creation to their deletion.

A log's newest records may be only in its tail or in the journal. So a log cannot simply be
truncated, deleted or created: replay could lose or restore records. The methods of
:class:`ManagedLogs` wait until each of these is safe.
"""

from collections.abc import Iterable, Sequence
from typing import Final, Protocol

from ottla.cluster.replicas.rounds.journal_checkpoints import JournalCheckpoints
from ottla.cluster.replicas.rounds.journal_writer import JournalWriter
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes, RoundRequests
from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.part import Partition
from ottla.cluster.replicas.rounds.write_behind import WriteBehind
from ottla.model.errors import StorageError
from ottla.model.ids import TopicId
from ottla.storage.journal.entries import log_key
from ottla.storage.log.log import PartitionLog


class Rounds(RoundRequests, Protocol):
    """The rounds that write to the logs; ``rounds.py`` has the class of this name."""

    async def barrier(self) -> None:
        """Wait until all earlier requests have completed and their results are delivered."""

    def forget(self, flushes: LogFlushes) -> None:
        """Let no append of a log wait for a round any longer."""


class ManagedLogs:
    """The logs of one data directory. Used on the event loop."""

    def __init__(self, rounds: Rounds, syncs: LogSyncs) -> None:
        self._rounds = rounds
        self._syncs = syncs
        self._logs: dict[PartitionLog, LogFlushes] = {}
        self.behind: Final = WriteBehind(
            apply=lambda log: self._logs[log].apply_journaled(),
            failed=lambda log, error: self._logs[log].failed(error),
        )
        self.checkpoints: Final = JournalCheckpoints(self._logs, syncs)

    def use_journal(self, writer: JournalWriter, journaled: Iterable[PartitionLog | None]) -> None:
        """``journaled`` are the logs that have entries; ``None`` for one that is not open."""
        logs = [None if log is None else self._flushes_of(log) for log in journaled]
        self.checkpoints.use_journal(writer, logs)

    def apply_journaled(self) -> None:
        """Append to each log what only the journal has of it."""
        for flushes in self._logs.values():
            flushes.apply_journaled()

    def attach(self, log: PartitionLog, topic_id: TopicId, partition: Partition) -> LogFlushes:
        """Manage the flushes of a log; small appends stay in its tail until they are written."""
        flushes = self._flushes_of(log)
        flushes.key = log_key(topic_id, log.topic_partition.partition)
        flushes.partition = partition
        log.keep_tail()
        return flushes

    def _flushes_of(self, log: PartitionLog) -> LogFlushes:
        if log not in self._logs:
            self._logs[log] = LogFlushes(log, self._rounds, self)
        return self._logs[log]

    async def release(self, logs: Sequence[PartitionLog]) -> None:
        """Wait until these logs may be truncated. The caller appends nothing meanwhile.

        All their records are then in their segments, and the journal has no valid entry for them.
        Raises :exc:`StorageError` if the disk failed or is full.
        """
        await self._rounds.barrier()
        if any(map(self.checkpoints.has_entries, logs)):
            await self.checkpoint()
        for log in logs:
            log.write_behind()
            log.trim_tail()
            self.behind.discard(log)

    async def forget(self, logs: Sequence[PartitionLog]) -> None:
        """Wait until these logs may be deleted or moved, and stop managing them."""
        await self._rounds.barrier()
        for log in logs:
            self.behind.discard(log)
            self.checkpoints.forget(log)
            if (flushes := self._logs.pop(log, None)) is not None:
                self._rounds.forget(flushes)
                flushes.partition = None  # or the two would be a reference cycle
        await self._syncs.barrier()  # a checkpoint may have asked for their syncs meanwhile

    async def checkpoint(self, *, in_background: bool = False) -> None:
        """Sync the logs that have entries now, and release these; raises :exc:`StorageError`."""
        await self.checkpoints.make(in_background=in_background)

    async def scrub_journal(self) -> None:
        """Wait until the journal's files have no byte of the batches that were appended so far.

        Raises :exc:`StorageError` if the disk failed or is full.
        """
        await self._rounds.barrier()
        await self.checkpoint()
        await self.checkpoints.scrub()

    async def before_creation(self) -> None:
        """Wait until no entry of a deleted log can be mistaken for an entry of a new one.

        Raises :exc:`StorageError` if the disk failed or is full.
        """
        if self.checkpoints.has_orphans:
            await self.checkpoint()

    def sync(self, flushes: LogFlushes, *, in_background: bool = False) -> None:
        """Write the tail of a log, and have the log synced."""
        log = flushes.log
        self.behind.add(log, log.unwritten_bytes)
        try:
            log.write_behind()
        except StorageError as error:
            flushes.failed(error)
        else:
            is_awaited = flushes.is_awaited and not in_background
            flushes.syncs += self._syncs.request(flushes, is_awaited=is_awaited)

    def hurry(self, flushes: LogFlushes) -> None:
        """Let a requested sync of a log pass those that no commit waits for."""
        self._syncs.hurry(flushes)
