"""``ottla acl`` and ``ottla user``: what they take; ``ottla.cli.access.run`` does the work."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable
from typing import Any, Final, TypeVar

import click

from ottla.cli.connection import Connection, connection_options
from ottla.model.acls import CLUSTER_NAME, EVERY, Operation, ResourceType, word
from ottla.model.unmatchable import operation_problem, principal_named, question_problem

R = TypeVar("R")

NEW_PASSWORD: Final = "OTTLA_NEW_PASSWORD"  # noqa: S105 -- the name of a variable

_WORDS: Final = {word(each): each for each in Operation if each is not Operation.ANY}

_json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON.")
_operation = click.Choice(list(_WORDS), case_sensitive=False)
force_option = click.option(
    "--force", is_flag=True, help="Store it even if its names look like a mistake."
)


def _resource_options(function: Callable[..., R]) -> Callable[..., R]:
    """Give a command ``--topic``, ``--group``..., and its function the resource, or ``None``."""

    @functools.wraps(function)
    def with_resource(**keywords: Any) -> R:  # noqa: ANN401 -- click's
        names = {
            ResourceType.TOPIC: keywords.pop("topic"),
            ResourceType.GROUP: keywords.pop("group"),
            ResourceType.TRANSACTIONAL_ID: keywords.pop("transactional_id"),
            ResourceType.CLUSTER: CLUSTER_NAME if keywords.pop("of_cluster") else None,
        }
        chosen = [(kind, name) for kind, name in names.items() if name is not None]
        if len(chosen) > 1:
            raise click.UsageError(
                "name one of --topic, --group, --transactional-id and --cluster, not several"
            )
        return function(resource=chosen[0] if chosen else None, **keywords)

    decorated: Callable[..., R] = with_resource
    for option in (
        click.option("--cluster", "of_cluster", is_flag=True, help="The cluster as a whole."),
        click.option("--transactional-id", metavar="ID", help="A transactional id; '*' is every."),
        click.option("--group", metavar="ID", help="A consumer group; '*' is every one."),
        click.option("--topic", metavar="NAME", help="A topic; '*' is every one."),
    ):
        decorated = option(decorated)
    return decorated


def _needed(resource: tuple[ResourceType, str] | None) -> tuple[ResourceType, str]:
    if resource is None:
        raise click.UsageError("name one of --topic, --group, --transactional-id and --cluster")
    return resource


def _checked(operation: str, kind: ResourceType) -> Operation:
    found = _WORDS[operation.lower()]
    if problem := operation_problem(kind, found):
        raise click.UsageError(problem)
    return found


@click.group
def acl() -> None:
    """Say who may do what: rules of access control.

    They count where brokers have authorizer.enable=true.
    """


@acl.command
@click.argument("who", metavar="USER")
@click.argument("operation", type=_operation, metavar="OPERATION")
@_resource_options
@click.option("--prefix", is_flag=True, help="Everything whose name begins like this.")
@click.option("--deny", is_flag=True, help="Forbid it, whatever other rules allow.")
@click.option("--host", default=EVERY, metavar="ADDRESS", help="Only from this IP address.")
@force_option
@connection_options
def add(
    who: str,
    operation: str,
    *,
    resource: tuple[ResourceType, str] | None,
    prefix: bool,
    deny: bool,
    host: str,
    force: bool,
    connection: Connection,
) -> None:
    """Let USER do OPERATION: 'ottla acl add billing read --topic orders'.

    \b
    topic             read, write, create, delete, alter, describe, describe-configs, alter-configs
    group             read, delete, describe, describe-configs, alter-configs
    transactional id  write, describe
    cluster           create, alter, describe, cluster-action, idempotent-write, ...

    'all' stands for all of them, and USER '*' for everybody. A star within a name is not a
    wildcard: use --prefix.
    """  # noqa: D301 -- click keeps the lines after a backspace as they are
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    kind, name = _needed(resource)
    principal, checked = principal_named(who), _checked(operation, kind)
    rule = work.rule(kind, name, principal, checked, host=host, prefix=prefix, deny=deny)
    work.add(connection, rule, force=force)


@acl.command(name="list")
@click.argument("who", metavar="[USER]", required=False)
@_resource_options
@_json_option
@connection_options
def list_(
    who: str | None,
    *,
    resource: tuple[ResourceType, str] | None,
    as_json: bool,
    connection: Connection,
) -> None:
    """List rules: all, those about a user, or those that count for a resource."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_(connection, who, resource, as_json=as_json)


@acl.command
@click.argument("who", metavar="USER")
@click.argument("operation", type=_operation, metavar="[OPERATION]", required=False)
@_resource_options
@connection_options
def remove(
    who: str,
    operation: str | None,
    *,
    resource: tuple[ResourceType, str] | None,
    connection: Connection,
) -> None:
    """Delete rules about USER: those with this operation and resource, or all."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.remove(connection, who, None if operation is None else _WORDS[operation], resource)


@acl.command
@click.argument("who", metavar="USER")
@click.argument("operation", type=_operation, metavar="OPERATION")
@_resource_options
@click.option("--host", default=EVERY, metavar="ADDRESS", help="From this address.")
@connection_options
def test(
    who: str,
    operation: str,
    *,
    resource: tuple[ResourceType, str] | None,
    host: str,
    connection: Connection,
) -> None:
    """Say whether USER may do OPERATION, and which rule decides. Exit status 1: it may not."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    kind, name = _needed(resource)
    checked = _checked(operation, kind)
    if problem := question_problem(kind, name, checked, host):
        raise click.UsageError(problem)
    work.test(connection, principal_named(who), checked, (kind, name), host=host)


@click.group
def user() -> None:
    """Give users passwords, for clients that log in with one."""


@user.command(name="add")
@click.argument("name", metavar="NAME")
@connection_options
def add_user(name: str, *, connection: Connection) -> None:
    """Add a user, or change its password.

    The password comes from $OTTLA_NEW_PASSWORD, or you are asked for it.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    password = os.environ.get(NEW_PASSWORD)
    if password is None:
        password = click.prompt(
            f"New password of {name}", hide_input=True, confirmation_prompt=True, err=True
        )
    if not password:
        raise click.UsageError(f"${NEW_PASSWORD} is empty; a password has at least one character")
    work.set_password(connection, name, password)


@user.command(name="list")
@_json_option
@connection_options
def list_users(*, as_json: bool, connection: Connection) -> None:
    """List the users that have passwords."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_users(connection, as_json=as_json)


@user.command(name="remove")
@click.argument("name", metavar="NAME")
@connection_options
def remove_user(name: str, *, connection: Connection) -> None:
    """Take a user's password away. Rules about the user stay."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.delete_user(connection, name)
