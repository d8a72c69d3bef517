"""``sql``: DuckDB queries in which topics are tables.

DuckDB asks a ``pyarrow.dataset.Dataset`` for a scanner with the needed columns and a condition,
which the scanner must apply. Conditions on the partition, the offset and a lower bound of the
timestamp also narrow the offsets that are fetched. An upper bound cannot, because producers set
timestamps in any order.

DuckDB runs in a thread of its own, so that Ctrl-C always finds the caller waiting in Python.
"""

from __future__ import annotations

import json
import re
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any, Final, TypeVar, Unpack

import duckdb
import pyarrow as pa
import pyarrow.dataset as ds
import pyarrow.fs

from ottla.client.settings import BOOTSTRAP_DEFAULT, SchemaOptions, SchemaSettings, read_settings
from ottla.model.errors import OttlaError
from ottla.model.wording import named
from ottla.record.tabular import OFFSET, PARTITION, RECORD_COLUMNS, TIMESTAMP
from ottla.tables.batches import TIME
from ottla.tables.cluster import Cluster
from ottla.tables.decoding import OnError
from ottla.tables.errors import TableError
from ottla.tables.reading import SKIPPED, TABLE_BYTES_MAX, collected, log_skipped
from ottla.tables.topic import RestartError, Selection, Topic, restarting

T = TypeVar("T")

RESULT_BATCH_ROWS: Final = 20_000

_OFFSET_END: Final = 2**62
_TIME_END_MS: Final = 2**44
_CONFIG: Final[dict[str, Any]] = {
    "autoinstall_known_extensions": False,
    "autoload_known_extensions": False,
    "python_enable_replacements": False,
}


def sql(
    query: str,
    parameters: Sequence[object] | Mapping[str, object] | None = None,
    *,
    latest: bool | None = None,
    on_error: OnError = "fail",
    infer_all: bool = False,
    max_bytes: int = TABLE_BYTES_MAX,
    bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
    **options: Unpack[SchemaOptions],
) -> pa.Table:
    """Run one ``select`` of DuckDB over topics and local files, and return a ``pyarrow.Table``.

    ``parameters`` are the values of ``?`` or ``$name``. The other arguments are those of
    :func:`read`, and apply to every topic. Raises its errors, and :exc:`TableError` if the query is
    invalid. A query can read any file that this process can, so do not run untrusted SQL.
    """
    selection = Selection(latest=latest, on_error=on_error, infer_all=infer_all)
    with Cluster(read_settings(SchemaSettings, bootstrap_servers, options)) as cluster:
        table, skipped = run_query(
            cluster,
            query,
            selection,
            lambda schema, batches: collected(
                batches, schema, max_bytes, "aggregate or select less"
            ),
            parameters=parameters,
        )
    log_skipped(skipped)
    return table.replace_schema_metadata(table.schema.metadata | {SKIPPED: str(skipped)})


def run_query(
    cluster: Cluster,
    query: str,
    selection: Selection,
    consume: Callable[[pa.Schema, Iterator[pa.RecordBatch]], T],
    *,
    parameters: object = None,
    advance: Callable[[int, int], None] = lambda *_: None,
) -> tuple[T, int]:
    """Return what ``consume`` makes of the result, and the number of skipped records.

    If the batches raise :exc:`RestartError`, it is called again. The cluster is closed at the end.
    """
    with ExitStack() as stack:
        spill = stack.enter_context(TemporaryDirectory(prefix="ottla-sql-"))
        database = stack.enter_context(duckdb.connect(config=_CONFIG | {"temp_directory": spill}))
        database.execute("set TimeZone = 'UTC'; set enable_progress_bar = false")
        existing = cluster.run(cluster.admin.list_topics)
        names, columns = _names_in(database, query, existing)
        topics = [Topic(cluster, name, selection, advance) for name in names]
        thread = stack.enter_context(ThreadPoolExecutor(1, "ottla-sql"))
        stack.callback(cluster.stop)
        stack.callback(database.interrupt)

        def attempt() -> T:
            failures: list[BaseException] = []

            def call(function: Callable[..., Any], *arguments: object) -> Any:
                try:
                    result = thread.submit(function, *arguments).result()
                except (duckdb.Error, pa.ArrowException, OSError) as error:
                    if not failures:
                        raise TableError(_explained(error, existing, topics)) from error
                if failures:  # DuckDB keeps only their text
                    raise failures[0]
                return result

            def batches() -> Iterator[pa.RecordBatch]:
                while (batch := call(next, reader, None)) is not None:
                    yield pa.record_batch(batch.columns, schema=schema)
                for topic in topics:
                    topic.finish()

            for topic in topics:
                call(database.register, topic.name, _Dataset(topic, columns, failures))
            relation = call(lambda: database.sql(query, params=parameters))
            are_json = [str(each) == "JSON" for each in relation.types]
            reader = call(relation.to_arrow_reader, RESULT_BATCH_ROWS)
            fields = zip(reader.schema, are_json, strict=True)
            schema = pa.schema(f.with_type(pa.json_()) if is_json else f for f, is_json in fields)
            return consume(schema, batches())

        return restarting(attempt), sum(topic.skipped for topic in topics)


class _Dataset(ds.Dataset):
    """A topic for DuckDB. Errors of reading it are appended to ``failures``."""

    def __init__(
        self, topic: Topic, requested: Collection[str], failures: list[BaseException]
    ) -> None:
        self._topic, self._failures = topic, failures
        self._own = topic.schema(requested)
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
            for batch in self._topic.batches(
                schema, self._ranges(condition, used), may_restart=True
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


def _names_in(database: Any, query: str, topics: Sequence[str]) -> tuple[list[str], set[str]]:
    """Return the topics that a query reads, and the names of its columns in lower case."""
    ((text,),) = database.execute("select json_serialize_sql(?::varchar)", [query]).fetchall()
    tree = json.loads(text)
    if tree.get("error_type") == "parser":
        raise TableError(
            f"the query is not valid SQL: {tree['error_message']}{_quotes(query, topics)}"
        )
    if tree["error"] or len(tree["statements"]) != 1:
        raise TableError("the query is not a single SELECT statement; specify one")
    found: dict[str, str] = {}
    columns: set[str] = set()
    for node in _nodes(tree):
        columns.update(name.lower() for name in node.get("column_names", ()))
        if node.get("show_type") == "SHOW_SPECIAL":  # it would list nothing
            raise TableError(f"SHOW does not list topics; they are {named(topics) or 'none'}")
        if node.get("type") == "BASE_TABLE":
            name = ".".join(path := node["qualified_name"]["path"])
            same = [name] if name in topics else [t for t in topics if t.lower() == name.lower()]
            if same and len(path) > 1:
                raise TableError(f'write the name of the topic in double quotes: "{same[0]}"')
            if same and (len(same) > 1 or found.setdefault(name.lower(), same[0]) != same[0]):
                twins = [each for each in topics if each.lower() == name.lower()]
                raise TableError(
                    f"SQL ignores case, so {name} could be any of the topics {named(twins)}; use "
                    "only one of them in a query, with its exact name"
                )
    return list(found.values()), columns


def _nodes(tree: object) -> Iterator[dict[str, Any]]:
    found = [tree]
    for node in found:
        if isinstance(node, dict):
            yield node
            found += node.values()
        elif isinstance(node, list):
            found += node


def _quotes(query: str, topics: Sequence[str]) -> str:
    """Return advice if a query that does not parse names a topic without quotes."""
    words = re.findall(r"\b(?:from|join)\s+([\w.-]+)", query, re.IGNORECASE)
    keywords = {
        start for start, kind in duckdb.tokenize(query) if kind == duckdb.token_type.keyword
    }
    for word in words:
        is_keyword = any(query.startswith(word, start) for start in keywords)
        if word in topics and (is_keyword or not word.isidentifier()):
            return f'; write the name of the topic in double quotes: "{word}"'
    return ""


def _explained(error: Exception, existing: Sequence[str], topics: Sequence[Topic]) -> str:
    text = str(error).strip()
    if missing := re.match(r"Catalog Error: Table with name \"?(.+?)\"? does not exist", text):
        return (
            f"there is no topic {missing[1]!r}; the topics are {named(existing) or 'none'}, and a "
            "file needs its extension"
        )
    if re.match(
        r"Binder Error: .*(Referenced column|does not have a column|find key)", text, re.DOTALL
    ):
        if empty := [topic.name for topic in topics if topic.is_empty]:
            return f"{text}\n{named(empty)} has no records, so its fields are unknown"
        if any(not topic.selection.infer_all for topic in topics):
            return f"{text}\nColumns come from a sample; for a rare field, specify infer_all=True"
    return text
