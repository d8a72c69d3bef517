"""The little of HTTP/2 (RFC 9113) and HPACK (RFC 7541) that a proxy for gRPC faults needs.

A gRPC library is not an option here: its threads would make ``fork`` unsafe in every test that
uses a broker. Nor is an HTTP/2 endpoint, which would take part in flow control; this proxy forwards
frames unchanged unless a fault applies.
"""

from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import hpack

from ottla.common.runtime.hpack_logs import hide_headers_from_log

hide_headers_from_log()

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
_HEADERS_BYTES_MAX: Final = 1 << 20
"""More than a broker accepts, in one call or in the table of a connection."""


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
    """Finds ``:path`` in the header blocks of one client, which it must see in order."""

    def __init__(self) -> None:
        self._decoder = hpack.Decoder(max_header_list_size=_HEADERS_BYTES_MAX)
        self._decoder.max_allowed_table_size = _HEADERS_BYTES_MAX

    def path_in(self, block: bytes) -> bytes:
        """Return the path; empty if the block has none or is malformed."""
        try:
            headers = self._decoder.decode(block, raw=True)
        except hpack.HPACKError:
            return b""
        return next((value for name, value in headers if name == b":path"), b"")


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
