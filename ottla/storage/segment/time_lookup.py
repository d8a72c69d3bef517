"""Finds records in one segment by timestamp.

Three steps narrow the search. The time index gives a batch before which all records are too early.
From there, the largest timestamps in the batch headers are compared. Only the matching batch is
then read and decompressed, to find the record. Index entries are checked against the headers, as in
:mod:`ottla.storage.segment.reader`.

Each step may wait for the disk.
"""

from typing import Final, NamedTuple

from ottla.common.record.batch import BatchHeader, RecordBatch, TimestampType, crc_matches
from ottla.common.record.reader import iterate_records
from ottla.model.errors import CorruptMessageError
from ottla.storage.segment.batch_scan import read_bytes
from ottla.storage.segment.indexes import NO_LARGEST
from ottla.storage.segment.reader import SegmentReader, trusting_index_first
from ottla.storage.segment.segment import Segment
from ottla.storage.segment.time_index import TimestampOffset

_CLOSE_MS: Final = 1_000


class FoundRecord(NamedTuple):
    """A record that was looked up by time."""

    offset: int
    timestamp_ms: int
    leader_epoch: int


class _FoundBatch(NamedTuple):
    position: int
    header: BatchHeader


def first_at_or_after(
    segment: Segment, timestamp_ms: int, *, start_offset: int, end_offset: int, closed: bool
) -> FoundRecord | None:
    """Find the first record in ``[start_offset, end_offset)`` that is not before ``timestamp_ms``.

    The marker of a transaction is no record: it has the time of the commit, not that of the data.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
        CorruptMessageError: the records of the batch cannot be decompressed.
        InvalidRecordError: the records of the batch cannot be read.
    """

    def find(reader: SegmentReader) -> _FoundBatch | None:
        index = reader.time_index()
        entry = None if index is None else index.at_or_before(timestamp_ms)
        if entry is not None and entry.offset >= start_offset:
            _check_entry(segment, reader, entry)
            walk = reader.headers_from(entry.offset)
        else:
            walk = reader.headers_from(start_offset)
        for position, header in walk:
            if header.base_offset >= end_offset:
                return None
            is_late = header.newest_record_ms >= timestamp_ms and not header.is_control
            if is_late and header.last_offset >= start_offset:
                return _FoundBatch(position, header)
        return None

    while start_offset < end_offset:
        batch = trusting_index_first(segment, find, closed=closed)
        if batch is None:
            return None
        for record in iterate_records(_read(segment, batch)):
            if record.timestamp_ms >= timestamp_ms and start_offset <= record.offset < end_offset:
                epoch = batch.header.partition_leader_epoch
                return FoundRecord(record.offset, record.timestamp_ms, epoch)
        # The header's largest timestamp is of a record before the start, or of none at all.
        start_offset = batch.header.next_offset
    return None


def first_from(
    segment: Segment, *, start_offset: int, end_offset: int, closed: bool
) -> FoundRecord | None:
    """Find the first record in ``[start_offset, end_offset)``; marks of transactions are none.

    Its timestamp is exact to a second: the records of a batch are read only if they lie further
    apart.

    Raises as :func:`first_at_or_after`.
    """

    def find(reader: SegmentReader) -> _FoundBatch | None:
        for position, header in reader.headers_from(start_offset):
            if header.base_offset >= end_offset:
                return None
            if header.next_offset > start_offset and header.record_count and not header.is_control:
                return _FoundBatch(position, header)
        return None

    while start_offset < end_offset:
        batch = trusting_index_first(segment, find, closed=closed)
        if batch is None:
            return None
        header = batch.header
        epoch = header.partition_leader_epoch
        first = max(start_offset, header.base_offset)
        written_ms = _by_header(header, first)
        if written_ms is not None:
            return FoundRecord(first, written_ms, epoch)
        for record in iterate_records(_read(segment, batch)):
            if first <= record.offset < end_offset:
                return FoundRecord(record.offset, record.timestamp_ms, epoch)
        start_offset = header.next_offset
    return None


def _by_header(header: BatchHeader, offset: int) -> int | None:
    """Return when a record was written, exact to a second, if the header of its batch says it."""
    if header.record_count != header.last_offset_delta + 1:
        return None  # compaction left no record at some of its offsets
    if header.timestamp_type is TimestampType.LOG_APPEND_TIME:
        return header.max_timestamp
    is_first = offset == header.base_offset
    if not is_first and header.max_timestamp - header.base_timestamp > _CLOSE_MS:
        return None
    return None if header.has_delete_horizon else header.base_timestamp


def latest_of_cut_batch(
    segment: Segment, *, start_offset: int, end_offset: int, closed: bool
) -> tuple[FoundRecord | None, int]:
    """Look at what is left of a batch of which the first records were deleted.

    Its header speaks of those as well, so its records are read. Returns the latest of them, and
    where the next batch begins; ``None`` and ``start_offset`` if the log starts with a whole batch.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
        CorruptMessageError: the records of the batch cannot be decompressed.
        InvalidRecordError: the records of the batch cannot be read.
    """

    def find(reader: SegmentReader) -> _FoundBatch | None:
        for position, header in reader.headers_from(start_offset):
            if header.next_offset > start_offset:
                whole = header.base_offset == start_offset
                return None if whole else _FoundBatch(position, header)
        return None

    batch = trusting_index_first(segment, find, closed=closed)
    if batch is None or batch.header.next_offset > end_offset:
        return None, start_offset
    return _latest_record(segment, batch, start_offset), batch.header.next_offset


def largest_timestamp(
    segment: Segment, *, start_offset: int, end_offset: int, closed: bool
) -> TimestampOffset | None:
    """Return the largest timestamp of the batches in a range, with that batch's last offset.

    ``None`` if there is no batch, or none with a timestamp. Reads one index entry for a segment
    that lies in the range.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
    """
    largest = segment.verified_indexes().largest()
    if not start_offset <= largest.offset < end_offset:
        largest = trusting_index_first(
            segment,
            lambda reader: _largest_between(segment, reader, start_offset, end_offset),
            closed=closed,
        )
    return largest if largest.timestamp_ms >= 0 else None


def record_with(
    segment: Segment,
    largest: TimestampOffset,
    *,
    start_offset: int,
    end_offset: int,
    closed: bool,
) -> FoundRecord | None:
    """Find the record whose batch :func:`largest_timestamp` gave; the first one if there are more.

    Raises:
        DamagedLogError: there are no sound batches where they should be.
        CorruptMessageError: the records of the batch cannot be decompressed.
        InvalidRecordError: the records of the batch cannot be read.
    """

    def find(reader: SegmentReader) -> _FoundBatch:
        wanted = largest
        if reader.time_index() is None:
            wanted = _largest_between(segment, reader, start_offset, end_offset)
        return _check_entry(segment, reader, wanted)

    return _latest_record(segment, trusting_index_first(segment, find, closed=closed), start_offset)


def _latest_record(segment: Segment, batch: _FoundBatch, start_offset: int) -> FoundRecord | None:
    """Return the record from ``start_offset`` on with the largest timestamp that is one."""
    found: FoundRecord | None = None
    for record in iterate_records(_read(segment, batch)):
        later = found is None or record.timestamp_ms > found.timestamp_ms
        if later and record.offset >= start_offset and record.timestamp_ms >= 0:
            epoch = batch.header.partition_leader_epoch
            found = FoundRecord(record.offset, record.timestamp_ms, epoch)
    return found


def _largest_between(
    segment: Segment, reader: SegmentReader, start_offset: int, end_offset: int
) -> TimestampOffset:
    index = reader.time_index()
    entry = None if index is None else index.at_or_before_offset(end_offset - 1)
    if entry is None or entry.offset < start_offset or start_offset > segment.base_offset:
        largest, from_offset = NO_LARGEST, start_offset
    else:
        _check_entry(segment, reader, entry)
        largest, from_offset = entry, entry.offset
    for _, header in reader.headers_from(from_offset):
        if header.next_offset > end_offset:
            break
        if header.newest_record_ms > largest.timestamp_ms and header.last_offset >= start_offset:
            largest = TimestampOffset(header.newest_record_ms, header.last_offset)
    return largest


def _check_entry(segment: Segment, reader: SegmentReader, entry: TimestampOffset) -> _FoundBatch:
    """Return the batch that an entry of the time index names.

    Raises:
        CorruptMessageError: there is none that ends at its offset and has its timestamp.
    """
    for position, header in reader.headers_from(entry.offset):
        if header.last_offset >= entry.offset:
            if header.last_offset == entry.offset and header.newest_record_ms == entry.timestamp_ms:
                return _FoundBatch(position, header)
            break
    raise CorruptMessageError(
        f"the time index of {segment.log.path} says that a batch with timestamp "
        f"{entry.timestamp_ms} ends at offset {entry.offset}, but there is none"
    )


def _read(segment: Segment, batch: _FoundBatch) -> RecordBatch:
    content = read_bytes(segment.log, batch.position, batch.header.size_bytes)
    found = RecordBatch.of(batch.header, memoryview(content))
    if not crc_matches(found) and (damaged := segment.damaged()) is not None:
        raise damaged
    return found
