"""One HTTP connection: moves bytes between its socket and h11, within limits of time and size."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Callable
from typing import Final

import h11

from ottla.http.client import Client
from ottla.model.limits import HTTP_RESPONSE_TIMEOUT_S, KIB
from ottla.runtime.scheduler import Work, give_way

HTTP_REQUEST_BYTES_MAX: Final = 64 * KIB
"""The limit of an HTTP request line plus headers. A subscription's position has about five
characters per partition.
"""

HTTP_REQUEST_TIMEOUT_S: Final = 15.0
"""The time to send an HTTP request's headers, and a console form. Also the time for which a
connection may be idle, unless its last request was for an API.
"""

HTTP_LINGER_S: Final = 2.0
"""How long the rest of a rejected request is discarded, so that the client can read the error."""

HTTP_WRITE_BYTES_MAX: Final = 256 * KIB
"""A response is written in pieces of this size, each within ``HTTP_RESPONSE_TIMEOUT_S``. So a slow
reader is served, one that has stopped is disconnected, and little is buffered for either.
"""

HTTP_CHUNKS_PER_PART_MAX: Final = 64
"""Chunks of a body that are returned together; a chunk may have a single byte."""

_READ_BYTES: Final = 64 * KIB
_ABSOLUTE_TARGET: Final = re.compile(rb"https?://([^/?#@]+)(?:/|(?=\?)|\Z)(.*)", re.IGNORECASE)


class Connection:
    """Serves one request at a time. Malformed input raises :exc:`h11.RemoteProtocolError`."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, client: Client
    ) -> None:
        self.client: Final = client
        self._reader = reader
        self._writer = writer
        self._http = h11.Connection(h11.SERVER, max_incomplete_event_size=HTTP_REQUEST_BYTES_MAX)
        self.has_logged_in = False
        """Whether an API has admitted one of its requests."""
        self._omits_body = False
        self._is_ambiguous = False
        """Whether a proxy may disagree about where the request ends (RFC 9112, section 6.1)."""
        self._head = b""
        """The head of the response, which is sent together with the start of its body."""

    @property
    def has_begun_request(self) -> bool:
        """Whether any part of the next request has arrived."""
        return self._http.their_state is not h11.IDLE or bool(self._http.trailing_data[0])

    @property
    def can_respond(self) -> bool:
        """Whether no response to the current request has been started."""
        return self._http.our_state in {h11.IDLE, h11.SEND_RESPONSE}

    def start_next_request(self) -> bool:
        """Return whether the connection can take another request."""
        is_done = self._http.our_state is h11.DONE and self._http.their_state is h11.DONE
        if not is_done or self._writer.is_closing():
            return False
        self._http.start_next_cycle()
        self._omits_body = False
        return True

    def logged_in(self) -> None:
        """Note that an API has admitted the request."""
        self.has_logged_in = True

    async def read_request(
        self, idle_s: float, may_keep: Callable[[], bool] = lambda: True
    ) -> h11.Request | None:
        """Read the head of a request; ``None`` at the end. Raises :exc:`TimeoutError`.

        A head that arrives in parts is awaited only while ``may_keep``.
        """
        if not self.has_begun_request:
            async with asyncio.timeout(idle_s):
                await self._read(HTTP_REQUEST_BYTES_MAX)
        async with asyncio.timeout(HTTP_REQUEST_TIMEOUT_S):
            while (event := self._http.next_event()) is h11.NEED_DATA:
                if not may_keep():
                    raise h11.RemoteProtocolError("too many requests are incomplete; retry", 503)
                await self._read(HTTP_REQUEST_BYTES_MAX)
        if not isinstance(event, h11.Request):
            return None
        self._omits_body = event.method == b"HEAD"
        names = {name for name, _ in event.headers}
        self._is_ambiguous = names >= {b"content-length", b"transfer-encoding"}
        return event if event.target.startswith(b"/") else _in_origin_form(event)

    async def read_body(self) -> tuple[bytes, bool]:
        """Return the next part of the body, and whether more follows."""
        data, has_more = self._buffered_body()
        while has_more and not data:
            if self._http.they_are_waiting_for_100_continue:
                proceed = h11.InformationalResponse(status_code=100, headers=[])
                self._write(self._http.send(proceed))
            await self._read(_READ_BYTES)
            data, has_more = self._buffered_body()
        if has_more:
            await give_way(Work.WRITE)
        return data, has_more

    async def wait_disconnected(self) -> None:
        """Wait until the client is gone, and keep what it sends meanwhile for the next request."""
        with contextlib.suppress(OSError):
            while len(self._http.trailing_data[0]) <= HTTP_REQUEST_BYTES_MAX:
                if not await self._read(HTTP_REQUEST_BYTES_MAX):
                    return
            await asyncio.Event().wait()  # from here on, only a failed write shows it

    def start_response(self, status: int, headers: list[tuple[bytes, bytes]]) -> None:
        """Begin the response. It closes the connection if the request has not fully arrived."""
        with contextlib.suppress(h11.RemoteProtocolError):
            self._buffered_body()
        if self._http.their_state is not h11.DONE or self._is_ambiguous:
            headers = [*headers, (b"Connection", b"close")]
        self._head = self._http.send(h11.Response(status_code=status, headers=headers))

    async def write_body(self, body: bytes, *, is_last: bool) -> None:
        """Send a part of the response, and wait until the client has taken most of it."""
        if self._omits_body:
            body = b""
        for start in range(0, len(body) or 1, HTTP_WRITE_BYTES_MAX):
            if start:
                await give_way()
            end = start + HTTP_WRITE_BYTES_MAX
            data, self._head = self._head, b""
            if body:
                data += self._http.send(h11.Data(data=body[start:end]))
            if is_last and end >= len(body):
                data += self._http.send(h11.EndOfMessage())
            self._write(data)
            if not self._writer.transport.get_write_buffer_size():
                continue
            try:
                async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
                    await self._writer.drain()
            except TimeoutError:
                self.abort()
                raise

    def abort(self) -> None:
        """Disconnect the client, and discard what it has not taken."""
        self._writer.transport.abort()

    async def close(self) -> None:
        """Let the client read the last response, then close.

        Closing with bytes unread makes TCP reset the connection, which discards the response.
        """
        writer = self._writer
        if writer.can_write_eof() and not writer.is_closing():
            writer.write_eof()
        if writer.can_write_eof() or self._http.their_state in {h11.SEND_BODY, h11.ERROR}:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(HTTP_LINGER_S):
                    while await self._reader.read(_READ_BYTES):
                        pass
        if not writer.is_closing():  # a TLS transport of asyncio could not be aborted afterwards
            writer.close()
        async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
            await writer.wait_closed()

    def _buffered_body(self) -> tuple[bytes, bool]:
        parts: list[bytes] = []
        while self._http.their_state is h11.SEND_BODY and len(parts) < HTTP_CHUNKS_PER_PART_MAX:
            event = self._http.next_event()
            if not isinstance(event, h11.Data):
                break
            parts.append(event.data)
        return b"".join(parts), self._http.their_state is h11.SEND_BODY

    async def _read(self, bytes_max: int) -> bool:
        data = await self._reader.read(bytes_max)
        self._http.receive_data(data)
        return bool(data)

    def _write(self, data: bytes) -> None:
        if self._writer.is_closing():
            # uvloop's write would raise RuntimeError.
            raise ConnectionResetError("the client has disconnected")
        if data:
            self._writer.write(data)


def _in_origin_form(request: h11.Request) -> h11.Request:
    """Move the host of an absolute target to ``Host`` (RFC 9112, section 3.2.2)."""
    if (match := _ABSOLUTE_TARGET.fullmatch(request.target)) is None:
        return request
    others = [(name, value) for name, value in request.headers if name != b"host"]
    return h11.Request(
        method=request.method,
        target=b"/" + match[2],
        headers=[(b"host", match[1]), *others],
        http_version=request.http_version,
    )
