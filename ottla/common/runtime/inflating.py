"""Decompresses a request in bounded steps, so that a limit can stop it at any point."""

import zlib
from collections.abc import Iterator
from typing import Final

from ottla.model.limits import KIB

INFLATED_STEP_BYTES: Final = 64 * KIB
"""The most that is decompressed at a time: a fraction of a millisecond."""

GZIP: Final = 16 + zlib.MAX_WBITS
GZIP_OR_DEFLATE: Final = 32 + zlib.MAX_WBITS


def inflate(compressed: bytes, form: int) -> Iterator[bytes]:
    """Yield the content, which may have several members. Raises :exc:`zlib.error`."""
    member, view = zlib.decompressobj(form), memoryview(compressed)
    for start in range(0, len(view), INFLATED_STEP_BYTES):
        data, part = bytes(view[start : start + INFLATED_STEP_BYTES]), b""
        while data or (len(part) == INFLATED_STEP_BYTES and not member.eof):
            if member.eof:
                member = zlib.decompressobj(form)
            part = member.decompress(data, INFLATED_STEP_BYTES)
            data = member.unused_data if member.eof else member.unconsumed_tail
            yield part
    if not member.eof:
        raise zlib.error("it is truncated")
