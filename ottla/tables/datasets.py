"""A topic as a table of DuckDB.

DuckDB asks a ``pyarrow.dataset.Dataset`` for a scanner with the needed columns and a condition,
which the scanner must apply. Conditions on the partition, the offset and a lower bound of the
timestamp also narrow the offsets that are fetched. An upper bound cannot, because producers set
timestamps in any order.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from types import SimpleNamespace
from typing import Any, Final

import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.fs

from ottla.common.record.tabular import OFFSET, PARTITION, RECORD_COLUMNS, TIMESTAMP
from ottla.model.errors import OttlaError
from ottla.tables.batches import TIME
from ottla.tables.decoding import column_name
from ottla.tables.lineage import NOTHING, OTHER, TEXT, Column, origin_of
from ottla.tables.topic import RestartError, Topic

_OFFSET_END: Final = 2**62
_TIME_END_MS: Final = 2**44


class Dataset(ds.Dataset):
    """A topic for DuckDB. Errors of reading it are appended to ``failures``."""

    def __init__(
        self, topic: Topic, requested: Collection[str], failures: list[BaseException]
    ) -> None:
        self._topic, self._failures = topic, failures
        self.scanned: set[str] = set()
        """The topic's columns that DuckDB has asked for."""
        self._own = topic.schema({name.lower() for name in requested})
        # SQL ignores case, so fields that differ only in it are numbered: a_1 and A_2.
        counts, seen = Counter(name.lower() for name in self._own.names), Counter[str]()
        self._names: dict[str, str] = {}
        for name in self._own.names:
            shown = name or "_"
            while name not in RECORD_COLUMNS and counts[shown.lower()] > (shown == name):
                seen[name.lower()] += 1
                shown = f"{name}_{seen[name.lower()]}"
            self._names[shown] = name
        self._schema = pa.schema(zip(self._names, self._own.types, strict=True))

    @property
    def schema(self) -> pa.Schema:
        return self._schema

    def columns(self) -> list[Column]:
        """Return the columns with their origins."""
        origins = {
            column_name(field.name): origin_of(self._topic, (field.name,), field.type)
            for field in self._topic.decoder.fields
        } | dict.fromkeys(self._topic.assumed, NOTHING)
        return [
            Column(shown.lower(), origins.get(name, TEXT if kind == pa.string() else OTHER))
            for (shown, name), kind in zip(self._names.items(), self._own.types, strict=True)
        ]

    def scanner(self, columns: list[str] | None = None, filter: Any = None) -> object:  # noqa: A002
        """``columns`` lacks those that only the filter needs."""
        columns = self._schema.names if columns is None else columns
        schema = pa.schema(map(self._schema.field, columns))
        # Scanner.from_batches would read far ahead, and abort the process after a LIMIT.
        reader = pa.RecordBatchReader.from_batches(schema, self._batches(columns, filter))
        return SimpleNamespace(to_reader=lambda: reader)

    def _batches(self, columns: list[str], condition: Any) -> Iterator[pa.RecordBatch]:
        try:
            used = [name for name in self._names if self._uses(condition, name)]
            names = list(dict.fromkeys([*columns, *used, OFFSET]))
            schema = pa.schema(self._own.field(self._names[name]) for name in names)
            with self._topic.learning:
                self.scanned.update(schema.names)
            for batch in self._topic.batches(
                schema, self._ranges(condition, used), may_restart=True, checks_doubts=False
            ):
                table = pa.table(batch.columns, names)
                yield from (
                    (table if condition is None else table.filter(condition))
                    .select(columns)
                    .to_batches()
                )
        except (OttlaError, RestartError) as error:
            self._failures.append(error)
            raise

    def _uses(self, condition: Any, name: str) -> bool:
        if condition is None:
            return False
        try:
            others = self._schema.remove(self._schema.get_field_index(name))
            ds.Scanner.from_dataset(ds.InMemoryDataset([], others), filter=condition)
        except pa.ArrowInvalid:
            return True
        return False

    def _ranges(self, condition: Any, used: list[str]) -> dict[int, range]:
        """Return the offsets that can match. Arrow tests each guess, so nothing is parsed here."""
        schema = pa.schema(map(self._schema.field, used))

        def is_possible(name: str, compare: str, value: int, kind: pa.DataType) -> bool:
            if name not in used:
                return True
            guess = getattr(ds.field(name), compare)(pa.scalar(value, kind))
            files = ds.FileSystemDataset.from_paths(  # the file is never opened
                ["-"], schema, ds.IpcFileFormat(), pyarrow.fs.LocalFileSystem(), partitions=[guess]
            )
            return any(True for _ in files.get_fragments(condition))

        def first(end: int, test: Callable[[int], bool]) -> int:
            return bisect_left(range(end), x=True, key=test)

        since_ms = first(_TIME_END_MS, lambda ms: is_possible(TIMESTAMP, "__le__", ms, TIME))
        start = first(_OFFSET_END, lambda n: is_possible(OFFSET, "__le__", n, pa.int64()))
        stop = first(_OFFSET_END, lambda n: not is_possible(OFFSET, "__ge__", n, pa.int64()))
        ranges = {
            number: range(max(start, offsets.start), min(stop, offsets.stop))
            for number, offsets in self._topic.ranges.items()
            if is_possible(PARTITION, "__eq__", number, pa.int32())
        }
        return self._topic.since({n: each for n, each in ranges.items() if each}, since_ms)
