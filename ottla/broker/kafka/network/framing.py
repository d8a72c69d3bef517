"""Assembles received bytes into complete requests, without a socket.

Small requests are received, several at a time, into a buffer that all connections share, and each
is copied out once. A larger request gets its own buffer when its first bytes arrive, and the rest
is received directly into it; the records of a Produce are views of that buffer. It is never reused,
because such views may still exist.

No size is trusted. The first eight bytes of a request give its size, type and version, so the size
is validated before anything is allocated, and the buffer then grows only as bytes arrive. Only a
connection that has sent large requests before gets the whole buffer at once.

During a login by ``SaslHandshake`` version 0, frames are bare tokens: a size and the bytes.
"""

from collections.abc import Callable
from struct import Struct
from typing import Final

import msgspec

from ottla.broker.kafka.handling import BARE_TOKEN_VERSION, DisconnectError
from ottla.common.runtime.memory import unfilled
from ottla.common.runtime.request_memory import Claim
from ottla.common.security.session import SaslSession
from ottla.common.wire.api_keys import ApiKey
from ottla.model.limits import KAFKA_RECEIVE_BYTES, KAFKA_UNKNOWN_CLIENT_BYTES_MAX, KIB, MIB

KAFKA_FRAME_GROWTH: Final = 4
"""The factor by which a full request buffer grows, so that memory follows the bytes received and
not the claimed size. Copying costs at worst a third of the request, once per connection.
"""

KAFKA_TRUSTED_REQUEST_BYTES_MAX: Final = 4 * MIB
"""A Kafka connection that has sent a complete request gets a buffer of that size at once for the
next one, up to this limit. Producers send many requests of the same size.
"""

KAFKA_TINY_REQUEST_BYTES_MAX: Final = 4 * KIB
"""While the memory for requests is overdrawn, a connection reads this much at a time, and larger
requests wait for memory. Heartbeats and most commits are smaller.
"""

SIZE_BYTES: Final = 4
START_BYTES: Final = 8
"""The size, API key and version at the start of a request."""
_START: Final = Struct(">ihh")
_FRAME_BYTES_MIN: Final = 8
"""The API key, version and correlation id, which every request has."""

_BARE_TOKEN: Final = (int(ApiKey.SASL_AUTHENTICATE), BARE_TOKEN_VERSION)

_CAPACITY_MIN: Final = 2_048

_OTHER_PROTOCOLS: Final = (
    (b"\x16\x03", "TLS, but this listener is plaintext"),
    (b"GET ", "HTTP, which is served on another port"),
    (b"POST", "HTTP, which is served on another port"),
    (b"PRI ", "gRPC, which is served on another port"),
)


class Frame(msgspec.Struct, frozen=True, gc=False):
    """One whole request, without its size."""

    api_key: int
    api_version: int
    content: memoryview
    size: int
    """The bytes to release to the :class:`~ottla.common.runtime.request_memory.Claim`."""


CheckSize = Callable[[int, int, int], None]
"""Raises :exc:`DisconnectError` for an unsupported API or version, or an oversized request. What
it has accepted once, it must accept again, also at a smaller size."""


class FrameReader:
    """Splits the bytes of one connection into requests."""

    __slots__ = (
        "_api",
        "_buffer",
        "_bytes_max",
        "_check_size",
        "_checked_api",
        "_checked_size",
        "_claim",
        "_filled",
        "_filled_before",
        "_sasl",
        "_shared",
        "_size",
        "_start",
        "_trusted",
        "frames",
    )

    def __init__(
        self,
        shared: memoryview,
        claim: Claim,
        *,
        bytes_max: int,
        check_size: CheckSize,
        sasl: SaslSession | None = None,
    ) -> None:
        """``shared`` is used by other readers between two calls."""
        self._shared = shared
        self._claim = claim
        self._bytes_max = bytes_max
        self._check_size = check_size
        self._checked_api = (0, 0)
        self._checked_size = 0
        """The size of the last checked request; ``_checked_api`` has its API and version."""
        self._sasl = sasl
        self._start = b""
        """The first bytes of a request, if there are too few to know its size."""
        self._size = 0
        """The size of the request in ``_buffer``."""
        self._api = (0, 0)
        self._buffer: bytearray | None = None
        self._filled = self._filled_before = 0
        self._trusted = _CAPACITY_MIN
        self.frames: list[Frame] = []
        """The complete requests, which the caller removes."""

    @property
    def has_partial_request(self) -> bool:
        """Whether part of a request has been received."""
        return self._buffer is not None or bool(self._start)

    @property
    def expected_bytes(self) -> int:
        """The size of the partial request; 0 if there is none, or its size is unknown."""
        return self._size if self._buffer is not None else 0

    def must_give_way(self, elapsed_ms: int) -> bool:
        """Return whether the partial request arrives too slowly for the memory that it holds."""
        received_bytes, self._filled_before = self._filled - self._filled_before, self._filled
        return self._claim.must_give_way(elapsed_ms, received_bytes)

    def next_buffer(self) -> memoryview:
        """Return where to receive the next bytes."""
        if self._buffer is None:
            if self._claim.is_overdrawn:
                return self._shared[:KAFKA_TINY_REQUEST_BYTES_MAX]
            return self._shared
        assert self._filled < len(self._buffer), "received although it had to wait"
        return memoryview(self._buffer)[self._filled :]

    def received(self, count: int) -> bool:
        """Process ``count`` new bytes in :meth:`next_buffer`.

        Returns whether to continue reading; if not, there is no memory for the rest of the request,
        and :meth:`grow` must be called when the claim is granted.

        Raises:
            DisconnectError: the bytes are not a supported request; stop reading.
        """
        if self._buffer is None:
            return self._split(count)
        self._filled += count
        if self._filled == self._size:
            self._finish_large()
            return True
        return self._filled < len(self._buffer) or self._extend()

    def grow(self) -> None:
        """Enlarge the buffer, after its memory was granted."""
        begun = self._buffer
        assert begun is not None
        self._buffer = unfilled(self._next_capacity())
        memoryview(self._buffer)[: self._filled] = memoryview(begun)[: self._filled]

    def forget(self) -> None:
        """Free the buffers of a closed connection."""
        self._buffer = None
        self._start = b""
        self.frames = []

    def _split(self, end: int) -> bool:
        """Copy complete requests out of the shared buffer, and keep a partial one."""
        view, position = self._shared, 0
        if self._start:
            view = memoryview(self._start + view[:end])
            end = len(view)
            self._start = b""
        if self._sasl is not None and self._sasl.expects_bare_token:
            return self._split_token(view[:end])
        while end - position >= START_BYTES:
            size, api_key, api_version = _START.unpack_from(view, position)
            api = api_key, api_version
            if api != self._checked_api or not _FRAME_BYTES_MIN <= size <= self._checked_size:
                self._check(size, api, view[position : position + START_BYTES])
            position += SIZE_BYTES
            if end - position < size:
                return self._begin(size, api, view[position:end])
            content = memoryview(view[position : position + size].tobytes())
            position += size
            self._claim.add(size)
            self.frames.append(Frame(api_key, api_version, content, size))
        if position < end:
            self._start = bytes(view[position:end])
        return True

    def _check(self, size: int, api: tuple[int, int], start: memoryview) -> None:
        if not _FRAME_BYTES_MIN <= size <= self._bytes_max:
            raise _invalid_size(size, start, self._bytes_max)
        self._check_size(size, *api)
        self._checked_api, self._checked_size = api, size

    def _split_token(self, received: memoryview) -> bool:
        """Take or begin one bare token; the client awaits its response before it sends more."""
        if len(received) < SIZE_BYTES:
            self._start = bytes(received)
            return True
        size, token = int.from_bytes(received[:SIZE_BYTES]), received[SIZE_BYTES:]
        if size > KAFKA_UNKNOWN_CLIENT_BYTES_MAX:
            raise DisconnectError(
                f"a SASL token of {size} bytes is larger than {KAFKA_UNKNOWN_CLIENT_BYTES_MAX}"
            )
        if len(token) > size:
            raise DisconnectError("the client sent more data before the response to its SASL token")
        if len(token) < size:
            return self._begin(size, _BARE_TOKEN, token)
        self._claim.add(size)
        self.frames.append(Frame(*_BARE_TOKEN, memoryview(token.tobytes()), size))
        return True

    def _begin(self, size: int, api: tuple[int, int], begun: memoryview) -> bool:
        """Give a request a buffer of its own."""
        self._size, self._api = size, api
        self._buffer = bytearray(begun)
        self._filled, self._filled_before = len(begun), 0
        self._claim.add(self._filled)
        return self._extend()

    def _extend(self) -> bool:
        """Make the buffer larger, or begin to wait for the memory."""
        assert self._buffer is not None
        capacity = self._next_capacity()
        more = capacity - len(self._buffer)
        is_small = capacity <= KAFKA_RECEIVE_BYTES and not self._claim.is_overdrawn
        if is_small or capacity <= KAFKA_TINY_REQUEST_BYTES_MAX:
            self._claim.add(more)
        elif not self._claim.ask(more):
            return False
        self.grow()
        return True

    def _next_capacity(self) -> int:
        return min(self._size, max(self._trusted, KAFKA_FRAME_GROWTH * self._filled))

    def _finish_large(self) -> None:
        assert self._buffer is not None
        self.frames.append(Frame(*self._api, memoryview(self._buffer), self._size))
        self._buffer = None
        self._trusted = max(self._trusted, min(self._size, KAFKA_TRUSTED_REQUEST_BYTES_MAX))
        self._claim.received()


def _invalid_size(size: int, start: memoryview, bytes_max: int) -> DisconnectError:
    """Return the error for an invalid size; it names the protocol if it is a known one."""
    content = bytes(start)
    for prefix, what in _OTHER_PROTOCOLS:
        if content.startswith(prefix):
            return DisconnectError(f"the client's data looks like {what}")
    return DisconnectError(f"invalid request size of {size} bytes; the limit is {bytes_max}")
