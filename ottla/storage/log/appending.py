"""Appends batches to a log: the one path for both leaders and followers.

A leader passes its epoch, and its batches get their offsets here. A follower's batches have their
offsets and epochs, and must begin where the log ends.

All checks that can reject an append come first and change nothing. Everything after the single file
write happens in memory and cannot fail. So an append is atomic, except for a follower's that is
larger than a segment: that is atomic per segment. The active segment is rolled if it has no room.

:func:`append` raises:

* ``RecordListTooLargeError`` if a leader's batches are larger than a segment may be;
* ``OffsetOutOfRangeError`` if a follower's batches are not contiguous with the log;
* ``InvalidRecordError`` if a control batch is not a transaction marker;
* ``StorageError`` if the disk failed or is full, now or earlier.
"""

from collections.abc import Sequence
from operator import attrgetter
from typing import Final

from ottla.common.record.batch import (
    BASE_BYTES,
    CONTROL_BIT,
    STAMPED,
    STAMPED_BYTES,
    RecordBatch,
    restamped,
)
from ottla.common.record.transaction_markers import read_marker
from ottla.common.runtime.files import Buffer
from ottla.model.errors import OffsetOutOfRangeError, RecordListTooLargeError, StorageError
from ottla.model.ids import NO_TIMESTAMP_MS, LeaderEpoch, Offset
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.model.replacing import replace
from ottla.storage.log.producer_replay import remember
from ottla.storage.log.state import LogState
from ottla.storage.segment.segment import Extent, Span
from ottla.storage.segment.tail import HeldBatches

_SIZE_BYTES: Final = attrgetter("view.nbytes")


def append(
    state: LogState, batches: Sequence[RecordBatch], *, now_ms: int, leader_epoch: int | None = None
) -> bool:
    """Append batches whose checksums were checked; return whether the tail holds them."""
    span, config = _check(state, batches, leader_epoch), state.config
    if span.size_bytes > config.segment_bytes and (
        len(batches) > 1 or not (leader_epoch is None or config.is_mirrored)
    ):
        _append_in_runs(state, batches, now_ms=now_ms, is_leader=leader_epoch is not None)
        return False
    is_held = state.writes_behind and span.size_bytes <= TAIL_APPEND_BYTES_MAX
    is_held &= not config.write_caching  # which promises that the page cache has it
    _write(state, batches, span, now_ms, leader_epoch, is_held=is_held)
    _record(state, batches, now_ms, leader_epoch, is_held=is_held)
    return is_held


def append_acknowledged(
    state: LogState, batches: Sequence[RecordBatch], *, now_ms: int
) -> StorageError | None:
    """Append a follower's batches, whatever the disk does; return its failure, if any.

    They may be acknowledged already, so the log must show them. Batches that cannot be written
    stay in the tail of the active segment, even if that has no room for them.
    """
    failure = None
    for run in runs_within(batches, state.config.segment_bytes):
        try:
            _write(state, run, _check(state, run, None), now_ms, None, is_held=False)
        except StorageError as error:
            failure = error
            _record(state, run, now_ms, None, is_held=True)
        else:
            _record(state, run, now_ms, None, is_held=False)
    return failure


def _check(state: LogState, batches: Sequence[RecordBatch], leader_epoch: int | None) -> Span:
    """Raise if the batches cannot be appended; return what they add to a segment."""
    assert batches, "an append has batches"
    if state.failure is not None:
        state.check_writable()
    end_offset: int = state.log_end_offset
    size_bytes, newest_ms = 0, NO_TIMESTAMP_MS
    for batch in batches:
        header = batch.header
        if leader_epoch is None and header.base_offset != end_offset:
            raise _not_contiguous(state, header.base_offset, expected=end_offset)
        size_bytes += BASE_BYTES + header.batch_length
        end_offset += header.last_offset_delta + 1
        if header.max_timestamp > newest_ms and header.record_count:
            newest_ms = header.max_timestamp
        if header.attributes & CONTROL_BIT and header.producer_id >= 0:
            read_marker(batch)
    return Span(end_offset - 1, size_bytes, newest_ms)


def _write(
    state: LogState,
    batches: Sequence[RecordBatch],
    span: Span,
    now_ms: int,
    leader_epoch: int | None,
    *,
    is_held: bool,
) -> None:
    """Do all that can fail: roll the segment if it has no room, and write what is not held."""
    try:
        if not state.segments.active.has_room_for(span, now_ms, state.config):
            state.begin_next_segment(now_ms=now_ms)
        segment = state.segments.active
        if segment.indexes.is_spill_due:
            segment.indexes.spill_if_due()
        if not is_held:
            state.write(_buffers(batches, state.log_end_offset, leader_epoch))
    except OSError as error:
        raise state.failed(error, "appending to") from error


def _record(
    state: LogState,
    batches: Sequence[RecordBatch],
    now_ms: int,
    leader_epoch: int | None,
    *,
    is_held: bool,
) -> None:
    """Add the batches to the tail, the indexes, the leader epochs and the producer states."""
    segment, offset = state.segments.active, state.log_end_offset
    position = segment.extent.size_bytes
    if is_held and state.unwritten_from is None:
        state.unwritten_from = offset
    if not position:
        segment.first_written_ms = now_ms
    segment.last_written_ms = now_ms
    for batch in batches:
        header = batch.header
        next_offset, size_bytes = Offset(offset + header.last_offset_delta + 1), batch.view.nbytes
        epoch = header.partition_leader_epoch if leader_epoch is None else leader_epoch
        if is_held:
            content = STAMPED.pack(offset, header.batch_length, epoch) + batch.view[STAMPED_BYTES:]
            segment.log.tail.append(HeldBatches(content, offset, next_offset, position, size_bytes))
            segment.log.has_empty_batches |= not header.record_count
        newest_ms = header.max_timestamp if header.record_count else NO_TIMESTAMP_MS
        segment.indexes.note(next_offset - 1, size_bytes, newest_ms, position)
        latest = state.leader_epochs.latest
        if epoch >= 0 and (latest is None or latest.epoch != epoch):
            state.leader_epochs.assign(LeaderEpoch(epoch), offset)
        if header.attributes & CONTROL_BIT:
            _note_marker(state, batch, offset, now_ms)
        elif header.producer_id >= 0:
            state.producer_states.append(header, base_offset=offset, now_ms=now_ms)
        offset, position = next_offset, position + size_bytes
    if not is_held:
        segment.positions.note(offset, position)
    segment.extent = Extent(offset, position)
    state.log_end_offset = offset


def _not_contiguous(state: LogState, base_offset: int, *, expected: int) -> OffsetOutOfRangeError:
    return OffsetOutOfRangeError(
        f"the next offset of {state.topic_partition} is {expected}, but the batch to append begins "
        f"at {base_offset}; fetch from {state.log_end_offset}"
    )


def _append_in_runs(
    state: LogState, batches: Sequence[RecordBatch], *, now_ms: int, is_leader: bool
) -> None:
    """Append more than fits into a segment, which only a follower may."""
    segment_bytes = state.config.segment_bytes
    if is_leader:
        raise RecordListTooLargeError(
            f"{len(batches)} batches with a total of {sum(len(each.view) for each in batches)} "
            f"bytes do not fit into a segment of {state.topic_partition}, which holds "
            f"{segment_bytes} bytes; send fewer or smaller batches"
        )
    for run in runs_within(batches, segment_bytes):
        append(state, run, now_ms=now_ms)


def _buffers(batches: Sequence[RecordBatch], offset: int, leader_epoch: int | None) -> list[Buffer]:
    if leader_epoch is None:
        return [batch.view for batch in batches]
    buffers: list[Buffer] = []
    for batch in batches:
        buffers += restamped(batch, base_offset=offset, leader_epoch=leader_epoch)
        offset += batch.header.last_offset_delta + 1
    return buffers


def _note_marker(state: LogState, batch: RecordBatch, offset: int, now_ms: int) -> None:
    placed = RecordBatch.of(replace(batch.header, base_offset=offset), batch.view)
    if aborted := remember(state.producer_states, placed, now_ms=now_ms):
        state.segments.active.transactions.append(aborted)


def runs_within(batches: Sequence[RecordBatch], size_bytes: int) -> list[list[RecordBatch]]:
    """Divide batches into runs of at most that size, or of one batch."""
    if batches and sum(map(_SIZE_BYTES, batches)) <= size_bytes:
        return [list(batches)]
    runs: list[list[RecordBatch]] = []
    room_bytes = -1
    for batch in batches:
        if batch.view.nbytes > room_bytes:
            runs.append([])
            room_bytes = size_bytes
        runs[-1].append(batch)
        room_bytes -= batch.view.nbytes
    return runs
