"""Serves one HTTP request with an ASGI application, such as the console or an API.

The console gets its small body whole. An API reads the body itself, after it has authenticated the
client; only then is a client that sent ``Expect: 100-continue`` told to proceed. A response can
stream for as long as its client stays connected and reads.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import h11

from ottla.http.connection import Connection
from ottla.http.errors import HttpRequestError
from ottla.runtime.logging import Event, Severity, emit
from ottla.runtime.scheduler import Work, scheduled

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

PAGE_FAILED = Event("http.page_failed", Severity.ERROR)

CONNECTION: Final = "ottla.connection"
"""The extension of the scope that has the ``client``, ``abort`` and ``logged_in``."""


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

    def __init__(self, connection: Connection, request: h11.Request, body: bytes | None) -> None:
        """``body`` is the whole body of ``request``; ``None``: it has not been read."""
        self._connection = connection
        self._request = request
        self._body = body
        self._has_more_body = True

    async def run(self, load: Callable[[], Application]) -> bool:
        """Let the application respond; return false after a failure, which is logged."""
        responding = asyncio.ensure_future(self._respond(load))
        try:
            await asyncio.wait((responding,))
        finally:
            if responding.cancel():
                await asyncio.wait((responding,))
            error = None if responding.cancelled() else responding.exception()
        if error is None or isinstance(error, ConnectionError | TimeoutError | ssl.SSLError):
            return True  # a client that disconnects is not a failure
        target = self._request.target.partition(b"?")[0].decode("ascii")
        emit(PAGE_FAILED, path=target, error=error)
        return False

    async def _respond(self, load: Callable[[], Application]) -> None:
        await load()(self._scope(), self._receive, self._send)

    def _scope(self) -> Message:
        path, _, query = self._request.target.partition(b"?")
        client = self._connection.client
        extensions: Message = {
            CONNECTION: {
                "client": client,
                "abort": self._connection.abort,
                "logged_in": self._connection.logged_in,
            }
        }
        if client.is_encrypted:
            chain = [] if client.certificate is None else [client.certificate]
            extensions["tls"] = {"client_cert_chain": chain}
        return {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": self._request.http_version.decode("ascii"),
            "method": self._request.method.decode("ascii"),
            "scheme": "https" if client.is_encrypted else "http",
            "path": unquote_to_bytes(path).decode("utf-8", "replace"),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": list(self._request.headers),
            "client": client.remote,
            "server": client.local,
            "extensions": extensions,
        }

    async def _receive(self) -> Message:
        if not self._has_more_body:
            await self._connection.wait_disconnected()
            return {"type": "http.disconnect"}
        if self._body is not None:
            body, self._body, self._has_more_body = self._body, None, False
        else:
            try:
                body, self._has_more_body = await self._connection.read_body()
            except h11.RemoteProtocolError as error:
                raise HttpRequestError(400, f"malformed HTTP request: {error}") from None
        return {"type": "http.request", "body": body, "more_body": self._has_more_body}

    async def _send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._connection.start_response(message["status"], message["headers"])
            return
        body = message.get("body", b"")
        await self._connection.write_body(body, is_last=not message.get("more_body", False))
