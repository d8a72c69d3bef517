"""One request to an API: its headers and body, and the means to respond.

A body counts towards the broker's memory for requests as it arrives, and until its request has been
served. While that memory is used up, the connection is not read.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from ottla.http.asgi import CONNECTION, Message, Receive, Send
from ottla.http.client import Client
from ottla.http.connection import HTTP_REQUEST_TIMEOUT_S
from ottla.http.errors import JSON, Headers, HttpRequestError
from ottla.model.errors import MessageTooLargeError, ThrottlingQuotaExceededError
from ottla.model.limits import KIB, MEMORY_WAIT_MAX_MS
from ottla.runtime.request_memory import RequestMemory
from ottla.runtime.waiting import wait_for_event

BODY_BYTES_PER_S_MIN: Final = 64 * KIB
"""A body may fall behind this rate by at most ``HTTP_REQUEST_TIMEOUT_S``."""

SMALL_BODY_BYTES: Final = 16 * KIB
"""A body up to this size never waits for memory, so acknowledgements always get through."""

_BODY_COPIES: Final = 3
"""As received, as records, and in batches."""


BodyCheck = Callable[[bytearray, int], None]
"""Gets what has arrived of a body, and the size that it has at least; raises to reject it."""


class Request:
    """Header names are in lower case, and the values of a repeated header are joined."""

    def __init__(
        self, scope: Message, receive: Receive, send: Send, *, memory: RequestMemory
    ) -> None:
        self.method: Final[str] = scope["method"]
        self.raw_path: Final[bytes] = scope["raw_path"]
        self.raw_query: Final[bytes] = scope["query_string"]
        self.client: Final[Client] = scope["extensions"][CONNECTION]["client"]
        self.abort: Final[Callable[[], None]] = scope["extensions"][CONNECTION]["abort"]
        """Disconnects the client."""
        self.logged_in: Final[Callable[[], None]] = scope["extensions"][CONNECTION]["logged_in"]
        """To be called when the client is admitted."""
        self.headers: Final[dict[str, str]] = {}
        for raw_name, raw_value in scope["headers"]:
            name, value = raw_name.decode("ascii"), raw_value.decode("latin-1")
            self.headers[name] = f"{self.headers[name]},{value}" if name in self.headers else value
        self.response_headers: Headers = ()
        """Sent with any response."""
        self.has_responded = False
        self.is_writing = False
        """Whether a part of the stream is incomplete, so that no other may follow it."""
        self._receive = receive
        self._send = send
        self._granted = asyncio.Event()
        self._claim = memory.claim(self._granted.set)

    @property
    def content_type(self) -> str:
        """The media type of the body, without parameters; empty if none is given."""
        return self.headers.get("content-type", "").partition(";")[0].strip().lower()

    @property
    def has_small_body(self) -> bool:
        """Whether the body is known to cost almost nothing."""
        is_announced = "transfer-encoding" not in self.headers
        return is_announced and int(self.headers.get("content-length", 0)) <= SMALL_BODY_BYTES

    async def read_body(self, bytes_max: int, check: BodyCheck | None = None) -> bytes:
        """Return the whole body. Raises :exc:`OttlaError` if it is too large, late or malformed."""
        if (encoding := self.headers.get("content-encoding", "identity")) != "identity":
            raise HttpRequestError(
                415, f"content encoding {encoding!r} is not supported; send the body uncompressed"
            )
        announced_bytes = int(self.headers.get("content-length", 0))
        _check_size(announced_bytes, bytes_max)
        loop = asyncio.get_running_loop()
        body, has_more, remaining_s = bytearray(), True, HTTP_REQUEST_TIMEOUT_S
        while has_more:
            if check is not None:
                check(body, max(announced_bytes, len(body)))
            started_s = loop.time()
            try:
                async with asyncio.timeout(remaining_s):
                    message = await self._receive()
            except TimeoutError:
                raise HttpRequestError(
                    408, f"the request body stalled after {len(body)} bytes; send it again"
                ) from None
            data, has_more = message["body"], message["more_body"]
            remaining_s += len(data) / BODY_BYTES_PER_S_MIN - (loop.time() - started_s)
            remaining_s = min(remaining_s, HTTP_REQUEST_TIMEOUT_S)
            _check_size(len(body) + len(data), bytes_max)
            if len(body) + len(data) <= SMALL_BODY_BYTES:
                self._claim.add(_BODY_COPIES * len(data))
            elif data:
                await self._reserve(_BODY_COPIES * len(data))
            body += data
        self._claim.received()
        return bytes(body)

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
        message = await self._receive()
        assert message["type"] == "http.disconnect", "the body was not read"

    async def respond(
        self, status: int, body: bytes = b"", headers: Headers = (), *, content_type: str = JSON
    ) -> None:
        """Send a whole response."""
        if body or status == HTTPStatus.OK:
            headers = (("Content-Type", content_type), ("Content-Length", str(len(body))), *headers)
        await self._start(status, headers)
        await self._send({"type": "http.response.body", "body": body})

    async def start_stream(self, headers: Headers) -> None:
        """Begin a successful response, whose head is sent with the first :meth:`write`."""
        await self._start(200, headers)

    async def write(self, data: bytes, *, is_last: bool = False) -> None:
        """Send a part of a stream; waits while the client does not read."""
        self.is_writing = True
        await self._send({"type": "http.response.body", "body": data, "more_body": not is_last})
        self.is_writing = False

    async def _start(self, status: int, headers: Headers) -> None:
        self.has_responded = True
        encoded = [
            (name.encode(), value.encode("latin-1"))
            for name, value in (*headers, *self.response_headers)
        ]
        await self._send({"type": "http.response.start", "status": status, "headers": encoded})

    async def _reserve(self, size_bytes: int) -> None:
        self._granted.clear()
        if self._claim.ask(size_bytes):
            return
        if not await wait_for_event(self._granted, MEMORY_WAIT_MAX_MS):
            raise ThrottlingQuotaExceededError(
                f"no memory for the request became free within {MEMORY_WAIT_MAX_MS} ms, because "
                "other requests hold it; retry, or raise the broker's memory limit"
            )


def _check_size(size_bytes: int, bytes_max: int) -> None:
    if size_bytes > bytes_max:
        raise MessageTooLargeError(
            f"the request body is larger than the limit of {bytes_max} bytes; send less at a time"
        )
