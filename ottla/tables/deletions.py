"""Detects that compaction may have removed a tombstone which a read with a position needs.

That is impossible until ``delete.retention.ms`` has passed since the reader was last up to date.
From then on, a read fails at a batch with a removal mark, and where whole batches are missing:
brokers do not send the empty batches that would show whether those had tombstones.
"""

from ottla.common.record.batch import split_batches
from ottla.common.record.rewriting import has_removal_mark
from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import TopicPartition
from ottla.tables.position import Kept, Position


class Deletions:
    """One read. ``retention_ms`` is ``None`` unless the topic is known to be compacted."""

    def __init__(self, before: Position | None, retention_ms: int | None, *, now_ms: int) -> None:
        self._now = None if retention_ms is None else Kept(now_ms, retention_ms)
        self._earlier = self._now if before is None else before.kept
        if self._earlier and self._now:
            lowest_ms = min(self._earlier.retention_ms, self._now.retention_ms)
            self._earlier = Kept(self._earlier.since_ms, lowest_ms)
        is_safe = now_ms < self._earlier.until_ms if self._earlier else self._now is None
        self._marks = [] if before is None or is_safe else before.marks

    def kept(self, *, is_complete: bool) -> Kept | None:
        """Return what the next read needs. ``is_complete``: this one has reached every end."""
        return self._now if is_complete else self._earlier

    def check(self, partition: TopicPartition, offset: int, batches: bytes) -> None:
        """Raise :exc:`OffsetOutOfRangeError` if a fetch from ``offset`` may lack a tombstone."""
        mark = self._marks[partition.partition] if self._marks else None
        if mark is None or mark.offset == 0:  # the reader has no key that could be deleted
            return
        for batch in split_batches(batches):
            header = batch.header
            is_marked = has_removal_mark(header) and header.next_offset > mark.offset
            if is_marked or header.base_offset > max(offset, mark.offset):
                raise OffsetOutOfRangeError(
                    f"compaction may have removed tombstones of {partition} after offset "
                    f"{mark.offset} before they were read, so deleted keys would be missed; read "
                    "the whole topic again without a position, and raise its delete.retention.ms "
                    "above the time between two reads"
                )
            offset = header.next_offset
