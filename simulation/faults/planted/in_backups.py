"""Planted bugs of backups."""

from collections.abc import Collection

from ottla.client.offset_lookup import LATEST
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.storage.chunks.chunk import Chunk, StoredFile
from ottla.tools.backup.capture import Capture
from ottla.tools.backup.chunks import BackupFiles
from ottla.tools.backup.copying import PartitionCopier
from ottla.tools.backup.cut import ClusterCut, Cutter, Ends, Metadata
from ottla.tools.backup.manifest import Manifest


class _IgnoresCommits(Cutter):
    async def _ends_between_commits(
        self, metadata: Metadata, partitions: Collection[TopicPartition]
    ) -> Ends:
        return await self._all_ends(metadata, partitions)

    async def _settle(self, metadata: Metadata, *, hold_ms: int) -> int:
        del hold_ms
        return await super()._settle(metadata, hold_ms=0)


class _KeepsFirstMetadata(Cutter):
    async def _same_leaders_as(self, before: Metadata, listed: Metadata) -> Metadata:
        del listed
        return before


class _ReadsOffsetsLast(Cutter):
    async def _ends(self, partitions: Collection[TopicPartition]) -> dict[TopicPartition, int]:
        ends = await self._leaders.offsets(partitions, LATEST)
        internal = [each for each in partitions if each.topic in INTERNAL_TOPICS]
        return ends | await self._leaders.offsets(internal, LATEST)


class _TrustsChunks(PartitionCopier):
    async def _unchanged(self, chunks: list[Chunk]) -> list[Chunk]:
        return chunks if self._wanted.counted is None else await super()._unchanged(chunks)


class LetsTransactionsCommit(Capture):
    """Reads the ends of the logs while transactions commit."""

    cutter_type = _IgnoresCommits


class MissesNewPartitions(Capture):
    """Does not read the metadata again after the ends of the logs."""

    cutter_type = _KeepsFirstMetadata


class ReadsOffsetsLast(Capture):
    """Reads the ends of the internal topics after those of the others."""

    cutter_type = _ReadsOffsetsLast


class ReusesCompactedChunks(Capture):
    """Compares chunks with the log only if the topic is compacted now."""

    copier_type = _TrustsChunks


class SkipsDeletedRecords(Capture):
    """Leaves out the records that are deleted before they are copied."""

    async def _round(self, cut: ClusterCut, files: BackupFiles) -> Metadata:
        after = await super()._round(cut, files)
        self._trimmed.clear()
        return after


class OrdersCommitsByTime(Capture):
    """Lets a restore abort the commits whose timestamps are later than the backup's."""

    def _manifest(self, number: int, cut: ClusterCut, metadata: StoredFile) -> Manifest:
        return replace(super()._manifest(number, cut, metadata), has_whole_commits=False)
