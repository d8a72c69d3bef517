"""Turns an HTTP response into bytes, without I/O."""

import re
from functools import lru_cache
from http import HTTPStatus
from typing import Final

from ottla.broker.http.port.errors import Headers
from ottla.broker.http.port.parsing import Head

_WITHOUT_BODY: Final = frozenset({HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED})
_NAME: Final = re.compile(r"[-!#$%&'*+.^_`|~0-9a-zA-Z]+")
_UNSAFE_IN_VALUE: Final = re.compile(r"[\0\n\v\f\r]")


class ResponseFraming:
    """One response. Without ``Content-Length`` it is chunked, or ends with the connection."""

    def __init__(self, request: Head, status: int, headers: Headers, *, keeps_alive: bool) -> None:
        """Raises :exc:`ValueError` for a header that could be taken for several."""
        self.permits_next = False
        """Whether it is complete, and leaves the connection open."""
        self._keeps_alive = keeps_alive
        self._omits_body = request.method == b"HEAD" or status in _WITHOUT_BODY
        self._remaining_bytes: int | None = None
        lines = [f"HTTP/1.1 {status:d} "]
        for name, value in headers:
            if not _is_token(name) or _UNSAFE_IN_VALUE.search(value):
                raise ValueError(f"the response header {name!r} has an illegal character")
            if name.lower() == "content-length":
                self._remaining_bytes = int(value)
            lines.append(f"{name}: {value}")
        has_length = self._remaining_bytes is not None or status in _WITHOUT_BODY
        self._is_chunked = not has_length and request.version != "1.0"
        if self._is_chunked:
            lines.append("Transfer-Encoding: chunked")
        if not keeps_alive:
            lines.append("Connection: close")
        self._head = "\r\n".join((*lines, "\r\n")).encode("latin-1")
        """It is sent together with the start of the body."""

    def framed(self, part: bytes, *, is_last: bool) -> bytes:
        """Return what to send for the next part of the body."""
        if self._omits_body:
            part = b""
        elif self._is_chunked:
            part = b"%x\r\n%s\r\n" % (len(part), part) if part else b""
            part += b"0\r\n\r\n" if is_last else b""
        elif self._remaining_bytes is not None:
            self._remaining_bytes -= len(part)
            is_wrong = self._remaining_bytes < 0 or (is_last and self._remaining_bytes > 0)
            assert not is_wrong, "the body differs from its Content-Length"
        self.permits_next = is_last and self._keeps_alive
        head, self._head = self._head, b""
        return head + part


@lru_cache(maxsize=256)
def _is_token(name: str) -> bool:
    return _NAME.fullmatch(name) is not None
