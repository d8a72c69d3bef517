"""Both transports find the address of a name that serves, and pass through HTTP proxies."""

import asyncio
import socket
from contextlib import AsyncExitStack

import pytest
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import RequestReceived

from ottla.testing.broker_process import free_port
from tests.client.transports.links import ConnectProxy, Link, Listener

HOSTS = ("::1", "127.0.0.1")


class Resolving(asyncio.SelectorEventLoop):
    """``localhost`` has two addresses, as it always has for grpcio."""

    async def getaddrinfo(self, host, port, **options):
        hosts = HOSTS if host == "localhost" else [host]
        return [found for each in hosts for found in socket.getaddrinfo(each, port, **options)]


@pytest.fixture
def run():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("needs IPv6")
    with asyncio.Runner(loop_factory=Resolving) as runner:
        yield runner.run


class Closing(Listener):
    async def serve(self, reader, writer):
        pass


@pytest.mark.parametrize("healthy", HOSTS)
@pytest.mark.parametrize("other", [Listener, Closing, None], ids=["frozen", "closing", "refusing"])
def test_call_finds_the_address_that_serves(transport, run, healthy, other):
    async def scenario():
        async with AsyncExitStack() as stack:
            enter = stack.enter_async_context
            link = await enter(
                Link(await enter(transport.grpc_server()), host=healthy, port=free_port())
            )
            if other:
                await enter(other(HOSTS[1 - HOSTS.index(healthy)], link.port))
            return await (await enter(transport.client(link.port, "localhost"))).status()

    assert run(scenario()) == "OK"


@pytest.mark.slow
def test_distant_address_stays_in_the_race_beside_a_frozen_one(transport, run):
    async def scenario():
        async with transport.grpc_server() as port, Link(port, host=HOSTS[0]) as link:
            link.down.delay_s = 1.2
            async with (
                Listener(HOSTS[1], link.port),
                transport.client(link.port, "localhost") as it,
            ):
                return await it.status()

    assert run(scenario()) == "OK"


def test_ipv6_literal_is_reached(transport, run):
    async def scenario():
        async with (
            transport.grpc_server() as port,
            Link(port, host="::1") as link,
            transport.client(link.port, "::1") as client,
        ):
            return await client.status()

    assert run(scenario()) == "OK"


async def test_frozen_address_fails_a_call_after_the_connect_timeout(transport):
    async with (
        Listener() as frozen,
        transport.client(frozen.port, connect_timeout_ms=100) as client,
    ):
        assert await client.status() == "UNAVAILABLE"


async def test_certificate_of_another_name_is_rejected(transport):
    async with (
        transport.grpc_server() as port,
        Link(port, host="127.0.0.2") as link,
        transport.client(link.port, "127.0.0.2") as client,
    ):
        assert await client.status() == ("UNAVAILABLE" if transport.authority else "OK")


@pytest.mark.parametrize(("login", "status"), [("ann:%40@", "OK"), ("", "UNAVAILABLE")])
async def test_connect_proxy_gets_the_name_and_its_login(transport, monkeypatch, login, status):
    async with transport.grpc_server() as port, ConnectProxy(port, b"ann:@") as proxy:
        monkeypatch.setenv("grpc_proxy", f"http://{login}127.0.0.1:{proxy.port}")
        monkeypatch.setenv("no_grpc_proxy", "other.test")
        async with transport.client(7092, "broker.test") as client:
            assert await client.status() == status

    assert proxy.requests[0] == [b"CONNECT", b"broker.test:7092"]


async def test_silent_connect_proxy_fails_a_call_after_the_connect_timeout(transport, monkeypatch):
    async with Listener() as proxy:
        monkeypatch.setenv("grpc_proxy", f"http://127.0.0.1:{proxy.port}")
        monkeypatch.setenv("no_grpc_proxy", "other.test")
        async with transport.client(7092, "broker.test", connect_timeout_ms=100) as client:
            assert await client.status() == "UNAVAILABLE"


class ProxyWithoutServer(Listener):
    async def serve(self, reader, writer):
        http = H2Connection(H2Configuration(client_side=False))
        http.initiate_connection()
        while data := await reader.read(65_536):
            for event in http.receive_data(data):
                if isinstance(event, RequestReceived):
                    http.send_headers(event.stream_id, [(":status", "503")], end_stream=True)
            writer.write(http.data_to_send())


@pytest.mark.parametrize("transport", ["sockets"], indirect=True)
def test_retry_leaves_an_address_at_which_only_a_proxy_responds(transport, run):
    async def scenario():
        async with (
            transport.grpc_server() as port,
            Link(port, host=HOSTS[1]) as link,
            ProxyWithoutServer(HOSTS[0], link.port),
            transport.client(link.port, "localhost") as client,
        ):
            return [await client.status() for _ in range(3)]

    assert run(scenario()) == ["UNAVAILABLE", "OK", "OK"]
