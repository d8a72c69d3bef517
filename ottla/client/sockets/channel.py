"""The part of ``grpc.aio``'s channels and calls that the clients use, on an ordinary socket.

As with grpcio, a channel connects at its first call, and again at the first call after a failure.
A call that fails raises :exc:`~ottla.client.rpc.StatusError`.
"""

from __future__ import annotations

import asyncio
import base64
import math
import ssl
from collections.abc import Callable
from functools import partial
from typing import Any, Self

from ottla.client.addresses import Address
from ottla.client.authorization import Authorization
from ottla.client.rpc import Status, StatusError
from ottla.client.sockets.http2 import Connection, Stream

Serializer = Callable[[Any], bytes]
Deserializer = Callable[[bytes], Any]


class SocketChannel:
    """Calls to one address. It belongs to the running event loop."""

    def __init__(
        self,
        address: Address,
        *,
        tls: ssl.SSLContext | None,
        proxy_url: str | None,
        connect_timeout_ms: int,
        user_agent: str,
        client_id: str | None,
        authorization: Authorization | None,
    ) -> None:
        self._connect = partial(Connection, address, tls, proxy_url, connect_timeout_ms)
        self._authorization = authorization
        self._connections: list[Connection] = []
        """All but the last only finish their calls."""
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

        async def invoke(request: object, *, timeout: float | None = None) -> object:  # noqa: ASYNC109
            call = Call(self, path, request_serializer, response_deserializer, request, timeout)
            try:
                async with asyncio.timeout(timeout):
                    response, surplus = await call.read(), await call.read()
            except TimeoutError:
                raise StatusError(Status.DEADLINE_EXCEEDED) from None
            finally:
                call.cancel()
            if response is None or surplus is not None:
                raise StatusError(Status.INTERNAL, "the call did not have exactly one response")
            return response

        return invoke

    def unary_stream(
        self,
        path: str,
        request_serializer: Serializer,
        response_deserializer: Deserializer,
        **_: object,
    ) -> Callable[..., Call]:
        """Return a function that starts a call with its only request."""
        return partial(Call, self, path, request_serializer, response_deserializer)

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
            return Call(self, path, request_serializer, response_deserializer)

        return start

    async def close(self, _grace: None = None) -> None:
        """End all calls, and disconnect."""
        self._is_closed = True
        for connection in self._connections:
            connection.close()
        await asyncio.gather(*(each.task for each in self._connections), return_exceptions=True)

    async def open(self, stream: Stream, path: str, timeout_s: float | None) -> Connection | None:
        """Start a call and return its connection, or else end the stream."""
        headers = [(":path", path), *self._headers]
        if timeout_s is not None:  # it may have eight digits
            headers.append(("grpc-timeout", f"{min(math.ceil(timeout_s * 1000), 10**8 - 1)}m"))
        if self._authorization is not None and not self._is_closed:
            headers.append(("authorization", await self._authorization.current_header()))
        if self._is_closed:
            stream.end(StatusError(Status.CANCELLED, "the client was stopped"))
            return None
        if not self._connections or not self._connections[-1].takes_calls:
            draining = [each for each in self._connections if not each.task.done()]
            self._connections = [*draining, self._connect()]
        connection = self._connections[-1]
        await connection.open(stream, headers)
        return connection


class Call:
    """One call, with at most one reader and one writer at a time."""

    def __init__(  # noqa: PLR0917
        self,
        channel: SocketChannel,
        path: str,
        serialize: Serializer,
        deserialize: Deserializer,
        only_request: object = None,
        timeout_s: float | None = None,
    ) -> None:
        self._serialize = serialize
        self._deserialize = deserialize
        self._stream = Stream()
        self._connection: Connection | None = None
        message = None if only_request is None else serialize(only_request)
        self._opening = asyncio.create_task(self._open(channel, path, message, timeout_s))

    async def is_connected(self) -> bool:
        """Wait until a request can leave the process, or the call has ended; return which."""
        if self._connection is None:
            await self._stream.writable.wait()
        return self._stream.outcome is None

    async def write(self, request: object) -> None:
        """Send a request."""
        await self._send(self._serialize(request), is_last=False)

    async def done_writing(self) -> None:
        """Tell the broker that no request follows."""
        await self._send(None, is_last=True)

    async def read(self) -> object:
        """Return the next response, or ``None`` after the last."""
        stream = self._stream
        while not stream.messages:
            if stream.outcome is not None:
                if stream.outcome.code() is Status.OK:
                    return None
                raise stream.outcome
            if self._connection is not None:
                self._connection.acknowledge(stream)
            stream.readable.clear()
            await stream.readable.wait()
        return self._deserialize(stream.messages.popleft())

    def cancel(self) -> None:
        """End the call, unless it has ended."""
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

    async def _open(
        self, channel: SocketChannel, path: str, message: bytes | None, timeout_s: float | None
    ) -> None:
        self._connection = await channel.open(self._stream, path, timeout_s)
        if self._connection is not None and message is not None:
            await self._connection.send(self._stream, message, is_last=True)

    async def _send(self, message: bytes | None, *, is_last: bool) -> None:
        await self.is_connected()
        if self._stream.outcome is not None:
            raise self._stream.outcome
        assert self._connection is not None
        await self._connection.send(self._stream, message, is_last=is_last)
