"""A cut proxy passes nothing on, without an error; a healed one passes on again."""

import asyncio
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest

from ottla.testing.link_proxy import LinkProxy
from ottla.testing.listening import stop_listening
from tests.support.polling import until

LONG_S = 30.0
SHORT_S = 0.05


@asynccontextmanager
async def echo() -> AsyncIterator[int]:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers.append(writer)
        while chunk := await reader.read(100):
            heard.append(chunk)
            writer.write(chunk)

    writers: list[asyncio.StreamWriter] = []
    heard.clear()
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    yield server.sockets[0].getsockname()[1]
    await stop_listening(server)
    for writer in writers:
        writer.transport.abort()
        with suppress(OSError):
            await writer.wait_closed()


heard: list[bytes] = []


@asynccontextmanager
async def connection(
    proxy: LinkProxy, host: str = "127.0.0.1"
) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_connection(host, proxy.port)
    try:
        yield reader, writer
    finally:
        writer.transport.abort()
        with suppress(OSError):
            await writer.wait_closed()


@pytest.mark.asyncio
async def test_what_is_sent_comes_back() -> None:
    async with echo() as port, LinkProxy(port) as proxy, connection(proxy) as (reader, writer):
        writer.write(b"hello")

        assert await asyncio.wait_for(reader.readexactly(5), LONG_S) == b"hello"


@pytest.mark.skipif(sys.platform != "linux", reason="needs a second loopback address")
async def test_proxy_on_another_host_has_the_port_of_its_target():
    async with (
        echo() as port,
        LinkProxy(port, host="127.0.0.2", port=port) as proxy,
        connection(proxy, "127.0.0.2") as (reader, writer),
    ):
        writer.write(b"ping")

        assert (proxy.port, await reader.readexactly(4)) == (port, b"ping")


@pytest.mark.asyncio
@pytest.mark.parametrize(("there", "back"), [(True, False), (False, True), (True, True)])
async def test_cut_is_silent_in_the_directions_named(*, there: bool, back: bool) -> None:
    async with echo() as port, LinkProxy(port) as proxy, connection(proxy) as (reader, writer):
        writer.write(b"a")
        await reader.readexactly(1)
        proxy.cut(there=there, back=back)
        writer.write(b"b")

        if not there:
            await until(lambda: heard == [b"a", b"b"])
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(reader.read(1), SHORT_S)
        assert heard == ([b"a"] if there else [b"a", b"b"])


@pytest.mark.asyncio
async def test_healing_ends_what_was_cut_and_lets_new_connections_pass() -> None:
    async with echo() as port, LinkProxy(port) as proxy:
        async with connection(proxy) as (cut, writer):
            writer.write(b"a")
            await cut.readexactly(1)
            proxy.cut()
            writer.write(b"lost")
            proxy.heal()
            with pytest.raises((ConnectionError, asyncio.IncompleteReadError)):
                await asyncio.wait_for(cut.readexactly(1), LONG_S)
        async with connection(proxy) as (reader, writer):
            writer.write(b"found")

            assert await asyncio.wait_for(reader.readexactly(5), LONG_S) == b"found"
