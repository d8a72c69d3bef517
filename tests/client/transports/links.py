"""A network in front of a local port, which can be slow, lose packets or fall silent.

Like a tunnel, it buffers without a limit, so a ping waits behind everything that was sent before.
TCP hides lost packets, so a user sees them as stalls.
"""

import asyncio
import base64
import math
from contextlib import suppress
from dataclasses import dataclass

from ottla.testing.listening import stop_listening


@dataclass
class Way:
    """One direction of a link. Its connections share the rate."""

    bytes_per_s: float = math.inf
    delay_s: float = 0
    packet_bytes: int = 4096
    stall_s: float = 0
    stall_every_bytes: float = math.inf
    is_silent: bool = False
    passed_bytes: int = 0
    _free_s: float = 0
    _unstalled_bytes: int = 0

    async def carry(self, packet, sent_s):
        now_s = asyncio.get_running_loop().time()
        # After a late timer, the link catches up.
        self._free_s = max(self._free_s, sent_s + self.delay_s) + len(packet) / self.bytes_per_s
        self._unstalled_bytes += len(packet)
        if self._unstalled_bytes >= self.stall_every_bytes:
            self._unstalled_bytes = 0
            self._free_s += self.stall_s
        await asyncio.sleep(self._free_s - now_s)
        self.passed_bytes += len(packet)


class Listener:
    """Runs :meth:`serve` for each connection. This class accepts them, and never responds."""

    def __init__(self, host="127.0.0.1", port=0, tls=None):
        self.port = port
        self.connections = 0
        self._place = {"host": host, "port": port, "ssl": tls}
        self._tasks = set()

    async def __aenter__(self):
        self._server = await asyncio.start_server(self._accept, **self._place)
        self.port = self._server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *_):
        await stop_listening(self._server)
        await self.disconnect()

    async def disconnect(self):
        for task in (tasks := list(self._tasks)):
            task.cancel()
        for outcome in await asyncio.gather(*tasks, return_exceptions=True):
            assert not isinstance(outcome, Exception), outcome

    async def serve(self, reader, writer):
        await asyncio.Event().wait()

    def _accept(self, reader, writer):
        async def run():
            with suppress(OSError, asyncio.IncompleteReadError):
                await self.serve(reader, writer)

        self.connections += 1
        self._tasks.add(task := asyncio.create_task(run()))
        task.add_done_callback(lambda _: writer.transport.abort())
        if not self._server.is_serving():  # after a handshake of TLS
            task.cancel()


class Link(Listener):
    def __init__(self, target_port, **place):
        super().__init__(**place)
        self.target_port = target_port
        self.up, self.down = Way(), Way()

    async def serve(self, reader, writer):
        far_reader, far_writer = await asyncio.open_connection("127.0.0.1", self.target_port)
        up, down = asyncio.Queue(), asyncio.Queue()
        reading = [_read(reader, up), _read(far_reader, down)]
        passing = [_pass_on(up, far_writer, self.up), _pass_on(down, writer, self.down)]
        tasks = [asyncio.create_task(each) for each in (*reading, *passing)]
        try:
            # A reset would overtake the data of the other direction, which is dropped here too.
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if not self.up.is_silent and not self.down.is_silent:
                await asyncio.wait(tasks[2:], timeout=0.1, return_when=asyncio.FIRST_COMPLETED)
            else:
                await asyncio.Event().wait()
        finally:
            far_writer.transport.abort()
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


class ConnectProxy(Link):
    """An HTTP proxy that leads every host to its target."""

    def __init__(self, target_port, login):
        super().__init__(target_port)
        self.requests = []
        self._login = base64.b64encode(login)

    async def serve(self, reader, writer):
        request = await reader.readuntil(b"\r\n\r\n")
        self.requests.append(request.split()[:2])
        if self._login in request:
            writer.write(b"HTTP/1.1 200 OK\r\nVia: 1.1 proxy\r\n\r\n")
            await super().serve(reader, writer)
        else:
            writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")


async def _read(reader, queue):
    with suppress(OSError):
        while data := await reader.read(1 << 20):
            queue.put_nowait((data, asyncio.get_running_loop().time()))
    queue.put_nowait(None)


async def _pass_on(queue, writer, way):
    while (item := await queue.get()) is not None:
        data, sent_s = item
        for start in range(0, len(data), way.packet_bytes):
            await way.carry(packet := data[start : start + way.packet_bytes], sent_s)
            if not way.is_silent and not writer.is_closing():
                writer.write(packet)
