"""The HTTP port: ``/metrics``, probes, APIs, and the console's pages.

* ``/metrics``: everything in :mod:`ottla.common.metrics.registry`, in Prometheus' text format.
* ``/metrics/targets``: the configured addresses, for Prometheus' HTTP service discovery.
* ``/healthz``: 200 while the broker does its work; 503 with the reason in one sentence when it
  cannot, e.g. after a log directory failed. A supervisor restarts what is unhealthy.
* ``/readyz``: 200 while clients should be sent here; 503 with the reason while the broker starts
  or stops, and while it reaches no majority of the voters. A load balancer waits for what is not
  ready.
* ``/syncedz``: like ``/readyz``, but after a start also 503 until the broker's replicas are in
  sync. A rolling restart waits for it, or for ``/syncedz?strict``, which considers all brokers.
* A path with the prefix of an API goes to that application, and all others go to the pages. Each
  application is created on its first request.

If the broker has a certificate, the port speaks both TLS and plaintext; the first byte of a
connection tells which. So probes never need TLS or a login, whatever the rest requires.

:mod:`ottla.broker.http.port.connection` limits the size and time of requests, and
:mod:`ottla.broker.http.port.capacity` their number. Until a connection has logged in, TLS and a
large or incomplete request need a place in :mod:`ottla.common.runtime.pending_logins`. A
misbehaving connection affects only itself.
"""

import asyncio
import json
import socket
import ssl
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack
from functools import cache, partial
from typing import Final, NamedTuple

from ottla.broker.http.port.asgi import PAGE_FAILED, Application, Exchange, created_in_thread
from ottla.broker.http.port.capacity import Connections, Pool
from ottla.broker.http.port.client import Client
from ottla.broker.http.port.connection import HTTP_REQUEST_TIMEOUT_S, Connection
from ottla.broker.http.port.errors import (
    JSON,
    LOGIN,
    HttpRequestError,
    body_of,
    headers_of,
    status_of,
)
from ottla.broker.http.port.negotiation import metrics_content_type
from ottla.broker.http.port.parsing import Head, MalformedRequestError
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.runtime.accepting import Acceptor, first_byte
from ottla.common.runtime.logging import emit
from ottla.common.runtime.pending_logins import Close, PendingLogins, task_closer
from ottla.common.runtime.scheduler import Work, scheduled, turn, work_for
from ottla.common.security.handshake import accept_tls
from ottla.common.security.plaintext import plaintext_rejection
from ottla.model.errors import AuthenticationError, BrokerNotAvailableError, OttlaError
from ottla.model.limits import KIB
from ottla.model.load import NOT_LOGGED_IN

HTTP_BODY_BYTES_MAX: Final = 1_500 * KIB
"""The largest request body for a page: a console form with a record of 1 MiB, the default
``max.message.bytes``.
"""

HTTP_REQUESTS_MAX: Final = 64
"""Concurrent requests for pages, and as many for ``/metrics``: enough for a few scrapers and
people. Each takes a descriptor that a log could use.
"""

HTTP_IDLE_CONNECTIONS_MIN: Final = 128
"""Room for probes and new connections while all other requests are at their limits."""

HTTP_API_IDLE_S: Final = 75.0
"""How long a connection may be idle after a request to an API. Load balancers keep theirs for 60 s,
and report an error to the client if the broker closes one first.
"""

Probe = Callable[[], str | None]
"""Why not, in one sentence; ``None`` if all is well. Must not wait."""

Admit = Callable[[Client, str], Awaitable[bool]]
"""Returns whether a client with this ``Authorization`` header sees all names in the metrics.

Raises :exc:`OttlaError` if it may not read them at all.
"""

Handler = Callable[[Connection, Head], Awaitable[None]]
"""An API. It reads the body itself, after it has authenticated the client."""

_TLS_HANDSHAKE: Final = b"\x16"
_CLOSING_MAX: Final = 16
"""Connections that have been replaced, and whose tasks have not ended yet."""

_BUFFERED_BYTES: Final = 16 * KIB
_TEXT: Final = "text/plain; charset=utf-8"
_METHODS: Final = (b"GET", b"HEAD")
_METRICS: Final = b"/metrics"
_TARGETS: Final = b"/metrics/targets"


class Response(NamedTuple):
    """What is sent back."""

    status: int
    body: bytes
    content_type: str = _TEXT
    headers: tuple[tuple[str, str], ...] = ()


def _sentence(status: int, text: str, *headers: tuple[str, str]) -> Response:
    return Response(status, f"{text}\n".encode(), headers=headers)


def _json(error: OttlaError) -> Response:
    return Response(status_of(error), body_of(error), JSON, tuple(headers_of(error)))


class HttpServer:
    """Serves one broker's HTTP port until stopped."""

    def __init__(
        self,
        *,
        metrics: BrokerMetrics,
        health: Probe,
        readiness: Probe,
        synced: Probe,
        strictly_synced: Probe | None = None,
        restriction: Probe = lambda: None,
        pages: Callable[[], Application] | None = None,
        apis: Mapping[bytes, Callable[[], Handler]] | None = None,
        api_requests_max: int = HTTP_REQUESTS_MAX,
        api_error: Callable[[OttlaError], Response] = _json,
        tls: Callable[[], ssl.SSLContext] | None = None,
        requires_tls: bool = False,
        admit_to_metrics: Admit | None = None,
        metrics_need_login: bool = False,
        metrics_targets: Sequence[str] = (),
    ) -> None:
        """``apis`` creates the application for each path prefix, and ``pages`` for all other paths.

        ``tls`` returns the newest context. With ``requires_tls`` only probes work without it.
        ``restriction`` is added to the response of a readiness probe that passes.
        """
        self._metrics = metrics
        self._pages = None if pages is None else cache(partial(created_in_thread, pages))
        self._apis = {prefix: cache(create) for prefix, create in (apis or {}).items()}
        self._probes = {b"/healthz": health, b"/readyz": readiness, b"/syncedz": synced}
        self._probes[b"/syncedz?strict"] = strictly_synced or synced
        self._restriction = restriction
        self._api_error = api_error
        self._tls = tls
        self._requires_tls = requires_tls
        self._admit_to_metrics = admit_to_metrics
        self._metrics_need_login = metrics_need_login
        self._targets = json.dumps([{"targets": metrics_targets}]).encode()
        self._page_requests = Pool(HTTP_REQUESTS_MAX)
        self._metrics_requests = Pool(HTTP_REQUESTS_MAX)
        self._api_requests = Pool(api_requests_max)
        connections_max = 2 * HTTP_REQUESTS_MAX + api_requests_max + HTTP_IDLE_CONNECTIONS_MIN
        self._connections = Connections(connections_max)
        self._logins = PendingLogins("HTTP")
        self._acceptor = Acceptor(self._serve, connections_max=connections_max + _CLOSING_MAX)

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port: ``port``, or a free one if that is 0.

        Raises :exc:`OSError` if the address cannot be had.
        """
        return await self._acceptor.start(host, port)

    async def stop(self) -> None:
        """Stop listening and drop every connection. Harmless if it was not started."""
        await self._acceptor.stop()

    async def _serve(self, accepted: socket.socket) -> None:
        close = task_closer()
        with self._connections.opened(close), ExitStack() as stack:
            stack.callback(self._logins.release, close)
            local, remote = accepted.getsockname(), accepted.getpeername()
            loop = asyncio.get_running_loop()
            reader = asyncio.StreamReader(_BUFFERED_BYTES)
            protocol = asyncio.StreamReaderProtocol(reader)
            start = await first_byte(accepted, timeout_s=HTTP_REQUEST_TIMEOUT_S)
            tls = self._tls if start == _TLS_HANDSHAKE else None
            if tls or (start and _has_sent_much(accepted)):
                await self._logins.wait(remote[0].removeprefix("::ffff:"), close)
            if tls:
                transport = await accept_tls(accepted, protocol, tls(), port="HTTP")
            else:
                transport, _ = await loop.connect_accepted_socket(lambda: protocol, accepted)
            writer = asyncio.StreamWriter(transport, protocol, reader, loop)
            try:
                client = Client.of(local, remote, transport.get_extra_info("ssl_object"))
                connection = Connection(reader, writer, client)
                await self._serve_all(connection)
                if self._may_keep(connection, close):
                    await connection.close()
            finally:
                transport.abort()

    async def _serve_all(self, connection: Connection) -> None:
        idle_s = HTTP_REQUEST_TIMEOUT_S
        work_for(NOT_LOGGED_IN, "", connection.client.remote[0])
        close = task_closer()
        may_keep = partial(self._may_keep, connection, close)
        try:
            while request := await scheduled(
                connection.read_request(idle_s, may_keep), Work.REQUEST
            ):
                path = request.path
                api = next((api for at, api in self._apis.items() if path.startswith(at)), None)
                if api is None:
                    await self._serve_other(connection, request, path)
                else:
                    await self._serve_api(connection, request, api)
                if not connection.start_next_request():
                    return
                if not (connection.client.is_encrypted or connection.has_begun_request):
                    self._logins.release(close)
                elif not may_keep():
                    return
                idle_s = HTTP_REQUEST_TIMEOUT_S if api is None else HTTP_API_IDLE_S
                if connection.has_begun_request:
                    await turn(Work.REQUEST)  # pipelined requests must not hold the event loop
        except MalformedRequestError as error:
            problem = f"Malformed HTTP request: {error.reason}."
            await _send(connection, _sentence(error.http_status, problem))
        except TimeoutError:
            if connection.has_begun_request:
                late = f"No complete request arrived within {HTTP_REQUEST_TIMEOUT_S:g} seconds."
                await _send(connection, _sentence(408, late))

    def _may_keep(self, connection: Connection, close: Close) -> bool:
        """Return whether a connection may wait for its client while it has buffers."""
        return connection.has_logged_in or self._logins.take(connection.client.remote[0], close)

    def _busy(self, pool: Pool) -> AbstractContextManager[None]:
        """Count a request in its pool, which then bounds its memory."""
        self._logins.release(close := task_closer())
        return self._connections.busy(close, pool)

    async def _serve_api(
        self, connection: Connection, request: Head, api: Callable[[], Handler]
    ) -> None:
        error: OttlaError
        if self._lacks_tls(connection.client):
            error = HttpRequestError(403, "this port requires TLS (http.tls.required); use https")
        elif self._api_requests.is_full:
            if request.header(b"last-event-id"):
                connection.abort()  # an EventSource reconnects after this, but not after a 503
            error = BrokerNotAvailableError(
                f"the broker has reached its limit of {self._api_requests.requests_max} concurrent "
                "HTTP requests; retry here or on another broker"
            )
        else:
            with self._busy(self._api_requests):
                if await _has_succeeded(request, _call(api, connection, request)):
                    return
            error = OttlaError("internal error in the broker; search its log for http.page_failed")
        await _send(connection, self._api_error(error))

    async def _serve_other(self, connection: Connection, request: Head, path: bytes) -> None:
        is_scrape = path in {_METRICS, _TARGETS}
        pool = self._metrics_requests if is_scrape else self._page_requests
        if (probe := self._probes.get(request.target) or self._probes.get(path)) is not None:
            await _read_body(connection, body_max=0)
            reason = probe()
            restriction = None if path == b"/healthz" else self._restriction()
            passed = "ok" if restriction is None else f"ok, but {restriction}"
            result = _sentence(200, passed) if reason is None else _sentence(503, reason)
            response = _wrong_method(request) or result
        elif self._lacks_tls(connection.client):
            response = _sentence(
                403, "This is served over TLS only (http.tls.required); use https."
            )
        elif pool.is_full:
            response = _sentence(
                503,
                f"The limit of {pool.requests_max} concurrent requests is reached; retry later.",
            )
        elif is_scrape:
            await _read_body(connection, body_max=0)
            with self._busy(pool):
                await _send(connection, await self._scrape_in_turns(request, connection.client))
            return
        elif self._pages is None:
            response = _sentence(
                404, "Not found. This port serves /metrics, /healthz, /readyz and /syncedz."
            )
        else:
            with self._busy(pool):
                body = await _read_body(connection, body_max=HTTP_BODY_BYTES_MAX)
                if await _has_succeeded(
                    request, Exchange(connection, request, body).run(self._pages)
                ):
                    return
            response = _sentence(500, "This page failed; the broker's log says why.")
        await _send(connection, response)

    async def _scrape_in_turns(self, request: Head, client: Client) -> Response:
        if (refusal := _wrong_method(request)) is not None:
            return refusal
        return await scheduled(self._scrape(request, client), Work.BULK)

    async def _scrape(self, request: Head, client: Client) -> Response:
        if self._metrics_need_login and not client.is_private:
            return _sentence(
                403, f"/metrics needs a login, but {plaintext_rejection(has_tls=False)}."
            )
        admit, authorization = self._admit_to_metrics, request.header(b"authorization")
        try:
            with_names = admit is not None and await admit(client, authorization)
        except OttlaError as error:
            return _rejected_login(error)
        if request.path == _TARGETS:
            return Response(200, self._targets, "application/json")
        self._metrics.is_ready.set(self._probes[b"/readyz"]() is None)
        page = await self._metrics.render(with_names=with_names)
        content_type = metrics_content_type(request.header(b"accept"))
        return Response(200, page, content_type, (("Vary", "Accept"),))

    def _lacks_tls(self, client: Client) -> bool:
        return self._requires_tls and not client.is_encrypted


def _rejected_login(error: OttlaError) -> Response:
    if error.retriable:
        return _sentence(503, str(error))
    is_unknown = isinstance(error, AuthenticationError)
    return _sentence(401, str(error), LOGIN) if is_unknown else _sentence(403, str(error))


def _has_sent_much(accepted: socket.socket) -> bool:
    """Whether its first read would be large; that stays in memory until the client's turn."""
    return len(accepted.recv(_BUFFERED_BYTES + 1, socket.MSG_PEEK)) > _BUFFERED_BYTES


async def _call(api: Callable[[], Handler], connection: Connection, request: Head) -> None:
    await api()(connection, request)


async def _has_succeeded(request: Head, responding: Coroutine[object, object, None]) -> bool:
    """Respond in a task, so that no login outlasts its request. A failure is logged."""
    task, serving = asyncio.create_task(responding), asyncio.current_task()
    assert serving is not None
    try:
        await task
    except ConnectionError, TimeoutError, ssl.SSLError, asyncio.CancelledError:
        pass  # a client that disconnects is not a failure
    except Exception as error:  # noqa: BLE001 -- a bug in one request must not stop the broker
        emit(PAGE_FAILED, path=request.path.decode("ascii"), error=error)
        return False
    finally:
        del task  # It has the error, whose traceback has this frame: a cycle.
        if serving.cancelling():
            raise asyncio.CancelledError
    return True


def _wrong_method(request: Head) -> Response | None:
    if request.method in _METHODS:
        return None
    return _sentence(405, "Only GET and HEAD are allowed.", ("Allow", "GET, HEAD"))


async def _read_body(connection: Connection, *, body_max: int) -> bytes:
    body, has_more = bytearray(), True
    async with asyncio.timeout(HTTP_REQUEST_TIMEOUT_S):
        while has_more:
            data, has_more = await connection.read_body()
            body += data
            if len(body) > body_max:
                what = f"more than {body_max} bytes" if body_max else "a body"
                raise MalformedRequestError(f"the request unexpectedly has {what}", 413)
    return bytes(body)


async def _send(connection: Connection, response: Response) -> None:
    """Write a whole response, unless one has been started."""
    if not connection.can_respond:
        return
    headers = (
        ("Content-Type", response.content_type),
        ("Content-Length", str(len(response.body))),
        ("Cache-Control", "no-store"),
        *response.headers,
    )
    connection.start_response(response.status, headers)
    await connection.write_body(response.body, is_last=True)
