"""Options and help of ``ottla archive``; :mod:`ottla.cli.archive.run` implements them."""

import re
from collections.abc import Sequence
from typing import Any, Final

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option
from ottla.model.ids import TopicPartition

_RANGE: Final = re.compile(r"(.+)-([0-9]{1,9}):([0-9]{1,18})-([0-9]{1,18})")

_topics_argument = click.argument("topics", metavar="[TOPIC]...", nargs=-1)
_quick_option = click.option(
    "--quick", is_flag=True, help="Only check that chunks exist and have their sizes, by listings."
)


def _ranges(
    _context: click.Context, _parameter: click.Parameter, texts: Sequence[str]
) -> list[tuple[TopicPartition, range]]:
    ranges = []
    for text in texts:
        found = _RANGE.fullmatch(text)
        if not found or not (offsets := range(int(found[3]), int(found[4]) + 1)):
            raise click.BadParameter(
                f"{text!r} is not a range of offsets; specify TOPIC-PARTITION:FIRST-LAST, such as "
                "orders-0:100-199"
            )
        ranges.append((TopicPartition(found[1], int(found[2])), offsets))
    return ranges


@click.group
def archive() -> None:
    """Verify and repair the archive of a cluster.

    The running brokers do the work, so these commands need no access to the archive's store.
    """


@archive.command
@_topics_argument
@_quick_option
@json_option
@connection_options
def verify(topics: Sequence[str], *, quick: bool, as_json: bool, connection: Connection) -> None:
    """Read the archived objects of some or all topics, and name those that are unreadable.

    Exits with status 1 if an object is missing, damaged or denied.
    """
    from ottla.cli.archive import run  # noqa: PLC0415 -- brings gRPC along

    run.verify(connection, topics, quick=quick, as_json=as_json)


@archive.command
@_topics_argument
@click.option("--dry-run", is_flag=True, help="Show what would be repaired, and from where.")
@click.option(
    "--backup", metavar="DIR", help="Also search the backups in this directory or bucket."
)
@click.option(
    "--give-up",
    metavar="RANGE",
    multiple=True,
    callback=_ranges,
    help="Let readers skip what cannot be repaired within these offsets, such as orders-0:100-199. "
    "Readable records stay. May be repeated.",
)
@yes_option
@_quick_option
@json_option
@connection_options
def repair(topics: Sequence[str], *, connection: Connection, **options: Any) -> None:  # noqa: ANN401
    """Rebuild lost manifests, and replace lost chunks from replicas or backups.

    It is safe while the cluster is in use, and can be interrupted and repeated. Exits with status 1
    if records stay unreadable.
    """
    from ottla.cli.archive import run  # noqa: PLC0415

    run.repair(connection, topics, run.RepairOptions(**options))
