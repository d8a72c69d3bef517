"""Finds the records for a page: the newest, or those from an offset on, with an optional filter.

One call searches for a second or two and returns where the next one continues, so that a long
search shows its progress and can be stopped. It sleeps as long as it works, in short turns, because
it shares its event loop (:mod:`ottla.tools.console.pace`).

    oldest                                   newest
    | not searched | block | block | searched |        backwards, the newest first
                   ^ the next call ends here

Progress is an offset per partition, and a call returns exactly the matches that it has passed.
Timestamps may be in any order, so they only interleave the partitions.

Logs can only be read forwards, so a backward search reads whole blocks. A block that turns out to
be too large is read again as a smaller one. So is one whose records take too long to decode with
their schemas, which is slower by far than searching bytes.
"""

import asyncio
import math
import time
from bisect import bisect_left, bisect_right
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from itertools import accumulate, chain, islice
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import Logs
from ottla.client.admin.pieces import PIECE_BYTES_MAX, Piece, read_pieces
from ottla.common.record.batch import HEADER_BYTES, RecordBatch
from ottla.common.record.filters import RecordFilter
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record, record_bytes
from ottla.common.schemas.codec.framing import has_frames
from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB
from ottla.tools.console.decoding import Decoding
from ottla.tools.console.pace import Pacer

PARTITIONS_READ_MAX: Final = 1_000

LOOK_S: Final = 1.5
"""The duration of one call, and so the interval of progress updates."""

RECORDS_AT_ONCE: Final = 500
"""Decoded and matched in one turn: a few milliseconds."""

GROUP_BYTES: Final = 16 * KIB
"""Small batches are searched in groups of this size, because many producers send single records."""

BLOCK_RECORDS: Final = 500
"""The offsets per partition in the first block of a backward search."""

BLOCK_RECORDS_MAX: Final = 1_000_000
"""Blocks of small records grow to this size, which saves requests."""

BLOCK_BYTES_MAX: Final = 32 << 20
"""What a call may have read in vain before it tries a smaller block."""

FIRST_FETCH_BYTES: Final = 64 * KIB
"""Per partition. A page often needs no more, and each further fetch is larger."""

EMPTY_FETCHES_MAX: Final = 100
EMPTY_FETCH_PAUSE_S: Final = 0.1
"""A new leader may not serve the last records yet."""

Places = Mapping[TopicPartition, int]

_BASE_OFFSET: Final = attrgetter("header.base_offset")
_ENDED: Final = "ended"
"""A transaction that was either committed or aborted."""


class Row(NamedTuple):
    """A record in a list."""

    topic_partition: TopicPartition
    record: Record
    fate: str = ""
    """Of its transaction: ``open`` or ``aborted``; empty: it is committed, or there is none."""

    @property
    def partition(self) -> int:
        """Return the number of its partition."""
        return self.topic_partition.partition


@dataclass(frozen=True, slots=True)
class Question:
    """What is looked for."""

    filter: RecordFilter = field(default_factory=RecordFilter)
    committed: bool = False
    """Read as a ``read_committed`` consumer."""
    records_max: int = 50
    """With 0, matches are only counted."""
    decoding: Decoding | None = None
    """Lets the filter see the fields of records with a schema."""


@dataclass(frozen=True, slots=True)
class Found:
    """What one call found."""

    rows: Sequence[Row]
    """In the order of the question: forwards by partition, or the newest first."""
    goes_on: Places
    """Where the next call begins, or ends if it goes backwards."""
    matched: int = 0
    """Records that match, up to there."""
    undecoded: Sequence[tuple[TopicPartition, int]] = ()
    """The offsets of records up to there that may match, but could not be decoded."""


async def read_forwards(
    admin: Admin,
    ranges: Mapping[TopicPartition, range],
    question: Question,
    *,
    deadline_s: float,
    bytes_max: int | None = None,
) -> Found:
    """Return the first records at these offsets, from about ``bytes_max`` of batches at most."""
    search = _Search(admin, question, ranges)
    await search.run(records_max=question.records_max, bytes_max=bytes_max, deadline_s=deadline_s)
    rows = await _with_fates(admin, [row for rows in search.found.values() for row in rows])
    goes_on = {each: min(at, ranges[each].stop) for each, at in search.positions.items()}
    return Found(rows, goes_on, search.matched, search.undecoded)


async def read_backwards(
    admin: Admin,
    logs: Logs,
    ranges: Mapping[TopicPartition, range],
    question: Question,
    *,
    deadline_s: float,
) -> Found:
    """Return the last records at these offsets, the newest first."""
    block = BLOCK_RECORDS if question.filter else question.records_max
    found: dict[TopicPartition, list[Row]] = defaultdict(list)
    undecoded: list[tuple[TopicPartition, int]] = []
    begins = {each: offsets.start for each, offsets in ranges.items()}
    rest = {each: offsets.stop for each, offsets in ranges.items()}
    is_slow, matched = False, 0
    while left := {each: range(begins[each], at) for each, at in rest.items() if at > begins[each]}:
        blocks = {each: offsets[-block:] for each, offsets in left.items()}
        if not question.filter:
            starts = await logs.last_records(left, block, with_aborted=not question.committed)
            blocks |= {each: range(start, rest[each]) for each, start in starts.items()}
        search = _Search(admin, question, blocks, floor=None if is_slow else begins)
        began_s = time.monotonic()
        if block > 1:  # The first, shorter limit shows the size of a suitable block.
            search.decoding_s_max = LOOK_S if is_slow else LOOK_S / 4
        await search.run(bytes_max=BLOCK_BYTES_MAX if block > 1 else None)
        if search.left and search.decoding_s > search.decoding_s_max:
            is_slow, block = True, max(1, min(block // 2, search.decoded_count // len(left)))
            continue
        if search.left:
            block = max(1, block // 8)
            continue
        for each, rows in search.found.items():
            found[each][:0] = rows
        matched, undecoded = matched + search.matched, undecoded + search.undecoded
        rest |= search.begins | search.dropped
        if 0 < question.records_max <= matched or time.monotonic() > deadline_s:
            break
        if time.monotonic() - began_s < LOOK_S / 8 and search.bytes_read < BLOCK_BYTES_MAX // 8:
            block = min(block * 4, BLOCK_RECORDS_MAX)
    newest = _newest_first(found)
    chosen = newest[: question.records_max]
    for row in reversed(newest[question.records_max :]):  # These come again.
        rest[row.topic_partition] = row.record.offset + 1
    return Found(
        await _with_fates(admin, chosen),
        rest,
        len(chosen) if question.records_max else matched,
        [(each, offset) for each, offset in undecoded if offset >= rest[each]],
    )


def _newest_first(found: Mapping[TopicPartition, Sequence[Row]]) -> list[Row]:
    """Interleave partitions. Each keeps its order: a late record counts as its predecessor."""
    timed = [
        ((time_ms, row.record.offset, each), row)
        for each, rows in found.items()
        for time_ms, row in zip(
            accumulate((row.record.timestamp_ms for row in rows), max), rows, strict=True
        )
    ]
    return [row for _, row in sorted(timed, reverse=True)]


class _Search:
    """Reads ranges of offsets forwards, and keeps what matches."""

    def __init__(
        self,
        admin: Admin,
        question: Question,
        ranges: Mapping[TopicPartition, range],
        *,
        floor: Places | None = None,
    ) -> None:
        """With a ``floor``, begin with the whole batch that a range begins in, down to there."""
        self._admin = admin
        self._question = question
        self._ends = {each: offsets.stop for each, offsets in ranges.items()}
        self._pacer = Pacer()
        self._decoding = question.decoding if question.filter.needs_decoding else None
        self._deadline_s = math.inf
        self._records_max = 0
        self._floor = floor
        self.begins = {each: offsets.start for each, offsets in ranges.items()}
        self.positions = dict(self.begins)
        self.found: dict[TopicPartition, deque[Row]] = {
            each: deque(maxlen=question.records_max) for each in ranges
        }
        self.dropped: dict[TopicPartition, int] = {}
        """The offset after the newest match that later matches displaced."""
        self.matched = 0
        self.undecoded: list[tuple[TopicPartition, int]] = []
        self.bytes_read = 0
        self.decoded_count = 0
        self.decoding_s = 0.0
        self.decoding_s_max = math.inf
        """The search ends when it has spent this long on records with a schema."""

    @property
    def left(self) -> dict[TopicPartition, int]:
        """Where partitions are that are not read to their end."""
        return {each: at for each, at in self.positions.items() if at < self._ends[each]}

    async def run(
        self, *, records_max: int = 0, bytes_max: int | None = None, deadline_s: float = math.inf
    ) -> None:
        """Read to the end, or up to one of these bounds."""
        self._records_max, self._deadline_s = records_max, deadline_s
        share_bytes, empty_fetches = FIRST_FETCH_BYTES, 0
        while left := self.left:
            pieces = await read_pieces(
                self._admin,
                left,
                committed=self._question.committed,
                partition_bytes_max=share_bytes,
            )
            share_bytes = min(4 * share_bytes, PIECE_BYTES_MAX)
            for each, piece in pieces.items():
                if await self._has_enough_in(each, piece):
                    return
            if bytes_max is not None and self.bytes_read > bytes_max:
                return
            if self.left != left:
                empty_fetches = 0
            elif time.monotonic() > deadline_s:
                return
            elif (empty_fetches := empty_fetches + 1) < EMPTY_FETCHES_MAX:
                await asyncio.sleep(EMPTY_FETCH_PAUSE_S)
            else:
                each, at = min(left.items())
                raise RequestTimedOutError(f"the broker sent no records of {each} at {at}; retry")

    async def _has_enough_in(self, each: TopicPartition, piece: Piece) -> bool:
        batches = piece.batches[: bisect_left(piece.batches, self._ends[each], key=_BASE_OFFSET)]
        if self._floor is not None and batches and _BASE_OFFSET(batches[0]) < self.positions[each]:
            # The batch is decoded anyway; the next block need not decode it again.
            begin = max(self._floor[each], _BASE_OFFSET(batches[0]))
            self.begins[each] = self.positions[each] = begin
        began_s = time.perf_counter()
        for candidates, next_offset in self._candidates_in(batches):
            await self._pacer.worked(time.perf_counter() - began_s)
            if await self._has_enough(each, candidates, piece.last_stable_offset):
                return True
            self.positions[each] = max(self.positions[each], next_offset)
            if time.monotonic() > self._deadline_s:
                return True
            began_s = time.perf_counter()
        # Compacted records, and those of aborted transactions, leave only their offsets.
        self.positions[each] = max(self.positions[each], piece.next_offset)
        return False

    def _candidates_in(
        self, batches: Sequence[RecordBatch]
    ) -> Iterator[tuple[Sequence[RecordBatch], int]]:
        """Yield the batches that may have a match, in groups, with the offset after each group.

        While most records match, a look at the bytes of their batches would only repeat the work.
        """
        wanted, is_decoding = self._question.filter, self._decoding is not None
        is_filtered, is_dense = bool(wanted), False
        candidates, group_bytes, group_records = list[RecordBatch](), 0, 0
        for batch in batches:
            self.bytes_read += len(batch.view)
            header, payload = batch.header, record_bytes(batch) if is_filtered else b""
            if not header.is_control and (
                is_dense or not is_filtered or wanted.may_be_in(payload, decoding=is_decoding)
            ):
                candidates.append(batch)
            group_bytes += HEADER_BYTES + len(payload)
            group_records += header.record_count
            if group_bytes >= GROUP_BYTES or not is_filtered or batch is batches[-1]:
                matched_before = self.matched
                yield candidates, header.next_offset
                is_dense = self.matched - matched_before > group_records / 2
                candidates, group_bytes, group_records = [], 0, 0

    async def _has_enough(
        self, each: TopicPartition, batches: Sequence[RecordBatch], stable: int
    ) -> bool:
        """Look through batches, some records at a time: the event loop is shared."""
        wanted, begin, end = self._question.filter, self.positions[each], self._ends[each]

        def keep(record: Record) -> bool:
            """Keep a match, and return whether there are enough."""
            self.matched += 1
            if self._question.records_max:
                batch = batches[bisect_right(batches, record.offset, key=_BASE_OFFSET) - 1]
                self._keep(Row(each, record, self._fate(batch, record.offset, stable)))
            return self.matched == self._records_max

        began_s, records = time.perf_counter(), chain.from_iterable(map(iterate_records, batches))
        while some := list(islice(records, RECORDS_AT_ONCE)):
            inside = [record for record in some if begin <= record.offset < end]
            if self._decoding is not None and has_frames(inside):
                await self._pacer.worked(time.perf_counter() - began_s)
                last = await self._look_decoding(self._decoding, each, inside, keep)
            else:
                last = next((one for one in inside if wanted.matches(one) and keep(one)), None)
                if last is None:
                    await self._pacer.worked(time.perf_counter() - began_s)
            if last is not None:
                self.positions[each] = last.offset + 1
                return True
            if some[-1].offset >= end:
                break
            began_s = time.perf_counter()
        return False

    async def _look_decoding(
        self,
        decoding: Decoding,
        each: TopicPartition,
        records: Sequence[Record],
        keep: Callable[[Record], bool],
    ) -> Record | None:
        """Keep the records that match when decoded; return the one after which the search ends."""
        wanted = self._question.filter
        async with aclosing(decoding.decode_each(records)) as results:
            for record in records:
                began_s, began_work_s = time.monotonic(), time.thread_time()
                decoded = await anext(results)
                is_selected = decoded.matches(record, wanted)
                await self._pacer.worked(time.thread_time() - began_work_s)
                self.decoding_s += time.monotonic() - began_s
                self.decoded_count += 1
                is_in_doubt = not is_selected and decoding.has_failed(decoded)
                if is_in_doubt and decoded.could_match(record, wanted):
                    self.undecoded.append((each, record.offset))
                if (is_selected and keep(record)) or self._is_out_of_time():
                    return record
        return None

    def _is_out_of_time(self) -> bool:
        return self.decoding_s > self.decoding_s_max or time.monotonic() > self._deadline_s

    def _keep(self, row: Row) -> None:
        found = self.found[row.topic_partition]
        if len(found) == found.maxlen:
            self.dropped[row.topic_partition] = found[0].record.offset + 1
        found.append(row)

    def _fate(self, batch: RecordBatch, offset: int, stable: int) -> str:
        if self._question.committed or not batch.header.is_transactional:
            return ""
        return "open" if offset >= stable else _ENDED


async def _with_fates(admin: Admin, rows: Sequence[Row]) -> list[Row]:
    """Find out which of these records are of aborted transactions.

    They are the ones that a ``read_committed`` fetch leaves out.
    """
    left: dict[TopicPartition, list[int]] = defaultdict(list)
    for row in rows:
        if row.fate == _ENDED:
            left[row.topic_partition].append(row.record.offset)
    for offsets in left.values():
        offsets.sort()
    aborted: set[tuple[TopicPartition, int]] = set()
    while left:
        begins = {each: offsets[0] for each, offsets in left.items()}
        for each, piece in (await read_pieces(admin, begins, committed=True)).items():
            spans = [
                range(batch.header.base_offset, batch.header.next_offset)
                for batch in piece.batches
                if not batch.header.is_control
            ]
            passed = [offset for offset in left[each] if offset < piece.next_offset]
            aborted |= {
                (each, offset) for offset in passed if not any(offset in span for span in spans)
            }
            rest = left.pop(each)[len(passed) :]
            if passed and rest:
                left[each] = rest
    return [
        row
        if row.fate != _ENDED
        else row._replace(
            fate="aborted" if (row.topic_partition, row.record.offset) in aborted else ""
        )
        for row in rows
    ]
