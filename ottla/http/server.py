"""The HTTP port: ``/metrics``, ``/healthz`` and ``/readyz``, and the pages of an application.

* ``/metrics``: everything in :mod:`ottla.metrics.registry`, in Prometheus' text format.
* ``/healthz``: 200 while the broker does its work; 503 with the reason in one sentence when it
  cannot, e.g. after a log directory failed. A supervisor restarts what is unhealthy.
* ``/readyz``: 200 while clients should be sent here; 503 with the reason while the broker starts
  or stops, and while it reaches no majority of the voters. A load balancer waits for what is not
  ready.
* All other paths go to the application, which is created on its first request.

If the broker has a certificate, the port speaks both TLS and plaintext; the first byte of a
connection tells which. So probes never need TLS or a login, whatever the rest requires.

h11 parses and writes the protocol. This module moves its bytes and enforces the limits: request
size, number of connections, and the time to send a request and to read a response. A misbehaving
connection affects only itself.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

import h11

from ottla.http.asgi import Application, Exchange
from ottla.http.client import Client
from ottla.http.negotiation import metrics_content_type
from ottla.metrics.registry import BrokerMetrics
from ottla.model.errors import AuthenticationError, OttlaError
from ottla.model.limits import HTTP_RESPONSE_TIMEOUT_S, KIB
from ottla.runtime.accepting import Acceptor, first_byte
from ottla.security.handshake import accept_tls

HTTP_REQUEST_BYTES_MAX: Final = 16 * KIB
"""The limit of an HTTP request line plus headers. Browsers and proxies send less than half of it.
"""

HTTP_BODY_BYTES_MAX: Final = 1_500 * KIB
"""The largest HTTP request body: a console form with a record of 1 MiB, the default
``max.message.bytes``.
"""

HTTP_CONNECTIONS_MAX: Final = 64
"""Open HTTP connections: enough for a few scrapers, probes and people. Each takes a descriptor that
a log could use.
"""

HTTP_REQUEST_TIMEOUT_S: Final = 15.0
"""The time from one HTTP request on a connection to the end of the next one's headers. Scrapers
with a longer interval reconnect.
"""

HTTP_LINGER_S: Final = 1.0
"""How long the connection stays open after a bad HTTP request, so that the client can read the
error.
"""

HTTP_LINGER_READS_MAX: Final = 64
"""Reads of up to 4 KiB that are discarded while a connection lingers after a bad HTTP request."""

Probe = Callable[[], str | None]
"""Why not, in one sentence; ``None`` if all is well. Must not wait."""

Admit = Callable[[Client, str], Awaitable[None]]
"""Raises :exc:`OttlaError` unless a client with this ``Authorization`` header may read."""

LOGIN: Final = ("WWW-Authenticate", 'Basic realm="Ottla", charset="UTF-8"')

_TLS_HANDSHAKE: Final = b"\x16"
_ACCEPTED_MAX: Final = 4 * HTTP_CONNECTIONS_MAX
"""Connections beyond the limit are told so; beyond this, they are closed at once."""

_TEXT: Final = "text/plain; charset=utf-8"
_METHODS: Final = (b"GET", b"HEAD")
_READ_BYTES: Final = 4_096


class Response(NamedTuple):
    """What is sent back."""

    status: int
    body: bytes
    content_type: str = _TEXT
    headers: tuple[tuple[str, str], ...] = ()


def _sentence(status: int, text: str, *headers: tuple[str, str]) -> Response:
    return Response(status, f"{text}\n".encode(), headers=headers)


class HttpServer:
    """Serves one broker's figures and probes until stopped."""

    def __init__(
        self,
        *,
        metrics: BrokerMetrics,
        health: Probe,
        readiness: Probe,
        pages: Callable[[], Application] | None = None,
        tls: Callable[[], ssl.SSLContext] | None = None,
        requires_tls: bool = False,
        admit_to_metrics: Admit | None = None,
    ) -> None:
        """``pages`` makes what answers all other paths; ``None``: they are not found.

        ``tls`` returns the newest context. With ``requires_tls`` only probes work without it.
        """
        self._metrics = metrics
        self._make_pages = pages
        self._pages: Application | None = None
        self._probes = {b"/healthz": health, b"/readyz": readiness}
        self._tls = tls
        self._requires_tls = requires_tls
        self._admit_to_metrics = admit_to_metrics
        self._acceptor = Acceptor(self._serve, connections_max=_ACCEPTED_MAX)

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: ``port``, or a free one if that is 0.

        Raises :exc:`OSError` if the address cannot be had.
        """
        return await self._acceptor.start(host, port)

    async def stop(self) -> None:
        """Stop listening and drop every connection. Harmless if it was not started."""
        await self._acceptor.stop()

    async def _respond(self, request: h11.Request, client: Client) -> Response:
        """Decide what to answer. Waits only for ``/metrics``, which is put together in a thread."""
        method, target = request.method, request.target
        path = target.partition(b"?")[0]
        probe = self._probes.get(path)
        if probe is None and self._lacks_tls(client):
            return _sentence(403, "This is served over TLS only (http.tls.required); use https.")
        if probe is None and path != b"/metrics":
            return _sentence(
                404, "Not found. This port serves only /metrics, /healthz and /readyz."
            )
        if method not in _METHODS:
            return _sentence(405, "Only GET and HEAD are allowed.", ("Allow", "GET, HEAD"))
        if probe is not None:
            reason = probe()
            return _sentence(200, "ok") if reason is None else _sentence(503, reason)
        if (refusal := await self._refusal_of_metrics(request, client)) is not None:
            return refusal
        self._metrics.is_ready.set(self._probes[b"/readyz"]() is None)
        await self._metrics.sample()
        page = await asyncio.to_thread(self._metrics.render)
        content_type = metrics_content_type(_header(request, b"accept"))
        return Response(200, page, content_type, (("Vary", "Accept"),))

    def _lacks_tls(self, client: Client) -> bool:
        return self._requires_tls and not client.is_encrypted

    async def _refusal_of_metrics(self, request: h11.Request, client: Client) -> Response | None:
        if self._admit_to_metrics is None:
            return None
        if not client.is_private:
            return _sentence(
                403,
                "/metrics needs a login, which would be sent in plaintext; use https, for which "
                "the broker needs ssl.certificate.location.",
            )
        try:
            await self._admit_to_metrics(client, _header(request, b"authorization"))
        except OttlaError as error:
            if error.retriable:
                return _sentence(503, str(error))
            is_unknown = isinstance(error, AuthenticationError)
            return _sentence(401, str(error), LOGIN) if is_unknown else _sentence(403, str(error))
        return None

    async def _serve(self, accepted: socket.socket) -> None:
        is_excess = self._acceptor.connection_count > HTTP_CONNECTIONS_MAX
        local, remote = accepted.getsockname(), accepted.getpeername()
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(HTTP_REQUEST_BYTES_MAX)
        protocol = asyncio.StreamReaderProtocol(reader)
        timeout_s = HTTP_LINGER_S if is_excess else HTTP_REQUEST_TIMEOUT_S
        if self._tls and await first_byte(accepted, timeout_s=timeout_s) == _TLS_HANDSHAKE:
            transport = await accept_tls(accepted, protocol, self._tls(), port="HTTP")
        else:
            transport, _ = await loop.connect_accepted_socket(lambda: protocol, accepted)
        writer = asyncio.StreamWriter(transport, protocol, reader, loop)
        try:
            client = Client.of(local, remote, transport.get_extra_info("ssl_object"))
            await self._serve_all(reader, writer, client, is_excess=is_excess)
            writer.close()
            async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
                await writer.wait_closed()
        finally:
            transport.abort()

    async def _serve_all(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        client: Client,
        *,
        is_excess: bool,
    ) -> None:
        connection = h11.Connection(h11.SERVER, max_incomplete_event_size=HTTP_REQUEST_BYTES_MAX)
        if is_excess:
            full = f"The limit of {HTTP_CONNECTIONS_MAX} open connections is reached; retry later."
            await _send(connection, writer, _sentence(503, full), with_body=True)
        else:
            while await self._serve_one(connection, reader, writer, client):
                connection.start_next_cycle()
        await _linger(reader, writer)

    async def _serve_one(
        self,
        connection: h11.Connection,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        client: Client,
    ) -> bool:
        """Answer one request; return whether the connection can take another."""
        request: h11.Request | None = None
        body = b""
        body_max = 0 if self._make_pages is None else HTTP_BODY_BYTES_MAX
        try:
            async with asyncio.timeout(HTTP_REQUEST_TIMEOUT_S):
                request, body = await _receive(connection, reader, writer, body_max=body_max)
        except h11.RemoteProtocolError as error:
            response = _sentence(error.error_status_hint, f"Malformed HTTP request: {error}.")
        except TimeoutError:
            if not connection.trailing_data[0]:
                return False  # nothing was begun: no question, no answer
            response = _sentence(
                408, f"No complete request arrived within {HTTP_REQUEST_TIMEOUT_S:g} seconds."
            )
        else:
            if request is None:
                return False
            if not self._lacks_tls(client) and (pages := self._pages_for(request.target)):
                exchange = Exchange(
                    connection, reader, writer, client=client, request=request, body=body
                )
                await exchange.run(pages)
                return _can_go_on(connection)
            response = await self._respond(request, client)
        with_body = request is None or request.method != b"HEAD"
        await _send(connection, writer, response, with_body=with_body)
        return _can_go_on(connection)

    def _pages_for(self, target: bytes) -> Application | None:
        path = target.partition(b"?")[0]
        if self._make_pages is None or path in self._probes or path == b"/metrics":
            return None
        if self._pages is None:
            self._pages = self._make_pages()
        return self._pages


def _header(request: h11.Request, name: bytes) -> str:
    return b",".join(value for key, value in request.headers if key == name).decode("latin-1")


def _can_go_on(connection: h11.Connection) -> bool:
    return connection.our_state is h11.DONE and connection.their_state is h11.DONE


async def _receive(
    connection: h11.Connection,
    reader: asyncio.StreamReader,
    writer: asyncio.StreamWriter,
    *,
    body_max: int,
) -> tuple[h11.Request | None, bytes]:
    """Read one request and its body; ``None`` at the end of the connection.

    Raises :exc:`h11.RemoteProtocolError` for anything that is not such a request.
    """
    request: h11.Request | None = None
    body = bytearray()
    while True:
        event = connection.next_event()
        if event is h11.NEED_DATA:
            if (
                connection.they_are_waiting_for_100_continue
                and body_max
                and not writer.is_closing()
            ):
                go_on = h11.InformationalResponse(status_code=100, headers=[])
                writer.write(connection.send(go_on) or b"")
            connection.receive_data(await reader.read(_READ_BYTES))
        elif isinstance(event, h11.Request):
            request = event
        elif isinstance(event, h11.EndOfMessage):
            return request, bytes(body)
        elif isinstance(event, h11.Data):
            body += event.data
            if len(body) > body_max:
                what = f"more than {body_max} bytes" if body_max else "a body"
                raise h11.RemoteProtocolError(f"the request unexpectedly has {what}", 413)
        else:
            assert isinstance(event, h11.ConnectionClosed), event
            return None, b""


async def _send(
    connection: h11.Connection, writer: asyncio.StreamWriter, response: Response, *, with_body: bool
) -> None:
    """Write a whole response and wait, within bounds, until the reader has taken it."""
    if writer.is_closing():
        # uvloop's write would raise RuntimeError.
        raise ConnectionResetError("the client has disconnected")
    if connection.our_state not in {h11.IDLE, h11.SEND_RESPONSE}:
        return
    head = h11.Response(
        status_code=response.status,
        headers=[
            ("Content-Type", response.content_type),
            ("Content-Length", str(len(response.body))),
            ("Cache-Control", "no-store"),
            *response.headers,
        ],
    )
    pieces = [connection.send(head)]
    if with_body:
        pieces.append(connection.send(h11.Data(data=response.body)))
    pieces.append(connection.send(h11.EndOfMessage()))
    writer.write(b"".join(piece for piece in pieces if piece))
    async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
        await writer.drain()


async def _linger(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Let the peer read the last answer before the connection goes.

    Closing with bytes unread makes TCP reset the connection, which throws the answer away.
    """
    if not writer.can_write_eof():
        return  # closing a TLS connection waits for the peer anyway
    if not writer.is_closing():
        writer.write_eof()
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(HTTP_LINGER_S):
            for _ in range(HTTP_LINGER_READS_MAX):
                if not await reader.read(_READ_BYTES):
                    return
