"""An HTTP client on the event loop that sends exactly what a test says."""

import asyncio
import json
from contextlib import asynccontextmanager
from functools import partial
from typing import NamedTuple

import h11

from tests.support import polling


class Reply(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes

    @property
    def json(self):
        assert self.headers["content-type"] == "application/json", self
        return json.loads(self.body)

    @property
    def problem(self):
        return self.json["error"]["message"]


class HttpClient:
    """One connection. Header names are keywords: ``content_type="text/plain"``."""

    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer
        self._http = h11.Connection(h11.CLIENT)
        self._events = b""

    def send(self, method, path, body=None, **headers):
        if self._http.our_state is h11.DONE:
            self._http.start_next_cycle()
        if body is not None and not isinstance(body, bytes):
            body, headers = (
                json.dumps(body).encode(),
                {"content_type": "application/json"} | headers,
            )
        if body is not None and "transfer_encoding" not in headers:
            headers = {"content_length": str(len(body))} | headers
        pairs = [
            (name.replace("_", "-"), value)
            for name, value in ({"host": "localhost"} | headers).items()
        ]
        events = (
            h11.Request(method=method, target=path, headers=pairs),
            h11.Data(body or b""),
            h11.EndOfMessage(),
        )
        self.writer.write(b"".join(map(self._http.send, events)))

    async def head(self) -> Reply:
        head = await self._next()
        return Reply(
            head.status_code, {name.decode(): value.decode() for name, value in head.headers}, b""
        )

    async def reply(self) -> Reply:
        head, body = await self.head(), b""
        while isinstance(event := await self._next(), h11.Data):
            body += event.data
        return head._replace(body=body)

    async def request(self, method, path, body=None, **headers) -> Reply:
        self.send(method, path, body, **headers)
        return await self.reply()

    async def block(self) -> dict[str, str] | None:
        """Return the fields of a stream up to the next blank line; ``None`` at its end."""
        while b"\n\n" not in self._events:
            if not isinstance(event := await self._next(), h11.Data):
                return None
            self._events += event.data
        block, _, self._events = self._events.partition(b"\n\n")
        return dict(line.decode().split(": ", 1) for line in block.splitlines())

    async def event(self):
        """Return the next event that has data, which is decoded."""
        while "data" not in (fields := await self.block()):
            pass
        return fields | {"data": json.loads(fields["data"])}

    async def _next(self):
        while (event := self._http.next_event()) is h11.NEED_DATA:
            self._http.receive_data(await self.reader.read(1 << 20))
        return event


@asynccontextmanager
async def connected(port, tls=None):
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", port, ssl=tls, server_hostname=tls and "localhost"
    )
    try:
        yield HttpClient(reader, writer)
    finally:
        writer.transport.abort()


async def request(port, method, path, body=None, *, tls=None, **headers) -> Reply:
    async with connected(port, tls) as client:
        return await client.request(method, path, body, **headers)


until = partial(polling.until, timeout_s=20)
