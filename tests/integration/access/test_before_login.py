"""Each port disconnects the excess of callers that do not log in, and still admits real clients."""

import asyncio
import socket
from contextlib import AsyncExitStack

import grpc
import pytest
import pytest_asyncio

from ottla.broker.grpc.logins import Logins
from ottla.broker.grpc.relay import peer_name
from ottla.cluster.rpc.follow.framing import PREFACE
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.pending_logins import CONNECTION_BYTES
from ottla.model.memory_budget import GRPC_CONNECTION_BYTES, MemoryBudget
from tests.broker.http.port.clients import request
from tests.cluster.rpc.follow.ends import Site, echoed
from tests.integration.access.secured_broker import PASSWORD, USER, SecuredBroker, basic
from tests.support.polling import until

pytestmark = pytest.mark.asyncio(loop_scope="module")

PLACES = memory_budget().login_bytes // CONNECTION_BYTES
STRANGER = "127.0.0.2"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def secured():
    broker = SecuredBroker({})
    await broker.start()
    yield broker
    await broker.stop()


async def flood(stack, port, start, count=PLACES):
    """Return the readers of connections that send ``start``, and then nothing."""
    readers = []
    for _ in range(count):
        reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(STRANGER, 0))
        stack.callback(writer.close)  # A writer closes its connection when it is collected.
        stack.callback(writer.transport.abort)
        writer.write(start)
        readers.append(reader)
    return readers


async def is_closed(reader):
    await asyncio.gather(asyncio.wait_for(reader.read(), 5), return_exceptions=True)
    return reader.at_eof() or reader.exception() is not None


@pytest.mark.extended
async def test_kafka_client_displaces_a_stranger_and_not_a_client_that_has_logged_in(secured):
    async with AsyncExitStack() as stack:
        idle = await secured.connect()
        await secured.log_in(idle)
        readers = await flood(stack, secured.kafka_ports["SASL_PLAINTEXT"], b"\0\0")

        assert (await secured.log_in(await secured.connect())).error_code == 0
        assert await is_closed(readers[0])
        assert (await secured.log_in(idle)).error_code == 0


@pytest.mark.extended
async def test_more_kafka_clients_than_places_all_log_in_at_once(secured):
    clients = [await secured.connect() for _ in range(2 * PLACES)]

    responses = await asyncio.gather(*map(secured.log_in, clients))

    assert {each.error_code for each in responses} == {0}


@pytest.mark.extended
async def test_follower_displaces_a_stranger(tmp_path):
    async with Site(tmp_path, has_tls=False) as site:
        address = await site.our_leader()
        readers = await flood(site, address.port, PREFACE)

        assert await echoed(await site.our_follower(address), b"hello") == b"hello"
        assert await is_closed(readers[0])


@pytest.mark.extended
async def test_excess_of_incomplete_http_requests_is_closed_while_probes_are_served(secured):
    async with AsyncExitStack() as stack:
        readers = await flood(stack, secured.http_port, b"GET / HTTP/1.1\r\nA: b", PLACES + 1)

        assert (await request(secured.http_port, "GET", "/healthz")).status == 200
        assert b" 503 " in await readers[-1].readline()


async def test_grpc_call_with_a_wrong_password_ends_before_its_request_is_sent(secured):
    async with grpc.aio.insecure_channel(
        secured.address, [("grpc.use_local_subchannel_pool", 1)]
    ) as channel:
        metadata = [("authorization", basic(USER, f"not {PASSWORD}"))]
        call = channel.stream_unary("/ottla.v1.Log/Produce")(metadata=metadata, timeout=10)

        assert await call.code() is grpc.StatusCode.UNAUTHENTICATED


async def test_only_the_excess_of_grpc_connections_without_a_login_is_dropped():
    memory = BrokerMemory(MemoryBudget(32 * 3 * GRPC_CONNECTION_BYTES))
    logins = Logins(memory, grace_ms=0)
    async with AsyncExitStack() as stack:
        port = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        logins.ports = frozenset({port.getsockname()[1]})
        readers = await flood(stack, port.getsockname()[1], b"", 6)
        accepted = [stack.enter_context(port.accept()[0]) for _ in readers]
        logins.note(peer := peer_name(*accepted[0].getpeername()))
        logins.note("ipv4:127.0.0.3:1")

        await logins.sweep()
        await until(lambda: sum(reader.at_eof() for reader in readers) == 2)

        assert not readers[0].at_eof()
        assert logins.known == {peer}
