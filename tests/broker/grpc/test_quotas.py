"""gRPC clients are held back that take too much of the broker's time, or too many connections."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import grpc
import pytest

from ottla.broker.grpc.connections import Connections
from ottla.cluster.api.access import Caller
from ottla.cluster.api.gate import Gate
from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.errors import ThrottlingQuotaExceededError
from ottla.model.image import ClusterImage, QuotaEntity
from ottla.v1 import log_pb2_grpc, topics_pb2, topics_pb2_grpc
from tests.broker.grpc.fakes import ListedLogs, NamedTopics, new_server
from tests.support.outcomes import error_of

ANYBODY = QuotaEntity("ANONYMOUS")
ANN = Caller("User:ann", "10.0.0.1")


class Metadata:
    def __init__(self, entity: QuotaEntity, quotas: dict[str, float]) -> None:
        self.image = ClusterImage(cluster_id="c", client_quotas={entity: quotas})


def quotas(entity: QuotaEntity, **of_entity: float) -> BrokerQuotasService:
    windows = QuotaWindows(samples=1, size_ms=1_000)
    return BrokerQuotasService(Metadata(entity, of_entity), windows=windows, clock=SystemClock())


class BusyTopics(NamedTopics):
    """Works for 2 ms before it answers."""

    async def delete_topics(self, topics: Any, *, timeout_ms: int = 0) -> Any:
        until_s = time.perf_counter() + 0.002
        while time.perf_counter() < until_s:
            pass
        return await super().delete_topics(topics, timeout_ms=timeout_ms)


@asynccontextmanager
async def serving(service: BrokerQuotasService, *, per_host_max: int) -> AsyncIterator[str]:
    logs, gate = ListedLogs(), Gate()
    server = new_server(logs, gate, topics=BusyTopics(), quotas=service)
    server.calls.connections = Connections(service, per_host_max=per_host_max)
    port = await server.start("127.0.0.1", 0)
    gate.open()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        await server.stop(grace_s=0)


def connection(address: str) -> grpc.aio.Channel:
    """Open a channel that shares its connection with no other one."""
    return grpc.aio.insecure_channel(address, options=[("grpc.use_local_subchannel_pool", 1)])


async def test_client_that_takes_much_time_gets_its_answers_later() -> None:
    service = quotas(ANYBODY, request_percentage=1)
    async with serving(service, per_host_max=10) as address, connection(address) as channel:
        began_s = time.monotonic()
        for _ in range(2):
            await _ask(channel)

        assert time.monotonic() - began_s >= 0.1


async def test_connection_counts_while_it_has_a_call() -> None:
    service = quotas(ANYBODY, producer_byte_rate=1e9)
    async with (
        serving(service, per_host_max=1) as address,
        connection(address) as first,
        connection(address) as second,
    ):
        stream = log_pb2_grpc.LogStub(first).ProduceStream()
        await stream.wait_for_connection()
        refusal = await asyncio.wait_for(_refusal(second), 10)
        assert refusal.code() is grpc.StatusCode.RESOURCE_EXHAUSTED
        assert "max.connections.per.ip" in str(refusal.details())

        await _ask(first)

        await stream.done_writing()
        assert await stream.read() is grpc.aio.EOF
        await _ask(second)


async def _ask(channel: grpc.aio.Channel) -> None:
    request = topics_pb2.DeleteTopicsRequest(names=["none"])
    await topics_pb2_grpc.TopicsStub(channel).DeleteTopics(request)


async def _refusal(channel: grpc.aio.Channel) -> grpc.aio.AioRpcError:
    """Ask until the other connection's stream has come to the server."""
    while True:
        try:
            await _ask(channel)
        except grpc.aio.AioRpcError as error:
            return error


def test_connections_of_a_user_are_bounded_wherever_they_come_from() -> None:
    connections = Connections(quotas(QuotaEntity("ann"), max_connections=1), per_host_max=10)
    connections.began("ipv4:10.0.0.1:1", ANN)
    connections.began("ipv4:10.0.0.1:1", ANN)
    elsewhere = ANN._replace(host="10.0.0.2")

    connections.ended("ipv4:10.0.0.1:1", ANN)
    with pytest.raises(ThrottlingQuotaExceededError, match="user ann already has 1 connections"):
        connections.began("ipv4:10.0.0.2:1", elsewhere)
    connections.ended("ipv4:10.0.0.1:1", ANN)
    connections.began("ipv4:10.0.0.2:1", elsewhere)


def test_other_users_have_connections_of_their_own() -> None:
    connections = Connections(quotas(QuotaEntity("ann"), max_connections=1), per_host_max=10)
    connections.began("ipv4:10.0.0.1:1", ANN)

    assert (
        error_of(connections.began, "ipv4:10.0.0.1:2", ANN._replace(principal="User:bob")) is None
    )
