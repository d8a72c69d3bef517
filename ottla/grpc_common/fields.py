"""Protobuf's encoding of a field, for messages whose batches bypass protobuf."""

from __future__ import annotations

from typing import Final

from ottla.wire.varint import put_uvarint

_LENGTH_DELIMITED: Final = 2


def field_start(number: int, size_bytes: int) -> bytes:
    """Return the tag and the length that precede ``size_bytes`` of bytes or of a message."""
    start = bytearray()
    put_uvarint(start, number << 3 | _LENGTH_DELIMITED)
    put_uvarint(start, size_bytes)
    return bytes(start)
