"""Truncates a log's end, deletes its beginning, or empties it.

    truncate to 60        [0 .. 39][40 .. 59 | 60 .. 79][80 .. 99]      the end is 60
    delete before 45      [0 .. 39][40 .. 44 | 45 .. 79][80 .. 99]      deletes 0..39, hides 40..44
    start at 500          [0 .. 39][40 .......... 79][80 .. 99]         deletes all; empty at 500

A log's end is truncated when it has diverged from its leader's. Truncated records must not reappear
after a crash and be mistaken for their replacements, so truncation waits for the disk at every
step. The beginning is deleted by age, by size and on request; that waits for nothing, because it is
harmless if those records reappear.
"""

from collections.abc import Sequence
from contextlib import suppress

from ottla.model.errors import OffsetOutOfRangeError, StorageError
from ottla.model.ids import Offset
from ottla.model.producers import EncodedProducers
from ottla.storage.directory.partition_files import is_marked_deleted
from ottla.storage.log.compaction_note import remove_compacted_to
from ottla.storage.log.producer_replay import replay
from ottla.storage.log.removal import RemovedSegments, mark_deleted, unlink
from ottla.storage.log.state import LogState
from ottla.storage.log.swapping import settle
from ottla.storage.log.truncation_note import TruncationMark
from ottla.storage.segment.reader import trusting_index_first
from ottla.storage.segment.segment import Segment


def truncate_to(state: LogState, offset: int, *, now_ms: int) -> RemovedSegments:
    """Cut the end; see :meth:`ottla.storage.log.log.PartitionLog.truncate_to`."""
    state.check_writable()
    settle(state, now_ms=now_ms)
    if offset >= state.log_end_offset:
        return _nothing(state)
    if offset < state.segments.all[0].base_offset:
        return start_at(state, offset, now_ms=now_ms)
    segment = state.segments.from_offset(offset)[0]
    closed = segment is not state.segments.active
    position, base_offset = trusting_index_first(
        segment, lambda reader: reader.place_of(offset), closed=closed
    )
    _note_truncation(state, end_offset=base_offset, believed_end=base_offset)
    try:
        return _cut_end(state, segment, end_offset=base_offset, position=position)
    except OSError as error:
        raise state.failed_midway(error, "truncating") from error
    except StorageError as error:
        state.failure = error
        raise


def delete_records_before(state: LogState, offset: int) -> RemovedSegments:
    """Cut the beginning; see :meth:`ottla.storage.log.log.PartitionLog.delete_records_before`."""
    state.check_writable()
    if offset > state.log_end_offset:
        raise OffsetOutOfRangeError(
            f"records before {offset} cannot be deleted: {state.topic_partition} ends at "
            f"{state.log_end_offset}"
        )
    first = state.segments.all[0]
    if offset <= state.log_start_offset and (
        first is state.segments.active or first.extent.next_offset > offset
    ):
        return _nothing(state)
    state.log_start_offset = offset = max(Offset(offset), state.log_start_offset)
    state.leader_epochs.truncate_to_start(Offset(offset))
    state.producer_states.delete_before(Offset(offset))
    segments = _deletable(state.segments.all, offset)
    if state.swap is not None:
        # Their files have other names at the moment. The next time will do.
        first_swapped = state.swap.old[0].base_offset
        segments = [segment for segment in segments if segment.base_offset < first_swapped]
    if state.splitting in segments:
        segments = []  # It is the first one. The split ends at its next step.
    try:
        removed = mark_deleted(state.directory, segments, file_system=state.file_system)
    except OSError as error:
        raise state.failed_midway(error, "deleting segments of") from error
    removed.read_lock = state.read_lock
    # What could not be marked stays for the next time.
    state.segments.drop_first(len(removed.segments))
    state.snapshots.forget({segment.base_offset for segment in removed.segments})
    return removed


def start_at(
    state: LogState, offset: int, *, now_ms: int, producers: EncodedProducers | None = None
) -> RemovedSegments:
    """Empty the log; see :meth:`ottla.storage.log.log.PartitionLog.start_at`."""
    state.check_writable()
    settle(state, now_ms=now_ms)
    # A crash in the midst of it may leave any number of the old segments, or none.
    _note_truncation(state, end_offset=offset, believed_end=0)
    state.arrivals.replace(())
    try:
        return _begin_anew(state, offset, producers, now_ms=now_ms)
    except OSError as error:
        raise state.failed_midway(error, "emptying") from error


def _deletable(segments: Sequence[Segment], start_offset: int) -> list[Segment]:
    """Return the segments before ``start_offset``, as far as a successor survives a crash."""
    count = 0
    for number, segment in enumerate(segments):
        if segment.base_offset > start_offset:
            break
        if segment.name_synced:
            count = number
    return list(segments[:count])


def _cut_end(
    state: LogState, segment: Segment, *, end_offset: int, position: int
) -> RemovedSegments:
    state.log_end_offset = Offset(end_offset)
    state.arrivals.truncate_to(end_offset)
    state.log_start_offset = min(state.log_start_offset, state.log_end_offset)
    state.snapshots.remove_above(end_offset)
    removed = unlink(
        state.directory, state.segments.drop_after(segment), file_system=state.file_system
    )
    segment.truncate_to(end_offset, position)
    state.leader_epochs.truncate_to_end(Offset(end_offset))
    first = state.segments.all[0].base_offset
    producers = state.producer_states
    with producers.reloading():
        known = state.snapshots.load(producers, offset_min=first, offset_max=end_offset)
        replay(producers, state.segments, start_offset=known or 0, end_offset=end_offset)
    state.durability.after_truncation(end_offset)
    return removed


def _begin_anew(
    state: LogState, offset: int, producers: EncodedProducers | None, *, now_ms: int
) -> RemovedSegments:
    state.log_end_offset = min(state.log_end_offset, Offset(offset))
    state.snapshots.remove_above(-1)
    state.leader_epochs.clear()
    state.durability.remove_epochs()
    for name in state.file_system.list(state.directory):
        # The new segments may have lower offsets than those which are marked as deleted.
        if is_marked_deleted(name):
            state.file_system.remove(state.directory / name)
    removed = unlink(state.directory, state.segments.all, file_system=state.file_system)
    state.producer_states.clear()
    if producers is not None:
        _begin_with(state, offset, producers)
    state.segments.replace_all(state.new_segment(offset, now_ms=now_ms))
    state.durability.sync_names(state.segments)
    state.log_start_offset = Offset(offset)
    state.durability.after_truncation(offset)
    state.log_end_offset = Offset(offset)
    return removed


def _begin_with(state: LogState, offset: int, producers: EncodedProducers) -> None:
    """Store the producers before the first segment exists, so that no crash leaves only that."""
    # A snapshot is no reason to fail: the replica may be starting anew to free a full disk.
    with suppress(ValueError, OSError):
        state.producer_states.adopt(producers)
        for path in state.snapshots.write(offset, state.producer_states):
            state.durability.file_made(unsynced=path)
    state.durability.sync_names(state.segments)


def _note_truncation(state: LogState, *, end_offset: int, believed_end: int) -> None:
    """Write down that the log is about to be cut; raises :exc:`StorageError`: it is whole.

    How far it was compacted is forgotten: other records may take the place of those.
    """
    assert state.unwritten_from is None, "the rounds have not released the log"
    mark = TruncationMark(
        recovery_point_max=believed_end,
        until=max(state.log_end_offset, end_offset),
        log_start_offset_max=min(state.log_start_offset, end_offset),
        log_start_offset_before=state.log_start_offset,
    )
    state.cuts += 1
    state.restart_point = None
    try:
        remove_compacted_to(state.directory, file_system=state.file_system)
        state.erasure_note.lower_to(end_offset)
        state.durability.before_truncation(mark)
    except OSError as error:
        raise state.failed(error, "cutting") from error


def _nothing(state: LogState) -> RemovedSegments:
    return RemovedSegments(state.directory, (), (), file_system=state.file_system)
