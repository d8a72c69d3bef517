"""Pages of an application are served behind the HTTP port, within its bounds."""

import asyncio
import socket
import struct
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import pytest
import uvloop

from ottla.broker.http.port.asgi import Message, Receive, Send
from ottla.broker.http.port.client import Client
from ottla.broker.http.port.connection import Connection
from ottla.broker.http.port.server import HTTP_BODY_BYTES_MAX, HttpServer
from ottla.common.metrics.registry import BrokerMetrics
from tests.broker.http.port.test_server import body, status

OK: dict[str, Any] = {
    "type": "http.response.start",
    "status": 200,
    "headers": [(b"x-page", b"yes")],
}


class Pages:
    """An application that does what the test says, on a port."""

    def __init__(self) -> None:
        self.made = 0
        self.answer: Callable[[Message, Receive, Send], Awaitable[None]] = self._show
        self.server = HttpServer(
            metrics=BrokerMetrics(version="1", node_id=0),
            health=lambda: None,
            readiness=lambda: None,
            synced=lambda: None,
            pages=self._make,
        )
        self.port = 0

    async def send(self, request: bytes) -> str:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        writer.write(request)
        try:
            return (await reader.read()).decode()
        finally:
            writer.close()

    async def get(self, path: str, method: str = "GET") -> str:
        head = f"{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"
        return await self.send(head.encode())

    def _make(self) -> Callable[[Message, Receive, Send], Awaitable[None]]:
        self.made += 1
        return self._page

    async def _page(self, scope: Message, receive: Receive, send: Send) -> None:
        await self.answer(scope, receive, send)

    async def _show(self, scope: Message, receive: Receive, send: Send) -> None:
        request = await receive()
        shown = f"{scope['method']} {scope['path']} {scope['query_string']} {request['body']}"
        length = (b"content-length", str(len(shown)).encode())
        await send({**OK, "headers": [*OK["headers"], length]})
        await send({"type": "http.response.body", "body": shown.encode()})


@pytest.fixture
async def pages() -> AsyncIterator[Pages]:
    pages = Pages()
    pages.port = await pages.server.start("127.0.0.1", 0)
    yield pages
    await pages.server.stop()


async def test_application_gets_the_path_decoded_and_the_query_as_it_is(pages: Pages) -> None:
    answer = await pages.get("/topics/a%20b?from=1%2B")

    assert (status(answer), body(answer)) == (200, "GET /topics/a b b'from=1%2B' b''")


async def test_headers_of_the_application_are_sent(pages: Pages) -> None:
    assert "x-page: yes\r\n" in await pages.get("/")


async def test_form_is_whole_before_the_application_begins(pages: Pages) -> None:
    head = b"POST /topics HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 7\r\n\r\n"

    assert body(await pages.send(head + b"name=ab")).endswith("b'name=ab'")


async def test_form_that_is_too_large_is_refused(pages: Pages) -> None:
    size = HTTP_BODY_BYTES_MAX + 1
    head = f"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: {size}\r\n\r\n".encode()

    assert status(await pages.send(head + bytes(size))) == 413


async def test_client_that_waits_for_permission_to_send_a_body_gets_it(pages: Pages) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", pages.port)
    writer.write(
        b"POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nConnection: close\r\n"
        b"Content-Length: 2\r\n\r\n"
    )
    assert (await reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 100")

    writer.write(b"ok")
    assert (await reader.read()).endswith(b"b'ok'")
    writer.close()


def test_reset_just_before_permission_to_send_a_body_is_no_failure():
    async def reset_while_waiting():
        with socket.create_server(("127.0.0.1", 0)) as listening:
            client = socket.create_connection(listening.getsockname())
            reader, writer = await asyncio.open_connection(sock=listening.accept()[0])
        address = client.getsockname()
        connection = Connection(reader, writer, Client.of(address, address, None))
        client.sendall(
            b"POST / HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"
        )
        await connection.read_request(10)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        client.close()
        with pytest.raises(ConnectionResetError):
            await writer.wait_closed()

        # A write to the closed transport would raise RuntimeError, which nothing expects.
        with pytest.raises(ConnectionResetError):
            await connection.read_body()

    uvloop.run(reset_while_waiting())


async def test_head_gets_no_body(pages: Pages) -> None:
    answer = await pages.get("/", "HEAD")

    assert (status(answer), body(answer)) == (200, "")


async def test_page_that_fails_answers_500(pages: Pages) -> None:
    async def fail(scope: Message, receive: Receive, send: Send) -> None:
        raise ValueError("a mistake")

    pages.answer = fail

    answer = await pages.get("/")
    assert status(answer) == 500
    assert "a mistake" not in answer


async def test_application_learns_that_its_reader_has_gone(pages: Pages) -> None:
    gone = asyncio.Event()

    async def follow(scope: Message, receive: Receive, send: Send) -> None:
        await receive()
        await send(OK)
        await send({"type": "http.response.body", "body": b"first", "more_body": True})
        assert (await receive())["type"] == "http.disconnect"
        gone.set()

    pages.answer = follow
    reader, writer = await asyncio.open_connection("127.0.0.1", pages.port)
    writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
    await reader.readuntil(b"first")
    writer.close()

    async with asyncio.timeout(10):
        await gone.wait()


async def test_application_is_made_for_the_first_page_and_not_for_figures(pages: Pages) -> None:
    await pages.get("/metrics")
    assert pages.made == 0

    await pages.get("/")
    await pages.get("/")
    assert pages.made == 1
