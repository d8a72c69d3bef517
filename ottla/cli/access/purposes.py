"""Options and help of ``ottla acl grant`` and ``revoke``, implemented in ``access.run``."""

import functools
from collections.abc import Callable
from typing import Any

import click

from ottla.cli.connection import Connection, connection_options
from ottla.cli.options import yes_option
from ottla.model.purposes import NAME, PURPOSES, Wishes
from ottla.model.unmatchable import principal_named


def _purpose_options[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command an option for each purpose, and its function the ``wishes``."""

    @functools.wraps(function)
    def with_wishes(**keywords: Any) -> R:  # noqa: ANN401 -- click's
        given = {key: keywords.pop(key) for key in PURPOSES}
        wishes = {key: [""] if names is True else names for key, names in given.items() if names}
        if not wishes:
            raise click.UsageError("specify a purpose, such as --produce orders")
        return function(wishes=wishes, **keywords)

    decorated: Callable[..., R] = with_wishes
    for key, purpose in reversed(list(PURPOSES.items())):
        text = f"To {purpose.action}."
        if NAME in purpose.action:
            option = click.option(f"--{key}", multiple=True, metavar=NAME, help=text)
        else:
            option = click.option(f"--{key}", is_flag=True, help=text)
        decorated = option(decorated)
    return decorated


@click.command
@click.argument("principal", metavar="USER")
@_purpose_options
@click.option("--dry-run", is_flag=True, help="Show the rules without adding them.")
@connection_options
def grant(principal: str, *, wishes: Wishes, dry_run: bool, connection: Connection) -> None:
    """Add the rules that USER needs for some purposes.

    Example: 'ottla acl grant billing --consume orders --group billing'. Options can be repeated. A
    NAME that ends with '*' stands for all that begin like it. For a stream application or a loader,
    also name its topics with --consume and --produce.
    """
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.grant(connection, principal_named(principal), wishes, dry_run=dry_run)


@click.command
@click.argument("principal", metavar="USER")
@_purpose_options
@yes_option
@connection_options
def revoke(principal: str, *, wishes: Wishes, yes: bool, connection: Connection) -> None:
    """Remove the rules that 'grant' adds with the same options."""
    from ottla.cli.access import run as work  # noqa: PLC0415 -- brings gRPC along

    work.revoke(connection, principal_named(principal), wishes, yes=yes)
