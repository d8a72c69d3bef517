"""The offset of each key's last record in the uncompacted part of a log.

This table accounts for compaction's memory use, so its size is bounded. If a log has more keys than
fit, the table ends before the batch that would overflow it. The log is compacted up to that point,
and the next pass handles the rest.

    [ already compacted ....... ][ in the table ......... ][ another pass ]
                                 ^ start_offset            ^ end_offset

The table is a dictionary: it takes about 190 bytes per key, and a lookup costs less than reading
the key. Each record is checked in the cheapest way:

* for a record in the table's range, whether the table has its offset. The offsets are sorted once,
  so that a batch is compared as a whole and its keys are not read again;
* for an older record, whether the table has its key.
"""

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, cast
from zlib import crc32

from ottla.common.record.batch import BatchHeader, RecordBatch
from ottla.common.record.keys import scan_keys
from ottla.common.record.records import record_bytes
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.storage.compaction.aborted import AbortedTransactions

BYTES_PER_KEY: Final = 220
"""Of a dictionary at its worst, just after it has grown."""

KEYS_MIN: Final = 10_000
"""However little memory there may be: a pass must get somewhere."""

_BEYOND_ALL: Final = 2**63 - 1


class LatestOffsets:
    """The last offset of each key in a range of a log."""

    __slots__ = (
        "_hashes",
        "_kept",
        "_keys_max",
        "_offsets",
        "_tombstones",
        "_unreadable",
        "end_offset",
        "start_offset",
    )

    def __init__(self, *, start_offset: int, bytes_max: int) -> None:
        """Begin with nothing known from ``start_offset`` on."""
        self._keys_max = max(KEYS_MIN, bytes_max // BYTES_PER_KEY)
        self.start_offset: Final = start_offset
        self.end_offset = start_offset
        """The exclusive end of the range."""
        # Of a tombstone, the complement. A record without a key is the latest of none.
        self._offsets: dict[bytes | None, int] = {None: _BEYOND_ALL}
        self._unreadable: set[int] = set()
        """Base offsets of batches whose records cannot be read."""
        self._kept = array("q")
        self._tombstones: Sequence[int] = ()
        self._hashes: frozenset[int] | None = None
        """Of the keys. With many they would take too much memory, and hardly rule anything out."""

    # --- Filling the table ---

    def add_all(self, batches: Iterable[RecordBatch], aborted: AbortedTransactions) -> bool:
        """Take note of batches that follow on; return whether all had room.

        Records that cannot be read are the latest of no key.
        """
        for batch in batches:
            header = batch.header
            if header.next_offset <= self.end_offset:
                continue
            if header.record_count and not header.is_control and not aborted.has(header):
                known = len(self._offsets) + len(self._unreadable)
                if known > 1 and known + header.record_count > self._keys_max:
                    return False
                try:
                    self._add(batch)
                except CorruptMessageError, InvalidRecordError:
                    self._unreadable.add(header.base_offset)
            self.end_offset = header.next_offset
        return True

    def _add(self, batch: RecordBatch) -> None:
        header = batch.header
        scan = scan_keys(header, record_bytes(batch))
        base_offset, latest = header.base_offset, self._offsets
        offsets: Sequence[int]
        if isinstance(scan.offset_deltas, range):
            offsets = range(base_offset, base_offset + header.record_count)
        else:
            offsets = [base_offset + delta for delta in scan.offset_deltas]
        latest.update(zip(scan.keys, offsets, strict=True))
        latest[None] = _BEYOND_ALL
        for number in scan.tombstones:
            if latest[scan.keys[number]] == offsets[number]:
                latest[scan.keys[number]] = ~offsets[number]

    def finish(self) -> None:
        """Sort the offsets, now that the table is complete."""
        found = sorted(self._offsets.values())
        found.pop()  # Of records without a key.
        first = bisect_left(found, 0)
        self._tombstones = [~offset for offset in reversed(found[:first])]
        if first:
            found[:first] = self._tombstones
            found.sort()
        self._kept = array("q", found)
        if len(self._offsets) <= self._keys_max // 2:
            keys = cast("Iterator[bytes]", islice(self._offsets, 1, None))  # None came first.
            self._hashes = frozenset(map(crc32, keys))

    # --- Asking it ---

    def has_read(self, header: BatchHeader) -> bool:
        """Whether the records of a batch in the range could be read."""
        return header.base_offset not in self._unreadable

    def offsets_in(self, header: BatchHeader) -> Sequence[int]:
        """Return the offsets of the records in a batch of the range that are the last of a key."""
        first = bisect_left(self._kept, header.base_offset)
        # A batch has at most as many as it has offsets.
        end = min(len(self._kept), first + header.last_offset_delta + 1)
        return self._kept[first : bisect_left(self._kept, header.next_offset, first, end)]

    def has_tombstones_in(self, header: BatchHeader) -> bool:
        """Whether one of :meth:`offsets_in` is a tombstone's."""
        first = bisect_left(self._tombstones, header.base_offset)
        return first < len(self._tombstones) and self._tombstones[first] < header.next_offset

    def has_none_of(self, hashes: Sequence[int]) -> bool:
        """Whether no key in the range can have one of these hashes."""
        return self._hashes is not None and self._hashes.isdisjoint(hashes)

    def without_later(self, keys: Sequence[bytes | None]) -> Sequence[int]:
        """Return which records, by number, have no later one in the range, by their keys."""
        later = self._offsets
        if later.keys().isdisjoint(keys):
            return range(len(keys))
        return [number for number, key in enumerate(keys) if key not in later]
