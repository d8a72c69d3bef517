"""Options and help of ``ottla topic``; :mod:`ottla.cli.topic.run` implements the commands."""

from collections.abc import Mapping, Sequence

import click

from ottla.cli.arguments import AtTime, parse_broker_ids, parse_settings, time_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, max_size_option, replication_factor_option, yes_option


def _parse_configs(
    context: click.Context, parameter: click.Parameter, texts: Sequence[str]
) -> dict[str, str]:
    del context, parameter
    return parse_settings(texts)


def _broker_ids(
    context: click.Context, parameter: click.Parameter, text: str | None
) -> tuple[int, ...]:
    del context, parameter
    return parse_broker_ids(text)


_config_option = click.option(
    "--config",
    "configs",
    metavar="KEY=VALUE",
    multiple=True,
    callback=_parse_configs,
    help="Topic setting, e.g. retention.ms=604800000; can be repeated.",
)


@click.group
def topic() -> None:
    """Create, list, describe, alter, copy, reassign, empty and delete topics."""


@topic.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option(
    "--partitions",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of partitions.  [default: the broker's num.partitions]",
)
@replication_factor_option
@max_size_option
@_config_option
@click.option("--if-not-exists", is_flag=True, help="Do not fail if a topic already exists.")
@json_option
@connection_options
def create(
    names: Sequence[str],
    *,
    partitions: int | None,
    replication_factor: int | None,
    size_limit: Mapping[str, str],
    configs: Mapping[str, str],
    if_not_exists: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Create topics.

    'ottla settings --topics' lists the settings for --config.
    """
    from ottla.cli.topic import run as topic_work  # noqa: PLC0415 -- brings gRPC along

    topic_work.create(
        connection,
        names,
        partitions=partitions or 0,
        replication_factor=replication_factor or 0,
        configs={**configs, **size_limit},
        if_not_exists=if_not_exists,
        as_json=as_json,
    )


@topic.command
@click.argument("source")
@click.argument("target")
@click.option("--key-index", is_flag=True, help="Give TARGET a key index, for reads by key.")
@click.option("--compact", is_flag=True, help="Let TARGET keep only the last record of each key.")
@click.option(
    "--partitions",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of partitions of TARGET.  [default: as in SOURCE]",
)
@click.option(
    "--replication-factor",
    type=click.IntRange(min=1),
    metavar="N",
    help="Number of replicas per partition of TARGET.  [default: as in SOURCE]",
)
@_config_option
@click.option(
    "--partitioner",
    type=click.Choice(["murmur2", "crc32"]),
    help="Hash keys like Java clients (murmur2) or like librdkafka (crc32).  [default: murmur2 "
    "with a key index, otherwise as in SOURCE]",
)
@click.option("--skip-invalid", is_flag=True, help="Omit records whose keys TARGET would reject.")
@click.option("--append", is_flag=True, help="Copy although TARGET already has other records.")
@yes_option
@connection_options
def copy(
    source: str,
    target: str,
    *,
    key_index: bool,
    compact: bool,
    partitions: int | None,
    replication_factor: int | None,
    configs: Mapping[str, str],
    partitioner: str | None,
    skip_invalid: bool,
    append: bool,
    yes: bool,
    connection: Connection,
) -> None:
    """Copy the committed records of SOURCE to TARGET, which is created if necessary.

    Keys, values, tombstones, headers, timestamps and the order of each key are kept; offsets are
    not. A new TARGET gets the retention, compaction and record size of SOURCE, without a
    limit that would delete the copies. If an existing TARGET has such a limit, the command fails.

    Repeat the command to continue after an interruption, or to add the records that SOURCE has
    received since. It copies none twice. Its progress expires like the offsets of a consumer group.
    """
    if source == target:
        raise click.UsageError("SOURCE and TARGET are the same topic; specify a new TARGET")
    implied = {"key.index": "true"} if key_index else {}
    implied |= {"cleanup.policy": "compact"} if compact else {}
    if both := sorted(implied.keys() & configs.keys()):
        raise click.UsageError(f"{both[0]} is set by --config and by another option; omit one")
    from ottla.cli.topic import copying  # noqa: PLC0415 -- brings gRPC along
    from ottla.cli.topic.copy_target import WantedTarget  # noqa: PLC0415

    wanted = WantedTarget(
        name=target,
        partitions=partitions,
        replication_factor=replication_factor,
        configs={**implied, **configs},
    )
    copying.copy(
        connection,
        copying.Copy(
            source=source,
            target=wanted,
            partitioner=partitioner,
            appends=append,
            skips_invalid=skip_invalid,
            yes=yes,
        ),
    )


@topic.command(name="list")
@click.option("--internal", is_flag=True, help="Include internal topics.")
@json_option
@connection_options
def list_(*, internal: bool, as_json: bool, connection: Connection) -> None:
    """List topics with their partitions, replicas, records and size.

    If standard output is not a terminal, columns are separated by tabs and have no header.
    """
    from ottla.cli.topic import run as topic_work  # noqa: PLC0415 -- brings gRPC along

    topic_work.list_(connection, internal=internal, as_json=as_json)


@topic.command
@click.argument("names", metavar="[NAME]...", nargs=-1)
@json_option
@connection_options
def describe(names: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Show the partitions and non-default settings of topics.

    Without a NAME, describe all topics. Replicas are listed by broker id, the preferred leader
    first. During a reassignment, +4 means that broker 4 is being added, and -1 that broker 1 is
    being removed.
    """
    from ottla.cli.topic import run as topic_work  # noqa: PLC0415 -- brings gRPC along

    topic_work.describe(connection, names, as_json=as_json)


@topic.command
@click.argument("name")
@click.option(
    "--partitions",
    type=click.IntRange(min=1),
    metavar="N",
    help="New total number of partitions. Existing records do not move, so a key may map to "
    "another partition from now on.",
)
@click.option(
    "--replication-factor",
    type=click.IntRange(min=1),
    metavar="N",
    help="New number of replicas per partition. The command waits until they are in sync.",
)
@max_size_option
@_config_option
@click.option(
    "--delete-config",
    "deleted_configs",
    metavar="KEY",
    multiple=True,
    help="Reset this setting to its default; can be repeated.",
)
@yes_option
@connection_options
def alter(
    name: str,
    *,
    partitions: int | None,
    replication_factor: int | None,
    size_limit: Mapping[str, str],
    configs: Mapping[str, str],
    deleted_configs: Sequence[str],
    yes: bool,
    connection: Connection,
) -> None:
    """Change a topic's partitions, replicas or settings.

    If one change is rejected, none is made. The command asks first if a change deletes records or
    ends a guarantee, such as the order of each key's records.
    """
    configs = {**configs, **size_limit}
    if not (partitions or replication_factor or configs or deleted_configs):
        raise click.UsageError(
            "nothing to alter; specify --partitions, --replication-factor, --max-size, "
            "--config or --delete-config"
        )
    both = sorted(set(configs) & set(deleted_configs))
    if both:
        raise click.UsageError(f"{both[0]} is both set and deleted; omit one of them")
    from ottla.cli.topic import run as topic_work  # noqa: PLC0415 -- brings gRPC along

    topic_work.alter(
        connection,
        name,
        partitions=partitions,
        replication_factor=replication_factor,
        configs=configs,
        deleted_configs=deleted_configs,
        yes=yes,
    )


@topic.command
@click.argument("name")
@click.option(
    "--partition",
    "partitions",
    type=click.IntRange(min=0),
    metavar="N",
    multiple=True,
    help="Partition to reassign; can be repeated.",
)
@click.option(
    "--replicas",
    metavar="ID,...",
    callback=_broker_ids,
    help="Broker ids of the new replicas, the preferred leader first.",
)
@click.option(
    "--cancel",
    is_flag=True,
    help="Cancel reassignments in progress: of --partition, or of the whole topic.",
)
@click.option(
    "--no-wait", is_flag=True, help="Exit without waiting for the reassignment to finish."
)
@yes_option
@json_option
@connection_options
def reassign(
    name: str,
    *,
    partitions: Sequence[int],
    replicas: Sequence[int],
    cancel: bool,
    no_wait: bool,
    yes: bool,
    as_json: bool,
    connection: Connection,
) -> None:
    """Move partitions of a topic to specific brokers.

    'ottla cluster rebalance' chooses the brokers automatically.
    """
    if cancel and replicas:
        raise click.UsageError("--cancel and --replicas cannot be combined")
    if not cancel and not (partitions and replicas):
        raise click.UsageError("specify --partition and --replicas, or --cancel")
    from ottla.cli.topic import reassign as topic_moving  # noqa: PLC0415 -- brings gRPC along

    if cancel:
        topic_moving.cancel(connection, name, partitions, as_json=as_json)
    else:
        topic_moving.reassign(
            connection, name, partitions, replicas, wait=not no_wait, yes=yes, as_json=as_json
        )


@topic.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option(
    "--before",
    metavar="TIME",
    callback=time_option,
    help="Delete only records older than this: 7d (that long ago), 2026-01-31T12:00:00Z, or "
    "milliseconds since 1970. Each partition keeps everything from its first newer record on.",
)
@yes_option
@connection_options
def empty(
    names: Sequence[str], *, before: AtTime | None, yes: bool, connection: Connection
) -> None:
    """Delete the records of topics, after confirmation.

    The topics and their settings remain. Offsets continue from where they were, and producers and
    consumer groups keep running.
    """
    from ottla.cli.topic.emptying import empty_topics  # noqa: PLC0415 -- brings gRPC along

    empty_topics(connection, names, before=before, yes=yes)


@topic.command
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@click.option("--if-exists", is_flag=True, help="Do not fail if a topic does not exist.")
@yes_option
@connection_options
def delete(names: Sequence[str], *, if_exists: bool, yes: bool, connection: Connection) -> None:
    """Delete topics, after confirmation if they have records."""
    from ottla.cli.topic import run as topic_work  # noqa: PLC0415 -- brings gRPC along

    topic_work.delete(connection, names, if_exists=if_exists, yes=yes)
