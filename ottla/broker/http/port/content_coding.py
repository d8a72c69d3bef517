"""Decompresses request bodies in bounded steps, so that a limit can stop one at any point."""

import zlib
from collections.abc import Iterator
from typing import Final

from ottla.broker.http.port.errors import HttpRequestError
from ottla.model.limits import KIB

INFLATED_STEP_BYTES: Final = 64 * KIB
"""The most that is decompressed at a time: a fraction of a millisecond."""

_GZIP_FORMAT: Final = 16 + zlib.MAX_WBITS


def is_gzip(content_encoding: str) -> bool:
    """Read a ``Content-Encoding``. Raises :exc:`HttpRequestError` for an unsupported one."""
    codings = [each.strip() for each in content_encoding.lower().split(",")]
    applied = [each for each in codings if each not in {"", "identity"}]
    if applied not in ([], ["gzip"], ["x-gzip"]):
        raise HttpRequestError(
            415,
            f"content encoding {content_encoding!r} is not supported; use gzip, or send the body "
            "uncompressed",
            ("Accept-Encoding", "gzip"),
        )
    return bool(applied)


class Inflater:
    """Decompresses one body, which may consist of several gzip members."""

    def __init__(self) -> None:
        self._member = zlib.decompressobj(_GZIP_FORMAT)

    def inflate(self, data: bytes, *, is_last: bool) -> Iterator[bytes]:
        """Yield the content of the next bytes. Raises :exc:`HttpRequestError` if it is damaged."""
        part = b""
        while data or (len(part) == INFLATED_STEP_BYTES and not self._member.eof):
            if self._member.eof:
                self._member = zlib.decompressobj(_GZIP_FORMAT)
            try:
                part = self._member.decompress(data, INFLATED_STEP_BYTES)
            except zlib.error as error:
                raise HttpRequestError(
                    400,
                    f"the body is not valid gzip: {str(error).rpartition(': ')[2]}; correct it, or "
                    "omit Content-Encoding if it is not compressed",
                ) from None
            data = self._member.unused_data if self._member.eof else self._member.unconsumed_tail
            yield part
        if is_last and not self._member.eof:
            raise HttpRequestError(400, "the gzip body is truncated; send all of it")
