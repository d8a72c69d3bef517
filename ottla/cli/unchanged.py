"""Keeps a command from acting on something else than it showed before its question."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.client.admin.admin import Admin
from ottla.model.errors import RefusedError


@contextmanager
def unchanged(
    connection: Connection, what: str, read: Callable[[Admin], Awaitable[object]], *, yes: bool
) -> Iterator[None]:
    """Raise :exc:`CommandError` if ``read`` returns something else after a preview and a question.

    With ``yes`` nobody is asked, so no time passes.
    """

    async def state(admin: Admin) -> object:
        with suppress(RefusedError):  # The command itself reports what is missing or forbidden.
            return await read(admin)
        return None

    before = None if yes else with_admin(connection, state)
    yield
    if not yes and with_admin(connection, state) != before:
        raise outdated(what)


def outdated(what: str) -> CommandError:
    """Return the error for a preview that is no longer true."""
    return CommandError(
        f"nothing was changed: {what} are no longer those that were shown; run the command again"
    )
