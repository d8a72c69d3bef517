"""What backups and restores need from a broker; see ``proto/ottla/v1/backups.proto``."""

from collections.abc import Sequence
from typing import Protocol

from msgspec import Struct

from ottla.common.record.batch import RecordBatch
from ottla.model.ids import MetadataOffset, TopicPartition
from ottla.model.mirroring import MirrorReport


class Settled(Struct, frozen=True):
    """The state of one broker after it has settled its transactions."""

    now_ms: int
    """The latest time on the clocks of the broker and of its coordinators."""
    partitions: Sequence[int]
    """The partitions of ``__transaction_state`` that were settled."""
    metadata_offset: MetadataOffset


class ExportedMetadata(Struct, frozen=True):
    """The cluster's whole metadata."""

    snapshot: bytes
    compacted_topics: Sequence[str]


class BackupsService(Protocol):
    """Serves ``ottla backup`` and ``ottla restore``."""

    async def settle_transactions(self, hold_ms: int | None) -> Settled:
        """Return when the commits that were decided here have all their markers.

        Further requests wait for ``hold_ms``. Without it, they continue, and no marker is awaited.
        """

    async def export_metadata(self, min_metadata_offset: int, level_max: int) -> ExportedMetadata:
        """Return the latest metadata, which is at least at that offset of the metadata log.

        ``level_max`` is the highest metadata level that the caller reads.
        """

    async def restore_batches(
        self,
        topic_partition: TopicPartition,
        topic_id: bytes,
        batches: Sequence[RecordBatch],
        mirror: MirrorReport | None = None,
    ) -> int:
        """Append batches at their own offsets, unless the log has them; wait for their commit.

        Returns their end offset or, without batches, the log's.
        """
