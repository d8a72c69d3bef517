"""Serves one HTTP request with an ASGI application, such as the console.

The application gets its small body whole. A response can stream for as long as its client stays
connected and reads.
"""

import asyncio
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any
from urllib.parse import unquote_to_bytes

from ottla.broker.http.port.connection import Connection
from ottla.broker.http.port.parsing import Head
from ottla.common.runtime.logging import Event, Severity
from ottla.common.runtime.scheduler import Work, scheduled

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

PAGE_FAILED = Event("http.page_failed", Severity.ERROR)


def created_in_thread(create: Callable[[], Application]) -> Application:
    """Return an application that is created for its first request, without blocking the loop.

    Its requests are bulk work.
    """
    lock = asyncio.Lock()
    created: Application | None = None

    async def serve(scope: Message, receive: Receive, send: Send) -> None:
        nonlocal created
        async with lock:
            if created is None:
                created = await asyncio.to_thread(create)
        await scheduled(created(scope, receive, send), Work.BULK)

    return serve


class Exchange:
    """A request and its response."""

    def __init__(self, connection: Connection, request: Head, body: bytes) -> None:
        self._connection = connection
        self._request = request
        self._body: bytes | None = body

    async def run(self, load: Callable[[], Application]) -> None:
        """Let the application respond."""
        await load()(self._scope(), self._receive, self._send)

    def _scope(self) -> Message:
        path, _, query = self._request.target.partition(b"?")
        client = self._connection.client
        extensions: Message = {}
        if client.is_encrypted:
            chain = [] if client.certificate is None else [client.certificate]
            extensions["tls"] = {"client_cert_chain": chain}
        return {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": self._request.version,
            "method": self._request.method.decode("ascii"),
            "scheme": "https" if client.is_encrypted else "http",
            "path": unquote_to_bytes(path).decode("utf-8", "replace"),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": self._request.headers,
            "client": client.remote,
            "server": client.local,
            "extensions": extensions,
        }

    async def _receive(self) -> Message:
        if self._body is None:
            await self._connection.wait_disconnected()
            return {"type": "http.disconnect"}
        body, self._body = self._body, None
        return {"type": "http.request", "body": body, "more_body": False}

    async def _send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = [
                (name.decode("latin-1"), value.decode("latin-1"))
                for name, value in message["headers"]
            ]
            self._connection.start_response(message["status"], headers)
            return
        body = message.get("body", b"")
        await self._connection.write_body(body, is_last=not message.get("more_body", False))
