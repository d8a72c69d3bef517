"""Appends batches to a log: the one path for both leaders and followers.

All checks that can reject an append come first and change nothing. Everything after the single file
write happens in memory and cannot fail. So an append is atomic.
"""

from __future__ import annotations

from collections.abc import Sequence

from ottla.model.errors import RecordListTooLargeError
from ottla.model.ids import NO_TIMESTAMP_MS, LeaderEpoch, Offset
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.record.batch import (
    BASE_BYTES,
    CONTROL_BIT,
    STAMPED,
    STAMPED_BYTES,
    RecordBatch,
    restamped,
)
from ottla.record.transaction_markers import read_marker
from ottla.runtime.files import Buffer
from ottla.storage.log.producer_replay import remember
from ottla.storage.log.state import LogState
from ottla.storage.segment.indexes import Span
from ottla.storage.segment.segment import Extent, Segment


def append(
    state: LogState, batches: Sequence[RecordBatch], leader_epoch: int | None, now_ms: int
) -> None:
    """Append to one segment; without a ``leader_epoch``, the batches have their place already.

    Raises:
        RecordListTooLargeError: a leader's batches are larger than a segment may be.
        InvalidRecordError: a control batch is not a transaction marker.
        StorageError: the disk failed or is full.
    """
    config, total = state.config, _measure(batches, state.end_offset)
    if total.size_bytes > config.segment_bytes and leader_epoch is not None:
        raise RecordListTooLargeError(
            f"{len(batches)} batches with a total of {total.size_bytes} bytes do not fit into a "
            f"segment of {state.topic_partition}, which holds {config.segment_bytes} bytes; send "
            "fewer or smaller batches"
        )
    is_held = (
        state.writes_behind
        and not config.write_caching  # which promises that the page cache has it
        and total.size_bytes <= TAIL_APPEND_BYTES_MAX
    )
    segment = state.segments.active
    try:
        if not segment.has_room_for(total, now_ms=now_ms, config=config):
            state.roll(now_ms=now_ms)
            segment = state.segments.active
        if not segment.extent.size_bytes:
            segment.first_written_ms = now_ms
        segment.indexes.spill_if_due()
        if not is_held:
            state.write_behind()
            segment.log.append(_buffers(batches, state.end_offset, leader_epoch))
    except OSError as error:
        raise state.failed(error, "appending to") from error
    _take_note(state, segment, batches, leader_epoch, now_ms, is_held=is_held)


def _measure(batches: Sequence[RecordBatch], offset: int) -> Span:
    size_bytes, newest_ms = 0, NO_TIMESTAMP_MS
    for batch in batches:
        header = batch.header
        size_bytes += BASE_BYTES + header.batch_length
        offset += header.last_offset_delta + 1
        if header.max_timestamp > newest_ms and header.record_count:
            newest_ms = header.max_timestamp
        if header.attributes & CONTROL_BIT and header.producer_id >= 0:
            read_marker(batch)
    return Span(offset - 1, size_bytes, newest_ms)


def _buffers(batches: Sequence[RecordBatch], offset: int, leader_epoch: int | None) -> list[Buffer]:
    if leader_epoch is None:
        return [batch.view for batch in batches]
    buffers: list[Buffer] = []
    for batch in batches:
        buffers += restamped(batch, base_offset=offset, leader_epoch=leader_epoch)
        offset += batch.header.last_offset_delta + 1
    return buffers


def _take_note(
    state: LogState,
    segment: Segment,
    batches: Sequence[RecordBatch],
    leader_epoch: int | None,
    now_ms: int,
    *,
    is_held: bool,
) -> None:
    """Put the batches into tail, indexes, epochs and producers, and then publish the new end."""
    offset, position, file = state.end_offset, segment.extent.size_bytes, segment.log
    epochs, producers = state.leader_epochs, state.producers
    if is_held and state.unwritten_from is None:
        state.unwritten_from = offset
    latest = epochs.latest
    for batch in batches:
        header = batch.header
        next_offset = offset + header.last_offset_delta + 1
        size_bytes = BASE_BYTES + header.batch_length
        epoch = header.partition_leader_epoch if leader_epoch is None else leader_epoch
        if is_held:
            if leader_epoch is None:
                content = bytes(batch.view)
            else:
                content = (
                    STAMPED.pack(offset, header.batch_length, epoch) + batch.view[STAMPED_BYTES:]
                )
            file.hold(content, offset, next_offset)
            file.has_empty_batches |= not header.record_count
        newest_ms = header.max_timestamp if header.record_count else NO_TIMESTAMP_MS
        segment.indexes.note(Span(next_offset - 1, size_bytes, newest_ms), position)
        if epoch >= 0 and (latest is None or latest.epoch != epoch):
            epochs.assign(LeaderEpoch(epoch), Offset(offset))
            latest = epochs.latest
        if header.producer_id >= 0:
            if not header.attributes & CONTROL_BIT:
                producers.append(header, base_offset=offset, now_ms=now_ms)
            elif aborted := remember(producers, _placed(batch, offset), now_ms=now_ms):
                segment.transactions.append(aborted)
        offset, position = next_offset, position + size_bytes
    if not is_held:
        segment.positions.note(offset, position)
    segment.extent = Extent(offset, position)
    state.end_offset = offset


def _placed(batch: RecordBatch, offset: int) -> RecordBatch:
    return RecordBatch(batch.header._replace(base_offset=offset), batch.view)


def runs_within(batches: Sequence[RecordBatch], size_bytes: int) -> list[list[RecordBatch]]:
    """Divide batches into runs of at most that size, or of one batch."""
    runs: list[list[RecordBatch]] = []
    room_bytes = -1
    for batch in batches:
        if len(batch.view) > room_bytes:
            runs.append([])
            room_bytes = size_bytes
        runs[-1].append(batch)
        room_bytes -= len(batch.view)
    return runs
