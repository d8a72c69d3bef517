"""Options and help of ``ottla transaction``; :mod:`ottla.cli.transaction.run` implements it."""

from collections.abc import Sequence

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option

_STATES = (
    *("Ongoing", "PrepareCommit", "PrepareAbort"),  # open
    *("CompleteCommit", "CompleteAbort", "Empty"),
)


@click.group
def transaction() -> None:
    """List, describe and abort transactions."""


@transaction.command(name="list")
@click.option(
    "--state",
    "states",
    multiple=True,
    type=click.Choice(_STATES, case_sensitive=False),
    metavar="STATE",
    help=f"List only ids in this state: {', '.join(_STATES)}. Can be repeated.",
)
@click.option(
    "--hanging", is_flag=True, help="List only transactions that are open beyond their timeout."
)
@json_option
@connection_options
def list_(*, states: Sequence[str], hanging: bool, as_json: bool, connection: Connection) -> None:
    """List transactional ids with their state and open time.

    A transaction is HANGING if it is still open after its timeout. It blocks read_committed
    consumers.
    """
    from ottla.cli.transaction import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_(connection, states=states, only_hanging=hanging, as_json=as_json)


@transaction.command
@click.argument("names", metavar="ID...", nargs=-1, required=True)
@json_option
@connection_options
def describe(names: Sequence[str], *, as_json: bool, connection: Connection) -> None:
    """Show the producer and the partitions of transactions."""
    from ottla.cli.transaction import run as work  # noqa: PLC0415 -- brings gRPC along

    work.describe(connection, names, as_json=as_json)


@transaction.command
@click.argument("names", metavar="ID...", nargs=-1, required=True)
@yes_option
@json_option
@connection_options
def abort(names: Sequence[str], *, yes: bool, as_json: bool, connection: Connection) -> None:
    """Abort open transactions and fence their producers, after confirmation."""
    from ottla.cli.transaction import run as work  # noqa: PLC0415 -- brings gRPC along

    work.abort(connection, names, yes=yes, as_json=as_json)
