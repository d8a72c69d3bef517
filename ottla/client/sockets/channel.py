"""The part of ``grpc.aio``'s channels and calls that the clients use, on an ordinary socket.

As with grpcio, a channel connects at its first call, and again at the first call after a failure.
It tries all addresses of a host, and keeps the first at which a server speaks HTTP/2. If only a
proxy responds there, the next connection tries that address last. A call waits for its turn if the
peer limits streams, and moves to the next connection if it was not processed. Each new connection
gets the current TLS files. A connection to another cluster takes no more calls, so that the host
name is resolved again. A call that fails raises :exc:`~ottla.client.rpc.StatusError`.
"""

import asyncio
import base64
import math
import ssl
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final, Self

from google.protobuf.message import DecodeError

from ottla.client.addresses import Address
from ottla.client.authorization import Authorization
from ottla.client.identity import ClusterIdentity
from ottla.client.rpc import PING_INTERVAL_MS, Status, StatusError
from ottla.client.settings import ConnectionSettings
from ottla.client.sockets.dialing import routes_to
from ottla.client.sockets.http2 import Connection, Stream
from ottla.client.tls_files import TlsFiles

Serializer = Callable[[Any], bytes]
Deserializer = Callable[[bytes], Any]
Report = Callable[[StatusError | None], None]
"""Takes a call's error, or ``None`` for its first response. Raises if another cluster sent it."""
Open = Callable[[Stream, float | None], Awaitable[tuple[Connection, Report]]]
"""Starts a call with a deadline, and returns its connection. Raises :exc:`StatusError`."""

_NEXT_ROUTE_S: Final = 0.25
"""The head start of one address of a host before the next, as in grpcio and RFC 8305."""

_TIMEOUT_VALUE_MAX: Final = 10**8 - 1
"""The header ``grpc-timeout`` has eight digits and a unit."""


class SocketChannel:
    """Calls to one address. It belongs to the running event loop."""

    def __init__(
        self,
        address: Address,
        *,
        tls: TlsFiles[ssl.SSLContext] | None,
        proxy_url: str | None,
        connect_timeout_ms: int,
        user_agent: str,
        client_id: str | None,
        authorization: Authorization | None,
        identity: ClusterIdentity | None = None,
        on_unreachable: Callable[[Address], None] = lambda _: None,
    ) -> None:
        """Without an ``identity``, any cluster is right."""
        self._address = address
        self._tls = tls
        self._identity = identity or ClusterIdentity(ConnectionSettings())
        self._proxy_url = proxy_url
        self._connect_timeout_ms = connect_timeout_ms
        self._on_unreachable = on_unreachable
        self._authorization = authorization
        self._connections: list[Connection] = []
        """All but the last only finish their calls."""
        self._connecting: asyncio.Task[Connection | str] | None = None
        self._ping_interval_ms = PING_INTERVAL_MS
        self._last_route = ""
        """Of the last connection."""
        self._is_closed = False
        self._headers = [
            (":method", "POST"),
            (":scheme", "https" if tls else "http"),
            (":authority", str(address)),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
            ("user-agent", user_agent),
        ]
        if client_id is not None:
            self._headers.append(("client-id-bin", base64.b64encode(client_id.encode()).decode()))

    def unary_unary(
        self,
        path: str,
        request_serializer: Serializer = bytes,
        response_deserializer: Deserializer = bytes,
        **_: object,
    ) -> Callable[..., Any]:
        """Return a coroutine function that sends one request, and returns the response."""
        open_call = partial(self._open, path)

        async def invoke(request: object, *, timeout: float | None = None) -> object:  # noqa: ASYNC109
            call = Call(open_call, request_serializer, response_deserializer, request, timeout)
            return await call.only_response()

        return invoke

    def unary_stream(
        self,
        path: str,
        request_serializer: Serializer,
        response_deserializer: Deserializer,
        **_: object,
    ) -> Callable[..., Call]:
        """Return a function that starts a call with its only request."""
        return partial(Call, partial(self._open, path), request_serializer, response_deserializer)

    def stream_stream(
        self,
        path: str,
        request_serializer: Serializer,
        response_deserializer: Deserializer,
        **_: object,
    ) -> Callable[..., Call]:
        """Return a function that starts a call whose requests are written later."""

        def start(request_iterator: None = None) -> Call:
            assert request_iterator is None
            return Call(partial(self._open, path), request_serializer, response_deserializer)

        return start

    async def close(self, _grace: None = None) -> None:
        """End all calls, and disconnect."""
        self._is_closed = True
        if self._connecting is not None:
            self._connecting.cancel()
            await asyncio.wait([self._connecting])
        for connection in self._connections:
            connection.close()
        await asyncio.gather(*(each.task for each in self._connections), return_exceptions=True)

    async def _open(
        self, path: str, stream: Stream, deadline_s: float | None
    ) -> tuple[Connection, Report]:
        """See ``Open``."""
        headers = [(":path", path), *self._headers]
        if self._authorization is not None and not self._is_closed:
            headers.append(("authorization", await self._authorization.current_header()))
        connection = await self._with_room()
        headers += self._identity.headers
        if deadline_s is not None:
            headers.append(_timeout_header(deadline_s - asyncio.get_running_loop().time()))
        connection.open(stream, headers)
        return connection, partial(self._reached, connection, self._identity.cluster_id)

    def _reached(self, connection: Connection, meant: str, error: StatusError | None) -> None:
        """See ``Report``."""
        if error is None:
            self._identity.responded(self._address, meant)
        elif rejection := self._identity.rejection(self._address, error):
            connection.stop_taking_calls()
            raise rejection

    async def _with_room(self) -> Connection:
        while not await (connection := await self._connection()).wait_for_room():
            if not connection.was_used:  # so the next one would hardly do better
                raise StatusError(
                    Status.UNAVAILABLE, connection.failure or "the broker is stopping"
                )
        return connection

    async def _connection(self) -> Connection:
        """Concurrent calls share one attempt to connect."""
        if not self._is_closed and not (self._connections and self._connections[-1].takes_calls):
            if self._connecting is None or self._connecting.done():
                self._connecting = asyncio.create_task(self._connect())
            await asyncio.wait([connecting := self._connecting])
            if not self._is_closed:
                if isinstance(outcome := connecting.result(), str):
                    reason = self._tls.explained(outcome) if self._tls else outcome
                    raise StatusError(Status.UNAVAILABLE, f"failed to connect: {reason}")
                return outcome
        if self._is_closed:
            raise StatusError(Status.CANCELLED, "the client was stopped")
        return self._connections[-1]

    async def _connect(self) -> Connection | str:
        """Return a new connection, or why there is none."""
        attempts: dict[Connection, str] = {}
        winner, failure = None, ""
        silence = f"no response within {self._connect_timeout_ms} ms"
        try:
            async with asyncio.timeout(self._connect_timeout_ms / 1000):
                winner = await self._race(attempts)
        except OSError as error:
            failure = str(error) or silence
        finally:
            losers = [each for each in attempts if each is not winner]
            for each in losers:
                each.close(silence)
            draining = [each for each in (*losers, *self._connections) if not each.task.done()]
            self._connections = [*draining, winner] if winner else draining
        if winner is not None:
            self._last_route = attempts[winner]
            return winner
        self._on_unreachable(self._address)
        if len(attempts) == 1:
            return losers[0].failure
        return "; ".join(f"{route}: {each.failure}" for each, route in attempts.items()) or failure

    async def _race(self, attempts: dict[Connection, str]) -> Connection | None:
        """Return the first connection that is established. A slow attempt stays in the race."""
        for each in self._connections:
            self._ping_interval_ms = max(self._ping_interval_ms, each.ping_interval_ms)
        untried = await routes_to(self._address, self._proxy_url)
        names, has_other_routes = [*map(str, untried)], len(untried) > 1
        if self._last_route in names and self._connections and self._connections[-1].is_dead_end:
            first = names.index(self._last_route) + 1
            untried = untried[first:] + untried[:first]
        tls = None if self._tls is None else self._tls.current()
        pending: set[asyncio.Future[None]] = set()
        while untried or pending:
            if untried:
                route = untried.pop(0)
                attempt = Connection(route.dial, tls, self._address.host, self._ping_interval_ms)
                attempt.has_other_routes = has_other_routes
                attempts[attempt] = str(route)
                pending.add(attempt.attempted)
            _, pending = await asyncio.wait(
                pending,
                timeout=_NEXT_ROUTE_S if untried else None,
                return_when=asyncio.FIRST_COMPLETED,
            )
            established = [each for each in attempts if each.is_established]
            for each in established:
                if each.takes_calls or not (untried or pending):
                    return each
        return None


class Call:
    """One call, with at most one reader and one writer at a time."""

    def __init__(
        self,
        open_call: Open,
        serialize: Serializer,
        deserialize: Deserializer,
        only_request: object = None,
        timeout_s: float | None = None,
    ) -> None:
        self._open_call = open_call
        self._serialize = serialize
        self._deserialize = deserialize
        self._deadline_s = (
            None if timeout_s is None else asyncio.get_running_loop().time() + timeout_s
        )
        self._repeatable = None if only_request is None else serialize(only_request)
        """The only request, until it has been repeated once."""
        self._report: Report | None = None
        self._start(self._repeatable)

    async def write(self, request: object) -> None:
        """Send a request."""
        await self._send(self._serialize(request), is_last=False)

    async def done_writing(self) -> None:
        """Tell the broker that no request follows."""
        await self._send(None, is_last=True)

    async def read(self) -> object:
        """Return the next response, or ``None`` after the last."""
        while not (stream := self._stream).messages:
            if stream.outcome is None:
                if self._connection is not None:
                    self._connection.acknowledge(stream)
                stream.readable.clear()
                await stream.readable.wait()
            elif stream.is_unprocessed and self._repeatable is not None:
                self._start(self._repeatable)
                self._repeatable = None
            elif stream.outcome.code() is Status.OK:
                return None
            else:
                self._report_once(stream.outcome)
                raise stream.outcome
        if self._report is not None:
            self._report_once(None)
        try:
            return self._deserialize(stream.messages.popleft())
        except DecodeError as error:
            self.cancel()
            raise StatusError(Status.INTERNAL, f"the response is not valid: {error}") from None

    async def only_response(self) -> object:
        """Return the response of a call that has exactly one, by its deadline."""
        try:
            async with asyncio.timeout_at(self._deadline_s):
                response, surplus = await self.read(), await self.read()
        except TimeoutError:
            raise StatusError(Status.DEADLINE_EXCEEDED) from None
        finally:
            self.cancel()
        if response is None or surplus is not None:
            raise StatusError(Status.INTERNAL, "the call did not have exactly one response")
        return response

    def cancel(self) -> None:
        """End the call, unless it has ended."""
        self._repeatable = None
        self._opening.cancel()
        if self._connection is None:
            self._stream.end(StatusError(Status.CANCELLED))
        else:
            self._connection.end(self._stream, StatusError(Status.CANCELLED))

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> object:
        if (response := await self.read()) is None:
            raise StopAsyncIteration
        return response

    def _report_once(self, error: StatusError | None) -> None:
        report, self._report = self._report, None
        if report is not None:
            report(error)

    def _start(self, message: bytes | None) -> None:
        self._stream = Stream()
        self._connection: Connection | None = None
        self._report = None
        self._opening = asyncio.create_task(self._open(self._stream, message))

    async def _open(self, stream: Stream, message: bytes | None) -> None:
        try:
            self._connection, self._report = await self._open_call(stream, self._deadline_s)
        except StatusError as error:
            stream.end(error)
            return
        if message is None:
            self._connection.flush()  # the broker may speak first
        else:
            await self._connection.send(stream, message, is_last=True)

    async def _send(self, message: bytes | None, *, is_last: bool) -> None:
        if self._connection is None:
            await self._stream.writable.wait()
        if self._stream.outcome is not None:
            raise self._stream.outcome
        assert self._connection is not None
        await self._connection.send(self._stream, message, is_last=is_last)


def _timeout_header(left_s: float) -> tuple[str, str]:
    if left_s * 1000 <= _TIMEOUT_VALUE_MAX:
        return "grpc-timeout", f"{max(1, math.ceil(left_s * 1000))}m"
    return "grpc-timeout", f"{math.ceil(min(left_s, _TIMEOUT_VALUE_MAX))}S"
