"""Runs the admin requests of a command."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager

from ottla.cli.client_loop import run_client
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.client.admin.lists import OnIncomplete
from ottla.model.errors import OttlaError


def with_admin[T](connection: Connection, call: Callable[[Admin], Awaitable[T]]) -> T:
    """Run ``call`` with a connected admin client, on a new event loop, and return its result."""

    async def run() -> T:
        async with Admin(connection.servers, **connection.options()) as admin:
            return await call(admin)

    return run_client(run())


@contextmanager
def failing_if_incomplete() -> Iterator[OnIncomplete]:
    """Yield ``on_incomplete`` for a list. The command prints the rest, and then fails."""
    gaps: list[OttlaError] = []
    yield gaps.append
    if gaps:
        raise CommandError(str(gaps[0]))


@contextmanager
def unless_missing(what: str, missing: type[OttlaError], *, if_exists: bool) -> Iterator[None]:
    """With ``--if-exists``, report the error ``missing`` instead of raising it."""
    try:
        yield
    except missing:
        if not if_exists:
            raise
        say(f"{what} does not exist")
