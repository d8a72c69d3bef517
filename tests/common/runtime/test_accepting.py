"""A port closes connections beyond its limit, and survives a lack of descriptors."""

import asyncio
import socket

import pytest

from ottla.common.runtime.accepting import Acceptor
from tests.common.runtime.descriptors import without_descriptors
from tests.support.events import events  # noqa: F401
from tests.support.polling import until


async def greet(connection):
    connection.send(b"hello")
    await asyncio.Event().wait()


@pytest.fixture
async def port():
    acceptor = Acceptor(greet, connections_max=1)
    yield await acceptor.start("127.0.0.1", 0)
    await acceptor.stop()


def connect(port):
    """Return a connection that the server has not accepted yet."""
    client = socket.create_connection(("127.0.0.1", port))
    client.settimeout(0)
    return client


async def received(client):
    async with asyncio.timeout(10):
        return await asyncio.get_running_loop().sock_recv(client, 100)


async def test_connection_beyond_the_limit_is_closed_and_logged(port, events):  # noqa: F811
    with connect(port) as first, connect(port) as second:
        assert (await received(first), await received(second)) == (b"hello", b"")

    (event,) = events("network.connection_not_accepted")
    assert "limit of 1 open connections" in event["reason"]


async def test_connection_is_accepted_when_descriptors_are_available_again(port, events):  # noqa: F811
    with connect(port) as client:
        with without_descriptors():
            await until(lambda: events("network.connection_not_accepted"))

        assert await received(client) == b"hello"
