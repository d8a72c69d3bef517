"""Scanning one segment after an unclean stop.

Everything that can be derived from its batches is: both indexes, the transaction index, the leader
epochs, the producers. What is wrong with it is found out here; what that means is decided in
:mod:`ottla.storage.log.recovery`.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.model.errors import CorruptMessageError, InvalidRecordError, StorageError
from ottla.model.ids import LeaderEpoch, Offset
from ottla.record.batch import BatchHeader
from ottla.storage.log.leader_epochs import LeaderEpochs
from ottla.storage.log.producer_replay import remember
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.segment.batch_scan import BatchScan
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.indexes import Span
from ottla.storage.segment.reader import SegmentReader
from ottla.storage.segment.segment import Extent, Segment, Segments
from ottla.storage.segment.sound_batches import sound_end_beyond

NO_EPOCH: Final = -1
"""Of batches from before there were leader epochs."""

_LEADER_CHANGES_COMPARED: Final = 4
"""Each costs a start two searches in an index, for every partition."""


def scan_segment(
    segment: Segment, start: Extent, *, leader_epochs: LeaderEpochs, producers: ProducerStates
) -> BatchScan:
    """Read every batch up to the first that is not sound, and derive everything from them.

    Everything is known of what lies before ``start``. The segment goes as far as the sound batches
    do. Returns the scan, which has the reason of its end.

    Raises:
        StorageError: a control batch with the right checksum holds no transaction marker.
    """
    if not start.size_bytes:
        segment.begin()
    scan = BatchScan(segment.log, next_offset=start.next_offset, position=start.size_bytes)
    for position, batch in scan:
        header = batch.header
        span = Span(header.last_offset, header.size_bytes, header.newest_record_ms)
        segment.indexes.note(span, position)
        segment.indexes.spill_if_due()
        enter_epoch(leader_epochs, header)
        try:
            aborted = remember(producers, batch)
        except InvalidRecordError as error:
            raise StorageError(f"{segment.log.path} at position {position}: {error}") from None
        if aborted is not None:
            segment.transactions.append(aborted)
    assert scan.next_offset is not None
    segment.extent = Extent(scan.next_offset, scan.position)
    return scan


def enter_epoch(leader_epochs: LeaderEpochs, header: BatchHeader) -> None:
    """Take note of the leader epoch that a batch of the log was written under."""
    epoch = header.partition_leader_epoch
    latest = leader_epochs.latest
    if epoch >= 0 and (latest is None or latest.epoch != epoch):
        leader_epochs.assign(LeaderEpoch(epoch), Offset(header.base_offset))


def epochs_match(leader_epochs: LeaderEpochs, segments: Segments) -> bool:
    """Whether the last batch, and those around the newest changes of leader, have their epochs.

    Followers are compared by these. Reads a few headers; where they are damaged, readers find out.
    """
    entries = leader_epochs.entries
    first_offset = max(entries[0].start_offset, segments.all[0].base_offset)
    end_offset = segments.active.extent.next_offset
    changes = [entry.start_offset for entry in entries[1:][-_LEADER_CHANGES_COMPARED:]]
    for offset in (*changes, *(offset - 1 for offset in changes), end_offset - 1):
        if first_offset <= offset < end_offset:
            epoch = _epoch_at(segments.from_offset(offset)[0], offset)
            if epoch not in {leader_epochs.epoch_at(Offset(offset)), NO_EPOCH}:
                return False
    return True


def _epoch_at(segment: Segment, offset: int) -> int:
    with suppress(CorruptMessageError, DamagedLogError):
        for _, header in SegmentReader(segment).headers_from(offset):
            if header.next_offset > offset:
                return header.partition_leader_epoch
    return NO_EPOCH


def sound_end_after(scan: BatchScan, segment: Segment, later: Sequence[Segment]) -> int | None:
    """Return where the last sound batch ends beyond the one at which ``scan`` stopped.

    ``None`` if none is found. Of later segments the first batch of each is looked at.
    """
    next_offset = segment.extent.next_offset
    found = sound_end_beyond(segment.log, scan.position + 1, offset_min=next_offset + 1)
    ends = [] if found is None else [found]
    for other in later:
        first = next(iter(BatchScan(other.log, next_offset=other.base_offset)), None)
        if first is not None:
            ends.append(first[1].header.next_offset)
    return max(ends, default=None)
