"""Options of ``ottla produce``; :mod:`ottla.cli.records.produce_run` sends the records."""

import codecs
import re
from collections.abc import Sequence
from datetime import UTC, datetime, tzinfo
from functools import partial
from typing import Any, Final, Literal, get_args
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import click

from ottla.cli.arguments import headers_option, unescape
from ottla.cli.connection import Connection, connection_options
from ottla.cli.large_imports import without_collections
from ottla.cli.records.cell_times import UNITS_PER_SECOND, TimeFormat
from ottla.cli.records.cells import CellFormat
from ottla.cli.records.csv_layout import CsvOptions
from ottla.cli.records.inputs import STANDARD_INPUT, InputFormat, Syntax
from ottla.cli.records.schema_choice import SchemaChoice, schema_options
from ottla.common.config.quantities import duration_ms_of
from ottla.common.record.builder import Headers
from ottla.common.record.declared_types import TYPES_HEADER
from ottla.model.acks import ACKS_DEFAULT

COMPRESSIONS: Final = ("none", "gzip", "snappy", "lz4", "zstd")

_CONFLICTS: Final = (
    ("--json", "--key-separator"),
    ("--json", "--raw"),
    ("--json", "--csv"),
    ("--input-format json", "--raw"),
    ("--input-format json", "--key-separator"),
    ("--timestamp-field", "--delay"),
    ("--json", "--empty-as-tombstone"),
    ("--csv", "--key-separator"),
    ("--csv", "--raw"),
    ("--typed", "--schema"),
    ("--raw", "--encoding"),
    ("--raw", "--split-at-cr"),
    ("--key-field", "--key-separator"),
    *(
        ("Parquet", other)
        for other in ("--json", "--raw", "--key-separator", "--encoding", "--split-at-cr")
    ),
)

_HELP: Final = """Send each line of the FILEs, or of standard input, to TOPIC as a record.

\b
ottla produce web access.log
ottla produce orders orders.csv --typed --key-field id
ottla produce users users.jsonl --key-field user.id
echo alice | ottla produce users --delete-keys

Files named *.csv or *.tsv are read as CSV. Each row becomes a JSON object with the header's names
and string values, unless --typed or the topic's schema gives them types. The delimiter and the
header are detected from the first 100 lines, and titles above the header and blank rows are
skipped.

In a file named *.json, each element of an array, or else each value, is a record. In *.jsonl and
*.ndjson, each line must be JSON or blank. --input-format lines sends any lines without checks.

Each row of a file named *.parquet, or of the Parquet files in a folder, becomes a JSON object.
Folders named like country=DE add a column. This needs the extra 'tables'.

If the subject TOPIC-value or TOPIC-key exists, its latest schema encodes the values or keys, unless
they already name a schema.

Files in gzip format, such as orders.csv.gz, are decompressed.

Input must be text in UTF-8, or begin with the byte order mark of UTF-16, unless --encoding names
another encoding. It is sent as UTF-8 without the mark. Lines end with LF or CRLF; in CSV, and with
--split-at-cr, also with CR. For binary data, use --raw.

Files are checked completely before anything is sent. A missing topic is created if the broker
allows it (auto.create.topics.enable). At the end of the input or on Ctrl-C, the command waits until
every record that it has read is acknowledged.
"""


def _parse_separator(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> bytes | None:
    del context, parameter
    if text == "":
        raise click.BadParameter("it must have at least one character")
    return None if text is None else unescape(text)


def _parse_delimiter(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> str | None:
    del context, parameter
    if text is None:
        return None
    delimiter = "\t" if text == "tab" else unescape(text).decode(errors="replace")
    if len(delimiter) != 1 or delimiter in '"\r\n\0':
        raise click.BadParameter(
            rf"{text!r} cannot separate fields; use one character, such as ';' or '\t'"
        )
    return delimiter


def _parse_columns(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> tuple[str, ...]:
    del context, parameter
    names = () if text is None else tuple(name.strip() for name in text.split(","))
    if not all(name and name.isprintable() for name in names) or len(set(names)) < len(names):
        raise click.BadParameter(f"{text!r} is not a list of distinct names, such as id,name,price")
    return names


def _parse_encoding(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> str | None:
    del context, parameter
    if text is None:
        return None
    try:
        "a".encode(text)  # rejects codecs that are not text encodings, such as base64
        return codecs.lookup(text).name
    except LookupError, ValueError:
        raise click.BadParameter(
            f"unknown encoding {text!r}; use a name such as cp1252, latin-1 or utf-16-le"
        ) from None


def _parse_delay(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> int | None:
    del context, parameter
    try:
        return None if text is None else duration_ms_of(text)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None


def _parse_time_formats(
    context: click.Context, parameter: click.Parameter, texts: Sequence[str]
) -> tuple[str, ...]:
    del context, parameter
    if len(UNITS_PER_SECOND.keys() & texts) > 1:
        raise click.BadParameter("specify only one unit")
    for text in set(texts) - UNITS_PER_SECOND.keys():
        directives = re.findall("%(.?)", text.replace("%%", ""))
        used = set(directives)
        has_date = used & set("Yy") and ("j" in used or ("d" in used and used & set("mbB")))
        # strptime accepts %Z and %I without %p, but ignores the zone and the half of the day.
        is_valid = used <= set("YymbBdjaAHIpMSfz") and ("I" in used) == ("p" in used)
        if not has_date or not is_valid or len(used) < len(directives):
            raise click.BadParameter(
                f"{text!r} is not s, ms, us, ns or a pattern with year, month and day, such as "
                "'%d.%m.%Y %H:%M:%S' or '%m/%d/%Y %I:%M %p'; for a zone, use %z"
            )
    return tuple(texts)


def _parse_time_zone(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> tzinfo | Literal["local"] | None:
    del context, parameter
    if text is None:
        return None
    if text.lower() in {"local", "utc"}:
        return UTC if text.lower() == "utc" else "local"
    try:
        return datetime.strptime(text, "%z").tzinfo if text[:1] in "+-" else ZoneInfo(text)
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise click.BadParameter(
            f"unknown time zone {text!r}; use UTC, local, an offset such as +01:00, or a name such "
            "as Europe/Paris"
        ) from None


@click.command(help=_HELP)
@click.argument("topic")
@click.argument("files", metavar="[FILE]...", nargs=-1)
@click.option(
    "--key-separator",
    metavar="TEXT",
    callback=_parse_separator,
    help=r"Split each line into key and value at this text, e.g. ':' or '\t'.  [default: no keys]",
)
@click.option(
    "--key-field",
    metavar="NAME",
    help="Take the key from this column, or from this field of a JSON line, e.g. customer.id.",
)
@click.option(
    "--timestamp-field",
    metavar="NAME",
    help="Take the timestamp from this column or JSON field.  [default: the current time]",
)
@click.option(
    "--time-format",
    "time_formats",
    metavar="FORMAT",
    multiple=True,
    callback=_parse_time_formats,
    help="How the input writes times: a pattern such as '%d/%m/%Y %H:%M', or s, ms, us or ns since "
    "1970; can be repeated.  [default: ISO 8601, or milliseconds]",
)
@click.option(
    "--time-zone",
    metavar="ZONE",
    callback=_parse_time_zone,
    help="The zone of times in the input that have none: UTC, local, +01:00 or Europe/Paris.",
)
@click.option(
    "--empty-as-tombstone",
    "empty_is_tombstone",
    is_flag=True,
    help="Send a tombstone (a null value, which deletes the key from a compacted topic) for a line "
    "such as 'key:', or a CSV row with only its key.  [default: send the empty value]",
)
@click.option(
    "--delete-keys",
    "deletes",
    is_flag=True,
    help="Send a tombstone for every key. Each line is a key, unless another option selects it.",
)
@click.option(
    "--header",
    "headers",
    metavar="NAME=VALUE",
    multiple=True,
    callback=headers_option,
    help="Add this header to every record; can be repeated.",
)
@click.option(
    "--partition",
    type=click.IntRange(min=0),
    metavar="N",
    help="Send every record to this partition.  [default: by key, or else batch by batch in turn]",
)
@click.option(
    "--partitioner",
    type=click.Choice(["murmur2", "crc32"]),
    help="Hash keys like Java clients (murmur2) or like librdkafka (crc32).  [default: the "
    "topic's key.hash]",
)
@click.option(
    "--ignore-partitions",
    is_flag=True,
    help="With --json: ignore the partition in each line, as --partition and --partitioner do.",
)
@click.option(
    "--delay",
    "delay_ms",
    metavar="DURATION",
    callback=_parse_delay,
    help="Schedule the records: the broker writes them to TOPIC after this time, e.g. 90s or 2h.",
)
@click.option(
    "--acks",
    type=click.Choice(["all", "1", "0"]),
    default=ACKS_DEFAULT,
    show_default=True,
    help="all: wait until records are committed and synced to disk; 1: until the leader has "
    "appended them; 0: do not wait.",
)
@click.option(
    "--compression",
    type=click.Choice(COMPRESSIONS),
    default="none",
    show_default=True,
    help="Compress record batches.",
)
@click.option(
    "--input-format",
    "syntax",
    type=click.Choice(get_args(Syntax)),
    help="How to split the input into records.  [default: by file name, otherwise lines]",
)
@click.option(
    "--csv/--no-csv",
    "is_csv",
    default=None,
    help="The same as --input-format csv, or lines.",
)
@click.option("--parquet", "is_parquet", is_flag=True, help="The same as --input-format parquet.")
@click.option(
    "--nan-as-null", is_flag=True, help="Parquet: send null for NaN and infinity, which JSON lacks."
)
@click.option(
    "--typed",
    "is_typed",
    is_flag=True,
    help="CSV: send a column as numbers or booleans if all its cells are, and empty cells as null. "
    "NA among numbers is null too, and 007 stays text. If a type is in doubt, nothing is sent.",
)
@click.option(
    "--text-column",
    "text_columns",
    metavar="NAME",
    multiple=True,
    help="Like --typed, but this column stays text, as a postal code should; can be repeated.",
)
@click.option(
    "--number-column",
    "number_columns",
    metavar="NAME",
    multiple=True,
    help="Like --typed, but this column has numbers, so 17.1 equals 17.10; can be repeated.",
)
@click.option(
    "--delimiter",
    metavar="CHAR",
    callback=_parse_delimiter,
    help=r"CSV: the character between fields.  [default: detect , ; \t or |]",
)
@click.option(
    "--header-line",
    type=click.IntRange(min=1, max=1_000_000),
    metavar="N",
    help="CSV: the number of the line with the column names.  [default: detect]",
)
@click.option(
    "--columns",
    metavar="NAME,...",
    callback=_parse_columns,
    help="CSV: column names for input without a header; with --header-line, they replace its "
    "names.",
)
@click.option(
    "--skip-column",
    "skipped_columns",
    metavar="NAME",
    multiple=True,
    help="CSV and Parquet: leave this column out of the value; it can still give the key or the "
    "timestamp. Can be repeated.",
)
@click.option(
    "--quotes/--no-quotes",
    "has_quotes",
    default=None,
    help="CSV: whether quotes enclose fields, or are ordinary characters.  [default: detect]",
)
@click.option(
    "--total-row",
    type=click.Choice(["skip", "send"]),
    help="CSV: what to do with a last row that looks like a total.  [default: fail]",
)
@click.option(
    "--null",
    "nulls",
    metavar="TEXT",
    multiple=True,
    help=r"CSV: a field with this text is null, e.g. NULL, '\N' or ''; can be repeated.",
)
@click.option(
    "--decimal-separator",
    type=click.Choice([".", ","]),
    help="CSV with --typed or --schema: the character before the fraction of a number, whose "
    "thousands may then be grouped.  [default: '.', without groups]",
)
@click.option(
    "--encoding",
    metavar="NAME",
    callback=_parse_encoding,
    help="The encoding of input without a byte order mark, e.g. cp1252 for CSV that Excel saves in "
    "Western Europe and America.  [default: utf-8]",
)
@click.option(
    "--json",
    "is_json",
    is_flag=True,
    help="Read whole records (key, value, headers) in the format of 'consume --json', and print "
    "the final count as JSON. Not needed for lines that are JSON values.",
)
@click.option(
    "--raw",
    "is_raw",
    is_flag=True,
    help="Split only at LF and send all other bytes unchanged, including CR and a byte order mark.",
)
@click.option(
    "--split-at-cr",
    "splits_at_cr",
    is_flag=True,
    help="End a line at every CR, which is otherwise data unless LF follows it.",
)
@schema_options
@connection_options
def produce(
    topic: str,
    files: Sequence[str],
    *,
    headers: Headers,
    partition: int | None,
    partitioner: str | None,
    ignore_partitions: bool,
    delay_ms: int | None,
    acks: str,
    compression: str,
    schemas: SchemaChoice,
    connection: Connection,
    **format_options: Any,  # noqa: ANN401 -- typed in _input_format and InputFormat
) -> int:
    """Send records."""
    names = files or (STANDARD_INPUT,)
    format_options["declares_types"] = TYPES_HEADER not in dict(headers)  # the user's counts
    input_format = _input_format(names, with_schemas=schemas.required, **format_options)
    _check(input_format, names, is_delayed=delay_ms is not None)
    is_unchanged = {
        "key": input_format.is_raw or not input_format.has_keys,
        "value": input_format.is_raw or input_format.deletes,
    }
    schemas = schemas.without_implied([part for part, is_so in is_unchanged.items() if is_so])
    check_types = partial(_check_types, names=names)
    check_types(input_format.encoding_also(schemas.implied))
    with without_collections():  # it imports gRPC
        from ottla.cli.records.produce_run import Sending, run_sending  # noqa: PLC0415

    sending = Sending(
        topic=topic,
        names=names,
        input_format=input_format,
        partition=partition,
        partitioner=partitioner,
        ignores_partitions=ignore_partitions or partition is not None or partitioner is not None,
        headers=headers,
        delay_ms=delay_ms,
        acks=acks,
        compression=compression,
        schemas=schemas,
        check=check_types,
    )
    return run_sending(sending, connection)


def _input_format(
    names: Sequence[str],
    *,
    is_typed: bool,
    text_columns: tuple[str, ...],
    number_columns: tuple[str, ...],
    syntax: Syntax | None,
    is_csv: bool | None,
    is_parquet: bool,
    delimiter: str | None,
    header_line: int | None,
    columns: tuple[str, ...],
    skipped_columns: tuple[str, ...],
    has_quotes: bool | None,
    total_row: Literal["send", "skip"] | None,
    nulls: tuple[str, ...],
    decimal_separator: str | None,
    time_formats: tuple[str, ...],
    time_zone: tzinfo | Literal["local"] | None,
    **others: Any,  # noqa: ANN401 -- fields of InputFormat, typed there
) -> InputFormat:
    is_format_named = syntax is not None or is_csv is not None or others["is_raw"]
    if is_parquet:
        if syntax not in {None, "parquet"} or is_csv is not None:
            raise click.UsageError("--parquet cannot be combined with another format")
        syntax = "parquet"
    if is_csv is not None:
        if syntax is not None:
            raise click.UsageError("--input-format cannot be combined with --csv or --no-csv")
        syntax = "csv" if is_csv else "lines"
    csv = CsvOptions(
        delimiter=delimiter,
        header_line=header_line,
        columns=columns,
        skipped_columns=skipped_columns,
        has_quotes=has_quotes,
        total_row=total_row,
    )
    by_name = set(map(InputFormat(syntax=syntax).syntax_of, names))
    has_parquet = "parquet" in by_name
    # JSON and Parquet have their types already.
    is_typed = bool(text_columns or number_columns or (is_typed and by_name & {"csv", "lines"}))
    if is_typed and by_name & {"json", "jsonl"}:
        raise click.UsageError("--typed and --text-column apply to CSV; send JSON separately")
    shared = CsvOptions(skipped_columns=skipped_columns if by_name == {"parquet"} else ())
    if csv != shared or nulls or decimal_separator or is_typed:
        if has_parquet:
            raise click.UsageError(
                "options for CSV, such as --delimiter and --null, do not apply to parquet; it has "
                "--nan-as-null and --skip-column"
            )
        if syntax not in {None, "csv"}:
            raise click.UsageError(
                f"options for CSV, such as --delimiter and --null, do not apply to {syntax}"
            )
        syntax = "csv"
    times = TimeFormat(formats=time_formats, zone=time_zone)
    cells = CellFormat(
        nulls=nulls,
        decimal_separator=decimal_separator,
        times=times,
        is_typed=is_typed,
        texts=text_columns,
        numbers=number_columns,
    )
    return InputFormat(
        syntax=syntax, csv=csv, cells=cells, is_format_named=is_format_named, **others
    )


def _check(options: InputFormat, names: Sequence[str], *, is_delayed: bool) -> None:
    given = {
        "--json": options.is_json,
        "--raw": options.is_raw,
        "--split-at-cr": options.splits_at_cr,
        "--csv": options.syntax == "csv",
        "--input-format json": options.syntax in {"json", "jsonl"},
        "Parquet": "parquet" in map(options.syntax_of, names),
        "--timestamp-field": options.timestamp_field,
        "--delay": is_delayed,
        "--typed": options.cells.is_typed,
        "--schema": "value" in options.with_schemas,
        "--encoding": options.encoding,
        "--key-separator": options.key_separator,
        "--key-field": options.key_field,
        "--empty-as-tombstone": options.empty_is_tombstone,
    }
    for first, second in _CONFLICTS:
        if given[first] and given[second]:
            raise click.UsageError(f"{first} and {second} cannot be combined")
    if options.nan_as_null and not given["Parquet"]:
        raise click.UsageError("--nan-as-null applies to Parquet; for CSV, specify --null NaN")
    if names.count(STANDARD_INPUT) > 1:
        raise click.UsageError("standard input (-) can be read only once")
    if "key" in options.with_schemas and not options.has_keys:
        raise click.UsageError("--key-schema needs --key-field, --key-separator or --json")
    _check_fields(options, names)


def _check_types(options: InputFormat, names: Sequence[str]) -> None:
    """Reject options for values that nothing converts. That may depend on the topic's schema."""
    has_types = "value" in options.with_schemas and "csv" in map(options.syntax_of, names)
    has_types |= options.cells.is_typed
    if options.cells.decimal_separator and not has_types:
        raise click.UsageError(
            "--decimal-separator needs --schema or --typed; otherwise fields stay text"
        )
    if options.cells.times != TimeFormat() and not (has_types or options.timestamp_field):
        raise click.UsageError(
            "--time-format and --time-zone need --timestamp-field, or CSV with --schema or --typed"
        )


def _check_fields(options: InputFormat, names: Sequence[str]) -> None:
    if "" in {options.key_field, options.timestamp_field}:
        raise click.UsageError("--key-field and --timestamp-field need the name of a field")
    for is_csv in {options.syntax_of(name) == "csv" for name in names}:
        if is_csv and options.deletes and not options.key_field:
            raise click.UsageError("--delete-keys with CSV needs --key-field")
        if options.empty_is_tombstone and not (
            options.key_field if is_csv else options.key_separator
        ):
            raise click.UsageError(
                "--empty-as-tombstone needs --key-separator, or CSV with --key-field"
            )
