"""Protobuf's encoding of a field, for messages whose batches bypass protobuf."""

from typing import Final

from ottla.common.wire.malformed import MalformedError
from ottla.common.wire.varint import put_uvarint, read_uvarint

_VARINT: Final = 0
_LENGTH_DELIMITED: Final = 2
_FIXED_BYTES: Final = {1: 8, 5: 4}
"""By wire type."""


def field_start(number: int, size_bytes: int) -> bytes:
    """Return the tag and the length that precede ``size_bytes`` of bytes or of a message."""
    start = bytearray()
    put_uvarint(start, number << 3 | _LENGTH_DELIMITED)
    put_uvarint(start, size_bytes)
    return bytes(start)


def take_field(message: memoryview, number: int) -> tuple[bytes, memoryview]:
    """Return a serialized message without one field of bytes, and a view of that field's content.

    The content may also be a message. It is empty if the field is absent.

    Raises :exc:`MalformedError` if the fields up to that one are not valid protobuf.
    """
    try:
        return _take_field(message, number)
    except IndexError, KeyError:
        raise MalformedError(
            f"the message of {len(message)} bytes is truncated, or is not valid protobuf"
        ) from None


def _take_field(message: memoryview, number: int) -> tuple[bytes, memoryview]:
    position = 0
    while position < len(message):
        start = position
        tag, position = read_uvarint(message, position)
        if tag & 7 == _VARINT:
            while message[position] & 0x80:
                position += 1
            position += 1
        elif tag & 7 == _LENGTH_DELIMITED:
            size_bytes, content_at = read_uvarint(message, position)
            position = content_at + size_bytes
            if position > len(message):
                raise IndexError(position)
            if tag >> 3 == number:
                return b"".join((message[:start], message[position:])), message[content_at:position]
        else:
            position += _FIXED_BYTES[tag & 7]
    return bytes(message), message[:0]
