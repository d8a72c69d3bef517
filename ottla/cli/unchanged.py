"""Keeps a command from acting on something else than it showed before its question."""

from collections.abc import Awaitable, Callable
from typing import Protocol

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.client.admin.admin import Admin


class Plan(Protocol):
    """A change that a command shows."""

    @property
    def basis(self) -> object:
        """What the plan was made for. If another plan has a different one, this one is outdated."""


def check_unchanged[P: Plan](
    connection: Connection, shown: P, plan: Callable[[Admin], Awaitable[P]], *, yes: bool
) -> P:
    """Plan again after a question, and raise :exc:`CommandError` if the basis has changed.

    With ``yes`` nobody was asked, so no time has passed.
    """
    current = shown if yes else with_admin(connection, plan)
    if current.basis != shown.basis:
        raise CommandError(
            "nothing was changed: the offsets or topics are no longer those that were shown; run "
            "the command again"
        )
    return current
