"""Reads and trims the batches of chunks. No I/O."""

from collections.abc import Iterable, Iterator
from itertools import pairwise

from ottla.common.record.batch import BatchHeader, RecordBatch, TimestampType, with_header
from ottla.common.record.compression import Buffer
from ottla.common.record.keys import record_ends
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import gap, with_records
from ottla.common.record.transaction_markers import read_marker
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.model.limits import RESTORED_OFFSETS_PER_REQUEST_MAX
from ottla.model.replacing import replace


def batches_in(content: Buffer) -> Iterator[RecordBatch]:
    """Yield batches one at a time; a list of small ones would be many times their size."""
    view, position = memoryview(content), 0
    while position < len(view):
        batch = RecordBatch.at(view, position)
        yield batch
        position += batch.view.nbytes


def commit_time_ms(batch: RecordBatch) -> int | None:
    """Return when the transaction of a commit marker was decided; ``None`` for any other batch."""
    header = batch.header
    if not header.is_control or read_marker(batch).aborted:
        return None
    # LogAppendTime replaces the maximum timestamp. Compaction, much later, replaces the base.
    return header.max_timestamp if header.has_delete_horizon else header.base_timestamp


def first_record_ms(first: BatchHeader | None, offset: int) -> int:
    """Return the time of the record at ``offset``, if a chunk's first batch begins with it."""
    if first is None or first.base_offset != offset or first.is_control:
        return NO_TIMESTAMP_MS
    if first.record_count <= first.last_offset_delta:  # Its first record may have been removed.
        return NO_TIMESTAMP_MS
    is_replaced = first.timestamp_type is TimestampType.LOG_APPEND_TIME or first.has_delete_horizon
    return first.max_timestamp if is_replaced else first.base_timestamp


def only_offsets(batch: RecordBatch, offsets: range) -> RecordBatch | None:
    """Return a batch without its records outside ``offsets``; ``None`` if none is left."""
    records = record_bytes(batch)
    spans = pairwise([0, *record_ends(batch.header, records)])
    kept = [
        span
        for span, record in zip(spans, iterate_records(batch), strict=True)
        if record.offset in offsets
    ]
    if not kept:
        return None
    shorter = with_records(batch, records, kept, horizon_ms=None)
    header = shorter.header
    delta = min(header.last_offset, offsets.stop - 1) - header.base_offset
    return with_header(replace(header, last_offset_delta=delta), shorter.records)


def contiguous(batches: Iterable[RecordBatch], offsets: range) -> Iterator[RecordBatch]:
    """Yield the batches, and empty ones for those of ``offsets`` that they do not cover."""
    position = offsets.start
    leader_epoch: int | None = None
    for batch in batches:
        header = batch.header
        if position < header.base_offset:
            epoch = header.partition_leader_epoch if leader_epoch is None else leader_epoch
            yield from _gaps(position, header.base_offset, epoch)
        yield batch
        position, leader_epoch = header.next_offset, header.partition_leader_epoch
    yield from _gaps(position, offsets.stop, leader_epoch or 0)


def _gaps(offset: int, end_offset: int, leader_epoch: int) -> Iterator[RecordBatch]:
    for start in range(offset, end_offset, RESTORED_OFFSETS_PER_REQUEST_MAX):
        end = min(end_offset, start + RESTORED_OFFSETS_PER_REQUEST_MAX)
        yield gap(start, end, leader_epoch=leader_epoch)
