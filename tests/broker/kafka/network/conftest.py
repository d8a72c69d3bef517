"""Kafka servers that are closed after the test."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.broker.kafka.network.servers import MakeServer, Server


@pytest.fixture
async def make() -> AsyncIterator[MakeServer]:
    kafka_servers: list[Server] = []

    async def open_server(**options: Any) -> Server:
        kafka_servers.append(await Server(**options).open())
        return kafka_servers[-1]

    yield open_server
    for kafka_server in kafka_servers:
        await kafka_server.close()
