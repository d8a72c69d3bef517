"""``ottla cluster status``: queries the brokers and prints the result."""

import asyncio
import sys
from typing import Final, Never

from ottla.cli.client_loop import in_words_of_the_command_line, run_client
from ottla.cli.cluster.status_output import print_status, print_status_json
from ottla.cli.connection import Connection
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.model.errors import OttlaError
from ottla.tools.health.status import ClusterStatus, read_status

_HOME_AND_CLEAR: Final = "\x1b[H\x1b[2J\x1b[3J"


def status(connection: Connection, *, as_json: bool) -> int:
    """Print how the cluster is; return the exit status."""

    async def call() -> ClusterStatus:
        async with _admin(connection) as admin:
            return await read_status(admin)

    found = run_client(call())
    _print(found, as_json=as_json)
    return 0 if found.is_available else 1


def watch(connection: Connection, *, interval_s: float, as_json: bool) -> Never:
    """Print how the cluster is, again and again; Ctrl-C ends it.

    A cluster that does not answer is reported and asked again: that is what this is for.
    """

    async def keep_asking() -> Never:
        async with _admin(connection) as admin:
            while True:
                try:
                    found = await read_status(admin)
                except OttlaError as error:
                    say(f"ottla: {in_words_of_the_command_line(str(error))}")
                else:
                    if sys.stdout.isatty() and not as_json:
                        sys.stdout.write(_HOME_AND_CLEAR)
                    _print(found, as_json=as_json)
                    sys.stdout.flush()
                await asyncio.sleep(interval_s)

    run_client(keep_asking())


def _admin(connection: Connection) -> Admin:
    return Admin(connection.servers, **connection.options())


def _print(found: ClusterStatus, *, as_json: bool) -> None:
    if as_json:
        print_status_json(found)
    else:
        print_status(found)
