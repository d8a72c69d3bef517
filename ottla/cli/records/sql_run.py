"""Runs ``ottla sql``, and writes its result.

A query restarts when a record needs wider columns. A file then starts again, and gets its name only
when it is complete. What went into a pipe cannot be taken back, so the first rows are held for a
while, and a later restart is an error.
"""

import re
import shlex
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import chain
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.parquet
from rich.cells import cell_len

from ottla.cli.client_loop import in_words_of_the_command_line, silence_client_log
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import printable, say, terminal_width
from ottla.cli.records.output_file import opened
from ottla.cli.schema_registry import open_registry
from ottla.cli.status_line import Progress
from ottla.client.settings import SchemaSettings, read_settings
from ottla.common.record.tabular import FORMULA_START, PLAIN_NUMBER, text_cell
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.wording import counted
from ottla.tables.cluster import Cluster
from ottla.tables.json_rows import interval_text, json_texts, plain
from ottla.tables.querying import run_query
from ottla.tables.results import distinct_names, with_distant_times
from ottla.tables.topic import RestartError, Selection

SHOWN_ROWS_MAX: Final = 1_000
"""Rows of a table in a terminal."""

HELD_BYTES_MAX: Final = 16 * MIB
"""A result up to this size goes into a pipe whole or not at all."""

_OPTIONS: Final = {
    'on_error="skip"': "--on-error skip",
    'on_error="keep"': "--on-error keep",
    "infer_all=True": "--infer-all",
    "typed=True": "--typed",
    "latest=True": "--latest",
    "latest=False": "--history",
    ", or raise request_timeout_ms": "",
}


class Output(NamedTuple):
    """Where the result goes, and in which format."""

    path: Path | None
    kind: str
    is_exact: bool


def run_sql(
    query: str, selection: Selection, output: Output, connection: Connection, registry: str | None
) -> None:
    """Run the query; raises :exc:`CommandError`."""
    silence_client_log()
    options = {**connection.options(), "schema_registry": open_registry(connection, registry)}
    settings = read_settings(SchemaSettings, connection.servers, options)
    notes: list[str] = []
    try:
        with ExitStack() as stack:
            previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
            stack.callback(signal.signal, signal.SIGTERM, previous)
            file = stack.enter_context(opened(output.path))
            showing = stack.enter_context(ExitStack())
            advance = showing.enter_context(Progress("read")).advance
            cluster = stack.enter_context(Cluster(settings))
            write = partial(_write, output, file, showing.close)
            rows, skipped = run_query(
                cluster, query, selection, write, advance=advance, note=notes.append
            )
    except OttlaError as error:
        raise CommandError(_reworded(str(error))) from error
    sys.stdout.flush()
    for note in notes:
        say(f"note: {_reworded(note)}")
    if skipped:
        say(f"skipped {counted(skipped, 'malformed record')}; --on-error keep lists them")
    if output.path is not None:
        say(f"wrote {counted(rows, 'row')} to {output.path}")


def _reworded(message: str) -> str:
    """Return a message with options in place of Python's arguments."""
    text = in_words_of_the_command_line(message)
    for argument, option in _OPTIONS.items():
        text = text.replace(argument, option)
    told = r'types=\{"(.*?)": "([\w(),]+)"\}'
    text = re.sub(told, lambda found: f"--type {shlex.quote('='.join(found.groups()))}", text)
    return "\n".join(map(printable, text.split("\n")))


def _write(
    output: Output,
    file: BinaryIO,
    hide_progress: Callable[[], None],
    schema: pa.Schema,
    batches: Iterator[pa.RecordBatch],
) -> int:
    """Write the result, and return its number of rows."""
    is_table = output.kind == "table" and file.isatty()
    can_restart = output.path is not None and file.name != str(output.path)
    held, rows = [pa.record_batch([pa.nulls(0, kind) for kind in schema.types], schema=schema)], 0
    if can_restart:
        file.seek(0)
        file.truncate()
    else:
        size_bytes = 0
        for batch in batches:
            held.append(batch)
            rows, size_bytes = rows + len(batch), size_bytes + batch.nbytes
            if rows > SHOWN_ROWS_MAX if is_table else size_bytes > HELD_BYTES_MAX:
                break
    if output.path is None:
        hide_progress()  # the reader of a pipe may write to the terminal too
    if output.kind == "table" and schema.names == ["explain_key", "explain_value"]:
        plans = "\n".join(str(plan) for batch in chain(held, batches) for plan in batch[1])
        file.write("".join(f"{printable(line)}\n" for line in plans.splitlines()).encode())
        return rows
    if is_table:
        _show(with_distant_times(pa.concat_batches(map(_without_intervals, held))), file)
        return rows
    try:
        names = distinct_names(schema.names) if output.kind != "csv" else schema.names
        every = (_without_intervals(each).rename_columns(names) for each in chain(held, batches))
        if output.kind == "parquet":
            return _parquet(every, file, schema.metadata)
        return _lines(map(with_distant_times, every), file, output)
    except RestartError as restart:
        if can_restart:
            raise
        raise restart.failure from None


def _parquet(batches: Iterator[pa.RecordBatch], file: BinaryIO, metadata: object) -> int:
    schema, rows = next(batches).schema.with_metadata(metadata or {}), 0
    # After a failure, a pipe must not get the footer, with which the file would look complete.
    sink = _Sink(file)
    try:
        with pyarrow.parquet.ParquetWriter(sink, schema, compression="zstd") as writer:
            try:
                for batch in batches:
                    if len(batch):
                        writer.write_batch(batch)
                    rows += len(batch)
            except BaseException:
                sink.write = len
                raise
    except pa.ArrowNotImplementedError as error:
        raise CommandError(
            f"Parquet cannot hold a column of the result ({error}); cast it"
        ) from None
    return rows


class _Sink:
    closed = False

    def __init__(self, file: BinaryIO) -> None:
        self.write: Callable[[bytes], int] = file.write


def _lines(batches: Iterable[pa.RecordBatch], file: BinaryIO, output: Output) -> int:
    rows = 0
    for number, batch in enumerate(batches):
        if output.kind == "jsonl":
            lines = json_texts(batch, quotes_nan=True).to_pylist()
        elif output.kind == "csv":
            cells = [_csv_cells(column, is_exact=output.is_exact) for column in batch.columns]
            lines = pc.binary_join_element_wise(*cells, _text(",")).to_pylist()
            if not number:
                lines.insert(
                    0, ",".join(text_cell(n, is_exact=output.is_exact) for n in batch.schema.names)
                )
        else:
            lines = list(
                map("\t".join, zip(*(_cells(each, "") for each in batch.columns), strict=True))
            )
        file.write("\n".join([*(map(printable, lines) if file.isatty() else lines), ""]).encode())
        rows += len(batch)
    return rows


def _show(batch: pa.RecordBatch, file: BinaryIO) -> None:
    """Print columns side by side, or one field per line if they do not fit the terminal."""
    names = list(map(printable, batch.schema.names))
    columns = [_cells(each[:SHOWN_ROWS_MAX], "NULL") for each in batch.columns]
    widths = [
        max(map(cell_len, [name, *cells])) for name, cells in zip(names, columns, strict=True)
    ]
    rows, lines = list(zip(*columns, strict=True)), []
    if sum(widths) + 2 * len(widths) <= terminal_width() or len(names) == 1 or not rows:
        rule = ["─" * min(width, terminal_width()) for width in widths]
        for row in (names, rule, *rows):
            padded = (
                " " * (width - cell_len(cell)) + cell
                if _is_number(kind)
                else cell + " " * (width - cell_len(cell))
                for cell, width, kind in zip(row, widths, batch.schema.types, strict=True)
            )
            lines.append("  ".join(padded).rstrip(" "))
    else:
        width = max(map(len, names))
        for row in rows:
            lines += (
                *(f"{name:<{width}}  {cell}" for name, cell in zip(names, row, strict=True)),
                "",
            )
    if len(batch) > SHOWN_ROWS_MAX:
        lines.append(f"Only the first {SHOWN_ROWS_MAX:,} rows are shown; --output FILE writes all.")
    else:
        lines.append(f"({counted(len(batch), 'row')})")
    file.write("\n".join([*lines, ""]).encode(sys.stdout.encoding, "backslashreplace"))


def _cells(column: pa.Array, null: str) -> list[str]:
    """Return values for people, with control characters escaped."""
    if pa.types.is_binary(column.type):
        texts = [
            v if v is None else v.decode(errors="backslashreplace") for v in column.to_pylist()
        ]
    else:
        texts = _texts(column).to_pylist()
    return [null if each is None else printable(each) for each in texts]


def _csv_cells(column: pa.Array, *, is_exact: bool) -> pa.Array:
    """Return cells like those of :func:`~ottla.common.record.tabular.text_cell`; null is empty."""
    texts, kind = _texts(column), column.type
    if not (_is_number(kind) or pa.types.is_boolean(kind) or pa.types.is_temporal(kind)):
        is_number = pc.match_substring_regex(texts, PLAIN_NUMBER)
        is_formula = pc.and_not(pc.match_substring_regex(texts, FORMULA_START), is_number)
        start = _text('"') if is_exact else pc.if_else(is_formula, _text("\"'"), _text('"'))
        escaped = pc.replace_substring(texts, '"', '""')
        texts = pc.binary_join_element_wise(start, escaped, _text('"'), _text(""))
    return texts.fill_null("")


def _texts(column: pa.Array) -> pa.Array:
    """Return text as it is, and any other value as JSON without outer quotes."""
    column = plain(column)
    if column.type in (pa.string(), pa.json_()):
        return column.cast(pa.large_string())
    texts = pc.ascii_trim(json_texts(column, quotes_nan=True), '"')
    return pc.if_else(column.is_null(), None, texts)


def _without_intervals(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Write intervals as ISO 8601 durations, because no output format has them."""
    columns = [
        pa.array(map(interval_text, each.to_pylist()), pa.string())
        if pa.types.is_interval(each.type)
        else each
        for each in batch.columns
    ]
    return pa.record_batch(columns, names=batch.schema.names)


def _is_number(kind: pa.DataType) -> bool:
    return any(
        is_a(kind) for is_a in (pa.types.is_integer, pa.types.is_floating, pa.types.is_decimal)
    )


def _text(text: str) -> pa.Scalar:
    return pa.scalar(text, pa.large_string())
