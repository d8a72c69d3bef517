"""``sql``: DuckDB queries in which topics are tables.

DuckDB runs in a thread of its own, so that Ctrl-C always finds the caller waiting in Python.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from tempfile import TemporaryDirectory
from typing import Any, Final, Unpack

import duckdb
import pyarrow as pa
import pyarrow.fs
from msgspec.structs import replace

from ottla.client.settings import BOOTSTRAP_DEFAULT, SchemaOptions, SchemaSettings, read_settings
from ottla.model.wording import named
from ottla.tables.cluster import Cluster
from ottla.tables.decoding import OnError
from ottla.tables.empty_topics import assume_columns
from ottla.tables.engine import connect
from ottla.tables.errors import TableError
from ottla.tables.planning import ABOUT_ARGUMENTS, ABOUT_TYPES, Planner
from ottla.tables.reading import SKIPPED, TABLE_BYTES_MAX, collected, log_note, log_skipped
from ottla.tables.results import distinct_names, with_json
from ottla.tables.statements import statement_of
from ottla.tables.syntax import Syntax
from ottla.tables.topic import (
    RestartError,
    Selection,
    Topic,
    check_types,
    open_topics,
    restart_for,
    restarting,
)

RESULT_BATCH_ROWS: Final = 20_000

CANDIDATES_MAX: Final = 5
"""Signatures in the error for a function's arguments. The operator + has dozens."""


def sql(
    query: str,
    parameters: Sequence[object] | Mapping[str, object] | None = None,
    *,
    latest: bool | None = None,
    on_error: OnError = "fail",
    infer_all: bool = False,
    typed: bool = False,
    types: Mapping[str, str] | None = None,
    max_bytes: int = TABLE_BYTES_MAX,
    bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
    **options: Unpack[SchemaOptions],
) -> pa.Table:
    """Run one ``select`` of DuckDB over topics and local files, and return a ``pyarrow.Table``.

    ``parameters`` are the values of ``?`` or ``$name``. The other arguments are those of
    :func:`read`, and apply to every topic. Raises its errors, and :exc:`TableError` if the query is
    invalid. A query can read any file that this process can, so do not run untrusted SQL.
    """
    selection = Selection(
        latest=latest,
        on_error=on_error,
        infer_all=infer_all,
        typed=typed,
        types=types,
    )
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


def run_query[T](
    cluster: Cluster,
    query: str,
    selection: Selection,
    consume: Callable[[pa.Schema, Iterator[pa.RecordBatch]], T],
    *,
    parameters: object = None,
    advance: Callable[[int, int], None] = lambda *_: None,
    note: Callable[[str], None] = log_note,
) -> tuple[T, int]:
    """Return what ``consume`` makes of the result, and the number of skipped records.

    If the batches raise :exc:`RestartError`, it is called again. The cluster is closed at the end.
    ``note`` gets what the user must know about the result.
    """
    with ExitStack() as stack:
        spill = stack.enter_context(TemporaryDirectory(prefix="ottla-sql-"))
        database = stack.enter_context(connect(temp_directory=spill))
        syntax = Syntax(stack.enter_context(database.cursor()))
        existing = cluster.run(cluster.admin.list_topics)
        statement = statement_of(syntax, query, existing)
        if not statement.has_tree:  # it cannot be rewritten
            selection = replace(selection, typed=True)
        told = selection.type_names()
        topics = open_topics(cluster, statement.topics, selection, advance, statement.columns)
        check_types(topics, told)
        planner = Planner(syntax, statement, topics, parameters)
        thread = stack.enter_context(ThreadPoolExecutor(1, "ottla-sql"))
        stack.callback(cluster.stop)
        stack.callback(database.interrupt)
        explain = partial(_explained, existing=existing, topics=topics)
        execution = _Execution(database, thread, planner, explain)
        result = restarting(partial(execution.attempt, consume, selection))
        for each in planner.notes():
            note(each)
        return result, sum(topic.skipped for topic in topics)


class _Execution:
    """Runs the plans of one query in DuckDB's thread."""

    def __init__(
        self,
        database: Any,
        thread: ThreadPoolExecutor,
        planner: Planner,
        explain: Callable[[Exception], str],
    ) -> None:
        self._database, self._thread = database, thread
        self._planner, self._explain = planner, explain
        self._first_failure: TableError | None = None

    def attempt[T](
        self,
        consume: Callable[[pa.Schema, Iterator[pa.RecordBatch]], T],
        selection: Selection,
    ) -> T:
        """Make a plan and run it. Raises :exc:`RestartError` if another one is needed."""
        planner, call = self._planner, self._call
        planner.plan()
        for topic, dataset in zip(planner.topics, planner.datasets, strict=True):
            call(self._database.register, topic.name, dataset)
        relation = call(lambda: self._database.sql(planner.text, params=planner.parameters))
        kinds, reader = relation.types, call(relation.to_arrow_reader, RESULT_BATCH_ROWS)
        names = distinct_names(reader.schema.names) if selection.typed else reader.schema.names
        schema = pa.schema(
            map(
                pa.Field.with_name,
                map(with_json, reader.schema, kinds, strict=False),
                names,
                strict=False,
            )
        )
        schema = schema.with_metadata(selection.metadata if planner.topics else {})
        try:
            return consume(schema, self._batches(reader, schema))
        except RestartError:
            self._thread.submit(reader.close).result()
            raise

    def _batches(self, reader: Any, schema: pa.Schema) -> Iterator[pa.RecordBatch]:
        while (batch := self._call(next, reader, None)) is not None:
            self._planner.check()
            pairs = zip(batch.columns, schema.types, strict=True)
            yield pa.record_batch(
                [c if c.type == t else c.view(t) for c, t in pairs], schema=schema
            )
        self._planner.check()
        for topic in self._planner.topics:
            topic.finish()

    def _call(self, function: Callable[..., Any], *arguments: object) -> Any:
        try:
            result = self._thread.submit(function, *arguments).result()
        except (duckdb.Error, pa.ArrowException, OSError) as error:
            if not self._planner.failures:
                raise self._failure(error) from error
        if self._planner.failures:
            raise self._planner.failures[0]
        return result

    def _failure(self, error: Exception) -> Exception:
        planner, text = self._planner, self._explain(error)
        is_about_types = ABOUT_TYPES.search(str(error))
        if is_about_types and (
            planner.learn_all() or assume_columns(planner.topics, self._try_without_records)
        ):
            return restart_for(text)
        if not planner.is_as_written:  # the excerpt would only confuse
            text = re.sub(r"\s*\nLINE \d+:.*\n *\^+", "", text)
        causes = planner.causes()
        if causes and ABOUT_ARGUMENTS.search(text):
            lines = [*causes, text.partition("\n")[0]]
        else:
            lines = [text, *causes, *planner.hints(text)]
        lines += (each for topic in planner.topics for each in topic.notes())
        first = self._first_failure = self._first_failure or TableError("\n".join(lines))
        return RestartError(first) if is_about_types and planner.try_another() else first

    def _try_without_records(self) -> str:
        """Return the first line of DuckDB's error, if there is one."""
        planner = self._planner
        planner.plan()
        for topic, dataset in zip(planner.topics, planner.datasets, strict=True):
            self._database.register(topic.name, pa.Table.from_batches([], dataset.schema))
        try:
            self._thread.submit(
                self._database.sql, planner.text, params=planner.parameters
            ).result()
        except duckdb.Error as error:
            return str(error).partition("\n")[0]
        return ""


def _explained(error: Exception, existing: Sequence[str], topics: Sequence[Topic]) -> str:
    text = re.sub(r"\n\tCandidate functions:(\n\t.*)*\n?", _few_candidates, str(error)).strip()
    text = text.replace("\t", "  ")
    if missing := re.match(r"Catalog Error: Table with name \"?(.+?)\"? does not exist", text):
        return (
            f"there is no topic {missing[1]!r}; the topics are {named(existing) or 'none'}, and a "
            "file needs its extension"
        )
    unknown = r"(?s)Binder Error: .*(Referenced column|does not have a column|find key)"
    empty = [topic.name for topic in topics if not len(topic.decoder.fields)]
    if empty and re.match(unknown, text):
        return f"{text}\n{named(empty)} has no records with values yet, so its fields are unknown"
    return text


def _few_candidates(found: re.Match[str]) -> str:
    lines = found[0].rstrip().split("\n")
    shown = 2 + CANDIDATES_MAX
    return "\n".join(lines[:shown] + [f"\tand {len(lines) - shown} more"] * (len(lines) > shown))
