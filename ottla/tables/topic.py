"""One read of a topic: its offsets, which are fixed when it begins, and its columns.

With ``latest``, conditions apply after the latest record of each key is chosen. So a partition is
always read to its end, but may be read from a later start. Compaction can remove a record during
the read because of one beyond that end. If the partition has lost records since the read began,
the read therefore goes on until it has caught up, or fails if that could divide a transaction.
"""

import threading
import time
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from typing import Final, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
from msgspec import Struct

from ottla.client.offset_lookup import EARLIEST, LATEST
from ottla.client.schemas.errors import SchemaRegistryError
from ottla.common.record.batch import split_batches
from ottla.common.record.tabular import (
    DELETED,
    ERROR,
    HEADERS,
    OFFSET,
    PARTITION,
    RAW_VALUE,
    TIMESTAMP,
    UNTYPED,
    VALUE,
)
from ottla.model.errors import CorruptMessageError, InvalidRecordError
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.model.wording import counted, named
from ottla.tables.batches import EPOCH, TIME, raw_tables
from ottla.tables.cluster import Cluster, Fetched, Log
from ottla.tables.cut import End, Filter, take_cut
from ottla.tables.decoding import Decoder, OnError, column_name
from ottla.tables.deletions import Deletions
from ottla.tables.errors import ColumnMismatchError, TableError, raise_doubts
from ottla.tables.evidence import Evidence
from ottla.tables.latest import has_null_text, is_deletion, latest_of
from ottla.tables.leaves import Path, leaves_of
from ottla.tables.natural_types import NaturalTypes
from ottla.tables.position import Mark, Position, position_in
from ottla.tables.text_types import type_name

FETCH_BYTES: Final = 4 * MIB

SAMPLE_BYTES: Final = 256 * KIB
SAMPLE_ROWS: Final = 2_000
SAMPLE_PARTITIONS: Final = 4
"""The sample from each end of a partition. More partitions than this share the same total."""

CATCH_UP_FETCHES_MAX: Final = 1_000
"""Fetches beyond the end of a compacted partition, after which its producers are too fast."""

QUICK_RESTARTS: Final = 2
RESTARTS_MAX: Final = 24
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
    typed: bool = False
    types: Mapping[str, str] | None = None

    @property
    def metadata(self) -> dict[bytes, bytes]:
        """For a result's schema: whether its text may be numbers, and must not be declared text."""
        return {} if self.typed or self.schema is not None else {UNTYPED: b"true"}

    def numbers(self, topic: str, count: int) -> list[int]:
        """Return the selected partitions of a topic that has so many; raises :exc:`TableError`."""
        chosen = self.partitions
        if chosen is None:
            chosen = self.offsets if isinstance(self.offsets, Mapping) else range(count)
        if unknown := [repr(each) for each in chosen if each not in range(count)]:
            raise TableError(
                f"topic {topic!r} has no partition {named(unknown)}; use 0 to {count - 1}"
            )
        return sorted(set(map(int, chosen)))

    def type_names(self) -> dict[str, str]:
        """Return the specified types by column; raises :exc:`TableError`."""
        if not isinstance(told := self.types or {}, Mapping):
            raise TableError(f"types is {told!r}; specify a dictionary of types by column")
        if told and self.schema is not None:
            raise TableError("schema already has the type of every column; omit types or schema")
        return {column: type_name(column, given) for column, given in told.items()}


class Extent(NamedTuple):
    """A topic as it was when the read began."""

    topic_id: bytes
    partitions: int
    ends: Mapping[int, End]
    """Of the selected partitions."""
    began_ms: int


class RestartError(Exception):
    """The columns have changed. ``failure`` is the error for a caller that cannot restart."""

    def __init__(self, failure: Exception) -> None:
        super().__init__()
        self.failure = failure


def restart_for(reason: str) -> RestartError:
    """Return the error for something that the sample did not show."""
    remedy = "the columns were inferred from a sample; specify infer_all=True to use all records"
    return RestartError(TableError(f"{reason}; {remedy}"))


def restarting[T](attempt: Callable[[], T]) -> T:
    """Repeat an attempt until the columns hold all of its records."""
    for _ in range(RESTARTS_MAX):
        with suppress(RestartError):
            return attempt()
    try:
        return attempt()
    except RestartError as restart:
        raise restart.failure from None


class Topic:
    """See above. ``advance`` is called with the records and bytes of each response.

    ``columns`` has the names that the reader uses, some of which exist only on request.
    """

    def __init__(
        self,
        cluster: Cluster,
        name: str,
        extent: Extent,
        selection: Selection,
        *,
        advance: Callable[[int, int], None],
        columns: Collection[str],
    ) -> None:
        self.name, self.selection = name, selection
        self.skipped = 0
        self.natural = NaturalTypes(name, selection.type_names(), is_typed=selection.typed)
        self.learning = threading.RLock()
        """Held while the columns may change: a query can scan in several threads."""
        self._current: pa.Table | None = None
        """The part of the sample that no later record replaces."""
        self._fully_watched: set[Path] | None = None
        self._cluster, self._advance, self._restarts = cluster, advance, 0
        self._id, count, self._ends, began_ms = extent
        numbers = list(self._ends)
        starts = cluster.run(cluster.offsets, name, numbers, EARLIEST)
        self._logs = {
            n: Log(cluster, TopicPartition(name, n), self._id, starts[n], end.offset)
            for n, end in self._ends.items()
        }
        retention_ms = cluster.run(cluster.tombstone_retention_ms, name, selection.latest)
        self._is_latest = retention_ms is not None if selection.latest is None else selection.latest
        self._expects_deletions = self._is_latest or selection.latest is False
        after = selection.after
        before = None if after is None else position_in(after, name, self._id, count)
        self._marks: list[Mark | None] = [None] * count if before is None else list(before.marks)
        self._deletions = Deletions(before, retention_ms, now_ms=began_ms)
        self._plan_tails(before)
        self.ranges = self.since({n: self._range(n) for n in numbers}, selection.since_ms)
        self._counts = cluster.run(cluster.counts, name, self.ranges) if self._is_latest else {}
        for number, offsets in self.ranges.items():
            if (mark := self._marks[number]) is None or mark.offset != offsets.start:
                self._marks[number] = Mark(offsets.start)
        names = {str(each) for each in (*columns, *(selection.types or ()))}
        self.assumed: dict[str, pa.DataType] = {}
        """The columns that a query expects of an empty topic."""
        # A few new records would give other columns each time, so older ones are included.
        self._looks_back = after is not None or not any(self.ranges.values())
        self.decoder = Decoder(
            cluster,
            name,
            selection.schema,
            self.natural,
            names,
            history=self._history,
            on_error=selection.on_error,
        )
        self._learn()

    @property
    def is_empty(self) -> bool:
        """Whether no record so far has a value."""
        return not self.decoder.has_values

    @property
    def position(self) -> str:
        """The position after the records that :meth:`batches` has yielded."""
        if self.selection.until_ms is not None:
            raise TableError(
                "a read with until has no position, because timestamps need not be in order, so "
                "the next read would miss or repeat records; omit until"
            )
        is_complete = len(self._logs) == len(self._marks) and all(
            mark and mark.offset >= self._logs[n].end for n, mark in enumerate(self._marks)
        )
        kept = self._deletions.kept(is_complete=is_complete)
        marks, ahead = list(self._marks), {}
        for number, mark in enumerate(self._marks):
            offsets = list(self._ahead.get(number, {}).items())
            if mark and (stable := self._stable_marks.get(number)) and mark.offset > stable.offset:
                offsets += self._ends[number].ahead(mark.offset).items()
                marks[number] = mark = stable  # noqa: PLW2901 -- the next read begins there
            if later := sorted(each for each in offsets if mark and each[1] > mark.offset):
                ahead[number] = dict(later)
        return str(Position(self.name, self._id.hex(), marks, kept, ahead))

    def schema(self, requested: Collection[str] = ()) -> pa.Schema:
        """Return the usual columns, and those that are ``requested``."""
        selection = self.selection
        hides_tombstones = self._is_latest and selection.after is None
        may_have_them = self._expects_deletions or self.decoder.has_tombstones
        is_shown = {
            DELETED: may_have_them and not hides_tombstones,
            ERROR: selection.on_error == "keep",
            HEADERS: False,
            RAW_VALUE: False,
        }
        columns = (self.assumed | self.decoder.columns).items()
        return pa.schema({n: t for n, t in columns if is_shown.get(n, True) or n in requested})

    def since(self, ranges: Mapping[int, range], since_ms: int | None) -> dict[int, range]:
        """Start each range no earlier than the partition's first record of that time or later."""
        if not since_ms or since_ms < 0:
            return dict(ranges)
        lookup = partial(self._cluster.offsets, is_committed=False)
        found = self._cluster.run(lookup, self.name, list(ranges), since_ms)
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
        checks_doubts: bool = True,
    ) -> Generator[pa.RecordBatch]:
        """Yield columns of :meth:`schema`, or raise :exc:`RestartError` if they have changed.

        Only with ``may_restart`` is a record that does not fit a reason to change them.
        """
        first_marks, skipped = list(self._marks), 0
        tables = self._tables(ranges, moves_marks=ranges is self.ranges)
        for number, whole in tables if limit != 0 else ():
            left = whole
            while len(left) and limit != 0:
                raw, left = left[:limit], left[len(left[:limit]) :]
                try:
                    with self.learning:
                        batch = self._decode(number, raw, schema, tables if may_restart else None)
                        self._check_doubts(schema.names if checks_doubts else ())
                except RestartError:
                    self._marks, self.skipped = first_marks, 0
                    raise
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
        """Learn the columns from all selected records, unless that has been done."""
        with self.learning:
            before = None
            while self._fully_watched != self.natural.watched.keys():
                if before == (before := self._knowledge()):
                    self._fully_watched = set(self.natural.watched)
                else:
                    self._learn_from(self._tables(self.ranges))

    def evidence(self, path: Path) -> Evidence:
        """Return what is known of a field's natural type. Every later batch adds to it."""
        is_new = path not in self.natural.watched
        evidence = self.natural.watch(path)
        if is_new:
            self._observe_sample()
        return evidence

    def notes(self) -> list[str]:
        """Return what a reader must know that puts no value in doubt."""
        notes = []
        hidden = {
            str(log.partition): self._ends[number].hidden
            for number, log in self._logs.items()
            if self.ranges[number].stop == log.end and self._ends[number].hidden
        }
        if hidden:
            notes.append(
                f"an open transaction hides up to {counted(sum(hidden.values()), 'record')} at the "
                f"end of {named(list(hidden))}; read again after it has committed or aborted"
            )
        if self.assumed:
            notes.append(
                f"topic {self.name!r} has no values yet, so the names and types of its columns "
                f"are unknown; the query assumes {named(list(self.assumed))}"
            )
        return notes

    def doubts(self, columns: Collection[str]) -> list[str]:
        """Return what may make the values of these columns wrong."""
        paths = (path for path in self.natural.watched if column_name(path[0]) in columns)
        found = [(path, doubt) for path in paths for doubt in self.natural.doubts(path)]
        # The path of a map's values remains watched after the map has become a struct.
        current = dict(leaves_of(self.decoder.fields)) if found else {}
        return [doubt for path, doubt in found if path in current]

    def restart_without_maps(self, doubts: Sequence[str]) -> None:
        """Raise :exc:`RestartError` if the doubts may come from the one type of a map."""
        if doubts and self.decoder.has_inferred_maps:
            self.decoder.allows_maps, self._fully_watched = False, None
            self._observe_sample()
            raise RestartError(TableError("\n".join(doubts)))

    def _check_doubts(self, columns: Collection[str]) -> None:
        """A later record may settle a doubt, such as whether the day or the month is first."""
        if doubts := self.doubts(columns):
            before = self.decoder.columns
            self.learn_all()
            self.restart_without_maps(remaining := self.doubts(columns))
            raise_doubts(remaining)
            if self.decoder.columns != before:
                raise restart_for(doubts[0].partition("; ")[0])

    # --- Planning ---

    def _plan_tails(self, before: Position | None) -> None:
        """Prepare for the transactions that this read or the last has after the stable offsets."""
        self._ahead = {} if before is None else before.ahead
        self._stable_marks = {
            n: Mark(end.stable, self._cluster.run(self._logs[n].epoch_before, end.stable))
            for n, end in self._ends.items()
            if end.commits
        }
        # A record that was read ahead may still be the latest of its key.
        omitted = {} if self._is_latest else self._ahead
        self._filters = {n: Filter(end, omitted.get(n, {})) for n, end in self._ends.items()}

    def _range(self, number: int) -> range:
        log, mark, offsets = self._logs[number], self._marks[number], self.selection.offsets
        chosen = offsets.get(number) if isinstance(offsets, Mapping) else offsets
        if chosen is not None and (
            type(chosen) is not range or chosen.step != 1 or chosen.start < 0
        ):
            raise TableError(f"offsets is {offsets!r}; use range(100, 200), or one per partition")
        starts = [] if chosen is None else [chosen.start]
        if mark is not None:
            if mark.offset > self._ends[number].stable:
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

    def _learn(self) -> None:
        """Learn from both ends of each partition."""
        shares = max(1, len(self.ranges) // SAMPLE_PARTITIONS)
        size_bytes, rows_max = max(1, SAMPLE_BYTES // shares), max(20, SAMPLE_ROWS // shares)
        sample: list[pa.Table] = []
        current: list[pa.Table] = []
        for number, offsets in self.ranges.items():
            log = self._logs[number]
            head = [each[:rows_max] for each in islice(self._raw(log, offsets, size_bytes), 1)]
            rows = sum(map(len, head))
            start = head[0][OFFSET][-1].as_py() + 1 if head else offsets.stop
            if self._looks_back and len(offsets) < rows_max:
                start, rows = log.start, rows_max
            last = range(max(start, offsets.stop - max(20, rows)), offsets.stop)
            tail = islice(self._raw(log, last, size_bytes), 4)
            copies = [each.take(np.arange(len(each))) for each in (*head, *tail)]
            sample += copies
            if self._is_latest:  # a value that was corrected must not decide a type
                current += latest_of(copies if last.start == start else copies[len(head) :])
        if sample:
            self._current = pa.concat_tables(sample).combine_chunks()
            self.decoder.learn_sample(self._current)
            if not all(pc.all(each[DELETED]).as_py() for each in current):
                self._current = pa.concat_tables(current).combine_chunks()
            if not self._looks_back and (self._is_latest or self.selection.until_ms is not None):
                self._narrow_sample(self._in_period(self._current))
            self._observe_sample()
        elif self.selection.schema is None:
            with suppress(SchemaRegistryError):  # the result is empty anyway
                self.decoder.learn_subject()

    def _observe_sample(self) -> None:
        if self._current:
            self.decoder.observe(self._current)

    def _narrow_sample(self, selected: pa.Table) -> None:
        """A record that is not in the result must not turn the others' values into JSON text."""
        self._current, before = selected, self.decoder.columns
        if self.decoder.forget_mixed_types():
            if selected:
                self.decoder.learn(selected)
            if self.decoder.columns != before:
                self.learn_all()

    def _history(self) -> Iterator[pa.Table]:
        """Yield all records that a sample could have, and that retention has left."""
        starts = self._cluster.run(self._cluster.offsets, self.name, list(self.ranges), EARLIEST)
        for number, offsets in self.ranges.items():
            start = min(offsets.start, offsets.stop - SAMPLE_ROWS * self._looks_back)
            yield from self._raw(
                self._logs[number], range(max(start, starts[number]), offsets.stop)
            )

    def _learn_from(self, tables: Iterable[tuple[int, pa.Table]]) -> None:
        for _, raw in tables:
            self.decoder.learn(raw)
            self.decoder.observe(raw)

    def _knowledge(self) -> object:
        kinds = [each.type for each in self.natural.watched.values()]
        return self.decoder.is_text, self.decoder.columns, kinds

    def _decode(
        self,
        number: int,
        raw: pa.Table,
        schema: pa.Schema,
        rest: Iterable[tuple[int, pa.Table]] | None,
    ) -> pa.RecordBatch:
        """With the ``rest`` of the read, learn from a mismatch and raise :exc:`RestartError`."""
        decoder, partition = self.decoder, self._logs[number].partition
        raw = self._without_null_values(raw, partition)
        is_unmarked = not (self._expects_deletions or decoder.has_tombstones)
        if rest and is_unmarked and decoder.needs_all_fields and raw[RAW_VALUE].null_count:
            decoder.has_tombstones = True
            raise restart_for(f"{partition} has tombstones, which need the column {DELETED}")
        if rest and decoder.has_inferred_maps and any(map(pa.types.is_nested, schema.types)):
            before = decoder.columns
            decoder.learn(raw)
            if decoder.columns != before:
                self._learn_from(rest)
                raise restart_for(f"{partition} has further fields")
        was_text = decoder.is_text
        try:
            return decoder.decode(partition, raw, schema, may_learn=rest is not None)
        except ColumnMismatchError as error:
            if rest is None or not error.is_learnable:
                raise
            before = decoder.columns
            self._learn_from([(number, raw)])
            if decoder.columns == before and decoder.is_text == was_text:
                # The one type of a map's values does not hold them all.
                decoder.allows_maps &= self._restarts <= QUICK_RESTARTS + 1
                if self.selection.schema is not None:
                    raise
            self._restarts += 1
            if self._restarts > QUICK_RESTARTS:
                self._learn_from(rest)
            raise RestartError(error) from error

    def _without_null_values(self, raw: pa.Table, partition: TopicPartition) -> pa.Table:
        """A key whose latest value is JSON's null may be meant as deleted."""
        on_error = self.selection.on_error
        if not self._is_latest or on_error == "keep" or self.decoder.fields.names == [VALUE]:
            return raw
        is_null = pc.and_not(has_null_text(raw), raw[DELETED]).fill_null(fill_value=False)
        if not len(offsets := raw[OFFSET].filter(is_null)):
            return raw
        if on_error == "skip":
            return raw.filter(pc.invert(is_null))
        raise TableError(
            f"the record of {partition} at offset {offsets[0]} has the value null, which may mean "
            'a deletion; specify on_error="skip" to omit such records, or on_error="keep" to '
            "count them as rows"
        )

    # --- Reading ---

    def _tables(
        self, ranges: Mapping[int, range], *, moves_marks: bool = False
    ) -> Iterator[tuple[int, pa.Table]]:
        """Yield the selected records of each partition, after its number."""
        for number, offsets in ranges.items():
            log, end = self._logs[number], offsets.stop
            tables: Iterable[pa.Table] = self._raw(log, offsets)
            if self._is_latest and offsets:
                tables, end = self._latest(log, offsets)
            for raw in map(self._in_period, tables):
                if len(raw):
                    yield number, raw
            if moves_marks:
                self._marks[number] = Mark(end, self._cluster.run(log.epoch_before, end))

    def _in_period(self, raw: pa.Table) -> pa.Table:
        since_ms, until_ms = self.selection.since_ms, self.selection.until_ms
        for bound_ms, compare in ((since_ms, pc.greater_equal), (until_ms, pc.less)):
            if bound_ms is not None:
                raw = raw.filter(compare(raw[TIMESTAMP], pa.scalar(bound_ms, TIME)))
        return raw

    def _raw(self, log: Log, offsets: range, size_bytes: int = FETCH_BYTES) -> Iterator[pa.Table]:
        offset = offsets.start
        stable = self._ends[log.partition.partition].stable

        def fetch(start: int) -> Future[Fetched]:
            call = partial(log.fetch, is_committed=start < stable)
            return self._cluster.submit(call, start, size_bytes)

        ahead: Future[Fetched] | None = None
        while offset < offsets.stop:
            fetched = (ahead or fetch(offset)).result()
            if size_bytes == FETCH_BYTES and fetched.next_offset < offsets.stop:
                ahead = fetch(fetched.next_offset)
            yield from self._records(log, fetched, range(offset, offsets.stop))
            offset = fetched.next_offset

    def _records(self, log: Log, fetched: Fetched, offsets: range) -> Iterator[pa.Table]:
        self._advance(0, len(fetched.content))
        selected = self._filters[log.partition.partition].apply
        try:
            self._deletions.check(log.partition, offsets.start, fetched.content)
            for table in raw_tables(fetched.content):
                first, stop = table[OFFSET].to_numpy().searchsorted([offsets.start, offsets.stop])
                if first < stop and len(raw := selected(table[first:stop], fetched.content)):
                    self._advance(len(raw), 0)
                    yield self._completed(raw, log)
        except (CorruptMessageError, InvalidRecordError) as error:
            raise type(error)(
                f"{log.partition} is damaged between offsets {offsets.start} and "
                f"{fetched.next_offset}: {error}"
            ) from error

    def _completed(self, raw: pa.Table, log: Log) -> pa.Table:
        is_deleted = is_deletion(raw) if self._expects_deletions else raw[RAW_VALUE].is_null()
        numbers = pa.repeat(pa.scalar(log.partition.partition, pa.int32()), len(raw))
        return raw.append_column(DELETED, is_deleted).append_column(PARTITION, numbers)

    def _latest(self, log: Log, offsets: range) -> tuple[Iterable[pa.Table], int]:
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
            if end >= stable or (was_compacted := self._was_compacted(number)) is False:
                return
            for _ in range(CATCH_UP_FETCHES_MAX):
                if end >= stable:
                    return
                fetched = self._cluster.run(log.fetch, end, FETCH_BYTES)
                has_commits = any(b.header.is_transactional for b in split_batches(fetched.content))
                if self._ends[number].commits or (was_compacted and has_commits):
                    raise TableError(
                        f"{log.partition} was compacted during the read, so the table might have "
                        "a part of a transaction; retry"
                    )
                yield from self._records(log, fetched, range(end, fetched.next_offset))
                end, stable = fetched.next_offset, fetched.stable_offset
            raise TableError(f"{log.partition} grows faster than it is read; retry")

        def selected(table: pa.Table) -> pa.Table:
            table = table[: table[OFFSET].to_numpy().searchsorted(end)]
            tells_of_deletions = self.selection.after is not None
            return table if tells_of_deletions else table.filter(pc.invert(table[DELETED]))

        latest = latest_of(history())
        first = list(islice(latest, 1))  # this reads the whole history, and so finds its end
        end = end if offsets.stop == log.end else offsets.stop
        return map(selected, chain(first, latest)), end

    def _was_compacted(self, number: int) -> bool | None:
        """Return whether records were removed since the read began, if that is known."""
        if number not in self._counts:
            return None
        counts = self._cluster.run(self._cluster.counts, self.name, {number: self.ranges[number]})
        return counts[number] != self._counts[number] if counts else None


def open_topics(
    cluster: Cluster,
    names: Sequence[str],
    selection: Selection,
    advance: Callable[[int, int], None] = lambda *_: None,
    columns: Collection[str] = (),
) -> list[Topic]:
    """Begin to read topics, with one cut for all of them."""
    if selection.on_error not in ("fail", "keep", "skip"):
        raise TableError(f"on_error is {selection.on_error!r}; use 'fail', 'keep' or 'skip'")
    began_ms = time.time_ns() // 1_000_000
    found = {name: cluster.run(cluster.topic, name) for name in names}
    topic_ids = {
        TopicPartition(name, number): leaders.topic_id
        for name, leaders in found.items()
        for number in selection.numbers(name, len(leaders.partitions))
    }
    cut = cluster.run(take_cut, cluster, topic_ids)
    topics = []
    for name, leaders in found.items():
        ends = {each.partition: end for each, end in cut.items() if each.topic == name}
        extent = Extent(leaders.topic_id, len(leaders.partitions), ends, began_ms)
        topics.append(Topic(cluster, name, extent, selection, advance=advance, columns=columns))
    return topics


def check_types(topics: Collection[Topic], told: Collection[str]) -> None:
    """Raise :exc:`TableError` if a type is specified for a field that no record has."""

    def paths() -> list[tuple[Topic, Path]]:
        return [(topic, path) for topic in topics for path, _ in leaves_of(topic.decoder.fields)]

    def unknown() -> list[str]:
        known = {name for topic, path in paths() for name in topic.natural.names_of(path)}
        return [repr(each) for each in told if each not in known]

    for topic in topics:
        if told and unknown():
            topic.learn_all()
    if told and unknown() and not any(topic.is_empty for topic in topics):
        fields = ", ".join(dict.fromkeys(".".join(path) for _, path in paths()))
        raise TableError(
            f"a type is specified for {named(unknown())}, which is not a field of a topic; the "
            f"fields are {fields or 'none':.1000}"
        )
