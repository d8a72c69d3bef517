"""The little of HTTP/2 (RFC 9113) and HPACK (RFC 7541) that a proxy for gRPC faults needs.

A gRPC library is not an option here: its threads would make ``fork`` unsafe in every test that
uses a broker. Nor is an HTTP/2 endpoint, which would take part in flow control; this proxy forwards
frames unchanged unless a fault applies.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

DATA: Final = 0
HEADERS: Final = 1
RST_STREAM: Final = 3
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

END_STREAM: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
PRIORITY: Final = 0x20

PAYLOAD_BYTES_MAX: Final = 16_384
"""Every peer accepts frames of this size."""

_HEAD_BYTES: Final = 9
_STATIC_ENTRIES: Final = 61
_STATIC_PATHS: Final = (4, 5)
_DYNAMIC_ENTRIES_MAX: Final = 4_096
"""Entries take at least 32 bytes each, so this covers a table of 128 KiB."""


class Frame(NamedTuple):
    """One frame."""

    type: int
    flags: int
    stream_id: int
    payload: bytes

    def encode(self) -> bytes:
        """Return the frame as it is sent."""
        head = len(self.payload).to_bytes(3) + bytes((self.type, self.flags))
        return head + self.stream_id.to_bytes(4) + self.payload


class FrameReader:
    """Splits one direction of a connection into frames."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def read(self, chunk: bytes) -> Iterator[Frame]:
        """Yield the frames that are complete with ``chunk``."""
        buffer = self._buffer
        buffer += chunk
        while len(buffer) >= (end := _HEAD_BYTES + int.from_bytes(buffer[:3])):
            stream_id = int.from_bytes(buffer[5:_HEAD_BYTES]) & 0x7FFF_FFFF
            frame = Frame(buffer[3], buffer[4], stream_id, bytes(buffer[_HEAD_BYTES:end]))
            del buffer[:end]
            yield frame


class PathReader:
    """Finds ``:path`` in the header blocks of one client, which it must see in order.

    gRPC's C library, which Ottla's client uses, does not Huffman-code that header. A path that is
    coded matches no method, so only the faults of the connection apply to its call.
    """

    def __init__(self) -> None:
        self._table: deque[bytes | None] = deque(maxlen=_DYNAMIC_ENTRIES_MAX)
        """Newest first: the value of each entry that is a path."""
        self._block = b""
        self._position = 0

    def path_in(self, block: bytes) -> bytes:
        """Return the path; empty if the block has none or is malformed."""
        self._block, self._position, path = block, 0, None
        try:
            while self._position < len(block):
                path = self._field() or path
        except IndexError:
            return b""
        return path or b""

    def _field(self) -> bytes | None:
        first = self._block[self._position]
        if first & 0x80:
            return self._entry(self._integer(7))
        is_added = first & 0x40
        if first & 0x20 and not is_added:
            self._integer(5)  # a change of the table's size
            return None
        index = self._integer(6 if is_added else 4)
        is_path = self._entry(index) is not None if index else self._string() == b":path"
        value = self._string()
        if is_added:
            self._table.appendleft(value if is_path else None)
        return value if is_path else None

    def _entry(self, index: int) -> bytes | None:
        if index > _STATIC_ENTRIES:
            return self._table[index - _STATIC_ENTRIES - 1]
        return b"/" if index in _STATIC_PATHS else None

    def _integer(self, prefix_bits: int) -> int:
        limit = (1 << prefix_bits) - 1
        value, shift = self._byte() & limit, 0
        continues = value == limit
        while continues:
            byte = self._byte()
            value, shift, continues = value + ((byte & 0x7F) << shift), shift + 7, bool(byte & 0x80)
        return value

    def _string(self) -> bytes:
        size = self._integer(7)
        self._position += size
        return self._block[self._position - size : self._position]

    def _byte(self) -> int:
        self._position += 1
        return self._block[self._position - 1]


def header_block(headers: Mapping[str, bytes]) -> bytes:
    """Return a header block that leaves the receiver's table unchanged."""
    return b"".join(
        b"\x00" + _string(name.encode()) + _string(value) for name, value in headers.items()
    )


def _string(content: bytes) -> bytes:
    limit = 0x7F
    if len(content) < limit:
        return bytes((len(content),)) + content
    size, rest = bytearray((limit,)), len(content) - limit
    while rest > limit:
        size.append(rest & limit | 0x80)
        rest >>= 7
    return bytes((*size, rest)) + content
