"""Options and help of ``ottla quota``; :mod:`ottla.cli.access.run` implements it."""

import functools
from collections.abc import Callable, Sequence
from typing import Any, Final

import click

from ottla.cli.access.commands import force_option
from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import json_option
from ottla.common.config.quantities import quota_of
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.quotas import ALL_KEYS

_EVERY: Final = "*"


def _owner_options[R](function: Callable[..., R]) -> Callable[..., R]:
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
            raise click.UsageError("specify a user, --client-id, --ip or --topic-prefix")
        if not words:
            raise click.UsageError(f"specify quotas for {user}, such as {ALL_KEYS[0]}")
        entity = QuotaEntity(*(DEFAULT_ENTITY if name == _EVERY else name for name in names))
        return function(entity=entity, words=words, **keywords)

    decorated: Callable[..., R] = with_owner
    for option in (
        click.option(
            "--topic-prefix",
            metavar="TEXT",
            help="Apply to all topics whose names start with TEXT.",
        ),
        click.option(
            "--ip", metavar="ADDRESS", help="Apply to connections from this address; '*' means any."
        ),
        click.option("--client-id", metavar="ID", help="Apply to this client id; '*' means any."),
    ):
        decorated = option(decorated)
    return decorated


def _value(text: str) -> tuple[str, float]:
    key, _, number = text.partition("=")
    try:
        return key, quota_of(key, number)
    except ValueError as error:
        raise click.UsageError(
            f"{text!r} is not a quota such as {ALL_KEYS[0]}=1MB: {error}"
        ) from None


@click.group
def quota() -> None:
    """Manage per-broker quotas for users, clients, IP addresses and topics."""


@quota.command(name="set")
@click.argument("words", metavar="[USER] KEY=NUMBER...", nargs=-1, required=True)
@_owner_options
@force_option
@connection_options
def set_(words: Sequence[str], *, entity: QuotaEntity, force: bool, connection: Connection) -> None:
    """Set quotas.

    Example: 'ottla quota set billing producer_byte_rate=1000000'. The keys:

    \b
    producer_byte_rate, consumer_byte_rate  bytes of records per second
    request_percentage                      percentage of the broker's time
    controller_mutation_rate                partitions created and deleted per second
    max_connections                         concurrent connections of a user
    connection_creation_rate                new connections per second from an address

    USER '*' sets the default for users without quotas of their own.
    """  # noqa: D301 -- click keeps the lines after a backspace as they are
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.set_quotas(connection, entity, dict(map(_value, words)), force=force)


@quota.command
@click.argument("words", metavar="[USER] KEY...", nargs=-1, required=True)
@_owner_options
@connection_options
def remove(words: Sequence[str], *, entity: QuotaEntity, connection: Connection) -> None:
    """Remove quotas.

    Example: 'ottla quota remove billing producer_byte_rate'.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.remove_quotas(connection, entity, words)


@quota.command(name="list")
@json_option
@connection_options
def list_(*, as_json: bool, connection: Connection) -> None:
    """List all quotas."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_quotas(connection, as_json=as_json)
