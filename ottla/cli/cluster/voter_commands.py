"""Options and help of ``ottla cluster voters``; :mod:`ottla.cli.cluster.voters` implements it."""

import click

from ottla.cli.arguments import parse_broker_ids
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option, yes_option


@click.group
def voters() -> None:
    """List or change the brokers that store the metadata and elect the controller."""


@voters.command("list")
@json_option
@connection_options
def list_voters(*, as_json: bool, connection: Connection) -> None:
    """List the voters, and whether the controller reaches them."""
    from ottla.cli.cluster import voters as implementation  # noqa: PLC0415 -- brings gRPC along

    implementation.list_voters(connection, as_json=as_json)


@voters.command("set")
@click.argument("brokers", metavar="ID,ID,...")
@yes_option
@connection_options
def set_voters(brokers: str, *, yes: bool, connection: Connection) -> None:
    """Make these running brokers the voters, while the cluster serves.

    Adds the new voters and then removes the others, one at a time. A removed voter remains a
    broker. If the command is interrupted, run it again.
    """
    from ottla.cli.cluster import voters as implementation  # noqa: PLC0415 -- brings gRPC along

    broker_ids = parse_broker_ids(brokers)
    if not broker_ids or min(broker_ids) < 0 or len(set(broker_ids)) < len(broker_ids):
        raise click.BadParameter(f"{brokers!r} is not a list of distinct broker ids, such as 0,1,2")
    implementation.set_voters(connection, broker_ids, yes=yes)
