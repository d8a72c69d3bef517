"""Streams end with their broker, and neither many nor slow readers harm other clients."""

import asyncio
import socket
import time
from contextlib import AsyncExitStack

import pytest

from ottla.broker.http.api.subscribing import KEEP_ALIVE_S
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model.image import QuotaEntity
from tests.broker.http.api.served import served
from tests.broker.http.port.clients import until

pytestmark = pytest.mark.slow

BYTES = {"content_type": "application/octet-stream"}


async def test_disabled_api_names_its_setting():
    async with served({"http.api.enable": "false"}) as api:
        reply = await api.request("POST", "/v1/topics/web/records", 1)
    assert reply.status == 403
    assert "http.api.enable=true" in reply.problem


async def test_stop_ends_a_stream_with_a_retriable_failure():
    async with served() as api, api.stream(f"{await api.topic()}/events") as (client, _):
        await api.broker.stop()
        assert (await client.event())["data"]["error"]["retriable"]


async def test_idle_stream_gets_a_comment_and_then_still_gets_records():
    async with served() as api:
        topic = await api.topic()
        async with api.stream(f"{topic}/events") as (client, _), asyncio.timeout(2 * KEEP_ALIVE_S):
            assert await client.block() == {"": "keep-alive"}
            await api.ok("POST", f"{topic}/records", 1)
            assert (await client.event())["data"]["value"] == 1


async def test_thousand_subscribers_get_a_record_while_probes_are_served():
    async with served() as api, AsyncExitStack() as stack:
        topic = await api.topic()
        streams = [
            await stack.enter_async_context(api.stream(f"{topic}/events")) for _ in range(1_000)
        ]
        for path in ("/healthz", "/readyz", "/metrics"):
            assert (await api.request("GET", path)).status == 200
        await api.ok("POST", f"{topic}/records", 1)
        assert {(await client.event())["data"]["value"] for client, _ in streams} == {1}


async def test_readers_that_never_read_lose_their_memory_to_one_that_does():
    responses = ResponseMemory(4_000_000, response_time_min_ms=100)
    async with served(memory=BrokerMemory(responses=responses)) as api:
        topic = await api.topic()
        for _ in range(20):
            await api.ok("POST", f"{topic}/records", b"x" * 500_000, **BYTES)
        with socket.socket() as stalled:
            stalled.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
            stalled.connect(("127.0.0.1", api.port))
            stalled.sendall(f"GET {topic}/events HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            await until(lambda: responses.sending)
            async with api.stream(f"{topic}/events") as (client, _), asyncio.timeout(20):
                assert [(await client.event())["data"]["offset"] for _ in range(20)] == [*range(20)]
        await until(lambda: responses.used_bytes == 0)


async def test_quotas_of_a_client_id_delay_its_writes_and_reads():
    async with served({"quota.window.num": "2"}) as api:
        topic = await api.topic()
        rates = {"producer_byte_rate": 100_000, "consumer_byte_rate": 100_000}
        await api.admin.alter_quotas(QuotaEntity(client_id="slow"), rates)
        # A write waits for its own bytes, and a read for those of the previous one.
        for method, body, times in (("POST", b"x" * 250_000, 1), ("GET", None, 2)):
            started_s = time.monotonic()
            for _ in range(times):
                await api.ok(method, f"{topic}/records", body, ottla_client_id="slow", **BYTES)
            assert time.monotonic() - started_s > 1, method


async def test_connections_of_an_address_are_limited():
    async with served({"max.connections.per.ip": "2"}) as api:
        path = f"{await api.topic()}/events"
        async with api.stream(path), api.stream(path):
            reply = await api.request("GET", path)
    assert (reply.status, reply.headers["retry-after"]) == (429, "1")
