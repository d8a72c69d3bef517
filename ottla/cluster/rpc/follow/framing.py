"""HTTP/2 for a connection that has one gRPC call, as a state machine without I/O.

The shell passes received bytes to :meth:`Framing.receive`, takes complete messages from
:attr:`Framing.messages`, and writes :attr:`Framing.output` after every input::

    client ── preface, SETTINGS ──►  ◄── SETTINGS ── server
           ── HEADERS ────────────►  ◄── HEADERS
           ── DATA ... ───────────►  ◄── DATA ...
                                     ◄── HEADERS with the status, GOAWAY

The connection ends with its call, so nothing is processed after that. Frames are those of RFC 9113,
and the library hpack encodes the headers.

Memory is bounded in both directions. The receive window is replenished only while no message waits
for the shell. Messages that exceed the peer's window wait in :attr:`Framing.unsent`, and the sender
must stop while there are any.
"""

from collections import deque
from collections.abc import Sequence
from enum import IntEnum
from struct import Struct
from typing import Final

import hpack

from ottla.model.limits import GRPC_METADATA_BYTES_MAX, KIB, MIB

type Headers = Sequence[tuple[str, str]]
type Bytes = bytes | memoryview

CONTENT_TYPE: Final = "application/grpc"
PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

FRAME_HEADER: Final = Struct(">IBI")
"""The payload's length in three bytes with the type in the fourth; the flags; the stream."""

MESSAGE_PREFIX: Final = Struct(">BI")
"""Whether the message is compressed, which is not offered, and its length."""

_FRAME_HEADER_BYTES: Final = FRAME_HEADER.size
_MESSAGE_PREFIX_BYTES: Final = MESSAGE_PREFIX.size
_NOTHING: Final = memoryview(b"")
_SETTING: Final = Struct(">HI")
_NUMBER: Final = Struct(">I")
_GOAWAY: Final = Struct(">II")

DEFAULT_WINDOW_BYTES: Final = 64 * KIB - 1
DEFAULT_FRAME_BYTES: Final = 16 * KIB
FRAME_BYTES_MAX: Final = 16 * MIB - 1
_LOW_31_BITS: Final = 2**31 - 1
"""The mask of a stream's number and of an increment, and the largest window."""

_PING_BYTES: Final = 8
_PRIORITY_BYTES: Final = 5
_FIRST_STREAM: Final = 1

END_STREAM: Final = 0x1
ACK: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
HAS_PRIORITY: Final = 0x20

DATA: Final = 0x0
HEADERS: Final = 0x1
RST_STREAM: Final = 0x3
SETTINGS: Final = 0x4
PUSH_PROMISE: Final = 0x5
PING: Final = 0x6
GOAWAY: Final = 0x7
WINDOW_UPDATE: Final = 0x8
CONTINUATION: Final = 0x9

_NO_ERROR: Final = 0x0
_PROTOCOL_ERROR: Final = 0x1


class Setting(IntEnum):
    """The settings that are sent or obeyed."""

    ENABLE_PUSH = 0x2
    MAX_CONCURRENT_STREAMS = 0x3
    INITIAL_WINDOW_SIZE = 0x4
    MAX_FRAME_SIZE = 0x5
    MAX_HEADER_LIST_SIZE = 0x6


class FramingError(Exception):
    """The peer has violated HTTP/2 or gRPC, or exceeded a limit. The connection must be closed."""


class _Incomplete:
    """A frame or a message that arrives in pieces, which are joined only once."""

    __slots__ = ("_missing_bytes", "pieces")

    def __init__(self) -> None:
        self.pieces: list[Bytes] = []
        self._missing_bytes = 0

    def keep(self, start: memoryview, size_bytes: int) -> None:
        """Begin with the first bytes of something that has at least ``size_bytes``."""
        self.pieces, self._missing_bytes = [start], size_bytes - len(start)

    def add(self, data: memoryview) -> memoryview:
        """Return all bytes so far once they are enough, and none before."""
        # Small pieces are copied, because a view keeps its whole read in memory.
        self.pieces.append(data if len(data) > KIB else bytes(data))
        self._missing_bytes -= len(data)
        if self._missing_bytes > 0:
            return _NOTHING
        pieces, self.pieces = self.pieces, []
        return memoryview(b"".join(pieces))


class Framing:
    """One end of a connection, and of its call."""

    def __init__(self, *, is_client: bool, window_bytes: int, message_bytes_max: int) -> None:
        """Open the connection. The peer may send ``window_bytes`` ahead of the shell."""
        assert DEFAULT_WINDOW_BYTES < window_bytes <= _LOW_31_BITS, window_bytes
        self.is_established = False
        """Whether the peer's first settings have arrived."""
        self.headers: list[tuple[str, str]] = []
        """The peer's headers, followed by its trailers."""
        self.has_data = False
        """Whether any part of a message has arrived."""
        self.messages: deque[memoryview] = deque()
        self.unsent: deque[memoryview] = deque()
        """The messages that wait for the peer's window, or what is left of them."""
        self.has_ended = False
        """Whether either end has ended the call."""
        self.reset_code: int | None = None
        """The error code with which the peer reset or refused the call."""
        self.replies = 0
        """Counts the frames that the peer's frames have caused; the shell may reset it."""
        self._is_client = is_client
        self._window_bytes = window_bytes
        self._message_bytes_max = message_bytes_max
        self._frame_bytes_max = FRAME_BYTES_MAX if is_client else DEFAULT_FRAME_BYTES
        """A server keeps little for a caller that it has not authenticated yet."""
        self._missing_preface = b"" if is_client else PREFACE
        self._frame, self._message = _Incomplete(), _Incomplete()
        self._header_block: bytearray | None = None
        """The fragments of a block that CONTINUATION frames continue."""
        self._header_flags = 0
        self._decoder = hpack.Decoder(GRPC_METADATA_BYTES_MAX)
        self._stream = 0
        self._received_bytes = 0
        """The bytes of DATA that the peer has not been allowed to send again."""
        self._sent_bytes = 0
        self._connection_limit = self._stream_limit = self._limit = DEFAULT_WINDOW_BYTES
        """How many bytes of DATA each window allows in total, and both together."""
        self._peer_initial_window = DEFAULT_WINDOW_BYTES
        self._peer_frame_bytes = DEFAULT_FRAME_BYTES
        self.output: Final[list[Bytes]] = [PREFACE] if is_client else []
        """The bytes to write, which the shell removes."""
        self._send_settings()

    # --- Sending ---

    def send_headers(self, headers: Headers, *, are_trailers: bool = False) -> None:
        """Send the headers of the request or of the response, or the trailers that end the call."""
        self._stream = self._stream or _FIRST_STREAM
        encoder = hpack.Encoder()
        encoder.header_table_size = 0  # So the peer's limit for that table does not matter.
        block = encoder.encode(headers, huffman=False)
        kind, flags = HEADERS, END_STREAM if are_trailers else 0
        while len(block) > DEFAULT_FRAME_BYTES:
            self._send_frame(kind, flags, self._stream, block[:DEFAULT_FRAME_BYTES])
            kind, flags, block = CONTINUATION, 0, block[DEFAULT_FRAME_BYTES:]
        self._send_frame(kind, flags | END_HEADERS, self._stream, block)

    def send(self, message: bytes) -> None:
        """Send a message after the earlier ones, as far as the peer's window allows."""
        payload = MESSAGE_PREFIX.pack(0, len(message)) + message
        size_bytes = len(payload)
        fits = size_bytes <= self._peer_frame_bytes and self._sent_bytes + size_bytes <= self._limit
        if fits and not self.unsent:
            self._sent_bytes += size_bytes
            self._send_frame(DATA, 0, self._stream, payload)
        else:
            self.unsent.append(memoryview(payload))
            self._send_unsent()

    def ping(self) -> None:
        """Ask the peer for a sign of life."""
        self._send_frame(PING, 0, 0, bytes(_PING_BYTES))

    def replenish(self) -> None:
        """Let the peer send again what the shell has taken, in steps of half a window."""
        if 2 * self._received_bytes >= self._window_bytes and not self.messages:
            for stream in (0, self._stream):
                self._reply(WINDOW_UPDATE, 0, stream, _NUMBER.pack(self._received_bytes))
            self._received_bytes = 0

    def end(self, *, is_violation: bool = False) -> None:
        """End the connection, and drop the messages that were not sent."""
        self.has_ended = True
        self.unsent.clear()
        last_stream = 0 if self._is_client else self._stream
        code = _PROTOCOL_ERROR if is_violation else _NO_ERROR
        self._send_frame(GOAWAY, 0, 0, _GOAWAY.pack(last_stream, code))

    def _send_unsent(self) -> None:
        unsent = self.unsent
        while unsent:
            room_bytes = min(self._limit - self._sent_bytes, self._peer_frame_bytes)
            if room_bytes <= 0:
                return
            payload = unsent.popleft()
            if len(payload) > room_bytes:
                unsent.appendleft(payload[room_bytes:])
                payload = payload[:room_bytes]
            self._sent_bytes += len(payload)
            self._send_frame(DATA, 0, self._stream, payload)

    def _send_settings(self) -> None:
        own = Setting.ENABLE_PUSH if self._is_client else Setting.MAX_CONCURRENT_STREAMS
        settings = {
            own: 0 if self._is_client else 1,
            Setting.INITIAL_WINDOW_SIZE: self._window_bytes,
            Setting.MAX_FRAME_SIZE: self._frame_bytes_max,
            Setting.MAX_HEADER_LIST_SIZE: GRPC_METADATA_BYTES_MAX,
        }
        self._send_frame(
            SETTINGS, 0, 0, b"".join(map(_SETTING.pack, settings, settings.values(), strict=False))
        )
        self._send_frame(
            WINDOW_UPDATE, 0, 0, _NUMBER.pack(self._window_bytes - DEFAULT_WINDOW_BYTES)
        )

    def _reply(self, kind: int, flags: int, stream: int, payload: Bytes) -> None:
        self.replies += 1
        self._send_frame(kind, flags, stream, payload)

    def _send_frame(self, kind: int, flags: int, stream: int, payload: Bytes) -> None:
        self.output.extend((FRAME_HEADER.pack(len(payload) << 8 | kind, flags, stream), payload))

    # --- Receiving ---

    def receive(self, data: bytes) -> bool:
        """Process received bytes; return whether they changed more than :attr:`messages`.

        Raises :exc:`FramingError`.
        """
        rest = memoryview(self._without_preface(data) if self._missing_preface else data)
        if self._frame.pieces:
            rest = self._frame.add(rest)
        has_news = False
        while rest and not self.has_ended:
            if len(rest) < _FRAME_HEADER_BYTES:
                self._frame.keep(rest, _FRAME_HEADER_BYTES)
                break
            length_and_kind, flags, stream = FRAME_HEADER.unpack_from(rest)
            size_bytes, kind = length_and_kind >> 8, length_and_kind & 0xFF
            if size_bytes > self._frame_bytes_max or not self.is_established:
                self._check_frame(rest, kind, size_bytes)
            if (end := _FRAME_HEADER_BYTES + size_bytes) > len(rest):
                self._frame.keep(rest, end)
                break
            payload, rest = rest[_FRAME_HEADER_BYTES:end], rest[end:]
            if kind == DATA and self._header_block is None:
                self._on_data(flags, stream & _LOW_31_BITS, payload)
            else:
                self._on_other_frame(kind, flags, stream & _LOW_31_BITS, payload)
                has_news = True
        return has_news or self.has_ended

    def _without_preface(self, data: bytes) -> bytes:
        expected = self._missing_preface
        if not expected.startswith(data[: len(expected)]):
            raise FramingError(f"the connection starts with {data[:32]!r}")
        self._missing_preface = expected[len(data) :]
        return data[len(expected) :]

    def _check_frame(self, start: memoryview, kind: int, size_bytes: int) -> None:
        if not self.is_established and kind != SETTINGS:
            raise FramingError(f"the connection starts with {bytes(start[:32])!r}")
        if size_bytes > self._frame_bytes_max:
            raise FramingError(
                f"a frame has {size_bytes} bytes, and the limit is {self._frame_bytes_max}"
            )

    def _on_data(self, flags: int, stream: int, rest: memoryview) -> None:
        if stream != self._stream or not self.headers:
            raise FramingError(f"stream {stream} has data, but no headers")
        self.has_data = True
        self._received_bytes += len(rest)
        if self._received_bytes > self._window_bytes:
            raise FramingError(f"the data exceeds the window of {self._window_bytes} bytes")
        if flags:
            rest = _without_padding(rest) if flags & PADDED else rest
            self.has_ended = bool(flags & END_STREAM)
        if self._message.pieces:
            rest = self._message.add(rest)
        while len(rest) >= _MESSAGE_PREFIX_BYTES:
            is_compressed, size_bytes = MESSAGE_PREFIX.unpack_from(rest)
            if is_compressed or size_bytes > self._message_bytes_max:
                raise FramingError(
                    "a message is compressed, or is not gRPC"
                    if is_compressed
                    else f"a message has {size_bytes} bytes; the limit is {self._message_bytes_max}"
                )
            if (end := _MESSAGE_PREFIX_BYTES + size_bytes) > len(rest):
                self._message.keep(rest, end)
                return
            self.messages.append(rest[_MESSAGE_PREFIX_BYTES:end])
            rest = rest[end:]
        if rest:
            self._message.keep(rest, _MESSAGE_PREFIX_BYTES)

    def _on_other_frame(self, kind: int, flags: int, stream: int, payload: memoryview) -> None:
        """Frames of other types, such as PRIORITY, must be ignored."""
        self._check_place(kind, stream)
        if kind == WINDOW_UPDATE:
            self._on_window_update(stream, _number_in(payload) & _LOW_31_BITS)
        elif kind == PING:
            self._on_ping(flags, payload)
        elif kind == SETTINGS:
            self._on_settings(flags, payload)
        elif kind == HEADERS:
            self._on_headers(flags, stream, payload)
        elif kind == CONTINUATION:
            self._on_header_fragment(flags, stream, payload)
        elif kind == RST_STREAM:
            self._check_stream(stream)
            self.has_ended, self.reset_code = True, _number_in(payload)
        elif kind == GOAWAY:
            self._on_goaway(payload)

    def _check_place(self, kind: int, stream: int) -> None:
        if (kind == CONTINUATION) != (self._header_block is not None):
            raise FramingError(f"a frame of type {kind} is out of place in the headers")
        if kind in (SETTINGS, PING, GOAWAY) and stream:
            raise FramingError(f"a frame of type {kind} belongs to stream {stream}, and not to 0")
        if kind == PUSH_PROMISE:
            raise FramingError("a push was promised, although that is turned off")

    def _check_stream(self, stream: int) -> None:
        if not stream or stream != self._stream:
            raise FramingError(f"stream {stream} is not the connection's one call")

    def _on_window_update(self, stream: int, increment: int) -> None:
        if stream:
            self._check_stream(stream)
            self._stream_limit += increment
        else:
            self._connection_limit += increment
        window_bytes = max(self._stream_limit, self._connection_limit) - self._sent_bytes
        if not increment or window_bytes > _LOW_31_BITS:
            raise FramingError(f"a window cannot grow by {increment} bytes")
        self._apply_windows()

    def _apply_windows(self) -> None:
        self._limit = min(self._stream_limit, self._connection_limit)
        self._send_unsent()

    def _on_ping(self, flags: int, payload: memoryview) -> None:
        if len(payload) != _PING_BYTES:
            raise FramingError(f"a ping has {len(payload)} bytes instead of {_PING_BYTES}")
        if not flags & ACK:
            self._reply(PING, ACK, 0, payload)

    def _on_settings(self, flags: int, payload: memoryview) -> None:
        if len(payload) % _SETTING.size or (flags & ACK and payload):
            raise FramingError(f"settings cannot have {len(payload)} bytes")
        if flags & ACK:
            return
        for setting, value in _SETTING.iter_unpack(bytes(payload)):
            if setting == Setting.INITIAL_WINDOW_SIZE:
                if value > _LOW_31_BITS:
                    raise FramingError(f"a window cannot have {value} bytes")
                self._stream_limit += value - self._peer_initial_window
                self._peer_initial_window = value
            elif setting == Setting.MAX_FRAME_SIZE:
                if not DEFAULT_FRAME_BYTES <= value <= FRAME_BYTES_MAX:
                    raise FramingError(f"frames cannot be limited to {value} bytes")
                self._peer_frame_bytes = value
        self.is_established = True
        self._reply(SETTINGS, ACK, 0, b"")
        self._apply_windows()

    def _on_headers(self, flags: int, stream: int, payload: memoryview) -> None:
        if not self._is_client and not self._stream and stream % 2:
            self._stream = stream
        if self.headers and not flags & END_STREAM:
            raise FramingError("trailers do not end their stream")
        if flags & PADDED:
            payload = _without_padding(payload)
        if flags & HAS_PRIORITY:
            payload = payload[_PRIORITY_BYTES:]
        self._header_block, self._header_flags = bytearray(), flags
        self._on_header_fragment(flags, stream, payload)

    def _on_header_fragment(self, flags: int, stream: int, payload: memoryview) -> None:
        self._check_stream(stream)
        block = self._header_block
        assert block is not None
        block += payload
        if len(block) > GRPC_METADATA_BYTES_MAX:
            raise FramingError(f"the headers have more than {GRPC_METADATA_BYTES_MAX} bytes")
        if flags & END_HEADERS:
            try:
                fields = self._decoder.decode(bytes(block), raw=True)
            except hpack.HPACKError as error:
                raise FramingError(f"the headers cannot be decoded: {error}") from None
            self.headers += [(_text(name), _text(value)) for name, value in fields]
            self._header_block, self.has_ended = None, bool(self._header_flags & END_STREAM)
            self.has_ended |= self._is_client and not _is_grpc(dict(self.headers))

    def _on_goaway(self, payload: memoryview) -> None:
        """A server that stops still finishes the calls up to the last one that it names."""
        if len(payload) < _GOAWAY.size:
            raise FramingError(f"a GOAWAY frame has only {len(payload)} bytes")
        last_stream, code = _GOAWAY.unpack_from(payload)
        if self._is_client and last_stream & _LOW_31_BITS < _FIRST_STREAM:
            self.has_ended, self.reset_code = True, code


def _is_grpc(response: dict[str, str]) -> bool:
    """Any other response is a proxy's, and its body is not made of messages."""
    kind = response.get("content-type", CONTENT_TYPE)
    return response.get(":status") == "200" and kind.lower().startswith(CONTENT_TYPE)


def _without_padding(payload: memoryview) -> memoryview:
    if not payload or payload[0] >= len(payload):
        raise FramingError("the padding is longer than its frame")
    return payload[1 : len(payload) - payload[0]]


def _number_in(payload: memoryview) -> int:
    if len(payload) != _NUMBER.size:
        raise FramingError(f"a frame has {len(payload)} bytes instead of {_NUMBER.size}")
    return int.from_bytes(payload)


def _text(field: bytes | str) -> str:
    return field if isinstance(field, str) else field.decode("latin-1")
