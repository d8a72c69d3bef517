"""Tenants whose clients connect with TLS, log in, make one request and disconnect."""

import asyncio
import base64
import ssl
from collections.abc import Awaitable, Callable
from contextlib import closing

from aiokafka import AIOKafkaClient

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import PROBE, Target
from benchmarks.load.tool import BenchmarkError
from ottla.client import Admin


async def over_kafka(target: Target, tally: Tally) -> None:
    """Request metadata with aiokafka, whose clients are cheaper to create than librdkafka's."""
    context = _trusting(target)

    async def visit() -> None:
        client = AIOKafkaClient(
            bootstrap_servers=target.kafka,
            security_protocol="SASL_SSL",
            ssl_context=context,
            sasl_mechanism=target.login["sasl.mechanism"],
            sasl_plain_username=target.login["sasl.username"],
            sasl_plain_password=target.login["sasl.password"],
        )
        await client.bootstrap()
        await client.close()

    await _storm(target, tally, visit)


async def over_grpc(target: Target, tally: Tally) -> None:
    """List the topics."""

    async def visit() -> None:
        async with Admin(**target.ottla()) as admin:
            await admin.list_topics()

    await _storm(target, tally, visit)


async def over_http(target: Target, tally: Tally) -> None:
    """Poll for one record."""
    context = _trusting(target)
    login = f"{target.login['sasl.username']}:{target.login['sasl.password']}"
    request = (
        f"GET /v1/topics/{PROBE}/records?start=latest&max_records=1&wait_ms=0 HTTP/1.1\r\n"
        f"Host: {target.http}\r\nConnection: close\r\n"
        f"Authorization: Basic {base64.b64encode(login.encode()).decode()}\r\n\r\n"
    )

    async def visit() -> None:
        reader, writer = await asyncio.open_connection(*target.http.split(":"), ssl=context)
        with closing(writer):
            writer.write(request.encode())
            if not (response := await reader.read()).startswith(b"HTTP/1.1 200"):
                raise BenchmarkError(f"a poll failed: {response[:1_000]!r}")

    await _storm(target, tally, visit)


def _trusting(target: Target) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=target.login["ssl.ca.location"])


async def _storm(target: Target, tally: Tally, visit: Callable[[], Awaitable[None]]) -> None:
    async def repeat() -> None:
        while True:
            await visit()
            tally.advance()

    await asyncio.gather(*(repeat() for _ in range(target.count)))
