"""``ottla cluster status``: queries the brokers and prints the result."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Never

from ottla.cli.client_loop import in_words_of_the_command_line, run_client
from ottla.cli.cluster.status import ClusterStatus, cluster_status
from ottla.cli.cluster.status_output import print_status, print_status_json
from ottla.cli.connection import Connection
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.client.admin.stalled_brokers import describe_if_stalled
from ottla.client.admin.values import BrokerAddress, ClusterDescription, ReportedLog
from ottla.model.administration import BrokerDescription
from ottla.model.errors import OttlaError

_DESCRIBE_TIMEOUT_S: Final = 2.0
_HOME_AND_CLEAR: Final = "\x1b[H\x1b[2J\x1b[3J"


def status(connection: Connection, *, as_json: bool) -> int:
    """Print how the cluster is; return the exit status."""

    async def call() -> ClusterStatus:
        async with _admin(connection) as admin:
            return await _read_status(admin)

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
                    found = await _read_status(admin)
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


async def _read_status(admin: Admin) -> ClusterStatus:
    cluster = await admin.describe_cluster()
    topics = await admin.describe_topics(include_internal=True)
    try:
        # It has links with all voters; another one may have none but with it.
        quorum = await admin.describe_quorum(cluster.controller_id)
    except OttlaError:
        quorum = await admin.describe_quorum()
    copies: list[ReportedLog] = []
    if cluster.offline_partitions:
        with suppress(OttlaError):  # no controller, or one of the first version
            copies = await admin.list_reported_logs()
    return cluster_status(cluster, topics, quorum, copies, await _describe_brokers(admin, cluster))


async def _describe_brokers(
    admin: Admin, cluster: ClusterDescription
) -> Sequence[BrokerDescription]:
    """Describe the brokers that respond promptly."""

    async def describe(broker: BrokerAddress) -> BrokerDescription | None:
        if broker.is_fenced:
            return await describe_if_stalled(admin, broker.broker_id)
        try:
            async with asyncio.timeout(_DESCRIBE_TIMEOUT_S):
                return await admin.describe_broker(broker.broker_id, with_partitions=False)
        except (OttlaError, TimeoutError):
            return None

    answers = await asyncio.gather(*map(describe, cluster.brokers))
    return [answer for answer in answers if answer is not None]


def _print(found: ClusterStatus, *, as_json: bool) -> None:
    if as_json:
        print_status_json(found)
    else:
        print_status(found)
