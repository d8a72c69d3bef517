"""Finds the records for a page: the newest, or those from an offset on, with an optional filter.

One call searches for a second or two and returns where the next one continues, so that a long
search shows its progress and can be stopped. It sleeps as long as it works, in short turns, because
it shares its event loop (:mod:`ottla.console.pace`).

    oldest                                   newest
    | not searched | block | block | searched |        backwards, the newest first
                   ^ the next call ends here

Logs can only be read forwards, so a backward search reads whole blocks. A block that turns out to
be too large is read again as a smaller one. So is one whose records take too long to decode with
their schemas, which is slower by far than searching bytes.
"""

from __future__ import annotations

import math
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple

from ottla.client.admin.logs import Logs
from ottla.client.schemas.decoder import has_frames
from ottla.console.decoding import Decoding
from ottla.console.log_reader import LogReader
from ottla.console.pace import Pacer
from ottla.model.ids import TopicPartition
from ottla.record.batch import RecordBatch
from ottla.record.filters import RecordFilter
from ottla.record.records import Record, iterate_records, record_bytes

PARTITIONS_READ_MAX: Final = 1_000

LOOK_S: Final = 1.5
"""The duration of one call, and so the interval of progress updates."""

RECORDS_AT_ONCE: Final = 500
"""Decoded and matched in one turn: a few milliseconds."""

BLOCK_RECORDS: Final = 4_000
"""The offsets per partition in the first block of a backward search."""

BLOCK_RECORDS_MAX: Final = 1_000_000
"""Blocks of small records grow to this size, which saves requests."""

BLOCK_BYTES_MAX: Final = 32 << 20
"""What a call may have read in vain before it tries a smaller block."""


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
    decoding: Decoding | None = None
    """Lets the filter see the fields of records with a schema."""


@dataclass(frozen=True, slots=True)
class Found:
    """What one call found."""

    rows: Sequence[Row]
    """In the order of the question: forwards by partition, or the newest first."""
    searched: int
    """Offsets that were looked at."""
    left: int
    """Offsets that were not."""
    goes_on: Mapping[int, int] = field(default_factory=dict)
    """By partition, where the next call begins, or ends if it goes backwards. Empty: no more."""
    undecoded: int = 0
    """Records that could not be decoded, and so may match unnoticed."""


async def read_forwards(
    reader: LogReader,
    begins: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int],
    question: Question,
    *,
    bytes_max: int | None = None,
) -> Found:
    """Return records from these offsets on, from about ``bytes_max`` of batches at most."""
    search = _Search(reader, question, {each: (begins[each], ends[each]) for each in begins})
    deadline_s = time.monotonic() + LOOK_S
    await search.run(records_max=question.records_max, bytes_max=bytes_max, deadline_s=deadline_s)
    found = [row for rows in search.found.values() for row in rows]
    rows = await _with_fates(reader, found)
    rest = search.left
    return Found(
        rows,
        sum(search.positions[each] - begin for each, begin in begins.items()),
        sum(ends[each] - at for each, at in rest.items()),
        {each.partition: at for each, at in rest.items()},
        search.undecoded_count,
    )


async def read_backwards(
    reader: LogReader,
    logs: Logs,
    begins: Mapping[TopicPartition, int],
    ends: Mapping[TopicPartition, int],
    question: Question,
) -> Found:
    """Return the newest records between these offsets, the newest first."""
    deadline_s = time.monotonic() + LOOK_S
    block = BLOCK_RECORDS if question.filter else question.records_max
    found: list[Row] = []
    left = {each: end for each, end in ends.items() if end > begins[each]}
    is_slow, undecoded = False, 0
    while left and len(found) < question.records_max:
        ranges = {each: (max(begins[each], end - block), end) for each, end in left.items()}
        if not question.filter:
            bounds = {each: range(begins[each], end) for each, end in left.items()}
            starts = await logs.last_records(bounds, block, with_aborted=not question.committed)
            ranges |= {each: (start, left[each]) for each, start in starts.items()}
        search = _Search(reader, question, ranges, floor=None if is_slow else begins)
        began_s = time.monotonic()
        if not is_slow:
            search.decoding_s_max = LOOK_S / 4  # which shows the size of a suitable block
        elif block > 1:
            search.decoding_s_max = LOOK_S
        await search.run(bytes_max=BLOCK_BYTES_MAX if block > 1 else None)
        if search.left and search.decoding_s > search.decoding_s_max:
            is_slow, block = True, max(1, min(block // 2, search.decoded_count // len(left)))
            continue
        if search.left:
            block = max(1, block // 8)
            continue
        found += [row for rows in search.found.values() for row in rows]
        undecoded += search.undecoded_count
        rest = search.begins | search.dropped
        left = {each: end for each, end in rest.items() if end > begins[each]}
        is_quick = time.monotonic() - began_s < LOOK_S / 8
        if is_quick and search.bytes_read < BLOCK_BYTES_MAX // 8:
            block = min(block * 4, BLOCK_RECORDS_MAX)
        if time.monotonic() > deadline_s:
            break
    found.sort(key=lambda row: (row.record.timestamp_ms, row.record.offset), reverse=True)
    chosen = found[: question.records_max]
    # What was read and not chosen comes again.
    rest = dict(left)
    for row in found[question.records_max :]:
        rest[row.topic_partition] = max(rest.get(row.topic_partition, 0), row.record.offset + 1)
    return Found(
        await _with_fates(reader, chosen),
        sum(end - rest.get(each, begins[each]) for each, end in ends.items()),
        sum(end - begins[each] for each, end in rest.items()),
        {each.partition: end for each, end in rest.items()},
        undecoded,
    )


class _Search:
    """Reads ranges of offsets forwards, and keeps what matches."""

    def __init__(
        self,
        reader: LogReader,
        question: Question,
        ranges: Mapping[TopicPartition, tuple[int, int]],
        *,
        floor: Mapping[TopicPartition, int] | None = None,
    ) -> None:
        """With a ``floor``, begin with the whole batch that a range begins in, down to there."""
        self._reader = reader
        self._question = question
        self._ends = {each: end for each, (_, end) in ranges.items()}
        self._pacer = Pacer()
        wanted = question.filter
        self._decoding = question.decoding if wanted.key or wanted.text or wanted.field else None
        self._deadline_s = math.inf
        self._floor = floor
        self.begins = {each: begin for each, (begin, _) in ranges.items()}
        self.positions = {each: begin for each, (begin, _) in ranges.items()}
        self.found: dict[TopicPartition, deque[Row]] = {
            each: deque(maxlen=question.records_max) for each in ranges
        }
        self.dropped: dict[TopicPartition, int] = {}
        """The offset after the newest match that later matches displaced."""
        self.bytes_read = 0
        self.decoded_count = 0
        self.decoding_s = 0.0
        self.decoding_s_max = math.inf
        """The search ends when it has spent this long on records with a schema."""
        self.undecoded_count = 0
        self._count = 0

    @property
    def left(self) -> dict[TopicPartition, int]:
        """Where partitions are that are not read to their end."""
        return {each: at for each, at in self.positions.items() if at < self._ends[each]}

    async def run(
        self,
        *,
        records_max: int | None = None,
        bytes_max: int | None = None,
        deadline_s: float = math.inf,
    ) -> None:
        """Read to the end, or up to one of these bounds."""
        self._deadline_s = deadline_s
        while left := self.left:
            pieces = await self._reader.read(left, committed=self._question.committed)
            for each, piece in pieces.items():
                for batch in piece.batches:
                    self.bytes_read += len(batch.view)
                    if await self._has_enough(each, batch, piece.last_stable_offset, records_max):
                        return
                    self.positions[each] = max(self.positions[each], batch.header.next_offset)
                    if time.monotonic() > deadline_s:
                        return
                # Compacted records, and those of aborted transactions, leave only their offsets.
                self.positions[each] = max(self.positions[each], piece.next_offset)
            if self.left == left:
                # Open transactions, for a reader of committed records; or a log that shrank.
                self.positions |= self._ends
            if bytes_max is not None and self.bytes_read > bytes_max:
                return

    async def _has_enough(
        self, each: TopicPartition, batch: RecordBatch, stable: int, records_max: int | None
    ) -> bool:
        """Look through a batch, some records at a time: the event loop is shared."""
        if self._floor is not None and batch.header.base_offset < self.positions[each]:
            # The batch is decoded anyway; the next block need not decode it again.
            begin = max(self._floor[each], batch.header.base_offset)
            self.begins[each] = self.positions[each] = begin
        wanted, begin, end = self._question.filter, self.positions[each], self._ends[each]
        began_s = time.thread_time()
        if batch.header.is_control or (
            wanted
            and not wanted.may_be_in(record_bytes(batch), decoding=self._decoding is not None)
        ):
            await self._pacer.worked(time.thread_time() - began_s)
            return False

        def keep(record: Record) -> bool:
            """Keep a match, and return whether there are enough."""
            self._keep(Row(each, record, self._fate(batch, record.offset, stable)))
            return self._count == records_max

        records = iterate_records(batch)
        while some := list(islice(records, RECORDS_AT_ONCE)):
            inside = [record for record in some if begin <= record.offset < end]
            if self._decoding is not None and has_frames(inside):
                await self._pacer.worked(time.thread_time() - began_s)
                last = await self._look_decoding(self._decoding, inside, keep)
            else:
                last = next((one for one in inside if wanted.matches(one) and keep(one)), None)
                if last is None:
                    await self._pacer.worked(time.thread_time() - began_s)
            if last is not None:
                self.positions[each] = last.offset + 1
                return True
            began_s = time.thread_time()
        return False

    async def _look_decoding(
        self, decoding: Decoding, records: Sequence[Record], keep: Callable[[Record], bool]
    ) -> Record | None:
        """Keep the records that match when decoded; return the one after which the search ends."""
        async with aclosing(decoding.decode_each(records)) as results:
            for record in records:
                began_s, began_work_s = time.monotonic(), time.thread_time()
                decoded = await anext(results)
                is_selected = decoded.matches(record, self._question.filter)
                await self._pacer.worked(time.thread_time() - began_work_s)
                self.decoding_s += time.monotonic() - began_s
                self.decoded_count += 1
                self.undecoded_count += decoding.has_failed(decoded)
                if (is_selected and keep(record)) or self._is_out_of_time():
                    return record
        return None

    def _is_out_of_time(self) -> bool:
        return self.decoding_s > self.decoding_s_max or time.monotonic() > self._deadline_s

    def _keep(self, row: Row) -> None:
        found = self.found[row.topic_partition]
        if len(found) == found.maxlen:
            self.dropped[row.topic_partition] = found[0].record.offset + 1
        else:
            self._count += 1
        found.append(row)

    def _fate(self, batch: RecordBatch, offset: int, stable: int) -> str:
        if self._question.committed or not batch.header.is_transactional:
            return ""
        return "open" if offset >= stable else _ENDED


async def _with_fates(reader: LogReader, rows: Sequence[Row]) -> list[Row]:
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
        for each, piece in (await reader.read(begins, committed=True)).items():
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
