"""The compression of request bodies."""

import zlib
from collections.abc import Iterator

from ottla.broker.http.port.errors import HttpRequestError
from ottla.common.runtime.inflating import GZIP, inflate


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


def inflate_body(body: bytes) -> Iterator[bytes]:
    """Yield the content of a body in steps. Raises :exc:`HttpRequestError` if it is damaged."""
    try:
        yield from inflate(body, GZIP)
    except zlib.error as error:
        raise HttpRequestError(
            400,
            f"the body is not valid gzip: {str(error).rpartition(': ')[2]}; correct it, or omit "
            "Content-Encoding if it is not compressed",
        ) from None
