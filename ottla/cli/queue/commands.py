"""Options and help of ``ottla queue``; ``run``, ``jobs`` and ``letters`` implement the commands."""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

import click

from ottla.cli.arguments import AtTime, Beginning, End, parse_settings
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import (
    all_letters_option,
    json_option,
    letter_ids,
    max_size_option,
    replication_factor_option,
    selected_letters,
    to_offset_option,
    to_timestamp_option,
    yes_option,
)
from ottla.cli.schema_registry import schema_registry_option

if TYPE_CHECKING:
    from ottla.client.admin.job_lists import JobState

_config_option = click.option(
    "--config",
    "configs",
    metavar="KEY=VALUE",
    multiple=True,
    callback=lambda _context, _parameter, texts: parse_settings(texts),
    help="Setting of the queue's group or topic, e.g. share.delivery.count.limit=3; can be "
    "repeated.",
)


@click.group
def queue() -> None:
    """Manage queues, their jobs and their dead letters.

    A queue NAME is the topic NAME, the share group NAME, and the topic dlq.NAME. These commands
    also apply to the share groups that Kafka's clients create. Those for dead letters also take the
    consumer group of a stream application.
    """


@queue.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option(
    "--partitions",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of partitions, which does not limit the number of workers.  [default: the "
    "broker's num.partitions]",
)
@replication_factor_option
@max_size_option
@_config_option
@json_option
@connection_options
def create(
    names: Sequence[str],
    *,
    partitions: int | None,
    replication_factor: int | None,
    size_limit: Mapping[str, str],
    configs: Mapping[str, str],
    as_json: bool,
    connection: Connection,
) -> None:
    """Create queues, or their missing parts.

    Parts that exist keep their settings. By default, a record gets ten attempts, with a back-off
    from one second to five minutes, and dead letters are kept until they are resent or discarded.
    """
    from ottla.cli.queue import run as work  # noqa: PLC0415 -- brings gRPC along

    work.create(
        connection,
        names,
        partitions=partitions or 0,
        replication_factor=replication_factor or 0,
        configs={**configs, **size_limit},
        as_json=as_json,
    )


@queue.command(name="list")
@json_option
@connection_options
def list_(*, as_json: bool, connection: Connection) -> None:
    """List queues with their counts and the age of their oldest record."""
    from ottla.cli.queue import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_(connection, as_json=as_json)


@queue.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@json_option
@connection_options
def describe(names: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Show the counts, settings, partitions and members of queues.

    Waiting records can be delivered now, locked ones are with a worker, and retrying ones are in
    their back-off.
    """
    from ottla.cli.queue import run as work  # noqa: PLC0415 -- brings gRPC along

    work.describe(connection, names, as_json=as_json)


@queue.command
@click.argument("name")
@max_size_option
@_config_option
@yes_option
@connection_options
def alter(
    name: str,
    *,
    size_limit: Mapping[str, str],
    configs: Mapping[str, str],
    yes: bool,
    connection: Connection,
) -> None:
    """Change a queue's size limit, or the settings of its group."""
    if not (configs := {**configs, **size_limit}):
        raise click.UsageError("specify a setting with --config or --max-size")
    from ottla.cli.queue import run as work  # noqa: PLC0415 -- brings gRPC along

    work.alter(connection, name, configs, yes=yes)


@queue.command
@click.argument("name")
@letter_ids
@click.option(
    "--max",
    "limit",
    type=click.IntRange(min=1),
    default=100,
    show_default=True,
    metavar="N",
    help="List at most this many.",
)
@click.option("--raw", "is_raw", is_flag=True, help="Do not decode records that have a schema.")
@schema_registry_option
@json_option
@connection_options
def dead_letters(
    name: str,
    ids: Sequence[str],
    *,
    limit: int,
    is_raw: bool,
    schema_registry: str | None,
    as_json: bool,
    connection: Connection,
) -> None:
    """List dead letters with their cause, attempts and record, oldest first.

    An ID is from the first column, or is a range such as 3-9. The table shortens long causes and
    values; --json has them whole. Records with a schema are decoded.
    """
    from ottla.cli.queue import letters  # noqa: PLC0415 -- brings gRPC along

    letters.list_(
        connection,
        name,
        ids or None,
        limit=limit,
        as_json=as_json,
        is_raw=is_raw,
        registry_url=schema_registry,
    )


@queue.command
@click.argument("name")
@letter_ids
@all_letters_option
@yes_option
@json_option
@connection_options
def resend(
    name: str,
    ids: Sequence[str],
    *,
    wants_all: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Send dead letters again, as new records with fresh attempts.

    Each letter is sent once, even if the command is interrupted and repeated. If other groups read
    the topic, the command prints a warning and, at a terminal, asks first.
    """
    selected = selected_letters(ids, wants_all=wants_all)
    from ottla.cli.queue import letters  # noqa: PLC0415 -- brings gRPC along

    letters.resend(connection, name, selected, yes=yes, as_json=as_json)


@queue.command
@click.argument("name")
@letter_ids
@all_letters_option
@yes_option
@json_option
@connection_options
def discard(
    name: str,
    ids: Sequence[str],
    *,
    wants_all: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Discard dead letters, after confirmation."""
    selected = selected_letters(ids, wants_all=wants_all)
    from ottla.cli.queue import letters  # noqa: PLC0415 -- brings gRPC along

    letters.discard(connection, name, selected, yes=yes, as_json=as_json)


@queue.command
@click.argument("name")
@click.option(
    "--state",
    type=click.Choice(["waiting", "running", "retrying", "scheduled", "dead"]),
    default="running",
    show_default=True,
    help="List the jobs in this state.",
)
@click.option("--search", default="", metavar="TEXT", help="List only jobs that contain this text.")
@click.option(
    "--max",
    "limit",
    type=click.IntRange(min=1, max=1000),
    default=100,
    show_default=True,
    metavar="N",
    help="List at most this many.",
)
@click.option("--after", "cursor", metavar="CURSOR", help="Continue an earlier list.")
@schema_registry_option
@json_option
@connection_options
def jobs(
    name: str,
    *,
    state: JobState,
    search: str,
    limit: int,
    cursor: str | None,
    schema_registry: str | None,
    as_json: bool,
    connection: Connection,
) -> None:
    """List jobs with their worker, last error or due time.

    Tasks of Celery and Django show their name and arguments. The table shortens errors and values;
    --json has all of them. Running jobs include those that a worker has prefetched.
    """
    from ottla.cli.queue import jobs as work  # noqa: PLC0415 -- brings gRPC along

    wanted = work.Wanted(state, cursor, limit, search)
    work.list_(connection, name, wanted, as_json=as_json, registry_url=schema_registry)


@queue.command
@click.argument("name")
@click.argument("job_id", metavar="ID")
@schema_registry_option
@json_option
@connection_options
def job(
    name: str, job_id: str, *, schema_registry: str | None, as_json: bool, connection: Connection
) -> None:
    """Show one job, with its value and the traceback of its last error."""
    from ottla.cli.queue import jobs as work  # noqa: PLC0415 -- brings gRPC along

    work.show(connection, name, job_id, as_json=as_json, registry_url=schema_registry)


@queue.command
@click.argument("name")
@click.argument("ids", metavar="ID...", nargs=-1, required=True)
@yes_option
@json_option
@connection_options
def cancel(
    name: str, ids: Sequence[str], *, yes: bool, as_json: bool, connection: Connection
) -> None:
    """Cancel waiting, retrying or scheduled jobs, after confirmation.

    The exit status is 1 if any of them is already due, running or finished.
    """
    from ottla.cli.queue import jobs as work  # noqa: PLC0415 -- brings gRPC along

    work.cancel(connection, name, ids, yes=yes, as_json=as_json)


@queue.command
@click.argument("name")
@click.argument("ids", metavar="ID...", nargs=-1, required=True)
@json_option
@connection_options
def run_now(name: str, ids: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Deliver retrying or scheduled jobs without further delay.

    The exit status is 1 if any of them is in another state.
    """
    from ottla.cli.queue import jobs as work  # noqa: PLC0415 -- brings gRPC along

    work.run_now(connection, name, ids, as_json=as_json)


@queue.command
@click.argument("name")
@yes_option
@json_option
@connection_options
def purge(name: str, *, yes: bool, as_json: bool, connection: Connection) -> None:
    """Cancel all waiting, retrying and scheduled jobs, after confirmation.

    Workers may stay connected, and keep the jobs that they hold. Dead letters are kept.
    """
    from ottla.cli.queue import jobs as work  # noqa: PLC0415 -- brings gRPC along

    work.purge(connection, name, yes=yes, as_json=as_json)


@queue.command
@click.argument("name")
@click.option(
    "--topic",
    "topics",
    multiple=True,
    metavar="TOPIC[:P,P-P]",
    help="Reset only this topic, or these partitions of it; can be repeated.",
)
@click.option("--to-earliest", is_flag=True, help="Deliver all records of the topic again.")
@click.option("--to-latest", is_flag=True, help="Skip all unfinished records.")
@to_offset_option
@to_timestamp_option
@click.option("--dry-run", is_flag=True, help="Show the new offsets without applying them.")
@yes_option
@json_option
@connection_options
def reset(
    name: str,
    *,
    topics: Sequence[str],
    to_earliest: bool,
    to_latest: bool,
    to_offset: int | None,
    to_timestamp: AtTime | None,
    dry_run: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Move the start of a queue, after confirmation.

    All records from there on are delivered, even those that were finished, and none before. The
    queue must have no active members. Dead letters are kept.
    """
    from ottla.cli.group.reset_offsets import ToOffset  # noqa: PLC0415 -- brings gRPC along
    from ottla.cli.queue import run as work  # noqa: PLC0415

    given = (
        Beginning() if to_earliest else None,
        End() if to_latest else None,
        None if to_offset is None else ToOffset(to_offset),
        to_timestamp,
    )
    goals = [goal for goal in given if goal is not None]
    if len(goals) != 1:
        raise click.UsageError(
            "specify exactly one of --to-earliest, --to-latest, --to-offset or --to-timestamp"
        )
    work.reset(
        connection, name, topics=topics, goal=goals[0], dry_run=dry_run, yes=yes, as_json=as_json
    )


@queue.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option("--keep-topic", is_flag=True, help="Keep the topic NAME and its records.")
@click.option("--if-exists", is_flag=True, help="Do not fail if a queue does not exist.")
@yes_option
@connection_options
def delete(
    names: Sequence[str], *, keep_topic: bool, if_exists: bool, yes: bool, connection: Connection
) -> None:
    """Delete queues with their topics and dead letters, after confirmation.

    A queue must have no active members. Of another share group, no topic is deleted.
    """
    from ottla.cli.queue import run as work  # noqa: PLC0415 -- brings gRPC along

    for name in dict.fromkeys(names):
        work.delete(connection, name, keep_topic=keep_topic, if_exists=if_exists, yes=yes)
