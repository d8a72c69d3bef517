"""Finds records by their timestamps, and aborted transactions, in all segments of a log."""

from collections.abc import Iterator, Sequence

from ottla.common.runtime.file_errors import passes
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.storage.io_errors import storage_error
from ottla.storage.log.state import LogState
from ottla.storage.segment.segment import Segment
from ottla.storage.segment.time_index import TimestampOffset
from ottla.storage.segment.time_lookup import (
    FoundRecord,
    first_at_or_after,
    first_from,
    largest_timestamp,
    latest_of_cut_batch,
    record_with,
)
from ottla.storage.segment.transaction_index import AbortedTransaction


def offset_for_timestamp(
    state: LogState, timestamp_ms: int, *, start_offset: int, end_offset: Offset
) -> FoundRecord | None:
    """Find a record; see :meth:`ottla.storage.log.log.PartitionLog.offset_for_timestamp`."""
    start_offset = max(start_offset, state.log_start_offset)
    end_offset = min(end_offset, Offset(state.log_end_offset))
    *closed, active = state.segments.from_offset(start_offset)
    try:
        for segment in (*closed, active):
            if (
                segment.checked_indexes().largest().timestamp_ms < timestamp_ms
                and segment.verified_indexes().largest().timestamp_ms < timestamp_ms
            ):
                continue
            found = first_at_or_after(
                segment,
                timestamp_ms,
                start_offset=max(start_offset, segment.base_offset),
                end_offset=min(end_offset, segment.extent.next_offset),
                closed=segment is not active,
            )
            if found is not None:
                return found
    except OSError as error:
        raise reading_failed(state, error) from error
    return None


def first_record_from(state: LogState, offset: int, *, end_offset: Offset) -> FoundRecord | None:
    """Find a record; see :meth:`ottla.storage.log.log.PartitionLog.first_record_from`."""
    start_offset = max(offset, state.log_start_offset)
    end_offset = min(end_offset, Offset(state.log_end_offset))
    *closed, active = state.segments.from_offset(start_offset)
    try:
        for segment in (*closed, active):
            if segment.base_offset >= end_offset:
                break
            found = first_from(
                segment,
                start_offset=max(start_offset, segment.base_offset),
                end_offset=min(end_offset, segment.extent.next_offset),
                closed=segment is not active,
            )
            if found is not None:
                return found
    except OSError as error:
        raise reading_failed(state, error) from error
    return None


def record_with_max_timestamp(
    state: LogState, *, start_offset: int, end_offset: Offset
) -> FoundRecord | None:
    """Find a record; see :meth:`ottla.storage.log.log.PartitionLog.record_with_max_timestamp`."""
    offsets = range(
        max(start_offset, state.log_start_offset), min(end_offset, state.log_end_offset)
    )
    try:
        return latest_record(state.segments.from_offset(offsets.start), offsets)
    except OSError as error:
        raise reading_failed(state, error) from error


def latest_record(segments: Sequence[Segment], offsets: range) -> FoundRecord | None:
    """Find the record with the largest timestamp; the first segment has the first offset."""
    end_offset, last = offsets.stop, segments[-1]
    best: tuple[TimestampOffset, Segment] | None = None
    left, start_offset = latest_of_cut_batch(
        segments[0], start_offset=offsets.start, end_offset=end_offset, closed=len(segments) > 1
    )
    for segment in segments:
        if segment.base_offset >= end_offset:
            break
        largest = largest_timestamp(
            segment,
            start_offset=max(start_offset, segment.base_offset),
            end_offset=end_offset,
            closed=segment is not last,
        )
        if largest is not None and (best is None or largest.timestamp_ms > best[0].timestamp_ms):
            best = largest, segment
    if best is None or (left is not None and left.timestamp_ms >= best[0].timestamp_ms):
        return left
    largest, segment = best
    return record_with(
        segment,
        largest,
        start_offset=max(start_offset, segment.base_offset),
        end_offset=end_offset,
        closed=segment is not last,
    )


def aborted_transactions(
    state: LogState, *, start_offset: Offset, end_offset: Offset, cached_only: bool = False
) -> list[AbortedTransaction]:
    """List transactions; see :meth:`ottla.storage.log.log.PartitionLog.aborted_transactions`."""
    found: list[AbortedTransaction] = []
    try:
        for transaction in _ended_from(state, start_offset, cached_only=cached_only):
            if transaction.first_offset < end_offset:
                found.append(transaction)
            if transaction.last_stable_offset >= end_offset:
                # What ends later has begun later, too.
                break
    except OSError as error:
        raise reading_failed(state, error) from error
    return sorted(found, key=lambda transaction: transaction.first_offset)


def _ended_from(
    state: LogState, offset: Offset, *, cached_only: bool
) -> Iterator[AbortedTransaction]:
    """Yield the aborted transactions whose markers come later, in any segment."""
    for segment in state.segments.from_offset(offset):
        yield from segment.transactions.ended_from(offset, cached_only=cached_only)


def reading_failed(state: LogState, error: OSError) -> StorageError:
    """Return what to raise because the disk failed while the log was read."""
    if passes(error):
        return storage_error(f"reading {state.topic_partition}", state.directory, error)
    return StorageError(
        f"reading {state.topic_partition} in {state.directory} failed ({error}); check the disk"
    )
