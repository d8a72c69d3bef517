"""Clients are held back that take too much of the broker's time, or open too many connections."""

import asyncio
import time
from contextlib import aclosing
from typing import Any

from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.wire.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from ottla.model.image import ClusterImage, QuotaEntity
from tests.broker.kafka.network.servers import Server, answering
from tests.cluster.world import until

ANYBODY = QuotaEntity("ANONYMOUS")
LOOPBACK = QuotaEntity(ip="127.0.0.1")


class Metadata:
    def __init__(self, entity: QuotaEntity, quotas: dict[str, float]) -> None:
        self.image = ClusterImage(cluster_id="c", client_quotas={entity: quotas})


def quotas(entity: QuotaEntity, **of_entity: float) -> BrokerQuotasService:
    windows = QuotaWindows(samples=1, size_ms=1_000)
    return BrokerQuotasService(Metadata(entity, of_entity), windows=windows, clock=SystemClock())


async def busy(request: HeartbeatRequest) -> Any:
    """Work for 2 ms, and wait for longer."""
    del request
    until_s = time.perf_counter() + 0.002
    while time.perf_counter() < until_s:
        pass
    await asyncio.sleep(0.01)
    return HeartbeatResponse()


async def test_client_that_takes_too_much_time_has_to_wait() -> None:
    limited = quotas(ANYBODY, request_percentage=2.0)
    server = Server(heartbeat=answering(busy), quotas=limited)
    async with aclosing(await server.open()) as kafka_server:
        client = await kafka_server.connect()
        client.beat(1)
        client.beat(2)

        told_ms = await client.beaten() + await client.beaten()

        assert told_ms >= 100
        assert kafka_server.counted.throttled_seconds["Heartbeat"] > 0


async def test_client_within_its_share_does_not_wait() -> None:
    server = Server(
        heartbeat=answering(busy), quotas=quotas(QuotaEntity("ann"), request_percentage=1)
    )
    async with aclosing(await server.open()) as kafka_server:
        client = await kafka_server.connect()
        client.beat(1)

        assert await client.beaten() == 0
        assert kafka_server.counted.throttled_seconds == {}


async def test_connections_of_a_user_are_bounded() -> None:
    server = Server(quotas=quotas(ANYBODY, max_connections=1))
    async with aclosing(await server.open()) as kafka_server:
        first = await kafka_server.connect()
        second = await kafka_server.connect()
        assert await second.reader.read() == b""

        first.beat(1)
        assert await first.beaten() == 1
        first.writer.close()
        await until(lambda: not kafka_server.kafka_server._connections)
        third = await kafka_server.connect()
        third.beat(3)
        assert await third.beaten() == 3


async def test_address_opens_connections_at_its_rate() -> None:
    server = Server(quotas=quotas(LOOPBACK, connection_creation_rate=1))
    async with aclosing(await server.open()) as kafka_server:
        first = await kafka_server.connect()
        second = await kafka_server.connect()

        assert await second.reader.read() == b""
        first.beat(1)
        assert await first.beaten() == 1
