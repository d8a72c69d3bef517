"""What one append writes to a segment, gathered before anything is changed."""

from __future__ import annotations

from ottla.record.batch import BatchHeader, RecordBatch
from ottla.record.transaction_markers import read_marker
from ottla.runtime.files import Buffer
from ottla.storage.segment.indexes import Span


class PendingWrite:
    """Batches on their way into one segment, with their final offsets."""

    __slots__ = ("base_offset", "batches", "buffers", "end_offset", "epochs", "size_bytes", "spans")

    def __init__(self, base_offset: int) -> None:
        self.base_offset = base_offset
        self.end_offset = base_offset
        self.buffers: list[Buffer] = []
        self.size_bytes = 0
        self.spans: list[Span] = []
        self.batches: list[RecordBatch] = []
        """Those that change the producers' states."""
        self.epochs: list[tuple[int, int]] = []
        """The leader epochs that wrote them, each with the first offset it wrote."""

    def add(self, batch: RecordBatch, leader_epoch: int) -> None:
        """Take the batch whose bytes were put into ``buffers`` last.

        Raises:
            InvalidRecordError: it is a control batch without a transaction marker.
        """
        header = batch.header
        if not self.epochs or self.epochs[-1][0] != leader_epoch:
            self.epochs.append((leader_epoch, self.end_offset))
        last_offset = self.end_offset + header.last_offset_delta
        if header.producer_id >= 0:
            if header.is_control:
                read_marker(batch)
            if header.base_offset != self.end_offset:  # what a follower copies has its offset
                batch = RecordBatch(BatchHeader(self.end_offset, *header[1:]), batch.view)
            self.batches.append(batch)
        size_bytes = len(batch.view)
        self.size_bytes += size_bytes
        self.spans.append(Span(last_offset, size_bytes, header.newest_record_ms))
        self.end_offset = last_offset + 1

    def total(self) -> Span:
        """Return what there is to know of all of them together; there is at least one."""
        spans = self.spans
        if len(spans) == 1:
            return spans[0]
        return Span(
            spans[-1].last_offset,
            self.size_bytes,
            max(span.max_timestamp_ms for span in spans),
        )
