"""One read of a topic: its offsets, which are fixed when it begins, and its columns.

With ``latest``, conditions apply after the latest record of each key is chosen. So a partition is
always read to its end, but may be read from a later start. Compaction can remove a record during
the read because of one beyond that end. So if offsets were missing, the read goes on until it has
caught up with the partition.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from itertools import islice
from typing import Final, TypeVar

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from msgspec import Struct

from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.client.schemas.errors import SchemaRegistryError
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.model.wording import named
from ottla.record.tabular import DELETED, ERROR, HEADERS, KEY, OFFSET, RAW_VALUE, TIMESTAMP
from ottla.tables.batches import EPOCH, RAW_BYTES_MAX, TIME, raw_tables
from ottla.tables.cluster import Cluster, Fetched, Log
from ottla.tables.decoding import Decoder, OnError
from ottla.tables.errors import ColumnMismatchError, TableError
from ottla.tables.position import Mark, Position, marks_of

T = TypeVar("T")

FETCH_BYTES: Final = 4 * MIB

SAMPLE_BYTES: Final = 256 * KIB
SAMPLE_ROWS: Final = 2_000
SAMPLE_PARTITIONS: Final = 4
"""The sample from each end of a partition. More partitions than this share the same total."""

CATCH_UP_FETCHES_MAX: Final = 1_000
"""Fetches beyond the end of a compacted partition, after which its producers are too fast."""

QUICK_RESTARTS: Final = 2
RESTARTS_MAX: Final = 8
"""The first restarts learn only from the response with the mismatch, the others from all."""


class Selection(Struct, kw_only=True):
    """What to read; see :func:`ottla.tables.scan`."""

    after: str | None = None
    since_ms: int | None = None
    until_ms: int | None = None
    partitions: Collection[int] | None = None
    offsets: range | Mapping[int, range] | None = None
    schema: pa.Schema | None = None
    latest: bool | None = None
    on_error: OnError = "fail"
    infer_all: bool = False


class RestartError(Exception):
    """The columns have been widened for a record that did not fit, which is the ``__cause__``."""


def restarting(attempt: Callable[[], T]) -> T:
    """Repeat an attempt until the columns hold all of its records."""
    for _ in range(RESTARTS_MAX):
        with suppress(RestartError):
            return attempt()
    try:
        return attempt()
    except RestartError as restart:
        raise restart.__cause__ or restart from None


class Topic:
    """See above. ``advance`` is called with the records and bytes of each response."""

    def __init__(
        self,
        cluster: Cluster,
        name: str,
        selection: Selection,
        advance: Callable[[int, int], None] = lambda *_: None,
    ) -> None:
        if selection.on_error not in ("fail", "keep", "skip"):
            raise TableError(f"on_error is {selection.on_error!r}; use 'fail', 'keep' or 'skip'")
        self.name, self.selection = name, selection
        self.skipped = 0
        self._cluster, self._advance, self._restarts = cluster, advance, 0
        leaders = cluster.run(cluster.topic, name)
        self._id, count = leaders.topic_id, len(leaders.partitions)
        numbers = self._numbers(count)
        starts, ends = (cluster.run(cluster.offsets, name, numbers, q) for q in (EARLIEST, LATEST))
        self._logs = {
            n: Log(cluster, TopicPartition(name, n), self._id, starts[n], ends[n]) for n in numbers
        }
        self._is_compacted = selection.latest is None and cluster.run(cluster.is_compacted, name)
        self._is_latest = bool(selection.latest or self._is_compacted)
        after = selection.after
        self._marks: list[Mark | None] = (
            [None] * count if after is None else marks_of(after, name, self._id, count)
        )
        self.ranges = self.since({n: self._range(n) for n in numbers}, selection.since_ms)
        for number, offsets in self.ranges.items():
            if (mark := self._marks[number]) is None or mark.offset != offsets.start:
                self._marks[number] = Mark(offsets.start)
        self.decoder = Decoder(cluster, name, selection.schema)
        self.is_empty = not self._learn()

    @property
    def position(self) -> str:
        """The position after the records that :meth:`batches` has yielded."""
        if self.selection.until_ms is not None:
            raise TableError(
                "a read with until has no position, because timestamps need not be in order, so "
                "the next read would miss or repeat records; omit until"
            )
        return str(Position(self.name, self._id.hex(), self._marks))

    def schema(self, requested: Collection[str] = ()) -> pa.Schema:
        """Return the usual columns, and those that are ``requested``."""
        selection = self.selection
        hides_tombstones = self._is_latest and selection.after is None
        may_have_them = self._is_latest or selection.latest is False or self.decoder.has_tombstones
        is_shown = {
            DELETED: may_have_them and not hides_tombstones,
            ERROR: selection.on_error == "keep",
            HEADERS: False,
            RAW_VALUE: False,
        }
        columns = self.decoder.columns.items()
        return pa.schema({n: t for n, t in columns if is_shown.get(n, True) or n in requested})

    def since(self, ranges: Mapping[int, range], since_ms: int | None) -> dict[int, range]:
        """Start each range no earlier than the partition's first record of that time or later."""
        if not since_ms or since_ms < 0:
            return dict(ranges)
        found = self._cluster.run(self._cluster.offsets, self.name, list(ranges), since_ms)
        return {
            n: range(r.stop if found[n] < 0 else min(r.stop, max(r.start, found[n])), r.stop)
            for n, r in ranges.items()
        }

    def batches(
        self,
        schema: pa.Schema,
        ranges: Mapping[int, range],
        *,
        may_restart: bool,
        limit: int | None = None,
    ) -> Generator[pa.RecordBatch]:
        """Yield columns of :meth:`schema`; with ``may_restart``, raise :exc:`RestartError`."""
        first_marks, on_error = list(self._marks), self.selection.on_error
        skipped = 0
        tables = self._tables(ranges, moves_marks=ranges is self.ranges)
        for number, whole in tables if limit != 0 else ():
            left = whole
            while len(left) and limit != 0:
                raw, left = left[:limit], left[len(left[:limit]) :]
                partition = self._logs[number].partition
                try:
                    batch = self.decoder.decode(
                        partition, raw, schema, on_error, may_learn=may_restart
                    )
                except ColumnMismatchError as error:
                    if not may_restart or not self._widen(whole, tables):
                        raise
                    self._marks, self.skipped = first_marks, 0
                    raise RestartError from error
                skipped += len(raw) - len(batch)
                self.skipped = max(self.skipped, skipped)  # a query may scan twice
                self._marks[number] = Mark(raw[OFFSET][-1].as_py() + 1, raw[EPOCH][-1].as_py())
                limit = limit and limit - len(batch)
                if len(batch):
                    yield batch
            if limit == 0:
                break

    def finish(self) -> None:
        """Raise if the topic was deleted or recreated during the read."""
        self._cluster.run(self._cluster.check_topic, self.name, self._id)

    def learn_all(self) -> None:
        """Learn the columns from all selected records."""
        before = None
        while before != (before := self.decoder.columns):
            for _, raw in self._tables(self.ranges):
                self.decoder.learn(raw)

    # --- Planning ---

    def _numbers(self, count: int) -> list[int]:
        chosen, offsets = self.selection.partitions, self.selection.offsets
        if chosen is None:
            chosen = offsets if isinstance(offsets, Mapping) else range(count)
        if unknown := [repr(each) for each in chosen if each not in range(count)]:
            raise TableError(
                f"topic {self.name!r} has no partition {named(unknown)}; use 0 to {count - 1}"
            )
        return sorted(set(map(int, chosen)))

    def _range(self, number: int) -> range:
        log, mark, offsets = self._logs[number], self._marks[number], self.selection.offsets
        chosen = offsets.get(number) if isinstance(offsets, Mapping) else offsets
        if chosen is not None and (
            type(chosen) is not range or chosen.step != 1 or chosen.start < 0
        ):
            raise TableError(f"offsets is {offsets!r}; use range(100, 200), or one per partition")
        starts = [] if chosen is None else [chosen.start]
        if mark is not None:
            if mark.offset > log.end:
                raise log.truncated(mark.offset)
            if mark.epoch is not None:
                epoch = self._cluster.run(log.epoch_before, mark.offset)
                if epoch not in (None, mark.epoch):
                    raise log.truncated(mark.offset)
            starts.append(mark.offset)
        if (start := max(starts, default=log.start)) < log.start:
            raise log.expired(start, log.start)
        start = min(start, log.end)
        return range(start, log.end if chosen is None else max(start, min(chosen.stop, log.end)))

    def _learn(self) -> bool:
        """Learn from both ends of each partition; return whether there was a record."""
        shares = max(1, len(self.ranges) // SAMPLE_PARTITIONS)
        size_bytes, rows_max = max(1, SAMPLE_BYTES // shares), max(20, SAMPLE_ROWS // shares)
        # A few new records would give other columns each time, so older ones are included.
        looks_back = self.selection.after is not None or not any(self.ranges.values())
        sample: list[pa.Table] = []
        for number, offsets in self.ranges.items():
            log = self._logs[number]
            head = [each[:rows_max] for each in islice(self._raw(log, offsets, size_bytes), 1)]
            rows = sum(map(len, head))
            start = head[0][OFFSET][-1].as_py() + 1 if head else offsets.stop
            if looks_back and len(offsets) < rows_max:
                start, rows = log.start, rows_max
            last = range(max(start, offsets.stop - max(20, rows)), offsets.stop)
            tail = islice(self._raw(log, last, size_bytes), 4)
            sample += (each.take(np.arange(len(each))) for each in (*head, *tail))  # copies
        if sample:
            self.decoder.learn_sample(pa.concat_tables(sample).combine_chunks())
        elif self.selection.schema is None:
            with suppress(SchemaRegistryError):  # the result is empty anyway
                self.decoder.learn_subject()
        if self.selection.infer_all:
            self.learn_all()
        return bool(sample)

    def _widen(self, raw: pa.Table, rest: Iterable[tuple[int, pa.Table]]) -> bool:
        before = self.decoder.columns
        self.decoder.learn(raw)
        self._restarts += 1
        if self.decoder.columns == before and self.selection.schema is not None:
            return False
        for _, each in rest if self._restarts > QUICK_RESTARTS else ():
            self.decoder.learn(each)
        return True

    # --- Reading ---

    def _tables(
        self, ranges: Mapping[int, range], *, moves_marks: bool = False
    ) -> Iterator[tuple[int, pa.Table]]:
        """Yield the selected records of each partition, after its number."""
        since_ms, until_ms = self.selection.since_ms, self.selection.until_ms
        for number, offsets in ranges.items():
            log, end = self._logs[number], offsets.stop
            tables: Iterable[pa.Table] = self._raw(log, offsets)
            if self._is_latest and offsets:
                tables, end = self._latest(log, offsets)
            for table in tables:
                raw = table
                for bound_ms, compare in ((since_ms, pc.greater_equal), (until_ms, pc.less)):
                    if bound_ms is not None:
                        raw = raw.filter(compare(raw[TIMESTAMP], pa.scalar(bound_ms, TIME)))
                yield number, raw
            if moves_marks:
                self._marks[number] = Mark(end, self._cluster.run(log.epoch_before, end))

    def _raw(self, log: Log, offsets: range, size_bytes: int = FETCH_BYTES) -> Iterator[pa.Table]:
        offset = offsets.start
        ahead: Future[Fetched] | None = None
        while offset < offsets.stop:
            fetched = (ahead or self._cluster.submit(log.fetch, offset, size_bytes)).result()
            if size_bytes == FETCH_BYTES and fetched.next_offset < offsets.stop:
                ahead = self._cluster.submit(log.fetch, fetched.next_offset, size_bytes)
            yield from self._records(log, fetched, range(offset, offsets.stop))
            offset = fetched.next_offset

    def _records(self, log: Log, fetched: Fetched, offsets: range) -> Iterator[pa.Table]:
        self._advance(0, len(fetched.content))
        try:
            for table in raw_tables(fetched.content):
                first, stop = table[OFFSET].to_numpy().searchsorted([offsets.start, offsets.stop])
                if first < stop:
                    self._advance(int(stop - first), 0)
                    yield table[first:stop]
        except (CorruptMessageError, InvalidRecordError) as error:
            raise type(error)(
                f"{log.partition} is damaged between offsets {offsets.start} and "
                f"{fetched.next_offset}: {error}"
            ) from error

    def _latest(self, log: Log, offsets: range) -> tuple[list[pa.Table], int]:
        """Return the latest records of their keys, and the offset up to which they were read."""
        end = log.end

        def history() -> Iterator[pa.Table]:
            nonlocal end
            count = 0
            for table in self._raw(log, range(offsets.start, end)):
                count += len(table)
                yield table
            if count == end - offsets.start:
                return
            topic, number = log.partition
            stable = self._cluster.run(self._cluster.offsets, topic, [number], LATEST)[number]
            for _ in range(CATCH_UP_FETCHES_MAX):
                if end >= stable:
                    return
                fetched = self._cluster.run(log.fetch, end, FETCH_BYTES)
                yield from self._records(log, fetched, range(end, fetched.next_offset))
                end, stable = fetched.next_offset, fetched.stable_offset
            raise TableError(f"{log.partition} grows faster than it is read; retry")

        parts: list[pa.Table] = []
        kept_bytes = added_bytes = 0
        for table in history():
            parts.append(table)
            added_bytes += table.nbytes
            if added_bytes > kept_bytes + 4 * RAW_BYTES_MAX:
                parts = [_last_of_each_key(parts)]
                kept_bytes, added_bytes = parts[0].nbytes, 0
        end = end if offsets.stop == log.end else offsets.stop
        if not parts:
            return [], end
        latest = _last_of_each_key(parts)
        latest = latest[: latest[OFFSET].to_numpy().searchsorted(end)]
        if self.selection.after is None:  # a later read must tell of deletions
            latest = latest.filter(latest[RAW_VALUE].is_valid())
        rows = max(1, len(latest) * FETCH_BYTES // max(1, latest.nbytes))
        return [latest[at : at + rows] for at in range(0, len(latest), rows)], end


def _last_of_each_key(parts: list[pa.Table]) -> pa.Table:
    """Return the records that no later one replaces, in their order. A null key replaces none."""
    table = pa.concat_tables(parts)
    keys = table[KEY].combine_chunks().dictionary_encode()
    rows, indices = np.arange(len(table)), keys.indices.fill_null(-1).to_numpy()
    last = np.zeros(len(keys.dictionary) + 1, np.int64)
    np.maximum.at(last, indices, rows)
    return table.filter((indices < 0) | (last[indices] == rows))
