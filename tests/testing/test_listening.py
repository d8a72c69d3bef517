"""A server that closes loses no connection."""

import asyncio
import socket

import pytest

from ottla.testing.listening import stop_listening


@pytest.mark.parametrize("iterations", range(6))
async def test_client_that_arrives_while_the_server_closes_is_disconnected(iterations):
    loop = asyncio.get_running_loop()
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
    with socket.create_connection(server.sockets[0].getsockname()) as client:
        client.settimeout(0)
        for _ in range(iterations):
            await asyncio.sleep(0)

        await stop_listening(server)

        try:
            received = await asyncio.wait_for(loop.sock_recv(client, 1), 10)
        except ConnectionResetError:  # It was never accepted.
            received = b""
        assert received == b""
