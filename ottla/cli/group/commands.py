"""Options and help of ``ottla group``; :mod:`ottla.cli.group.run` implements the commands."""

from collections.abc import Mapping, Sequence

import click

from ottla.cli.arguments import AtTime, Beginning, End, parse_settings, time_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import (
    json_option,
    to_offset_option,
    to_timestamp_option,
    yes_option,
)


@click.group
def group() -> None:
    """Show consumer groups and their lag, and reset their offsets."""


@group.command(name="list")
@click.option(
    "--state",
    "states",
    multiple=True,
    metavar="STATE",
    help="List only groups in this state, e.g. Stable.",
)
@click.option(
    "--type",
    "types",
    multiple=True,
    type=click.Choice(("classic", "consumer", "share")),
    help="List only groups that use this protocol.",
)
@json_option
@connection_options
def list_(
    *, states: Sequence[str], types: Sequence[str], as_json: bool, connection: Connection
) -> None:
    """List groups with their protocol and state."""
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.list_(connection, states=states, types=types, as_json=as_json)


@group.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@json_option
@connection_options
def describe(names: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Show the members of groups and their assigned partitions."""
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.describe(connection, names, as_json=as_json)


@group.command
@click.argument("name")
@click.option(
    "--config",
    "configs",
    metavar="KEY=VALUE",
    multiple=True,
    callback=lambda _context, _parameter, texts: parse_settings(texts),
    help="Setting of the group, e.g. resume.at.log.start=false; can be repeated.",
)
@yes_option
@connection_options
def alter(name: str, *, configs: Mapping[str, str], yes: bool, connection: Connection) -> None:
    """Change the settings of a group, which need not exist yet."""
    if not configs:
        raise click.UsageError("specify a setting with --config")
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.alter(connection, name, configs, yes=yes)


@group.command
@click.argument("names", metavar="[NAME]...", nargs=-1)
@json_option
@connection_options
def lag(names: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Show the lag of groups.

    With NAMEs, show each partition's committed offset, end offset and lag. Without, show one line
    per group.
    """
    from ottla.cli.group import lag as group_lag  # noqa: PLC0415 -- brings gRPC along

    if names:
        group_lag.of_groups(connection, names, as_json=as_json)
    else:
        group_lag.of_all(connection, as_json=as_json)


@group.command
@click.argument("name")
@click.option(
    "--topic",
    "topics",
    multiple=True,
    metavar="TOPIC[:P,P-P]",
    help="Reset only this topic, or these partitions of it; can be repeated.  [default: every "
    "partition of the group's topics]",
)
@click.option("--to-earliest", is_flag=True, help="Reset to the earliest record.")
@click.option("--to-latest", is_flag=True, help="Reset to the end of the log.")
@to_offset_option
@to_timestamp_option
@click.option(
    "--shift-by", type=int, metavar="N", help="Move forward by N offsets, or back if N is negative."
)
@click.option("--dry-run", is_flag=True, help="Show the new offsets without committing them.")
@yes_option
@json_option
@connection_options
def reset_offsets(
    name: str,
    *,
    topics: Sequence[str],
    to_earliest: bool,
    to_latest: bool,
    to_offset: int | None,
    to_timestamp: AtTime | None,
    shift_by: int | None,
    dry_run: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Reset the committed offsets of a group, after confirmation.

    The group must have no active members. An offset outside a partition's range becomes its
    earliest or latest offset. The offsets of a stream application with state can only move forward.
    """
    from ottla.cli.group.reset_offsets import Shift, ToOffset, reset  # noqa: PLC0415 -- brings gRPC along

    goals = [
        goal
        for goal in (
            Beginning() if to_earliest else None,
            End() if to_latest else None,
            None if to_offset is None else ToOffset(to_offset),
            to_timestamp,
            None if shift_by is None else Shift(shift_by),
        )
        if goal is not None
    ]
    if len(goals) != 1:
        raise click.UsageError(
            "specify exactly one of --to-earliest, --to-latest, --to-offset, --to-timestamp or "
            "--shift-by"
        )
    reset(connection, name, topics=topics, goal=goals[0], dry_run=dry_run, yes=yes, as_json=as_json)


@group.command
@click.argument("name")
@click.argument("place", metavar="TOPIC:PARTITION:OFFSET")
@yes_option
@connection_options
def skip(name: str, place: str, *, yes: bool, connection: Connection) -> None:
    """Pass over one record on which an application keeps failing.

    Take the record's place from the application's error, and stop the group's members first. The
    group still processes the records before it.
    """
    from ottla.cli.group.skip import skip_record  # noqa: PLC0415 -- brings gRPC along

    skip_record(connection, name, place, yes=yes)


@group.command
@click.argument("name")
@click.option("--from-beginning", is_flag=True, help="Write all results again.")
@click.option(
    "--from-timestamp",
    metavar="TIME",
    callback=time_option,
    help="Write the results again from this time on: 1h30m (that long ago), "
    "2026-01-31T12:00:00Z, or milliseconds since 1970.",
)
@click.option(
    "--allow-missing-input",
    is_flag=True,
    help="Continue although input has been deleted; the results then lack those records.",
)
@yes_option
@connection_options
def reprocess(
    name: str,
    *,
    from_beginning: bool,
    from_timestamp: AtTime | None,
    allow_missing_input: bool,
    yes: bool,
    connection: Connection,
) -> None:
    """Make a stream application process its input again, after confirmation.

    NAME is the consumer_group of an application of ottla.streams, whose instances must be stopped.
    Its offsets, state and internal topics go back together. When you start it, it rebuilds its
    state from the beginning of the input. If this command is interrupted, run it again.
    """
    if from_beginning == (from_timestamp is not None):
        raise click.UsageError("specify exactly one of --from-beginning or --from-timestamp")
    from ottla.cli.group import reprocess as work  # noqa: PLC0415 -- brings gRPC along

    work.reprocess(
        connection, name, from_timestamp, allow_missing_input=allow_missing_input, yes=yes
    )


@group.command
@click.argument("name")
@connection_options
def restore_offsets(name: str, *, connection: Connection) -> None:
    """Move a stream application's offsets forward to its state.

    Use this if an application of ottla.streams does not start because its offsets have expired, or
    were reset with another tool. It keeps its state, and continues where it stopped.
    """
    from ottla.cli.group import reprocess as work  # noqa: PLC0415 -- brings gRPC along

    work.restore_offsets(connection, name)


@group.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option("--if-exists", is_flag=True, help="Do not fail if a group does not exist.")
@yes_option
@connection_options
def delete(names: Sequence[str], *, if_exists: bool, yes: bool, connection: Connection) -> None:
    """Delete groups without members, after confirmation if they have offsets."""
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.delete(connection, names, if_exists=if_exists, yes=yes)


@group.command
@click.argument("name")
@click.option(
    "--topic",
    "topics",
    multiple=True,
    required=True,
    metavar="TOPIC",
    help="Topic whose offsets to delete; can be repeated.",
)
@yes_option
@connection_options
def delete_offsets(name: str, *, topics: Sequence[str], yes: bool, connection: Connection) -> None:
    """Delete a group's offsets for topics it no longer reads, after confirmation.

    The group's lag then no longer includes those topics. The group can keep running, but no member
    may subscribe to them.
    """
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.delete_offsets(connection, name, topics, yes=yes)


@group.command
@click.argument("name")
@click.argument("instance_ids", metavar="INSTANCE_ID...", nargs=-1, required=True)
@connection_options
def remove_members(name: str, instance_ids: Sequence[str], *, connection: Connection) -> None:
    """Remove static members that have stopped.

    A static member (one with a group.instance.id) keeps its partitions until its session expires.
    Removing it rebalances the group at once. A member that is still running joins again.
    """
    from ottla.cli.group import run as group_work  # noqa: PLC0415 -- brings gRPC along

    group_work.remove_members(connection, name, instance_ids)
