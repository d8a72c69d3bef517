"""Options and help of ``ottla acl`` and ``ottla user``, implemented in ``access.run``."""

import functools
import os
import sys
from collections.abc import Callable
from typing import Any, Final

import click

from ottla.cli.access.purposes import grant, revoke
from ottla.cli.connection import Connection, connection_options, has_terminal
from ottla.cli.options import json_option, yes_option
from ottla.model.acls import CLUSTER_NAME, EVERY, Operation, ResourceType, word
from ottla.model.unmatchable import operation_problem, principal_named, question_problem

NEW_PASSWORD: Final = "OTTLA_NEW_PASSWORD"  # noqa: S105 -- the name of a variable

_WORDS: Final = {word(each): each for each in Operation if each is not Operation.ANY}

_operation = click.Choice(list(_WORDS), case_sensitive=False)
force_option = click.option(
    "--force", is_flag=True, help="Store it even if its names look like a mistake."
)


def _resource_options[R](function: Callable[..., R]) -> Callable[..., R]:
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
                "specify only one of --topic, --group, --transactional-id and --cluster"
            )
        return function(resource=chosen[0] if chosen else None, **keywords)

    decorated: Callable[..., R] = with_resource
    for option in (
        click.option("--cluster", "of_cluster", is_flag=True, help="The resource is the cluster."),
        click.option(
            "--transactional-id",
            metavar="ID",
            help="The resource is this transactional id; '*' means all.",
        ),
        click.option(
            "--group", metavar="ID", help="The resource is this consumer group; '*' means all."
        ),
        click.option("--topic", metavar="NAME", help="The resource is this topic; '*' means all."),
    ):
        decorated = option(decorated)
    return decorated


def _needed(resource: tuple[ResourceType, str] | None) -> tuple[ResourceType, str]:
    if resource is None:
        raise click.UsageError("specify one of --topic, --group, --transactional-id and --cluster")
    return resource


def _checked(operation: str, kind: ResourceType) -> Operation:
    found = _WORDS[operation.lower()]
    if problem := operation_problem(kind, found):
        raise click.UsageError(problem)
    return found


@click.group
def acl() -> None:
    """Manage access control rules (ACLs).

    Brokers enforce them if they have authorizer.enable=true.
    """


acl.add_command(grant)
acl.add_command(revoke)


@acl.command
@click.argument("principal", metavar="USER")
@click.argument("operation", type=_operation, metavar="OPERATION")
@_resource_options
@click.option(
    "--prefix", is_flag=True, help="Match every resource whose name starts with the given name."
)
@click.option(
    "--deny", is_flag=True, help="Deny the operation. A deny rule overrides all allow rules."
)
@click.option(
    "--host",
    default=EVERY,
    metavar="ADDRESS",
    help="Match only clients at this IP address, or in a network such as 10.0.0.0/8.",
)
@force_option
@connection_options
def add(
    principal: str,
    operation: str,
    *,
    resource: tuple[ResourceType, str] | None,
    prefix: bool,
    deny: bool,
    host: str,
    force: bool,
    connection: Connection,
) -> None:
    """Allow or deny an OPERATION for USER.

    Example: 'ottla acl add billing read --topic orders'. The operations for each resource:

    \b
    topic             read, write, create, delete, alter, describe, describe-configs, alter-configs
    group             read, delete, describe, describe-configs, alter-configs
    transactional id  write, describe
    cluster           create, alter, describe, cluster-action, idempotent-write, ...

    'all' means every operation, and USER '*' every user. A star within a name is not a wildcard:
    use --prefix.
    """  # noqa: D301 -- click keeps the lines after a backspace as they are
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    kind, name = _needed(resource)
    principal, checked = principal_named(principal), _checked(operation, kind)
    rule = work.rule(kind, name, principal, checked, host=host, prefix=prefix, deny=deny)
    work.add(connection, rule, force=force)


@acl.command(name="list")
@click.argument("principal", metavar="[USER]", required=False)
@_resource_options
@json_option
@connection_options
def list_(
    principal: str | None,
    *,
    resource: tuple[ResourceType, str] | None,
    as_json: bool,
    connection: Connection,
) -> None:
    """List all rules, or those for a user or a resource."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_(connection, principal, resource, as_json=as_json)


@acl.command
@click.argument("principal", metavar="USER")
@click.argument("operation", type=_operation, metavar="[OPERATION]", required=False)
@_resource_options
@yes_option
@connection_options
def remove(
    principal: str,
    operation: str | None,
    *,
    yes: bool,
    resource: tuple[ResourceType, str] | None,
    connection: Connection,
) -> None:
    """Delete rules for USER.

    Without OPERATION and a resource, this deletes all rules for the user. It asks first if that
    could let clients in, as removing a deny rule does.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.remove(
        connection, principal, None if operation is None else _WORDS[operation], resource, yes=yes
    )


@acl.command
@click.argument("principal", metavar="USER")
@click.argument("operation", type=_operation, metavar="OPERATION")
@_resource_options
@click.option("--host", default=EVERY, metavar="ADDRESS", help="IP address of the client.")
@connection_options
def test(
    principal: str,
    operation: str,
    *,
    resource: tuple[ResourceType, str] | None,
    host: str,
    connection: Connection,
) -> None:
    """Check whether USER may perform OPERATION.

    Prints the rule that decides. The exit status is 1 if the operation is denied.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    kind, name = _needed(resource)
    checked = _checked(operation, kind)
    if problem := question_problem(kind, name, checked, host):  # status 1 would mean "denied"
        raise click.UsageError(problem)
    work.test(connection, principal_named(principal), checked, (kind, name), host=host)


@click.group
def user() -> None:
    """Manage users and their passwords."""


@user.command(name="add")
@click.argument("name", metavar="NAME")
@click.option("--password-stdin", is_flag=True, help="Read the password from standard input.")
@yes_option
@connection_options
def add_user(name: str, *, password_stdin: bool, yes: bool, connection: Connection) -> None:
    """Add a user, or change its password.

    The password comes from $OTTLA_NEW_PASSWORD, or from a prompt. Without a terminal, it is the
    first line of standard input. At a terminal, it asks before it replaces a password.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    password = os.environ.get(NEW_PASSWORD)
    if password_stdin or (password is None and not has_terminal()):
        password = sys.stdin.readline().rstrip("\r\n")
        if not password:
            raise click.UsageError(
                f"standard input has no password; pipe one, or set ${NEW_PASSWORD}"
            )
    elif password is None:
        password = click.prompt(
            f"New password for {name}", hide_input=True, confirmation_prompt=True, err=True
        )
    if not password:
        raise click.UsageError(f"${NEW_PASSWORD} is empty; a password needs at least one character")
    work.set_password(connection, name, password, yes=yes or not sys.stdin.isatty())


@user.command(name="list")
@json_option
@connection_options
def list_users(*, as_json: bool, connection: Connection) -> None:
    """List the users that have passwords."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.list_users(connection, as_json=as_json)


@user.command(name="remove")
@click.argument("name", metavar="NAME")
@yes_option
@connection_options
def remove_user(name: str, *, yes: bool, connection: Connection) -> None:
    """Remove a user, with its rules and quotas, after confirmation."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.delete_user(connection, name, yes=yes)
