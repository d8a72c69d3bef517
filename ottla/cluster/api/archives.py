"""What ``ottla archive`` needs from a broker; see ``proto/ottla/v1/archives.proto``."""

from typing import Protocol

from ottla.model.archive_repair import ArchiveCheck, ArchiveReport, Piece
from ottla.model.ids import TopicPartition


class ArchivesService(Protocol):
    """An empty ``topic_id`` matches any topic of the name."""

    async def check(
        self, topic_partition: TopicPartition, topic_id: bytes, check_id: int, check: ArchiveCheck
    ) -> ArchiveReport:
        """Start or continue a check, and return its result or its progress."""

    async def read_replica(
        self, topic_partition: TopicPartition, topic_id: bytes, offsets: range, bytes_max: int
    ) -> Piece | None:
        """Return archived batches that this broker has on its disk."""
