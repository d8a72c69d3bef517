"""The proxy buffers a bounded amount for a broker that does not read."""

import asyncio
import socket

from ottla.model.limits import MIB
from ottla.testing.kafka_proxy import KafkaProxy

SENT_BYTES_MAX = 256 * MIB
"""Far more than the proxy and the kernel's buffers hold together."""

IDLE_TURNS = 100


async def send_until_blocked(client):
    """Return how many bytes were sent before turns of the event loop stopped freeing space."""
    sent_bytes = idle_turns = 0
    while idle_turns < IDLE_TURNS:
        assert sent_bytes < SENT_BYTES_MAX
        try:
            sent_bytes += client.send(bytes(MIB // 4))
            idle_turns = 0
        except BlockingIOError:
            idle_turns += 1
        await asyncio.sleep(0)
    return sent_bytes


async def test_client_is_blocked_until_the_broker_reads_and_loses_nothing():
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.socket() as client:
        listener.setblocking(False)  # noqa: FBT003
        client.setblocking(False)  # noqa: FBT003
        proxy = KafkaProxy(listener.getsockname)
        await proxy.listen()
        await loop.sock_connect(client, ("127.0.0.1", proxy.port))
        broker, _ = await loop.sock_accept(listener)
        with broker:
            sent_bytes = await send_until_blocked(client)
            client.shutdown(socket.SHUT_WR)

            received_bytes = 0
            async with asyncio.timeout(30):
                while received_bytes < sent_bytes and (chunk := await loop.sock_recv(broker, MIB)):
                    received_bytes += len(chunk)
        await proxy.close()

    assert received_bytes == sent_bytes
