"""Finds the requests in the bytes of an HTTP connection, without I/O.

httptools checks the syntax. But it has no limit of size, parses all that it is given, reports
trailers as headers, and skips the body of a request that offers an upgrade, as Java's client does.
So one parser is given exactly one head, and another the chunks of its body, if there are any.
"""

import contextlib
import re
from typing import Final

from httptools import (
    HttpParserError,
    HttpParserInvalidMethodError,
    HttpParserUpgrade,
    HttpRequestParser,
)
from msgspec import Struct

from ottla.broker.http.port.errors import HttpRequestError
from ottla.model.limits import KIB

HTTP_REQUEST_BYTES_MAX: Final = 64 * KIB
"""The limit of an HTTP request line plus headers, and of what may stand between the data of two
chunks. A subscription's position has about five characters per partition.
"""

CHUNKED_STEP_BYTES: Final = 16 * KIB
"""How much of a chunked body is parsed at a time; a chunk may have a single byte."""

_LENGTH_DIGITS_MAX: Final = 20
_EMPTY_LINES_MAX: Final = 8
_HOST: Final = re.compile(rb"[-\w.~%!$&'()*+,;=:\[\]]*")
_LATER_VERSION: Final = re.compile(rb"\A(\S+ \S+ HTTP/1\.)[2-9](?=\r\n)")
_BLANK_LINE: Final = re.compile(rb"\n\r?\n")
_ABSOLUTE_TARGET: Final = re.compile(rb"https?://([^/?#@]+)(?:/|(?=\?)|\Z)(.*)", re.IGNORECASE)


class MalformedRequestError(HttpRequestError):
    """A request after which the connection cannot be used."""

    def __init__(self, reason: str, http_status: int = 400) -> None:
        super().__init__(http_status, f"malformed HTTP request: {reason}")
        self.reason = reason


class Head(Struct, frozen=True):
    """A request without its body."""

    method: bytes
    target: bytes
    version: str
    headers: list[tuple[bytes, bytes]]
    """With names in lower case."""
    body_bytes: int | None
    """``None``: the body is chunked."""
    keeps_alive: bool
    """Whether another request may follow."""
    expects_continue: bool

    @property
    def path(self) -> bytes:
        """The target without its query."""
        return self.target.partition(b"?")[0]

    def header(self, name: bytes) -> str:
        """Return the joined values of a header; empty if it is missing."""
        return b",".join(value for key, value in self.headers if key == name).decode("latin-1")


class RequestParser:
    """Parses only what is asked for. Malformed input raises :exc:`MalformedRequestError`."""

    def __init__(self) -> None:
        self.unparsed: Final = bytearray()
        self.has_more_body = False
        self._searched_bytes = 0
        self._empty_lines = 0
        self._remaining_bytes = 0
        self._chunks: _ChunkParser | None = None

    def receive(self, data: bytes) -> None:
        """Add bytes from the client."""
        self.unparsed.extend(data)

    def next_head(self) -> Head | None:
        """Return the head of the next request; ``None`` while it is incomplete."""
        assert not self.has_more_body, "the previous body was not read"
        unparsed = self.unparsed
        self._skip_empty_lines()
        if (
            unparsed and unparsed != b"\r" and not unparsed[:1].isalpha()
        ):  # such as TLS, which has no blank line
            raise MalformedRequestError("it does not begin with a method")
        end = _BLANK_LINE.search(unparsed, self._searched_bytes, HTTP_REQUEST_BYTES_MAX)
        if end is None:
            if unparsed.find(b"\n", 0, HTTP_REQUEST_BYTES_MAX) < 0:
                _check_size(len(unparsed), "its method and target", 414)
            _check_size(len(unparsed), "its target and headers")
            self._searched_bytes = max(0, len(unparsed) - len(b"\n\r"))
            return None
        head = _HeadParser().parse(self._take(end.end()))
        self._searched_bytes = self._empty_lines = 0
        self._remaining_bytes = head.body_bytes or 0
        self._chunks = _ChunkParser() if head.body_bytes is None else None
        self.has_more_body = head.body_bytes != 0
        return head

    def next_body_part(self) -> bytes:
        """Return more of the body; nothing at its end, or until more has been received."""
        if (chunks := self._chunks) is None:
            data = self._take(self._remaining_bytes)
            self._remaining_bytes -= len(data)
            self.has_more_body = self._remaining_bytes > 0
            return data
        data = b""
        while self.unparsed and not data and not chunks.is_complete:
            data = chunks.parse(self._take(self._chunked_step_bytes()))
        self.has_more_body = not chunks.is_complete
        return data

    def _skip_empty_lines(self) -> None:
        """Some clients send one after a body (RFC 9112, section 2.2)."""
        while self._empty_lines < _EMPTY_LINES_MAX and self.unparsed.startswith((b"\r\n", b"\n")):
            self._take(self.unparsed.index(b"\n") + 1)
            self._empty_lines += 1

    def _chunked_step_bytes(self) -> int:
        """A step stops wherever the body might end: at a blank line, or at the rest of one."""
        if newline_end := self.unparsed.find(b"\n", 0, len(b"\r\n")) + 1:
            return newline_end
        blank_line = self.unparsed.find(b"\n\r\n", 0, CHUNKED_STEP_BYTES)
        return CHUNKED_STEP_BYTES if blank_line < 0 else blank_line + len(b"\n\r\n")

    def _take(self, bytes_max: int) -> bytes:
        data = bytes(self.unparsed[:bytes_max])
        del self.unparsed[:bytes_max]
        return data


class _HeadParser:
    """Parses one head; httptools calls the ``on_`` methods."""

    def __init__(self) -> None:
        self._target = b""
        self._headers: list[tuple[bytes, bytes]] = []

    def on_url(self, url: bytes) -> None:
        self._target += url

    def on_header(self, name: bytes, value: bytes) -> None:
        self._headers.append((name.lower(), value.rstrip(b" \t")))

    def parse(self, data: bytes) -> Head:
        parser = HttpRequestParser(self)
        # RFC 9112 permits both length headers if the connection is then closed (section 6.1), and
        # a bare line feed in a head (section 2.2).
        parser.set_dangerous_leniencies(lenient_chunked_length=True)
        data = data.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n")
        data = _LATER_VERSION.sub(rb"\g<1>1", data)  # RFC 9110, section 2.5
        try:
            with contextlib.suppress(HttpParserUpgrade):  # the offer is ignored
                parser.feed_data(data)
        except HttpParserError as error:
            self._body_bytes(dict(self._headers))  # an unknown coding has its own status
            raise _syntax_error(data, error) from None
        method, version = parser.get_method(), parser.get_http_version()
        # httptools also accepts extra spaces, other protocols, and a line without a version.
        if not data.startswith(b"%s %s HTTP/1." % (method, self._target)):
            raise MalformedRequestError("its first line is not METHOD TARGET HTTP/1.1")
        named, is_old = dict(self._headers), version == "1.0"
        if b"host" not in named and not is_old:
            raise MalformedRequestError("it has no Host header")
        if not _HOST.fullmatch(named.get(b"host", b"")):
            raise MalformedRequestError("its Host header is not a host with an optional port")
        if len(named) < len(self._headers):
            self._join_repeated(named)
        body_bytes = self._body_bytes(named)
        # A proxy may disagree about where such a request ends.
        is_ambiguous = body_bytes is None and b"content-length" in named
        is_last = is_old or is_ambiguous or _lists(named.get(b"connection"), b"close")
        expects_continue = not is_old and _lists(named.get(b"expect"), b"100-continue")
        target, headers = self._in_origin_form()
        return Head(method, target, version, headers, body_bytes, not is_last, expects_continue)

    def _join_repeated(self, named: dict[bytes, bytes]) -> None:
        for name in (b"host", b"transfer-encoding", b"connection", b"expect"):
            values = [value for key, value in self._headers if key == name]
            if len(values) > 1 and name == b"host":
                raise MalformedRequestError("it has several Host headers")
            if values:
                named[name] = b",".join(values)

    @staticmethod
    def _body_bytes(named: dict[bytes, bytes]) -> int | None:
        length, coding = named.get(b"content-length", b"0"), named.get(b"transfer-encoding")
        if not length.isdigit() or len(length) > _LENGTH_DIGITS_MAX:
            raise MalformedRequestError("its Content-Length is not valid")
        if coding is not None and coding.lower() != b"chunked":
            has_end = coding.lower().rpartition(b",")[2].strip() == b"chunked"  # section 6.3
            reason = "only Transfer-Encoding: chunked is supported"
            raise MalformedRequestError(reason, 501 if has_end else 400)
        return int(length) if coding is None else None

    def _in_origin_form(self) -> tuple[bytes, list[tuple[bytes, bytes]]]:
        """Move the host of an absolute target to ``Host`` (RFC 9112, section 3.2.2)."""
        if (match := _ABSOLUTE_TARGET.fullmatch(self._target)) is None:
            return self._target, self._headers
        others = [(name, value) for name, value in self._headers if name != b"host"]
        return b"/" + match[2], [(b"host", match[1]), *others]


class _Chunks:
    """What httptools has found in a chunked body. Trailers are dropped."""

    def __init__(self) -> None:
        self.parts: list[bytes] = []
        self.on_body = self.parts.append
        self.is_complete = False

    def on_message_complete(self) -> None:
        self.is_complete = True


class _ChunkParser:
    """Parses one chunked body."""

    def __init__(self) -> None:
        self._found = _Chunks()
        self._parser = HttpRequestParser(self._found)
        # There may be spaces before an extension (RFC 9112, section 7.1.1).
        self._parser.set_dangerous_leniencies(lenient_spaces_after_chunk_size=True)
        self._parser.feed_data(b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n")
        self._framing_bytes = 0

    @property
    def is_complete(self) -> bool:
        return self._found.is_complete

    def parse(self, step: bytes) -> bytes:
        try:
            self._parser.feed_data(step)
        except HttpParserError as error:
            raise MalformedRequestError(str(error)) from None
        data = b"".join(self._found.parts)
        self._found.parts.clear()
        self._framing_bytes = 0 if data else self._framing_bytes + len(step)
        _check_size(self._framing_bytes, "its chunk extensions or trailers")
        return data


def _syntax_error(head: bytes, error: HttpParserError) -> MalformedRequestError:
    first_line = head.partition(b"\r\n")[0]
    if not first_line.isascii() or b" " in first_line.partition(b" ")[2].rpartition(b" ")[0]:
        return MalformedRequestError(
            "its target has a space or a character outside ASCII; encode it, as in caf%C3%A9"
        )
    is_unknown = isinstance(error, HttpParserInvalidMethodError) and b" HTTP/1." in first_line
    return MalformedRequestError(str(error), 501 if is_unknown else 400)


def _lists(value: bytes | None, token: bytes) -> bool:
    return value is not None and token in map(bytes.strip, value.lower().split(b","))


def _check_size(size_bytes: int, what: str, http_status: int = 431) -> None:
    if size_bytes > HTTP_REQUEST_BYTES_MAX:
        raise MalformedRequestError(
            f"{what} have more than {HTTP_REQUEST_BYTES_MAX} bytes", http_status
        )
