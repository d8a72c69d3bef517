"""Both transports tell a slow link from a dead one, with the settings of real clients and brokers.

Clients retry, so a message may need a second attempt: that is how grpcio finds a slow link.
"""

import asyncio
import random
from contextlib import suppress

import pytest

from ottla.client import rpc, slow_links
from ottla.client.errors import BrokerUnavailableError
from tests.client.transports.links import Link
from tests.support.polling import until

SIZE_BYTES = 2_000_000
BYTES_PER_S = 80_000
"""A message then outlasts the broker's interval between pings, and their timeout."""


@pytest.fixture
async def link(transport):
    async with transport.grpc_server() as port, Link(port) as link:
        yield link


@pytest.fixture
async def client(transport, link):
    async with transport.client(link.port) as client:
        yield client


async def transfer(client, direction, size_bytes):
    """Return the size of a message that has crossed the link."""
    method, request = (
        ("count", bytes(size_bytes)) if direction == "up" else ("fill", b"%d" % size_bytes)
    )

    def attempt():
        return client.call(method, request, timeout_s=50)

    try:
        response = await attempt()
    except BrokerUnavailableError:
        assert slow_links.is_suspected(client.address)
        response = await attempt()
    return int(response) if direction == "up" else len(response)


async def test_bytes_may_arrive_one_by_one(link, client):
    link.up.packet_bytes = link.down.packet_bytes = 1

    assert await client.call(request=(request := random.randbytes(100))) == request


async def test_broken_connection_fails_its_call_and_is_replaced(link, client):
    await client.call()
    call = client.stream("greet")
    await call.read()
    await link.disconnect()

    with pytest.raises(rpc.call_errors()) as caught:
        await call.read()
    assert caught.value.code().name == "UNAVAILABLE"

    async def is_served():  # grpcio can fail the call before it gives up the connection
        return await client.status() == "OK"

    await until(is_served)


@pytest.mark.slow
@pytest.mark.parametrize("direction", ["up", "down"])
async def test_large_message_crosses_a_slow_link_beside_small_calls(link, client, direction):
    getattr(link, direction).bytes_per_s = BYTES_PER_S
    await client.call()
    large, responses = asyncio.create_task(transfer(client, direction, SIZE_BYTES)), 0
    while not (await asyncio.wait([large], timeout=1))[0]:
        with suppress(BrokerUnavailableError):
            responses += await client.call(timeout_s=8) == b"x"

    assert (large.result(), responses > 3) == (SIZE_BYTES, True)


@pytest.mark.slow
async def test_large_upload_crosses_a_slow_link_that_grpc_does_not_measure(transport, link):
    link.up.bytes_per_s = BYTES_PER_S
    async with transport.client(link.port, has_small_responses=True) as client:
        assert await transfer(client, "up", SIZE_BYTES // 2) == SIZE_BYTES // 2


@pytest.mark.slow
@pytest.mark.parametrize("direction", ["up", "down"])
async def test_large_message_crosses_a_link_that_stalls_for_seconds(link, client, direction):
    way = getattr(link, direction)
    way.stall_s, way.stall_every_bytes = 3.5, 400_000

    assert await transfer(client, direction, 1_000_000) == 1_000_000


@pytest.mark.slow
async def test_round_trip_of_seconds_is_not_silence(link, client):
    link.up.delay_s = link.down.delay_s = 1.4

    assert await client.status("hang", timeout_s=14) == "DEADLINE_EXCEEDED"


@pytest.mark.slow
@pytest.mark.parametrize("direction", ["up", "down"])
@pytest.mark.parametrize("size_bytes", [1, SIZE_BYTES])
async def test_silent_link_fails_a_call_long_before_its_deadline(
    link, client, direction, size_bytes
):
    await client.call()
    getattr(link, direction).is_silent = True

    assert await client.status(request=bytes(size_bytes), timeout_s=12) == "UNAVAILABLE"


@pytest.mark.slow
async def test_link_that_stays_silent_is_not_taken_for_slow(link, client):
    await client.call()
    link.down.is_silent = True
    for _ in range(2):
        with pytest.raises(BrokerUnavailableError):
            await client.call()

    assert not slow_links.is_suspected(client.address)
