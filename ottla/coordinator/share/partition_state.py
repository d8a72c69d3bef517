"""The stored state of one share group in one partition, and its records in the log.

The log is compacted, so only the last record of each key survives. The state therefore has several
keys, called *slots*. Slot 0 has a snapshot. A write that is small compared with the state goes to
the next free slot as an update; any other write becomes a new snapshot, which frees all slots.

Every record has the state epoch and the sequence of its write. Loading applies the updates that
have the snapshot's epoch and a higher sequence, in the order of their sequences. It does not depend
on the order in the log, and ignores slots that have not been overwritten since they were freed.

An erasure removes all causes from the log (:mod:`ottla.common.erasing.job_errors`). So it is
followed by a snapshot with the causes that it does not reach; the partition's leader writes the
others again.
"""

import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.common.config.brokers.share_settings import RECORD_LOCKS_MAX
from ottla.common.wire.group_records import write_record_key, write_record_value
from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.share_records import ShareStateKey, ShareStateRange, ShareStateValue
from ottla.coordinator.effects import GroupRecord
from ottla.coordinator.requests import NO_LEADER_EPOCH
from ottla.coordinator.share.ranges import FINISHED, below, has_errors, merged, without_errors
from ottla.coordinator.share.requests import ShareOffset
from ottla.model.erasures import Erasure
from ottla.model.errors import FencedLeaderEpochError, FencedStateEpochError, InvalidRequestError
from ottla.model.ids import NO_OFFSET, LeaderEpoch, Offset, TopicPartition
from ottla.model.limits import MIB
from ottla.model.log_history import History, first_divergence, history_up_to
from ottla.model.share_state import (
    RecordState,
    SharePartitionId,
    ShareState,
    ShareStateRead,
    ShareStateWrite,
    StoredRange,
)

UPDATE_SLOTS_MAX: Final = 256
"""Updates between two snapshots. The largest snapshot then costs a few kilobytes per write."""

STORED_RANGES_MAX: Final = 7 * RECORD_LOCKS_MAX
"""A leader needs one for each unfinished record, and one for the finished records after each.
Besides the locked records, up to 22,000 may wait for another attempt or for their dead letters."""

CAUSE_BYTES_PER_RECORD_MAX: Final = 5 * MIB
"""With the most ranges, a snapshot then still fits into a batch. Further causes are left out."""

STORED_EPOCHS_MAX: Final = 8
"""Of the log's history, in every snapshot. A log that has none of them is taken to differ from
where the first began, or from where a later epoch begins in it."""

_EPOCH_START: Final = struct.Struct(">iq")

_RECORD_OVERHEAD_RANGES: Final = 4
"""A record without ranges is about as large as this many ranges."""

_SNAPSHOT_SLOT: Final = 0
_NO_SEQUENCE: Final = -1
_DELIVERY_COUNT_MAX: Final = 2**15 - 1


class PartitionState:
    """See the module. A method that changes the state returns the record to append."""

    def __init__(self, group_id: str, partition: SharePartitionId) -> None:
        """Begin without progress; :meth:`fence`, :meth:`reset` or :meth:`restore` must follow."""
        self._group_id = group_id
        self._partition = partition
        self._snapshot_key = state_key(group_id, partition, _SNAPSHOT_SLOT)
        self._state_epoch = 0
        self._sequence = _NO_SEQUENCE
        self._leader_epoch = NO_LEADER_EPOCH
        self._reader_id = b""
        self._read_number = 0
        self._start_offset = NO_OFFSET
        self._dead_records = 0
        self._erasures_applied = 0
        self._history = b""
        """Packed, because most writes are snapshots."""
        self._ranges: Sequence[StoredRange] = ()
        """Replaced and never changed, because responses refer to it."""
        self._last_slot = _SNAPSHOT_SLOT
        self._updated_ranges = 0
        """The size of the updates since the snapshot, in ranges."""
        self._highest_slot = _SNAPSHOT_SLOT
        """The log has no record in a higher slot."""

    @property
    def has_started(self) -> bool:
        """Whether there is a start offset."""
        return self._start_offset != NO_OFFSET

    def state(self) -> ShareState:
        """Return the state for a leader."""
        return ShareState(
            self._state_epoch,
            self._start_offset,
            self._ranges,
            self._dead_records,
            erasures_applied=self._erasures_applied,
        )

    def progress(self, topic_partition: TopicPartition) -> ShareOffset:
        """Return the state for an administrator."""
        finished = [each for each in self._ranges if each.state is FINISHED]
        end_offset = finished[-1].end_offset if finished else self._start_offset
        finished_count = sum(each.end_offset - each.first_offset for each in finished)
        return ShareOffset(
            topic_partition=topic_partition,
            start_offset=self._start_offset,
            leader_epoch=self._leader_epoch,
            finished_end_offset=end_offset,
            unfinished_offsets=end_offset - self._start_offset - finished_count,
        )

    # --- Changes ---

    def is_new_read(self, leader_epoch: LeaderEpoch, reader_id: bytes, read_number: int) -> bool:
        """Return ``False`` for a retry of the last read; raise if a later read replaced it."""
        self._check_leader(leader_epoch)
        if (leader_epoch, reader_id) != (self._leader_epoch, self._reader_id):
            return True
        if read_number < self._read_number:
            raise FencedStateEpochError(
                f"read {read_number} of {self._name} arrived after read {self._read_number}, so it "
                "is obsolete"
            )
        return read_number > self._read_number

    def fence(
        self, state_epoch: int, read: ShareStateRead, reader_id: bytes, read_number: int
    ) -> GroupRecord:
        """Accept writes only from this reader, and discard progress on records that it lacks."""
        end_offset = first_divergence(list(_EPOCH_START.iter_unpack(self._history)), read.history)
        if self._ranges and self._ranges[-1].end_offset > end_offset:
            self._ranges = below(self._ranges, end_offset)
        self._start_offset = min(self._start_offset, end_offset)
        self._history = _packed(read.history or history_up_to(read.leader_epoch))
        self._state_epoch, self._sequence = state_epoch, _NO_SEQUENCE
        self._leader_epoch = read.leader_epoch
        self._reader_id, self._read_number = reader_id, read_number
        return self._new_snapshot()

    def reset(
        self, state_epoch: int, start_offset: Offset, leader_epoch: LeaderEpoch
    ) -> GroupRecord:
        """Discard all progress, and start at an offset of the log as of ``leader_epoch``."""
        self._history = _packed(history_up_to(max(leader_epoch, self._leader_epoch)))
        self._state_epoch, self._sequence = state_epoch, _NO_SEQUENCE
        self._start_offset, self._ranges, self._dead_records = start_offset, (), 0
        return self._new_snapshot()

    def apply_erasures(self, erasures: Sequence[Erasure]) -> GroupRecord | None:
        """Drop the causes that new ones of the cluster's erasures reach."""
        first, self._erasures_applied = self._erasures_applied, len(erasures)
        if first >= len(erasures) or not has_errors(self._ranges):
            return None
        self._ranges = without_errors(self._ranges, self._reached_end(erasures[first:]))
        return self._new_snapshot()

    def _reached_end(self, erasures: Sequence[Erasure]) -> int:
        reaches = (reach for each in erasures for _, reach in each.reaches(*self._partition))
        return max((reach.end_offset for reach in reaches), default=0)

    def write(self, write: ShareStateWrite, erasures: Sequence[Erasure]) -> GroupRecord | None:
        """Apply a leader's write; ``None`` if it changes nothing. Raises if it is rejected."""
        self._check_leader(write.leader_epoch)
        if write.state_epoch != self._state_epoch:
            raise FencedStateEpochError(
                f"{self._name} has epoch {self._state_epoch}, not {write.state_epoch}, because it "
                "was reset or read since; read it again"
            )
        is_empty = not write.ranges and (write.start_offset, write.dead_records) == (
            self._start_offset,
            self._dead_records,
        )
        if is_empty or write.sequence <= self._sequence:
            return None
        _check_write(write)
        changes = write.ranges
        if write.erasures_applied < len(erasures) and has_errors(changes):
            changes = without_errors(changes, self._reached_end(erasures[write.erasures_applied :]))
        ranges = self._merged(changes, write.start_offset)
        if len(ranges) > STORED_RANGES_MAX:
            raise InvalidRequestError(
                f"{self._name} would have {len(ranges)} ranges; the limit is {STORED_RANGES_MAX}"
            )
        self._sequence, self._dead_records = write.sequence, write.dead_records
        self._start_offset, self._ranges = write.start_offset, ranges
        self._updated_ranges += len(write.ranges) + _RECORD_OVERHEAD_RANGES
        if self._updated_ranges >= len(ranges) or self._last_slot == UPDATE_SLOTS_MAX:
            return self._new_snapshot()
        self._last_slot += 1
        self._highest_slot = max(self._highest_slot, self._last_slot)
        key = state_key(self._group_id, self._partition, self._last_slot)
        return GroupRecord(key, self._value(changes))

    def _merged(self, changes: Sequence[StoredRange], start_offset: Offset) -> list[StoredRange]:
        # A leader lowers the start only if the log was truncated, and the ranges with it.
        stored = self._ranges if start_offset >= self._start_offset else ()
        return merged(stored, changes, start_offset)

    def _check_leader(self, leader_epoch: LeaderEpoch) -> None:
        if leader_epoch < self._leader_epoch:
            raise FencedLeaderEpochError(
                f"{self._name} belongs to the leader of epoch {self._leader_epoch}, not "
                f"{leader_epoch}; refresh the metadata"
            )

    @property
    def _name(self) -> str:
        return (
            f"the state of share group {self._group_id[:100]!r} in partition "
            f"{self._partition.partition} of topic {self._partition.topic_id}"
        )

    # --- The log ---

    def snapshot(self) -> GroupRecord:
        """Return a record with the complete state."""
        return GroupRecord(self._snapshot_key, self._value(self._ranges, self._history))

    def tombstones(self) -> Iterator[GroupRecord]:
        """Yield the records that delete the state, starting with the snapshot's."""
        for slot in range(self._highest_slot + 1):
            yield GroupRecord(state_key(self._group_id, self._partition, slot), None)

    def restore(self, slots: Mapping[int, ShareStateValue]) -> bool:
        """Load the last record of each slot; ``False`` if the snapshot was deleted."""
        self._highest_slot = max(slots, default=_SNAPSHOT_SLOT)
        snapshot = slots.get(_SNAPSHOT_SLOT)
        if snapshot is None:
            return False
        self._state_epoch = snapshot.state_epoch
        self._leader_epoch = LeaderEpoch(snapshot.leader_epoch)
        self._reader_id, self._read_number = bytes(snapshot.reader_id), snapshot.read_number
        updates = [
            each
            for each in slots.values()
            if each.state_epoch == snapshot.state_epoch and each.sequence > snapshot.sequence
        ]
        for value in (snapshot, *sorted(updates, key=lambda each: each.sequence)):
            start_offset = Offset(value.start_offset)
            self._ranges = self._merged(list(map(_stored_range, value.ranges)), start_offset)
            self._start_offset, self._dead_records = start_offset, value.dead_records
            self._sequence = value.sequence
        self._erasures_applied = min(
            (
                each.erasures_applied
                for each in (snapshot, *updates)
                if any(it.cause for it in each.ranges)
            ),
            default=0,
        )
        if len(snapshot.history) % _EPOCH_START.size:
            raise MalformedError(f"the history in {self._name} has {len(snapshot.history)} bytes")
        self._history = bytes(snapshot.history)
        if not self._history and self._sequence != _NO_SEQUENCE:  # A leader wrote it, in 0.3.0.
            self._history = _packed(history_up_to(self._leader_epoch))
        # Slots with updates are not free, so the next write must be a snapshot.
        self._last_slot = UPDATE_SLOTS_MAX
        return True

    def _new_snapshot(self) -> GroupRecord:
        self._last_slot, self._updated_ranges = _SNAPSHOT_SLOT, 0
        return self.snapshot()

    def _value(self, ranges: Sequence[StoredRange], history: bytes = b"") -> bytes:
        return write_record_value(
            ShareStateValue(
                state_epoch=self._state_epoch,
                sequence=self._sequence,
                leader_epoch=self._leader_epoch,
                reader_id=self._reader_id,
                read_number=self._read_number,
                start_offset=self._start_offset,
                dead_records=self._dead_records,
                ranges=list(_written_ranges(ranges)),
                history=history,
                erasures_applied=self._erasures_applied,
            )
        )


def state_key(group_id: str, partition: SharePartitionId, slot: int) -> bytes:
    """Return the key of one slot."""
    return write_record_key(
        ShareStateKey(
            group_id=group_id, topic_id=partition.topic_id, partition=partition.partition, slot=slot
        )
    )


def _packed(history: History) -> bytes:
    return b"".join(_EPOCH_START.pack(*each) for each in history[-STORED_EPOCHS_MAX:])


def _written_ranges(ranges: Sequence[StoredRange]) -> Iterator[ShareStateRange]:
    cause_bytes = 0
    for each in ranges:
        cause_bytes += len(each.cause.encode())
        yield ShareStateRange(
            first_offset=each.first_offset,
            end_offset=each.end_offset,
            state=each.state,
            delivery_count=each.delivery_count,
            not_before_ms=each.not_before_ms,
            cause=each.cause if cause_bytes <= CAUSE_BYTES_PER_RECORD_MAX else "",
        )


def _stored_range(read: ShareStateRange) -> StoredRange:
    try:
        state = RecordState(read.state)
    except ValueError:
        raise MalformedError(f"{read.state} is not the state of a record") from None
    return StoredRange(
        Offset(read.first_offset),
        Offset(read.end_offset),
        state,
        read.delivery_count,
        read.not_before_ms,
        read.cause,
    )


def _check_write(write: ShareStateWrite) -> None:
    if write.start_offset < 0:
        raise InvalidRequestError(f"the start offset {write.start_offset} is negative")
    for each in write.ranges:
        if (
            each.first_offset >= each.end_offset
            or each.state is RecordState.ACQUIRED
            or not 0 <= each.delivery_count <= _DELIVERY_COUNT_MAX
        ):
            raise InvalidRequestError(
                f"the range from {each.first_offset} to {each.end_offset} ({each.state.name}, "
                f"{each.delivery_count} deliveries) cannot be stored"
            )
