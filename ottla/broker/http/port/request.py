"""One request to an API: its headers and body, and the means to respond.

A body counts towards the broker's memory for requests as it arrives, and until its request has been
served. While that memory is used up, the connection is not read. A body in gzip is decompressed
once it has arrived, so that a stalled one holds little, and all limits apply to the result.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from http import HTTPStatus
from typing import Final

from ottla.broker.http.port.client import Client
from ottla.broker.http.port.connection import HTTP_REQUEST_TIMEOUT_S, Connection
from ottla.broker.http.port.content_coding import inflate_body, is_gzip
from ottla.broker.http.port.errors import JSON, Headers, HttpRequestError
from ottla.broker.http.port.parsing import Head
from ottla.common.runtime.request_memory import RequestMemory
from ottla.common.runtime.scheduler import Work, give_way
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import MessageTooLargeError, ThrottlingQuotaExceededError
from ottla.model.limits import KIB, MEMORY_WAIT_MAX_MS

BODY_BYTES_PER_S_MIN: Final = 64 * KIB
"""A body may fall behind this rate by at most ``HTTP_REQUEST_TIMEOUT_S``."""

SMALL_BODY_BYTES: Final = 16 * KIB
"""A body up to this size never waits for memory, so acknowledgements always get through."""

_STALL_CHECK_S: Final = 0.5
_BODY_COPIES: Final = 3
"""As received, as records, and in batches."""


BodyCheck = Callable[[bytearray, int], None]
"""Gets what has arrived of a body, and the size that it has at least; raises to reject it."""


class Request:
    """Header names are in lower case, and the values of a repeated header are joined."""

    def __init__(self, connection: Connection, head: Head, *, memory: RequestMemory) -> None:
        path, _, query = head.target.partition(b"?")
        self.method: Final = head.method.decode("ascii")
        self.raw_path: Final = path
        self.raw_query: Final = query
        self.client: Final[Client] = connection.client
        self.headers: Final[dict[str, str]] = {}
        for raw_name, raw_value in head.headers:
            name, value = raw_name.decode("ascii"), raw_value.decode("latin-1")
            self.headers[name] = f"{self.headers[name]},{value}" if name in self.headers else value
        self.response_headers: Headers = ()
        """Sent with any response."""
        self.has_responded = False
        self.is_writing = False
        """Whether a part of the stream is incomplete, so that no other may follow it."""
        self._connection = connection
        self._body_bytes = head.body_bytes
        self._granted = asyncio.Event()
        self._claim = memory.claim(self._granted.set)

    @property
    def content_type(self) -> str:
        """The media type of the body, without parameters; empty if none is given."""
        return self.headers.get("content-type", "").partition(";")[0].strip().lower()

    @property
    def has_small_body(self) -> bool:
        """Whether the body is known to cost almost nothing."""
        is_announced = self._body_bytes is not None and "content-encoding" not in self.headers
        return is_announced and (self._body_bytes or 0) <= SMALL_BODY_BYTES

    def logged_in(self) -> None:
        """Note that the client has been admitted."""
        self._connection.has_logged_in = True

    def abort(self) -> None:
        """Disconnect the client."""
        self._connection.abort()

    async def read_body(self, bytes_max: int, check: BodyCheck | None = None) -> bytes:
        """Return the whole body. Raises :exc:`OttlaError` if it is too large, late or malformed."""
        encoding = self.headers.get("content-encoding")
        _check_size(self._body_bytes or 0, bytes_max)
        if encoding and is_gzip(encoding):
            compressed = await self._collect(self._arriving(), 0, bytes_max, None)
            body = await self._collect(_inflated(compressed), 0, bytes_max, check)
        else:
            body = await self._collect(self._arriving(), self._body_bytes or 0, bytes_max, check)
        self._claim.received()
        return body

    async def read_json(self, bytes_max: int) -> bytes:
        """Like :meth:`read_body`, for a body that must be labelled as JSON."""
        if self.content_type != JSON:
            raise HttpRequestError(
                415, f"content type {self.content_type!r} is not accepted here; specify {JSON}"
            )
        return await self.read_body(bytes_max)

    def release_body(self) -> None:
        """Free the memory that was counted for the body."""
        self._claim.give_all_back()

    async def wait_disconnected(self) -> None:
        """Wait until the client is gone; the body must have been read."""
        await self._connection.wait_disconnected()

    async def respond(
        self, status: int, body: bytes = b"", headers: Headers = (), *, content_type: str = JSON
    ) -> None:
        """Send a whole response."""
        if body or status == HTTPStatus.OK:
            headers = (("Content-Type", content_type), ("Content-Length", str(len(body))), *headers)
        self._start(status, headers)
        await self._connection.write_body(body, is_last=True)

    async def start_stream(self, headers: Headers) -> None:
        """Begin a successful response, whose head is sent with the first :meth:`write`."""
        self._start(200, headers)

    async def write(self, data: bytes, *, is_last: bool = False) -> None:
        """Send a part of a stream; waits while the client does not read."""
        self.is_writing = True
        await self._connection.write_body(data, is_last=is_last)
        self.is_writing = False

    def _start(self, status: int, headers: Headers) -> None:
        self.has_responded = True
        self._connection.start_response(status, (*headers, *self.response_headers))

    async def _collect(
        self,
        parts: AsyncGenerator[bytes],
        announced_bytes: int,
        bytes_max: int,
        check: BodyCheck | None,
    ) -> bytes:
        body = bytearray()
        if check is not None:
            check(body, announced_bytes)
        async with aclosing(parts):
            async for part in parts:
                _check_size(len(body) + len(part), bytes_max)
                if len(body) + len(part) <= SMALL_BODY_BYTES:
                    self._claim.add(_BODY_COPIES * len(part))
                elif part:
                    await self._reserve(_BODY_COPIES * len(part))
                body += part
                if check is not None:
                    check(body, max(announced_bytes, len(body)))
        return bytes(body)

    async def _arriving(self) -> AsyncGenerator[bytes]:
        loop, has_more, received_bytes = asyncio.get_running_loop(), True, 0
        patience_s = HTTP_REQUEST_TIMEOUT_S
        while has_more:
            data, started_s = b"", loop.time()
            with suppress(TimeoutError):
                deadline_s = started_s + min(patience_s, _STALL_CHECK_S)
                data, has_more = await self._connection.read_body(deadline_s)
            elapsed_s, received_bytes = loop.time() - started_s, received_bytes + len(data)
            patience_s += len(data) / BODY_BYTES_PER_S_MIN - elapsed_s
            patience_s = min(patience_s, HTTP_REQUEST_TIMEOUT_S)
            gives_way = self._claim.must_give_way(1000 * elapsed_s, len(data))
            if has_more and (patience_s <= 0 or gives_way):
                raise HttpRequestError(
                    408, f"the request body stalled after {received_bytes} bytes; send it again"
                )
            yield data

    async def _reserve(self, size_bytes: int) -> None:
        self._granted.clear()
        if self._claim.ask(size_bytes):
            return
        if not await wait_for_event(self._granted, MEMORY_WAIT_MAX_MS):
            raise ThrottlingQuotaExceededError(
                f"no memory for the request became free within {MEMORY_WAIT_MAX_MS} ms, because "
                "other requests hold it; retry, or raise the broker's memory limit"
            )


async def _inflated(compressed: bytes) -> AsyncGenerator[bytes]:
    for part in inflate_body(compressed):
        yield part
        await give_way(Work.WRITE)


def _check_size(size_bytes: int, bytes_max: int) -> None:
    if size_bytes > bytes_max:
        raise MessageTooLargeError(
            f"the request body is larger than the limit of {bytes_max} bytes; send less at a time"
        )
