"""Counts the records between two offsets, which can be fewer than the offsets.

Transaction markers, records of aborted transactions and offsets emptied by compaction do not count.
Batch headers tell all three apart, so only a compacted batch at either end of a range is decoded.

Headers are read in *runs* of a few hundred batches. A segment caches the count of each run below
the last stable offset, so a repeated count reads only the two ends of its range. When the caller's
time is up, the offsets that are left count as records, and the result is an upper bound.

Most logs have one record per offset, and must not be scanned. If a log is not compacted and knows
no transactional producer, a few headers per segment are sampled instead. The sample can miss the
markers of occasional transactions whose producers have expired, and the gaps of earlier compaction.
Segments that an erasure has reached are never sampled.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from ottla.common.record.batch import BatchHeader, RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.model.ids import NO_OFFSET, Offset
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.rules import Aborted
from ottla.storage.log.compaction_note import read_compacted_to
from ottla.storage.log.lookups import aborted_transactions, reading_failed
from ottla.storage.log.state import LogState
from ottla.storage.segment.batch_scan import read_bytes
from ottla.storage.segment.reader import SegmentReader, trusting_index_first
from ottla.storage.segment.segment import CountedRun, Segment

RUN_BATCHES: Final = 256
"""About a millisecond of reading, and one cache entry."""

SAMPLE_BATCHES: Final = 16

_Batches = Sequence[tuple[int, BatchHeader]]
"""Headers with their positions in the file."""


class RecordCount(NamedTuple):
    """The records in a range of offsets."""

    records: int
    first_offset: int | None
    """The offset of the first one; ``None`` if there is none."""
    is_exact: bool = True
    """``False``: ``records`` is an upper bound."""


def count_records(
    state: LogState,
    offsets: range,
    *,
    stable_offset: int,
    with_aborted: bool,
    left_open: Sequence[tuple[int, int]],
    may_sample: bool,
    has_time: Callable[[], bool],
) -> RecordCount:
    """See :meth:`ottla.storage.log.log.PartitionLog.count_records`."""
    start, end = max(offsets.start, state.log_start_offset), min(offsets.stop, state.log_end_offset)
    counter = _Counter(
        state,
        stable_offset,
        with_aborted=with_aborted,
        left_open=left_open,
        may_sample=may_sample,
        has_time=has_time,
    )
    try:
        total = _joined(
            [
                counter.count(segment, max(start, segment.base_offset), stop)
                for segment in state.segments.from_offset(start)
                if (stop := min(end, segment.extent.next_offset)) > max(start, segment.base_offset)
            ],
            end,
        )
    except OSError as error:
        raise reading_failed(state, error) from error
    return RecordCount(total.records, total.first_offset, counter.is_exact)


def uncompacted_bytes(state: LogState, offsets: range) -> int | None:
    """Return the size of the batches at ``offsets``; ``None`` if the log is or was compacted.

    Reads two index entries. Compaction may replace a batch by another one of the same size.
    """
    start, end = max(offsets.start, state.log_start_offset), min(offsets.stop, state.log_end_offset)
    try:
        done = read_compacted_to(state.directory, file_system=state.file_system)
        if state.config.compaction is not None or done.offset != NO_OFFSET:
            return None
        segments = state.segments.from_offset(start) if start < end else ()
        return sum(
            position_in(state, each, end) - position_in(state, each, start) for each in segments
        )
    except OSError as error:
        raise reading_failed(state, error) from error


def position_in(state: LogState, segment: Segment, offset: int) -> int:
    """Return the bytes of a segment before the batch with ``offset``; raises :exc:`OSError`."""
    if offset <= segment.base_offset:
        return 0
    if offset >= (extent := segment.extent).next_offset:
        return extent.size_bytes
    is_closed = segment is not state.segments.active
    return trusting_index_first(segment, lambda it: it.place_of(offset)[0], closed=is_closed)


class _Counter:
    """One count."""

    def __init__(
        self,
        state: LogState,
        stable_offset: int,
        *,
        with_aborted: bool,
        left_open: Sequence[tuple[int, int]],
        may_sample: bool,
        has_time: Callable[[], bool],
    ) -> None:
        self.is_exact = True
        self._state = state
        self._stable_offset = stable_offset
        self._with_aborted = with_aborted
        self._left_open = left_open
        self._has_time = has_time
        self._has_read = False
        self._cuts = state.cuts
        self._expects_gaps = (
            not may_sample
            or state.config.compaction is not None
            or state.producer_states.has_markers
            or bool(left_open)
        )

    def count(self, segment: Segment, start: int, end: int) -> CountedRun:
        """Count within one segment."""
        total = _joined(list(self._runs(segment, start, end)), end)
        is_whole = (start, end) == (segment.base_offset, segment.extent.next_offset)
        if is_whole and self.is_exact and segment is not self._state.segments.active:
            self._cache(segment, start, total)
        return total

    def _runs(self, segment: Segment, start: int, end: int) -> Iterator[CountedRun]:
        position, follows_cached = start, False
        is_erased = self._state.erasure_note.done.may_have_gaps_from(segment.base_offset)
        needs_sample = not (self._expects_gaps or is_erased or segment.transactions.exists)
        while position < end:
            run = segment.counted.get(self._key(position))
            if run is not None and run.end_offset <= end:
                follows_cached = True
            elif self._has_read and not self._has_time():
                self.is_exact = False
                run = CountedRun(end, end - position, position)
            elif needs_sample:
                needs_sample = False
                sample = self._headers(segment, position, end, SAMPLE_BATCHES)
                if not all(
                    _is_dense(header) and not header.is_transactional for _, header in sample
                ):
                    self._has_read = False  # the run that the sample began is read in any case
                    continue
                run = CountedRun(end, end - position, position)
            else:
                batches = self._headers(segment, position, end, RUN_BATCHES)
                run = self._counted(segment, batches, position, end)
                fills_gap = follows_cached and self._key(run.end_offset) in segment.counted
                if len(batches) == RUN_BATCHES or fills_gap:
                    self._cache(segment, position, run)
                follows_cached = False
            yield run
            position = run.end_offset

    def _key(self, offset: int) -> tuple[int, bool, bool, int]:
        return self._cuts, self._with_aborted, self._expects_gaps, offset

    def _cache(self, segment: Segment, start: int, run: CountedRun) -> None:
        if run.end_offset <= self._stable_offset:  # an open transaction may still abort
            segment.counted[self._key(start)] = run

    def _headers(self, segment: Segment, start: int, end: int, count_max: int) -> _Batches:
        """Return the batches from ``start`` up to ``end``, a cached run, or ``count_max``."""

        def read(reader: SegmentReader) -> _Batches:
            batches: list[tuple[int, BatchHeader]] = []
            for position, header in reader.headers_from(start):
                if header.next_offset <= start:
                    continue
                if batches and self._key(header.base_offset) in segment.counted:
                    break
                batches.append((position, header))
                if header.next_offset >= end or len(batches) == count_max:
                    break
            return batches

        self._has_read = True
        is_closed = segment is not self._state.segments.active
        return trusting_index_first(segment, read, closed=is_closed)

    def _counted(self, segment: Segment, batches: _Batches, start: int, end: int) -> CountedRun:
        if batches:
            end = min(end, batches[-1][1].next_offset)
        aborted = AbortedTransactions(self._aborted(batches, start, end))
        wanted = [(position, header) for position, header in batches if not aborted.has(header)]
        return count_batches(segment, wanted, start, end)

    def _aborted(self, batches: _Batches, start: int, end: int) -> Iterator[Aborted]:
        if self._with_aborted or not any(header.is_transactional for _, header in batches):
            return
        for first_offset, producer_id in self._left_open:
            yield Aborted(producer_id=producer_id, first_offset=first_offset, last_offset=end)
        for each in aborted_transactions(
            self._state, start_offset=Offset(start), end_offset=Offset(end)
        ):
            yield Aborted(
                producer_id=each.producer_id,
                first_offset=each.first_offset,
                last_offset=each.last_offset,
            )


def count_batches(segment: Segment, batches: _Batches, start: int, end: int) -> CountedRun:
    """Count the records of ``batches`` from offset ``start`` to before ``end``."""
    records, first_offset = 0, None
    for position, header in batches:
        if header.is_control or not header.record_count:
            continue
        offsets: Sequence[int] = range(max(start, header.base_offset), min(end, header.next_offset))
        count = len(offsets) if _is_dense(header) else header.record_count
        if not _is_dense(header) and len(offsets) <= header.last_offset_delta:
            content = memoryview(read_bytes(segment.log, position, header.size_bytes))
            kept = iterate_records(RecordBatch.of(header, content))
            offsets = [record.offset for record in kept if start <= record.offset < end]
            count = len(offsets)
        records += count
        if first_offset is None and count:
            first_offset = offsets[0]
    return CountedRun(end, records, first_offset)


def _is_dense(header: BatchHeader) -> bool:
    return header.record_count == header.last_offset_delta + 1


def _joined(runs: Sequence[CountedRun], end: int) -> CountedRun:
    first_offset = next((run.first_offset for run in runs if run.records), None)
    return CountedRun(end, sum(run.records for run in runs), first_offset)
