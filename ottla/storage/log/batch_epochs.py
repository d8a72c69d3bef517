"""Detects a corrupt leader epoch in a batch, which the batch's checksum does not cover.

Epochs never fall along a log, and ``leader-epoch-checkpoint`` has them a second time. Either may be
the corrupt one, so a batch is overruled only by other batches, or by a file that they confirm:

    batches    3  3  3  5  5  21  5  5      21 is between two batches of epoch 5, so it is 5

Recovery ignores such an epoch (:class:`EpochScan`), and reads return the right one
(:func:`corrected`). The segment is never changed or rejected, because its records are intact.
"""

from bisect import bisect_right
from collections.abc import Sequence
from contextlib import suppress
from math import inf

from ottla.common.record.batch import STAMPED, BatchHeader, split_batches
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import LeaderEpoch, Offset
from ottla.model.replacing import replace
from ottla.storage.journal.entries import NO_EPOCH
from ottla.storage.log.leader_epochs import EpochStart, LeaderEpochs
from ottla.storage.log.state import LogState
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.reader import LogRead, SegmentReader
from ottla.storage.segment.segment import Segments


class EpochScan:
    """Derives the leader epochs from batches. A new epoch waits for the batch that follows it."""

    def __init__(
        self, epochs: LeaderEpochs, *, stored: Sequence[EpochStart] = (), stored_end: int = 0
    ) -> None:
        """Extend ``epochs``; ``stored`` is their file, which was written up to ``stored_end``."""
        self._epochs = epochs
        self._stored = stored
        self._stored_end = stored_end
        self._waiting: BatchHeader | None = None

    def enter(self, header: BatchHeader) -> None:
        """Take the next batch of the log."""
        if self._waiting is not None:
            self.finish(following=header.partition_leader_epoch)
        latest = self._epochs.latest
        if latest is None or latest.epoch != header.partition_leader_epoch:
            self._waiting = header

    def finish(self, following: int | None = None) -> None:
        """Decide on the last batch; ``following`` is the epoch of the next one, if there is one."""
        header, self._waiting = self._waiting, None
        if header is not None and (epoch := self._epoch_of(header, following)) >= 0:
            self._epochs.assign(LeaderEpoch(epoch), Offset(header.base_offset))

    def _epoch_of(self, header: BatchHeader, following: int | None) -> int:
        epoch, latest = header.partition_leader_epoch, self._epochs.latest
        low = NO_EPOCH if latest is None else latest.epoch
        high = inf if following is None else following
        if epoch == following or low > high:
            return epoch
        index = _index_at(self._stored, header.last_offset)
        is_stored = index >= 0 and header.last_offset < self._stored_end
        stored = self._stored[index].epoch if is_stored else None
        if not low < epoch < high:
            if stored == epoch and epoch > low:
                return epoch  # the following batch is the corrupt one
            return stored if stored is not None and low <= stored <= high else low
        # It may be an epoch with one batch, unless the file has the next epoch and not this one.
        known = {entry.epoch for entry in self._stored[max(0, index - 1) : index + 3]}
        if stored is not None and stored in (low, high) and high in known and epoch not in known:
            return stored
        return epoch


def corrected(log: LogState, read: LogRead, *, cached_only: bool) -> LogRead | None:
    """Return ``read`` without corrupt epochs; ``None``: ``cached_only``, and one may be corrupt."""
    latest = log.leader_epochs.latest
    if not read.records or latest is None:
        return read
    if read.leader_epoch == latest.epoch and read.base_offset >= latest.start_offset:
        return read
    entries = log.leader_epochs.entries  # a copy, because another thread may append
    index = _index_at(entries, read.base_offset)
    if index >= 0 and read.leader_epoch == entries[index].epoch:
        return read
    records, position, verdicts = None, 0, dict[tuple[int, int], bool]()
    for batch in split_batches(read.records):
        header = batch.header
        index, epoch = _index_at(entries, header.last_offset), header.partition_leader_epoch
        if index >= 0 and epoch != entries[index].epoch:
            if cached_only:
                return None
            if (index, epoch) not in verdicts:
                verdicts[index, epoch] = _overrules(log, entries, index, epoch)
            if verdicts[index, epoch]:
                records = records or bytearray(read.records)
                fields = (header.base_offset, header.batch_length, entries[index].epoch)
                STAMPED.pack_into(records, position, *fields)
        position += header.size_bytes
    return read if records is None else replace(read, records=bytes(records))


def _overrules(log: LogState, entries: Sequence[EpochStart], index: int, epoch: int) -> bool:
    """Whether the batches at the ends of an entry prove that it, and not ``epoch``, is right."""
    entry, earlier, later = entries[index], entries[:index][-1:], entries[index + 1 :][:1]
    first_offset = max(entry.start_offset, log.log_start_offset)
    end_offset = later[0].start_offset if later else log.log_end_offset
    is_confirmed = False
    for offset, neighbours in ((first_offset, earlier), (end_offset - 1, later)):
        if epoch_of_batch(log.segments, offset) == entry.epoch:
            is_confirmed = True
        elif any(neighbour.epoch == epoch for neighbour in neighbours):
            return False  # the file may have the wrong offset for the change of leader
    return is_confirmed


def epoch_of_batch(segments: Segments, offset: int) -> int:
    """Read the epoch of the batch that holds ``offset``; ``NO_EPOCH`` if that is damaged."""
    with suppress(CorruptMessageError, DamagedLogError):
        for _, header in SegmentReader(segments.from_offset(offset)[0]).headers_from(offset):
            if header.next_offset > offset:
                return header.partition_leader_epoch
    return NO_EPOCH


def _index_at(entries: Sequence[EpochStart], offset: int) -> int:
    """Return the index of the entry that covers ``offset``; -1 if none does."""
    return bisect_right(entries, offset, key=lambda entry: entry.start_offset) - 1
