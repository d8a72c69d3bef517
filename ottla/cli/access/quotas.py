"""``ottla quota``: what it takes; ``ottla.cli.access.run`` does the work."""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeVar

import click

from ottla.cli.access.commands import force_option
from ottla.cli.connection import Connection, connection_options
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.quotas import ALL_KEYS

R = TypeVar("R")

_EVERY: Final = "*"


def _owner_options(function: Callable[..., R]) -> Callable[..., R]:
    """Give a command the options that say whose quotas, and its function the entity and the keys.

    The first of its ``words`` is a user, unless it is about a quota.
    """

    @functools.wraps(function)
    def with_owner(words: Sequence[str], **keywords: Any) -> R:  # noqa: ANN401 -- click's
        user = None
        key, equals, _ = words[0].partition("=")
        # A certificate's subject has an equals sign too, after capitals: CN=billing.
        if key not in ALL_KEYS and not (equals and key.islower()):
            user, *words = words
        names = [user, *(keywords.pop(kind) for kind in QuotaEntity._fields[1:])]
        if not any(names):
            raise click.UsageError("name a user, a --client-id, an --ip or a --topic-prefix")
        if not words:
            raise click.UsageError(f"name quotas of {user}, such as {ALL_KEYS[0]}")
        entity = QuotaEntity(*(DEFAULT_ENTITY if name == _EVERY else name for name in names))
        return function(entity=entity, words=words, **keywords)

    decorated: Callable[..., R] = with_owner
    for option in (
        click.option("--topic-prefix", metavar="TEXT", help="All topics whose names begin so."),
        click.option("--ip", metavar="ADDRESS", help="Connections from it; '*' is any."),
        click.option("--client-id", metavar="ID", help="A client; '*' is any."),
    ):
        decorated = option(decorated)
    return decorated


def _value(text: str) -> tuple[str, float]:
    key, _, number = text.partition("=")
    try:
        return key, float(number)
    except ValueError:
        raise click.UsageError(f"{text!r} is no quota; write it as {ALL_KEYS[0]}=1000000") from None


@click.group
def quota() -> None:
    """Limit what users, clients, addresses and topics take of each broker."""


@quota.command(name="set")
@click.argument("words", metavar="[USER] KEY=NUMBER...", nargs=-1, required=True)
@_owner_options
@force_option
@connection_options
def set_(words: Sequence[str], *, entity: QuotaEntity, force: bool, connection: Connection) -> None:
    """Set quotas: 'ottla quota set billing producer_byte_rate=1000000'.

    \b
    producer_byte_rate, consumer_byte_rate  bytes of records a second
    request_percentage                      of the broker's time
    controller_mutation_rate                partitions created and deleted a second
    max_connections                         of a user at a time
    connection_creation_rate                of an address, a second

    USER '*' stands for all that have no quotas by their own name.
    """  # noqa: D301 -- click keeps the lines after a backspace as they are
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.set_quotas(connection, entity, dict(map(_value, words)), force=force)


@quota.command
@click.argument("words", metavar="[USER] KEY...", nargs=-1, required=True)
@_owner_options
@connection_options
def remove(words: Sequence[str], *, entity: QuotaEntity, connection: Connection) -> None:
    """Remove quotas: 'ottla quota remove billing producer_byte_rate'."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.remove_quotas(connection, entity, words)


@quota.command(name="list")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@connection_options
def list_(*, as_json: bool, connection: Connection) -> None:
    """List all quotas."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_quotas(connection, as_json=as_json)
