"""Options and help of ``ottla mirror``; the other modules implement them."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option

SOURCE_CONFIG_VARIABLE: Final = "OTTLA_SOURCE_CONFIG"

_topics_argument = click.argument("topics", metavar="[TOPIC]...", nargs=-1)


def _source_options[R](default: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    address = click.option(
        "--from",
        "address",
        metavar="kafka://HOST:PORT",
        help=f"The source's brokers, with commas between them.  [default: {default}]",
    )
    config = click.option(
        "--source-config",
        "config",
        metavar="FILE",
        type=click.Path(dir_okay=False, path_type=Path),
        envvar=SOURCE_CONFIG_VARIABLE,
        help="The source's TLS and SASL settings: a client.properties of Java or librdkafka.  "
        f"[default: ${SOURCE_CONFIG_VARIABLE}]",
    )
    return lambda function: address(config(function))


def _patterns(
    _context: click.Context, _parameter: click.Parameter, texts: tuple[str, ...]
) -> list[re.Pattern[str]]:
    try:
        return [re.compile(each) for each in texts]
    except re.error as error:
        raise click.BadParameter(
            f"{error.pattern!r} is not a regular expression ({error.msg}); write .* for any text"
        ) from None


@click.group
def mirror() -> None:
    """Copy topics from Kafka or another Ottla, with their offsets.

    Consumers can read a copy at once. Producers are rejected until it is promoted. The source is
    only read. Users, ACLs, and the state of queues are not copied.
    """


@mirror.command
@_source_options("bootstrap.servers of --source-config")
@click.option(
    "--topic",
    "topics",
    metavar="REGEX",
    multiple=True,
    callback=_patterns,
    help="Copy the topics whose whole name matches; repeatable. A catch-all such as .* "
    "omits internal topics.  [default: all but internal ones]",
)
@click.option(
    "--group",
    "groups",
    metavar="REGEX",
    multiple=True,
    callback=_patterns,
    help="Copy only these groups' offsets; repeatable.  [default: all]",
)
@click.option(
    "--schemas-from",
    "registry",
    metavar="URL",
    default="",
    help="Also copy this schema registry, with $OTTLA_SOURCE_REGISTRY_USER and _PASSWORD.",
)
@click.option("--check", is_flag=True, help="Only show what cannot be copied, and whether it fits.")
@connection_options
def run(
    connection: Connection,
    *,
    address: str | None,
    config: Path | None,
    topics: list[re.Pattern[str]],
    groups: list[re.Pattern[str]],
    registry: str,
    check: bool,
) -> None:
    """Copy records, settings and groups' offsets until Ctrl-C or SIGTERM.

    It follows new topics and partitions, and retries every failure. It keeps no files: the same
    command continues, on any machine.
    """
    from ottla.cli.mirror import running  # noqa: PLC0415 -- brings gRPC along
    from ottla.tools.mirror.origin import Options  # noqa: PLC0415
    from ottla.tools.mirror.settings import Selection  # noqa: PLC0415

    options = Options(registry, tuple(each.pattern for each in groups))
    running.run(connection, address, config, Selection(topics), options, check=check)


@mirror.command
@_topics_argument
@_source_options("as the mirror last ran")
@json_option
@connection_options
def status(
    connection: Connection,
    *,
    topics: tuple[str, ...],
    address: str | None,
    config: Path | None,
    as_json: bool,
) -> None:
    """Show the lag of copies, their groups, and what blocks a promotion.

    It exits with 1 unless a promotion would succeed. It asks both clusters, so the mirror need not
    run.

    A group is active (it has members at the source), behind (its last offsets are not yet copied),
    ready to start here, or moved. It blocks a promotion if it is active, diverged (it has read in
    both clusters), omitted by --group, or unknown (its offsets cannot be read).
    """
    from ottla.cli.mirror import copies  # noqa: PLC0415 -- brings gRPC along

    copies.status(connection, topics, address, config, as_json=as_json)


@mirror.command
@_topics_argument
@click.option("--all", "is_all", is_flag=True, help="Promote every copy.")
@click.option(
    "--force",
    is_flag=True,
    help="Promote despite blockers or a lost source, after confirmation; show what is lost.",
)
@yes_option
@_source_options("as the mirror last ran")
@json_option
@connection_options
def promote(
    connection: Connection,
    *,
    topics: tuple[str, ...],
    is_all: bool,
    force: bool,
    yes: bool,
    address: str | None,
    config: Path | None,
    as_json: bool,
) -> None:
    """Copy the rest, and make copies writable. This cannot be undone.

    First stop the topics' producers and consumers at the source. Unless every selected topic, and
    every group that reads one, continues exactly, nothing is promoted, and the blockers are named.
    The command can be interrupted and repeated.
    """
    if is_all == bool(topics):
        raise click.UsageError("specify either topics or --all")
    from ottla.cli.mirror import copies  # noqa: PLC0415 -- brings gRPC along

    copies.promote_copies(
        connection, topics, address, config, force=force, yes=yes, as_json=as_json
    )
