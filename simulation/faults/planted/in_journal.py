"""Planted bugs of the journal."""

from collections.abc import Sequence

from ottla.broker.wiring import BrokerParts
from ottla.cluster.replicas.rounds.journal_checkpoints import JournalCheckpoints
from ottla.cluster.replicas.rounds.log_flushes import LogFlushes
from ottla.storage.journal.journal import Journal
from ottla.storage.log.log import PartitionLog


class _ReleasesWithoutSyncs(JournalCheckpoints):
    async def _sync_all(self, logs: Sequence[LogFlushes]) -> None:
        del logs


class _TruncatesWithoutCheckpoint(JournalCheckpoints):
    def has_entries(self, log: PartitionLog) -> bool:
        del log
        return False


class _RecordsNoEnd(Journal):
    def record_end(self) -> None:
        pass


def record_no_end(parts: BrokerParts) -> None:
    """Let the journal's witness miss the entries since the last checkpoint."""
    parts.logs.journal.__class__ = _RecordsNoEnd


def release_without_syncs(parts: BrokerParts) -> None:
    """Let checkpoints sync nothing."""
    parts.rounds.logs.checkpoints.__class__ = _ReleasesWithoutSyncs


def truncate_without_checkpoint(parts: BrokerParts) -> None:
    """Let the entries of a log outlive its truncation."""
    parts.rounds.logs.checkpoints.__class__ = _TruncatesWithoutCheckpoint
