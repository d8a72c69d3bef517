"""Runs the admin requests of a command."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ottla.cli.client_loop import run_client
from ottla.cli.connection import Connection
from ottla.client.admin.admin import Admin

T = TypeVar("T")


def with_admin(connection: Connection, call: Callable[[Admin], Awaitable[T]]) -> T:
    """Run ``call`` with a connected admin client, on a new event loop, and return its result."""

    async def run() -> T:
        async with Admin(connection.servers, **connection.options()) as admin:
            return await call(admin)

    return run_client(run())
