"""Batches that were read for a share group, kept so that many small deliveries need one read.

A :class:`Window` knows which of its offsets have records to deliver: not those of markers, of
aborted transactions, or of records that compaction removed. If a delivery covers at most half of a
batch, the batch is rebuilt with only those records, as compaction would leave it. So a worker with
one slot is not sent a whole batch for each record. Only then, and for compacted batches, are the
boundaries of single records looked up, once per batch.
"""

from bisect import bisect_left, bisect_right
from collections import OrderedDict
from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final, NamedTuple

from ottla.common.record.batch import (
    BASE_BYTES,
    CODEC_MASK,
    CONTROL_BIT,
    HEADER,
    RecordBatch,
    with_header,
)
from ottla.common.record.keys import record_ends, scan_keys
from ottla.common.record.records import record_bytes
from ottla.common.runtime.decoding import decode_off_loop
from ottla.common.runtime.files import Buffer
from ottla.model.errors import OttlaError
from ottla.model.limits import KIB
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcquiredRange

WINDOWS_PER_PARTITION_MAX: Final = 4
"""One for new records, and a few for records that are delivered again."""


TRIMMED_BATCH_BYTES_MIN: Final = 1 * KIB
"""A smaller batch is cheaper to send whole than to rebuild."""

_BYTES_PER_INDEX_ENTRY: Final = 40
"""A Python integer and its place in a list."""


class _Unpacked(NamedTuple):
    """The records of one batch, decompressed and located."""

    records: bytes
    offset_deltas: Sequence[int]
    ends: list[int]


def _unpack(batch: RecordBatch) -> _Unpacked | None:
    """Return ``None`` for a malformed batch, which is delivered whole and fails in the client."""
    header = batch.header
    try:
        records = record_bytes(batch)
        if header.record_count == header.last_offset_delta + 1:
            deltas = range(header.record_count)
            return _Unpacked(records, deltas, record_ends(header, records))
        scan = scan_keys(header, records)
    except OttlaError:
        return None
    return _Unpacked(records, scan.offset_deltas, scan.ends)


class Window:
    """The batches of consecutive offsets. All lists but the runs have an entry per data batch."""

    def __init__(self, batches: Buffer, first_offset: int, end_offset: int) -> None:
        """Index the result of a read from ``first_offset``."""
        self._data: Final = memoryview(bytes(batches))
        self._bases: Final[list[int]] = []
        self._ends: Final[list[int]] = []
        self._starts: Final[list[int]] = []
        self._stops: Final[list[int]] = []
        self._compacted: Final[set[int]] = set()
        self._run_firsts: Final[list[int]] = []
        self._run_ends: Final[list[int]] = []
        self._unpacked: tuple[int, _Unpacked | None] = (-1, None)
        position = 0
        while position < len(batches):
            base, length, _, _, _, attributes, last_delta, _, _, _, _, _, count = (
                HEADER.unpack_from(self._data, position)
            )
            stop = position + BASE_BYTES + length
            if count and not attributes & CONTROL_BIT:
                if count <= last_delta:
                    self._compacted.add(len(self._bases))
                self._bases.append(base)
                self._ends.append(base + last_delta + 1)
                self._starts.append(position)
                self._stops.append(stop)
            position = stop
        self.first_offset: Final = min([first_offset, *self._bases[:1]])
        self.end_offset: Final = end_offset

    @property
    def size_bytes(self) -> int:
        """The memory that it takes."""
        entries = 4 * len(self._bases) + 2 * len(self._run_ends)
        size_bytes = len(self._data)
        if (unpacked := self._unpacked[1]) is not None:
            size_bytes += len(unpacked.records)
            entries += len(unpacked.ends)
        return size_bytes + entries * _BYTES_PER_INDEX_ENTRY

    async def find_runs(self, threads: Executor) -> None:
        """Find the offsets that have records; call it once, before any other method."""
        await decode_off_loop(len(self._data) if self._compacted else 0, self._find_runs, threads)

    def _find_runs(self) -> None:
        firsts, ends = self._run_firsts, self._run_ends
        for number, (base, end) in enumerate(zip(self._bases, self._ends, strict=True)):
            runs = [(base, end)]
            if number in self._compacted and (unpacked := _unpack(self.batch(number))) is not None:
                runs = [(base + delta, base + delta + 1) for delta in unpacked.offset_deltas]
            for run_first, run_end in runs:
                if ends and ends[-1] == run_first:
                    ends[-1] = run_end
                else:
                    firsts.append(run_first)
                    ends.append(run_end)

    def run_from(self, offset: int) -> tuple[int, int]:
        """Return the first consecutive offsets from ``offset`` on that all have records.

        If there are none, both values are the end of the window.
        """
        number = bisect_right(self._run_ends, offset)
        if number == len(self._run_ends):
            return self.end_offset, self.end_offset
        return max(offset, self._run_firsts[number]), self._run_ends[number]

    def batch_number(self, offset: int) -> int:
        """Return which batch has the record at ``offset``."""
        return bisect_right(self._ends, offset)

    def batch(self, number: int) -> RecordBatch:
        """Return one batch."""
        return RecordBatch.at(self._data, self._starts[number])

    def batch_end(self, offset: int) -> int:
        """Return the end offset of the batch that has the record at ``offset``."""
        return self._ends[self.batch_number(offset)]

    def bytes_between(self, first: int, end: int) -> int:
        """Return the size of the batches that have these records."""
        return self._stops[self.batch_number(end - 1)] - self._starts[self.batch_number(first)]

    def end_within(self, first: int, size_bytes: int) -> int:
        """Return where the batches from ``first`` on end that fit into ``size_bytes``."""
        number = self.batch_number(first)
        fitting = bisect_right(self._stops, self._starts[number] + size_bytes)
        return self._ends[fitting - 1] if fitting > number else first

    async def batches_of(self, ranges: Sequence[AcquiredRange], threads: Executor) -> list[Buffer]:
        """Return the batches for ascending ranges, each of which lies within one run."""
        wanted: dict[int, list[tuple[int, int]]] = {}
        whole_until: dict[int, int] = {}
        for each in ranges:
            first, end = each.first_offset, each.end_offset
            low, high = self.batch_number(first), self.batch_number(end - 1)
            wanted.setdefault(low, []).append((first, min(end, self._ends[low])))
            if high > low + 1:
                wanted[low + 1] = []
                whole_until[low + 1] = high - 1
            if high > low:
                wanted[high] = [(self._bases[high], end)]
        pieces: list[Buffer] = []
        for number, parts in wanted.items():
            whole = self._data[self._starts[number] : self._stops[whole_until.get(number, number)]]
            offsets = sum(end - first for first, end in parts)
            if (
                0 < 2 * offsets <= self._ends[number] - self._bases[number]
                and len(whole) >= TRIMMED_BATCH_BYTES_MIN
            ):
                pieces.append(min(whole, await self._trimmed(number, parts, threads), key=len))
            else:
                pieces.append(whole)
        return pieces

    async def _trimmed(
        self, number: int, parts: Sequence[tuple[int, int]], threads: Executor
    ) -> memoryview:
        batch = self.batch(number)
        unpacked_number, unpacked = self._unpacked
        if unpacked_number != number:
            unpacked = await decode_off_loop(len(batch.view), partial(_unpack, batch), threads)
            self._unpacked = number, unpacked
        if unpacked is None:
            return batch.view
        header, (records, deltas, ends) = batch.header, unpacked
        kept, count = [], 0
        for first, end in parts:
            low = bisect_left(deltas, first - header.base_offset)
            high = bisect_left(deltas, end - header.base_offset)
            kept.append(records[ends[low - 1] if low else 0 : ends[high - 1]])
            count += high - low
        header = replace(header, attributes=header.attributes & ~CODEC_MASK, record_count=count)
        return with_header(header, b"".join(kept)).view


class WindowCache:
    """Bounds the windows of all groups on a broker; the least recently used are dropped."""

    def __init__(self, bytes_max: int) -> None:
        """The latest window is kept even if it alone is larger than ``bytes_max``."""
        self._bytes_max = bytes_max
        self._entries: OrderedDict[Window, tuple[list[Window], int]] = OrderedDict()
        self.size_bytes = 0

    def keep(self, window: Window, owner: list[Window]) -> None:
        """Add a window that was just used to ``owner``, the windows of one partition."""
        if window in self._entries:
            self._drop(window)
        size_bytes = window.size_bytes
        self._entries[window] = owner, size_bytes
        self.size_bytes += size_bytes
        owner.append(window)
        if len(owner) > WINDOWS_PER_PARTITION_MAX:
            self._drop(owner[0])
        while self.size_bytes > self._bytes_max and len(self._entries) > 1:
            self._drop(next(iter(self._entries)))

    def clear(self, owner: list[Window]) -> None:
        """Drop the windows of one partition."""
        while owner:
            self._drop(owner[-1])

    def _drop(self, window: Window) -> None:
        owner, size_bytes = self._entries.pop(window)
        owner.remove(window)
        self.size_bytes -= size_bytes
