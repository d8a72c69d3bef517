"""Options of ``ottla sql``; :mod:`ottla.cli.records.sql_run` runs the query."""

import sys
from pathlib import Path
from typing import Final, Literal

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.failure import CommandError
from ottla.cli.large_imports import without_collections
from ottla.cli.schema_registry import schema_registry_option

_BY_SUFFIX: Final = {".csv": "csv", ".jsonl": "jsonl", ".ndjson": "jsonl", ".parquet": "parquet"}


@click.command
@click.argument("query")
@click.option(
    "--output",
    "-o",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write to this file, which is created or replaced only if the query succeeds.",
)
@click.option(
    "--format",
    "kind",
    type=click.Choice(["table", "csv", "jsonl", "parquet"]),
    help="Output format. In a pipe, a table has tabs and no header.  [default: by the name of "
    "--output, or table]",
)
@click.option(
    "--exact",
    "is_exact",
    is_flag=True,
    help="In CSV, do not put an apostrophe before text that a spreadsheet could run as a formula.",
)
@click.option(
    "--latest/--history",
    default=None,
    help="Read only the latest record of each key, or all records.  [default: --latest for "
    "compacted topics]",
)
@click.option(
    "--on-error",
    type=click.Choice(["fail", "keep", "skip"]),
    default="fail",
    show_default=True,
    help="For a malformed record: fail, keep it with the reason in _error, or skip and count it.",
)
@click.option(
    "--infer-all",
    is_flag=True,
    help="Infer the columns from all records instead of a sample, by reading them first.",
)
@click.option(
    "--typed",
    is_flag=True,
    help="Return text that only looks like numbers or times as such. Declared types always apply.",
)
@click.option(
    "--type",
    "types",
    metavar="COLUMN=TYPE",
    multiple=True,
    help="The type of a field, such as zip=text, address.floor=bigint or "
    "'orders.total=decimal(12,2)'. Repeat it for more fields.",
)
@schema_registry_option
@connection_options
def sql(
    query: str,
    *,
    output: Path | None,
    kind: str | None,
    is_exact: bool,
    latest: bool | None,
    on_error: Literal["fail", "keep", "skip"],
    infer_all: bool,
    typed: bool,
    types: tuple[str, ...],
    schema_registry: str | None,
    connection: Connection,
) -> None:
    """Query topics and local files with a SELECT statement of DuckDB.

    \b
    ottla sql "describe orders" --typed
    ottla sql "select country, sum(amount) from orders group by 1"
    ottla sql "from orders join 'customers.csv' using (customer)" --typed -o orders.parquet

    A topic's columns are the fields of its values, or 'value' for text, and _partition, _offset,
    _timestamp and _key. A query can also name _headers, _value (the undecoded bytes) and _type (the
    name of a schema's record or message). Write a name with dots or hyphens in double quotes.
    Only committed records are read, and times are UTC.

    It needs the extra 'tables'.
    """  # noqa: D301 -- click needs the backspace
    kind = kind or ("table" if output is None else _BY_SUFFIX.get(output.suffix.lower()))
    if kind is None:
        raise click.UsageError(
            f"the format of {output} is unknown; end its name with .csv, .jsonl or .parquet, or "
            "specify --format"
        )
    if kind == "parquet" and output is None and sys.stdout.isatty():
        raise click.UsageError("Parquet is binary; specify --output FILE")
    if invalid := [each for each in types if "=" not in each]:
        raise click.UsageError(
            f"--type {invalid[0]!r} is not COLUMN=TYPE; write, for example, zip=text"
        )
    try:
        with without_collections():
            from ottla.tables.topic import Selection  # noqa: PLC0415 -- large, and optional
    except ModuleNotFoundError as error:
        raise CommandError(str(error)) from None
    from ottla.cli.records.sql_run import Output, run_sql  # noqa: PLC0415

    told = dict(each.rsplit("=", 1) for each in types)
    selection = Selection(
        latest=latest,
        on_error=on_error,
        infer_all=infer_all,
        typed=typed,
        types=told,
    )
    run_sql(query, selection, Output(output, kind, is_exact), connection, schema_registry)
