"""Serves one HTTP request with an ASGI application, such as the console.

The request body is small, and is read completely before the application runs. The response is sent
in chunks, each with its own write timeout, so that a page can stream updates for as long as its
client stays connected.
"""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any, Final
from urllib.parse import unquote_to_bytes

import h11

from ottla.http.client import Client
from ottla.model.limits import HTTP_RESPONSE_TIMEOUT_S
from ottla.runtime.logging import Event, Severity, emit

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]

PAGE_FAILED = Event("http.page_failed", Severity.ERROR)

_READ_BYTES: Final = 4_096
_APOLOGY: Final = b"This page failed; the broker's log says why.\n"


class Exchange:
    """A request and its answer."""

    def __init__(
        self,
        connection: h11.Connection,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        client: Client,
        request: h11.Request,
        body: bytes,
    ) -> None:
        """``body`` is the whole body of ``request``."""
        self._connection = connection
        self._reader = reader
        self._writer = writer
        self._client = client
        self._request = request
        self._body: bytes | None = body

    async def run(self, application: Application) -> None:
        """Have ``application`` answer. What fails in it is logged, and costs this request only."""
        answering = asyncio.ensure_future(application(self._scope(), self._receive, self._send))
        try:
            await asyncio.wait((answering,))
        finally:
            answering.cancel()
        error = None if answering.cancelled() else answering.exception()
        if error is None or isinstance(error, ConnectionError | TimeoutError | ssl.SSLError):
            return  # a reader that went away is no failure
        target = self._request.target.partition(b"?")[0].decode("ascii")
        emit(PAGE_FAILED, path=target, error=error)
        if self._connection.our_state is h11.SEND_RESPONSE:
            start = {"type": "http.response.start", "status": 500, "headers": []}
            await self._send(start)
            await self._send({"type": "http.response.body", "body": _APOLOGY})

    def _scope(self) -> Message:
        path, _, query = self._request.target.partition(b"?")
        client = self._client
        chain = [] if client.certificate is None else [client.certificate]
        return {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": self._request.http_version.decode("ascii"),
            "method": self._request.method.decode("ascii"),
            "scheme": "https" if self._client.is_encrypted else "http",
            "path": unquote_to_bytes(path).decode("utf-8", "replace"),
            "raw_path": path,
            "query_string": query,
            "root_path": "",
            "headers": list(self._request.headers),
            "client": client.remote,
            "server": client.local,
            "extensions": {"tls": {"client_cert_chain": chain}} if client.is_encrypted else {},
        }

    async def _receive(self) -> Message:
        body, self._body = self._body, None
        if body is not None:
            return {"type": "http.request", "body": body, "more_body": False}
        while data := await self._reader.read(_READ_BYTES):
            self._connection.receive_data(data)  # the next request, for later
        self._connection.receive_data(b"")
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._write(h11.Response(status_code=message["status"], headers=message["headers"]))
            return
        body = message.get("body", b"")
        if body and self._request.method != b"HEAD":
            self._write(h11.Data(data=body))
        if not message.get("more_body", False):
            self._write(h11.EndOfMessage())
        async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
            await self._writer.drain()

    def _write(self, event: h11.Response | h11.Data | h11.EndOfMessage) -> None:
        if self._writer.is_closing():
            raise ConnectionResetError("the client has disconnected")
        if data := self._connection.send(event):
            self._writer.write(data)
