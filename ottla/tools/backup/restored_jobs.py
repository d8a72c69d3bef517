"""Tells which jobs a restore brings back, so that it can keep their errors after an erasure."""

from bisect import bisect_left
from collections.abc import Callable, Iterable
from uuid import UUID

from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import RecordBatch
from ottla.storage.chunks.chunk import Chunk
from ottla.tools.backup.manifest import TopicBackup


class RestoredJobs:
    """A partition is read once more if an erasure reaches it, and one of its jobs has an error."""

    def __init__(
        self,
        topics: Iterable[TopicBackup],
        eraser_of: Callable[[TopicBackup, int], Eraser],
        read: Callable[[Chunk], Iterable[RecordBatch]],
    ) -> None:
        self._topics = {each.topic_id: each for each in topics}
        self._eraser_of, self._read = eraser_of, read
        self._erased: dict[tuple[UUID, int], list[int] | None] = {}

    def includes(self, topic_id: UUID, partition: int, offsets: range) -> bool:
        """See :data:`ottla.common.erasing.job_errors.HasJobs`."""
        topic = self._topics.get(topic_id)
        if topic is None or partition >= len(topic.partitions):
            return False
        if (topic_id, partition) not in self._erased:
            self._erased[topic_id, partition] = self._erased_offsets(topic, partition)
        erased = self._erased[topic_id, partition]
        return (
            erased is not None
            and offsets.start >= topic.partitions[partition].start_offset
            and bisect_left(erased, offsets.start) == bisect_left(erased, offsets.stop)
        )

    def _erased_offsets(self, topic: TopicBackup, partition: int) -> list[int] | None:
        """Return ``None`` if compaction may have removed a job that an erasure would select."""
        if not (eraser := self._eraser_of(topic, partition)):
            return []
        if topic.is_compacted:
            return None
        return [
            record.offset
            for chunk in topic.partitions[partition].chunks
            if eraser.may_match(chunk.start_offset, chunk.end_offset)
            for batch in self._read(chunk)
            for record in eraser.matching(batch)
        ]
