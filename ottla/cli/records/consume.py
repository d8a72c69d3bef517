"""Options of ``ottla consume``; :mod:`ottla.cli.records.consume_run` reads the records.

With a starting point (``--from-beginning``, ``--offset``, ``--from-timestamp``), reading stops at
the end that the topic had when the command started, unless ``--follow`` is given. Without one there
is nothing to read yet, so the command waits for new records.
"""

from pathlib import Path

import click

from ottla.cli.arguments import AtOffset, AtTime, Beginning, End, StartingPoint, time_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.large_imports import without_collections
from ottla.cli.records.format import Template, format_option, values_writer
from ottla.cli.records.json_output import json_writer
from ottla.cli.schema_registry import schema_registry_option
from ottla.common.record.filters import RecordFilter


@click.command
@click.argument("topic")
@click.option("--from-beginning", is_flag=True, help="Start at the earliest record.")
@click.option(
    "--offset",
    type=int,
    metavar="N",
    help="Start at this offset, in --partition or else in each partition. A negative N reads the "
    "last N records of each partition.",
)
@click.option(
    "--from-timestamp",
    metavar="TIME",
    callback=time_option,
    help="Print only records with a timestamp from TIME on: 1h30m (that long ago), "
    "2026-01-31T12:00:00Z, or milliseconds since 1970.",
)
@click.option(
    "--partition",
    type=click.IntRange(min=0),
    metavar="N",
    help="Read only this partition.  [default: all]",
)
@click.option(
    "--max",
    "records_max",
    type=click.IntRange(min=1),
    help="Exit after printing N records.",
    metavar="N",
)
@click.option(
    "--follow", is_flag=True, help="Keep waiting for new records at the end of the topic."
)
@format_option("%V")
@click.option(
    "--raw",
    "is_raw",
    is_flag=True,
    help="Print the bytes of records that have a schema, instead of decoding them to JSON.",
)
@click.option(
    "--json",
    "as_json",
    is_flag=True,
    help="Print each record as JSON, in the format that 'produce --json' reads.",
)
@click.option(
    "--output",
    "-o",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Write a table with a column per field to FILE.csv or FILE.jsonl, as the console's "
    "download does. It starts at the earliest record, unless you specify another start.",
)
@click.option(
    "--columns",
    metavar="PATHS",
    default="",
    help="The fields that --output has, e.g. 'id, customer.name'.  [default: all]",
)
@click.option(
    "--read-uncommitted",
    is_flag=True,
    help="Also print the records of open and aborted transactions.",
)
@click.option("--key", metavar="TEXT", default="", help="Print only records with this key.")
@click.option(
    "--containing",
    "text",
    metavar="TEXT",
    default="",
    help="Print only records with this text in the key, the value or a header.",
)
@click.option(
    "--header",
    metavar="NAME=VALUE",
    default="",
    help="Print only records with this header; NAME alone matches any value.",
)
@click.option(
    "--field",
    metavar="PATH=VALUE",
    default="",
    help="Print only records whose JSON or decoded value has this field, e.g. customer.id=17; "
    "numbers are compared by value, and PATH alone matches any value.",
)
@click.option("--ignore-case", is_flag=True, help="Match --containing in any letter case.")
@click.option(
    "--until",
    metavar="TIME",
    callback=time_option,
    help="Print only records with a timestamp up to TIME, written as for --from-timestamp.",
)
@click.option(
    "--rack",
    metavar="NAME",
    help="Read from in-sync replicas whose broker.rack is NAME, if there are any.",
)
@click.option(
    "--group",
    metavar="NAME",
    help="Join this consumer group: share partitions with its members, resume at its committed "
    "offsets, and commit.",
)
@schema_registry_option
@connection_options
def consume(
    topic: str,
    *,
    from_beginning: bool,
    offset: int | None,
    from_timestamp: AtTime | None,
    partition: int | None,
    records_max: int | None,
    follow: bool,
    template: Template | None,
    is_raw: bool,
    as_json: bool,
    output: Path | None,
    columns: str,
    read_uncommitted: bool,
    ignore_case: bool,
    until: AtTime | None,
    rack: str | None,
    group: str | None,
    schema_registry: str | None,
    connection: Connection,
    **conditions: str,
) -> int:
    """Print the records of TOPIC, by default one value per line.

    With --from-beginning, --offset or --from-timestamp, the command stops at the current end of the
    topic, unless you add --follow. Without them, it prints new records until Ctrl-C. Records are in
    order within a partition, but not across partitions. Records with a schema are printed as JSON.
    If some partitions stay unavailable for 30 s, it prints the others, and exits with status 1.

    With --group, it resumes at the committed offsets, or at the beginning if there are none, and
    runs until Ctrl-C or --max. It commits each partition up to the last printed record, which
    includes earlier records that a filter skipped. Records in a pipe count when its reader has
    taken them, and no longer once it has exited, so use --max instead of 'head'.
    """
    starts = _starts(Beginning() if from_beginning else None, offset, from_timestamp)
    _check_place(starts, partition, group)
    if as_json and template is not None:
        raise click.UsageError("--json and --format cannot be combined")
    if output is not None:
        _check_output(output, conflicts=bool(follow or group or as_json or template or is_raw))
        starts = starts or [Beginning()]
    elif columns:
        raise click.UsageError("--columns needs --output")
    with without_collections():  # it imports gRPC
        from ottla.cli.records.consume_run import Reading, run_reading  # noqa: PLC0415

    reading = Reading(
        topic=topic,
        partition=partition,
        start=starts[0] if starts else End(),
        follow=follow or not starts or group is not None,
        records_max=records_max,
        write=json_writer if as_json else template or values_writer,
        prints_decoded=not is_raw and (template is None or template.needs_decoding),
        registry_url=schema_registry,
        read_uncommitted=read_uncommitted,
        rack=rack,
        output=output,
        columns=columns,
        group=group,
        wanted=RecordFilter(
            **conditions,
            ignore_case=ignore_case,
            since_ms=None if from_timestamp is None else from_timestamp.timestamp_ms,
            until_ms=None if until is None else until.timestamp_ms,
        ),
    )
    return run_reading(reading, connection)


def _starts(
    beginning: Beginning | None, offset: int | None, at: AtTime | None
) -> list[StartingPoint]:
    """Return the starting point that was specified, if any; raise if there are several."""
    given = (beginning, None if offset is None else AtOffset(offset), at)
    starts: list[StartingPoint] = [each for each in given if each is not None]
    if len(starts) > 1:
        raise click.UsageError("--from-beginning, --offset and --from-timestamp cannot be combined")
    return starts


def _check_output(output: Path, *, conflicts: bool) -> None:
    if output.suffix.lower() not in {".csv", ".jsonl"}:
        raise click.UsageError(
            f"the format of {output} is unknown; end its name with .csv or .jsonl"
        )
    if conflicts:
        raise click.UsageError(
            "--output cannot be combined with --follow, --group, --format, --json or --raw; "
            "redirect the standard output instead"
        )


def _check_place(starts: list[StartingPoint], partition: int | None, group: str | None) -> None:
    if group is not None and (
        partition is not None or any(start != Beginning() for start in starts)
    ):
        raise click.UsageError(
            "--group cannot be combined with --partition, --offset or --from-timestamp; to move "
            "a group, use 'ottla group reset-offsets'"
        )
