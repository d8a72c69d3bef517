"""Rewrites batches, on the rare paths that read or recompress records.

Offsets, epochs, sequence numbers and all other header fields are kept; only the length and checksum
are recomputed. A batch that needs no change is returned as it is, so ``rewritten is batch`` tells
whether anything changed.

A log's offsets have no holes. If compaction or damage removes whole batches, a *gap* replaces them:
a batch without records or a producer, which readers skip. So lost data is always detectable.

    before    [ 0 .. 9 ][ 10 .. 14 ][ 15 .. 29 ][ 30 .. 41 ]
    after     [ 0 .. 9 ][ gap: 10 .. 29        ][ 30 .. 41 ]

A batch has a *removal mark* if compaction removed a tombstone or a transaction marker from its
offsets because the delete horizon had passed (:mod:`ottla.replication.removals`). The mark is a
delete horizon of 0, which other readers of the format take for one that has passed.
"""

from collections.abc import Sequence
from typing import Final

from ottla.common.record.batch import (
    CODEC_MASK,
    DELETE_HORIZON_BIT,
    MAGIC,
    NO_PRODUCER_EPOCH,
    NO_SEQUENCE,
    BatchHeader,
    RecordBatch,
    TimestampType,
    with_header,
)
from ottla.common.record.compression import Codec, compress
from ottla.common.record.editing import copy_records, timestamp_deltas
from ottla.common.record.records import record_bytes
from ottla.model.ids import NO_PRODUCER_ID, NO_TIMESTAMP_MS
from ottla.model.replacing import replace

REMOVAL_MARK_MS: Final = 0


def with_max_timestamp(batch: RecordBatch, timestamp_ms: int) -> RecordBatch:
    """Return the batch with ``timestamp_ms``, the largest of its records, in its header.

    Lookup by time relies on it, and retention.
    """
    header = batch.header
    if timestamp_ms == header.max_timestamp:
        return batch
    return with_header(replace(header, max_timestamp=timestamp_ms), batch.records)


def recompressed(batch: RecordBatch, codec: Codec) -> RecordBatch:
    """Return the batch with its records compressed by ``codec``, even where that makes it larger.

    Raises:
        CorruptMessageError: the records do not decompress.
        InvalidRecordError: the codec that the batch names does not exist.
    """
    records = record_bytes(batch)
    header = batch.header
    if header.codec is codec:
        return batch
    attributes = header.attributes & ~CODEC_MASK | codec
    return with_header(replace(header, attributes=attributes), compress(codec, records))


def with_records(
    batch: RecordBatch, records: bytes, parts: Sequence[tuple[int, int]], *, horizon_ms: int | None
) -> RecordBatch:
    """Return the batch with some of its records only; at least one.

    Args:
        batch: what to copy.
        records: its records, decompressed.
        parts: where in them those begin and end that stay.
        horizon_ms: from when on compaction may drop the tombstones among them, if that has just
            been decided (KIP-534). It takes the place of the base timestamp; the records keep
            theirs.
    """
    header = batch.header
    attributes, base_timestamp, max_timestamp = header.attributes, header.base_timestamp, -1
    if header.timestamp_type is TimestampType.LOG_APPEND_TIME:
        max_timestamp = header.max_timestamp
    else:
        latest = max(timestamp_deltas(records, parts))
        max_timestamp = max(NO_TIMESTAMP_MS, base_timestamp + latest)
    if horizon_ms is not None:
        attributes |= DELETE_HORIZON_BIT
        base_timestamp = horizon_ms
    changed = replace(
        header,
        attributes=attributes,
        base_timestamp=base_timestamp,
        max_timestamp=max_timestamp,
        record_count=len(parts),
    )
    kept = copy_records(records, parts, later_by_ms=header.base_timestamp - base_timestamp)
    return with_header(changed, compress(header.codec, kept))


def without_records(batch: RecordBatch, *, marked: bool = False) -> RecordBatch:
    """Return only the header of the batch; ``marked`` adds a removal mark if it has none."""
    header = batch.header
    if header.record_count == 0 and not marked:
        return batch
    attributes = header.attributes & ~(CODEC_MASK | DELETE_HORIZON_BIT)
    changed = replace(
        header, attributes=attributes, base_timestamp=header.max_timestamp, record_count=0
    )
    return with_header(_marked(changed) if marked or has_removal_mark(header) else changed, b"")


def gap(offset: int, end_offset: int, *, leader_epoch: int, marked: bool = False) -> RecordBatch:
    """Make a batch that stands for offsets from ``offset`` to before ``end_offset``."""
    assert offset < end_offset, (offset, end_offset)
    header = BatchHeader(
        base_offset=offset,
        batch_length=0,
        partition_leader_epoch=leader_epoch,
        magic=MAGIC,
        crc=0,
        attributes=0,
        last_offset_delta=end_offset - offset - 1,
        base_timestamp=NO_TIMESTAMP_MS,
        max_timestamp=NO_TIMESTAMP_MS,
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
        base_sequence=NO_SEQUENCE,
        record_count=0,
    )
    return with_header(_marked(header) if marked else header, b"")


def has_removal_mark(header: BatchHeader) -> bool:
    """Whether an expired tombstone or transaction marker was removed from the batch's offsets."""
    return header.base_timestamp == REMOVAL_MARK_MS and header.has_delete_horizon


def _marked(header: BatchHeader) -> BatchHeader:
    attributes = header.attributes | DELETE_HORIZON_BIT
    return replace(header, attributes=attributes, base_timestamp=REMOVAL_MARK_MS)


def is_gap(header: BatchHeader) -> bool:
    """Whether a batch stands for offsets without records, and for nothing else."""
    return header.record_count == 0 and not header.has_producer
