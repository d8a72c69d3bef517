"""Decides which records of a batch compaction keeps.

======================  ============================================================================
batch                   what is kept
======================  ============================================================================
records                 the records whose key has no later record
tombstones (deletions)  the same, until the *delete horizon*: ``delete.retention.ms`` after their
                        first compaction, so that every reader can see them
aborted transaction     nothing
transaction marker      the whole batch while any of the transaction remains, and then until its own
                        delete horizon
gap                     nothing; a new gap replaces it
unreadable              the whole batch: its checksum is valid, so the producer sent it that way
======================  ============================================================================

A tombstone or marker is also kept until every replica has it, and during the pass that removes the
records it applies to. Its removal leaves a mark; see :mod:`ottla.replication.removals`. In the last
batch of the log it is kept without a horizon, as it would be in the active segment.

A batch that its producer may retry is kept even if it has no records left, because its header is
needed to detect the duplicate. An unchanged batch is returned as the same object.

The horizon is stored in the batch itself (KIP-534), so later compactions and Kafka's tools see it.
Batches are examined in log order from the start, so the batches before a marker show whether any of
its transaction remains.
"""

from collections.abc import Sequence
from copy import copy
from typing import Final

from ottla.common.record.batch import BatchHeader, RecordBatch
from ottla.common.record.keys import KeyScan, record_ends, scan_keys
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import (
    REMOVAL_MARK_MS,
    gap,
    is_gap,
    with_records,
    without_records,
)
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.key_hashes import KeyHashes, KnownKeys
from ottla.storage.compaction.latest_offsets import LatestOffsets
from ottla.storage.compaction.rules import CompactionRules

DELETE_RETENTION_FINITE_MAX_MS: Final = 100 * 365 * 24 * 3_600_000
"""A longer ``delete.retention.ms`` means forever, and no delete horizon is written. Records store
their timestamps relative to the horizon, which would overflow in clients that count nanoseconds.
"""


class BatchFilter:
    """Decides what stays of the batches of one log."""

    def __init__(self, rules: CompactionRules, latest: LatestOffsets, hashes: KeyHashes) -> None:
        """Keep what is the latest of its key.

        What lies beyond ``latest`` stays as it is. ``hashes`` are of the keys before it.
        """
        self._now_ms = rules.now_ms
        self._horizon_ms: int | None = None
        """For what has none yet; ``None``: tombstones and markers stay for ever."""
        if rules.delete_retention_ms <= DELETE_RETENTION_FINITE_MAX_MS:
            self._horizon_ms = max(rules.now_ms + rules.delete_retention_ms, REMOVAL_MARK_MS + 1)
        self._removable_before = min(rules.removable_before, latest.start_offset)
        self._log_end_offset = rules.log_end_offset
        self._latest = latest
        self._hashes: KeyHashes | None = hashes
        self._last_of_producer = {
            (producer.producer_id, offset)
            for producer in rules.producers
            for offset in producer.last_offsets
        }
        self._known_by_marker = {
            (producer.producer_id, producer.epoch)
            for producer in rules.producers
            if not producer.last_offsets
        }
        self._aborted = AbortedTransactions(rules.aborted)
        self._in_transaction: set[int] = set()
        """Producers of whose last transaction something was there."""
        self.next_horizon_ms: int | None = None
        """The first delete horizon of all that stayed."""

    def for_second_reading(self) -> BatchFilter:
        """Return a filter that decides the same about the batches that this one gets next."""
        second = copy(self)
        second._in_transaction = set(self._in_transaction)  # noqa: SLF001
        second._hashes = None  # noqa: SLF001 -- They are read and written once, in order.
        return second

    def set_no_horizons(self) -> None:
        """Start no tombstone's or marker's retention, because records before them were skipped."""
        self._horizon_ms = None

    def apply(self, batch: RecordBatch) -> RecordBatch | None:
        """Return what stays of ``batch``; ``None`` if nothing, a gap if only a removal mark."""
        header = batch.header
        if header.base_offset >= self._latest.end_offset:
            return batch
        if header.is_control:
            return self._marker(batch)
        if header.is_transactional:
            self._in_transaction.add(header.producer_id)
        if is_gap(header):
            return None
        if header.record_count == 0 or self._aborted.has(header):
            return self._without_records(batch)
        is_old = header.next_offset <= self._latest.start_offset
        try:
            return self._latest_of_old(batch) if is_old else self._latest_of_new(batch)
        except CorruptMessageError, InvalidRecordError:
            return batch

    def _latest_of_new(self, batch: RecordBatch) -> RecordBatch | None:
        """Return what stays of a batch whose records are in the table."""
        header, latest = batch.header, self._latest
        if not latest.has_read(header):
            return batch
        offsets = latest.offsets_in(header)
        if not offsets:
            return self._without_records(batch)
        if latest.has_tombstones_in(header):
            records, scan = _scanned(batch)
            numbers = _numbers_of(offsets, header, scan)
            return self._with(batch, records, scan, *self._tombstones(header, scan, numbers))
        if len(offsets) == header.record_count:
            return batch
        if header.last_offset_delta != header.record_count - 1:
            records, scan = _scanned(batch)
            return _with_parts(batch, records, scan.ends, _numbers_of(offsets, header, scan))
        records = record_bytes(batch)
        numbers = [offset - header.base_offset for offset in offsets]
        return _with_parts(batch, records, record_ends(header, records), numbers)

    def _latest_of_old(self, batch: RecordBatch) -> RecordBatch | None:
        """Return what stays of a batch that was compacted before."""
        hashes = self._hashes
        if hashes and (known := hashes.of(batch.header)) and self._stays(batch.header, known):
            hashes.keep(known)
            return batch
        records, scan = _scanned(batch)
        numbers = self._latest.without_later(scan.keys)
        kept, horizon_ms = self._tombstones(batch.header, scan, numbers)
        found = self._with(batch, records, scan, kept, horizon_ms)
        if hashes and kept and found is not None:
            keys = scan.keys if len(kept) == len(scan.keys) else [scan.keys[each] for each in kept]
            has_tombstones = not set(scan.tombstones).isdisjoint(kept)
            hashes.add(found.header, keys, has_tombstones=has_tombstones)
        return found

    def _stays(self, header: BatchHeader, known: KnownKeys) -> bool:
        """Whether nothing of a batch can have to go, by the hashes of its keys."""
        if not self._latest.has_none_of(known.hashes):
            return False
        if not known.has_tombstones or header.next_offset == self._log_end_offset:
            return True
        if not header.has_delete_horizon:
            return self._horizon_ms is None
        if self._has_expired(header):
            return False
        self._note(header.base_timestamp)
        return True

    def _has_expired(self, header: BatchHeader) -> bool:
        """Whether the tombstones of a batch, or its marker, are removed in this pass."""
        return (
            header.has_delete_horizon
            and header.base_timestamp <= self._now_ms
            and header.next_offset <= self._removable_before
        )

    def _with(
        self,
        batch: RecordBatch,
        records: bytes,
        scan: KeyScan,
        kept: Sequence[int],
        horizon_ms: int | None,
    ) -> RecordBatch | None:
        if len(kept) == batch.header.record_count and horizon_ms is None:
            return batch
        if not kept:
            return self._without_records(batch, marked=horizon_ms == REMOVAL_MARK_MS)
        return _with_parts(batch, records, scan.ends, kept, horizon_ms=horizon_ms)

    def _tombstones(
        self, header: BatchHeader, scan: KeyScan, kept: Sequence[int]
    ) -> tuple[Sequence[int], int | None]:
        """Return what stays of ``kept``, and the batch's new horizon or removal mark, if any."""
        if not scan.tombstones:
            return kept, None
        tombstones = set(scan.tombstones)
        if tombstones.isdisjoint(kept) or header.next_offset == self._log_end_offset:
            return kept, None
        if self._has_expired(header):
            return [number for number in kept if number not in tombstones], REMOVAL_MARK_MS
        if header.has_delete_horizon:
            self._note(header.base_timestamp)
            return kept, None
        self._note(self._horizon_ms)
        return kept, self._horizon_ms

    def _marker(self, batch: RecordBatch) -> RecordBatch | None:
        header = batch.header
        producer = header.producer_id
        if producer in self._in_transaction:
            self._in_transaction.discard(producer)
            return batch
        if (
            (producer, header.producer_epoch) in self._known_by_marker
            or not header.record_count
            or header.next_offset == self._log_end_offset
        ):
            return batch
        if self._has_expired(header):
            return _marked_gap(header)
        if header.has_delete_horizon:
            self._note(header.base_timestamp)
            return batch
        if self._horizon_ms is None:
            return batch
        self._note(self._horizon_ms)
        records = record_bytes(batch)
        return with_records(batch, records, [(0, len(records))], horizon_ms=self._horizon_ms)

    def _without_records(self, batch: RecordBatch, *, marked: bool = False) -> RecordBatch | None:
        header = batch.header
        if (header.producer_id, header.last_offset) in self._last_of_producer:
            return without_records(batch, marked=marked)
        return _marked_gap(header) if marked else None

    def _note(self, horizon_ms: int | None) -> None:
        if horizon_ms is None:
            return
        if self.next_horizon_ms is None or horizon_ms < self.next_horizon_ms:
            self.next_horizon_ms = horizon_ms


def _marked_gap(header: BatchHeader) -> RecordBatch:
    epoch = header.partition_leader_epoch
    return gap(header.base_offset, header.next_offset, leader_epoch=epoch, marked=True)


def _scanned(batch: RecordBatch) -> tuple[bytes, KeyScan]:
    records = record_bytes(batch)
    return records, scan_keys(batch.header, records)


def _numbers_of(offsets: Sequence[int], header: BatchHeader, scan: KeyScan) -> Sequence[int]:
    """Return the records, by number, that have these offsets."""
    deltas = {offset - header.base_offset for offset in offsets}
    return [number for number, delta in enumerate(scan.offset_deltas) if delta in deltas]


def _with_parts(
    batch: RecordBatch,
    records: bytes,
    ends: Sequence[int],
    kept: Sequence[int],
    *,
    horizon_ms: int | None = None,
) -> RecordBatch:
    starts = (0, *ends)
    parts = [(starts[number], ends[number]) for number in kept]
    return with_records(batch, records, parts, horizon_ms=horizon_ms)
