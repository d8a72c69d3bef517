"""One HTTP connection: reads requests and writes responses, within limits of time and size."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import Final

from ottla.broker.http.port.client import Client
from ottla.broker.http.port.errors import Headers
from ottla.broker.http.port.parsing import (
    HTTP_REQUEST_BYTES_MAX,
    Head,
    MalformedRequestError,
    RequestParser,
)
from ottla.broker.http.port.response_framing import ResponseFraming
from ottla.common.runtime.scheduler import Work, give_way
from ottla.model.limits import HTTP_RESPONSE_TIMEOUT_S, KIB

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

_READ_BYTES: Final = 64 * KIB
_SKIPPED_PARTS_MAX: Final = 64
"""How many parts of an unread body are discarded to keep the connection."""

_UNPARSED: Final = Head(b"", b"", "1.0", [], 0, keeps_alive=False, expects_continue=False)
"""Stands for a request whose head is incomplete or malformed."""


class Connection:
    """Serves one request at a time. Malformed input raises :exc:`MalformedRequestError`."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, client: Client
    ) -> None:
        self.client: Final = client
        self._reader = reader
        self._writer = writer
        self._parser = RequestParser()
        self.has_logged_in = False
        """Whether an API has admitted one of its requests."""
        self._request = _UNPARSED
        self._awaits_continue = False
        self._response: ResponseFraming | None = None

    @property
    def has_begun_request(self) -> bool:
        """Whether any part of the next request has arrived."""
        return self._request is not _UNPARSED or bool(self._parser.unparsed)

    @property
    def can_respond(self) -> bool:
        """Whether no response to the current request has been started."""
        return self._response is None

    def start_next_request(self) -> bool:
        """Return whether the connection can take another request."""
        response = self._response
        if response is None or not response.permits_next or self._writer.is_closing():
            return False
        self._request, self._response = _UNPARSED, None
        return True

    async def read_request(
        self, idle_s: float, may_keep: Callable[[], bool] = lambda: True
    ) -> Head | None:
        """Read the head of a request; ``None`` at the end. Raises :exc:`TimeoutError`.

        A head that arrives in parts is awaited only while ``may_keep``.
        """
        if not self.has_begun_request:
            async with asyncio.timeout(idle_s):
                if not await self._read():
                    return None
        self._request = self._parser.next_head() or await self._read_rest_of_head(may_keep)
        self._awaits_continue = self._request.expects_continue
        return self._request

    async def read_body(self, deadline_s: float | None = None) -> tuple[bytes, bool]:
        """Return the next part of the body, and whether more follows.

        Raises :exc:`TimeoutError` at ``deadline_s``, by the clock of the event loop.
        """
        parser = self._parser
        while not (data := parser.next_body_part()) and parser.has_more_body:
            if self._awaits_continue:
                self._awaits_continue = False
                self._write(b"HTTP/1.1 100 \r\n\r\n")
            async with asyncio.timeout_at(deadline_s):
                if not await self._read():
                    raise MalformedRequestError("the client disconnected before the body's end")
        self._awaits_continue = False
        if parser.has_more_body:
            await give_way(Work.WRITE)
        return data, parser.has_more_body

    async def wait_disconnected(self) -> None:
        """Wait until the client is gone, and keep what it sends meanwhile for the next request."""
        with contextlib.suppress(OSError):
            while len(self._parser.unparsed) <= HTTP_REQUEST_BYTES_MAX:
                if not await self._read():
                    return
            await asyncio.Event().wait()  # from here on, only a failed write shows it

    def start_response(self, status: int, headers: Headers) -> None:
        """Begin the response. It closes the connection if the request has not fully arrived."""
        assert self._response is None, "the response has been started"
        self._awaits_continue = False
        keeps_alive = self._skip_body() and self._request.keeps_alive
        self._response = ResponseFraming(self._request, status, headers, keeps_alive=keeps_alive)

    async def write_body(self, body: bytes, *, is_last: bool) -> None:
        """Send a part of the response, and wait until the client has taken most of it."""
        assert self._response is not None, "the response has not been started"
        for start in range(0, len(body) or 1, HTTP_WRITE_BYTES_MAX):
            if start:
                await give_way()
            end = start + HTTP_WRITE_BYTES_MAX
            data = self._response.framed(body[start:end], is_last=is_last and end >= len(body))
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
        if writer.can_write_eof() or self._may_send_more:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(HTTP_LINGER_S):
                    while await self._reader.read(_READ_BYTES):
                        pass
        if not writer.is_closing():  # a TLS transport of asyncio could not be aborted afterwards
            writer.close()
        async with asyncio.timeout(HTTP_RESPONSE_TIMEOUT_S):
            await writer.wait_closed()

    @property
    def _may_send_more(self) -> bool:
        """Whether the last response has rejected a request before its end."""
        return self._parser.has_more_body or (self._request is _UNPARSED and not self.can_respond)

    async def _read_rest_of_head(self, may_keep: Callable[[], bool]) -> Head:
        async with asyncio.timeout(HTTP_REQUEST_TIMEOUT_S):
            while (head := self._parser.next_head()) is None:
                if not may_keep():
                    raise MalformedRequestError("too many requests are incomplete; retry", 503)
                if not await self._read():
                    raise MalformedRequestError("the client disconnected before the headers' end")
        return head

    def _skip_body(self) -> bool:
        """Discard what has arrived of the body, and return whether that was all of it."""
        for _ in range(_SKIPPED_PARTS_MAX):
            try:
                if not (self._parser.has_more_body and self._parser.next_body_part()):
                    break
            except MalformedRequestError:
                return False
        return not self._parser.has_more_body

    async def _read(self) -> bool:
        data = await self._reader.read(_READ_BYTES)
        self._parser.receive(data)
        return bool(data)

    def _write(self, data: bytes) -> None:
        if self._writer.is_closing():
            # uvloop's write would raise RuntimeError.
            raise ConnectionResetError("the client has disconnected")
        if data:
            self._writer.write(data)
