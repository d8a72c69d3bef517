r"""Splits a file, pipe or terminal into lines.

Lines come in chunks, as many as one read returned, so that a file passes at the speed of
``bytes.split``. The last line need not be terminated.

:class:`RawLines` splits at ``\n`` and changes nothing. :class:`TextLines` also ends lines at
``\r\n``, and converts text with a byte order mark to UTF-8 without the mark. A ``\r`` alone is
data, as in a progress report. It ends lines only on request, or if the input has no ``\n`` at all,
which is known at its end or after :data:`LINE_BYTES_MAX`. If the first line has control characters
that text does not use, the input is binary and every ``\r`` is data.

A separate thread reads, because a read can block. The event loop could wait for a terminal or a
pipe, but only by making it non-blocking, which would affect the calling shell. When the input is no
longer needed the thread is abandoned; it does not keep the process from exiting.
"""

from __future__ import annotations

import asyncio
import codecs
import contextlib
import gzip
import io
import os
import re
import threading
import zlib
from collections.abc import AsyncIterator, Iterator
from itertools import chain
from typing import Final

from ottla.config.text import Utf8Stream
from ottla.model.limits import BATCH_BYTES_MAX, MIB

READ_BYTES: Final = 256 * 1024
"""A few thousand lines, which share the cost of one turn of the event loop."""

CHUNKS_AHEAD: Final = 2
"""One chunk is split into lines while the next is read."""

LINE_BYTES_MAX: Final = BATCH_BYTES_MAX // 3 * 4 + MIB
"""The largest record as JSON in base64; input without line ends must not fill the memory."""

GZIP_START: Final = b"\x1f\x8b"

_LINE_END_OR_CONTROL: Final = re.compile(rb"[\r\n\x00-\x08\x0e-\x1a]")
"""Text can contain tabs, form feeds, escape sequences and field separators, but not these."""

_UNMARKED_UTF16: Final[dict[tuple[bool, ...], str]] = {
    (False, True, False, True): "utf-16-le",
    (True, False, True, False): "utf-16-be",
}
"""By which of the first four bytes are zero."""


class LineTooLongError(Exception):
    """A line has more than :data:`LINE_BYTES_MAX` bytes."""


class RawLines:
    """Splits chunks of bytes into lines without changing them."""

    left_out = ""

    def __init__(self) -> None:
        self._rest: list[bytes] = []
        """Pieces of the line whose end has not come yet."""
        self._rest_bytes = 0

    def split(self, chunk: bytes) -> list[bytes]:
        """Return the lines that ``chunk`` completes; raises :exc:`LineTooLongError`."""
        lines = chunk.split(b"\n")
        last = lines.pop()
        if lines:
            lines[0] = b"".join((*self._rest, lines[0]))
            self._rest.clear()
            self._rest_bytes = 0
            if len(lines[0]) > LINE_BYTES_MAX:
                raise LineTooLongError
        self._rest.append(last)
        self._rest_bytes += len(last)
        if self._rest_bytes > LINE_BYTES_MAX:
            raise LineTooLongError
        return lines

    def end(self) -> list[bytes]:
        """Return the last line if it lacked its end."""
        rest = b"".join(self._rest)
        self._rest.clear()
        return [rest] if rest else []

    def stop(self) -> list[bytes]:
        """Return the complete lines that were held back: none."""
        return []


class TextLines:
    """Splits chunks of text into lines of UTF-8.

    Raises :exc:`LineTooLongError`, and :exc:`UnicodeError` for text that is not in its encoding.
    """

    def __init__(
        self,
        encoding: str | None = None,
        *,
        is_always_text: bool = False,
        splits_at_cr: bool = False,
    ) -> None:
        """``is_always_text``: the input cannot be binary, so zero bytes indicate UTF-16."""
        self._decoder = None if encoding is None else codecs.getincrementaldecoder(encoding)()
        self._may_be_utf16 = is_always_text and encoding is None
        self._text = Utf8Stream()
        self._lines = RawLines()
        self._is_binary: bool | None = False if is_always_text else None
        """``None`` until the first line has ended or has shown a control character."""
        self._has_returns = False
        self._splits_at_cr: bool | None = splits_at_cr or None
        """``None`` until the input has shown whether it has an LF."""
        self._undecided = bytearray()
        self._ended_with_return = False

    @property
    def left_out(self) -> str:
        """The bytes that were removed, in words; empty if none."""
        mark = self._text.mark
        found = [] if mark is None else [f"the byte order mark of {mark.name}"]
        return " and ".join(found + [r"the \r of line ends"] * self._has_returns)

    def split(self, chunk: bytes) -> list[bytes]:
        """Return the lines that ``chunk`` completes."""
        if self._may_be_utf16:
            self._may_be_utf16 = False
            if encoding := _UNMARKED_UTF16.get(tuple(byte == 0 for byte in chunk[:4])):
                self._decoder = codecs.getincrementaldecoder(encoding)()
        if self._decoder is not None:
            chunk = self._decoder.decode(chunk).encode()
        return self._split(self._text.feed(chunk))

    def end(self) -> list[bytes]:
        """Return the remaining lines."""
        rest = b"" if self._decoder is None else self._decoder.decode(b"", final=True).encode()
        text = self._text.feed(rest) + self._text.end()
        return self._split(text, is_last=True) + self._lines.end()

    def stop(self) -> list[bytes]:
        """Return the complete lines that were held back, when the input is abandoned."""
        return self._split(b"", is_last=True)

    def _split(self, text: bytes, *, is_last: bool = False) -> list[bytes]:
        if self._is_binary is None and (first := _LINE_END_OR_CONTROL.search(text)):
            self._is_binary = first[0] not in b"\r\n"
        if self._splits_at_cr is None:
            self._undecided += text
            if b"\n" not in text and not is_last and len(self._undecided) <= LINE_BYTES_MAX:
                return []
            self._splits_at_cr = b"\n" not in text
            text, self._undecided = bytes(self._undecided), bytearray()
        if self._is_binary:
            return self._lines.split(text)
        return self._split_at_any_end(text) if self._splits_at_cr else self._split_at_lf(text)

    def _split_at_lf(self, text: bytes) -> list[bytes]:
        lines = self._lines.split(text)
        # The CR of the first line may have come with an earlier chunk.
        if b"\r\n" in text or (lines and lines[0].endswith(b"\r")):
            self._has_returns = True
            return [line.removesuffix(b"\r") for line in lines]
        return lines

    def _split_at_any_end(self, text: bytes) -> list[bytes]:
        if text:
            completes_line_end = self._ended_with_return and text.startswith(b"\n")
            self._ended_with_return = text.endswith(b"\r")
            if completes_line_end:
                text = text[1:]
        if b"\r" in text:
            self._has_returns = True
            text = text.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        return self._lines.split(text)


class TextPieces(TextLines):
    """Converts chunks of text to UTF-8, for a format in which line ends separate nothing."""

    def _split(self, text: bytes, *, is_last: bool = False) -> list[bytes]:  # noqa: ARG002
        return [text] if text else []


def read_chunks(descriptor: int, *, unzips: bool) -> Iterator[bytes]:
    """Yield the bytes as they arrive. Raises :exc:`OSError`, such as :exc:`gzip.BadGzipFile`."""
    chunks = iter(lambda: os.read(descriptor, READ_BYTES), b"")
    first = next(chunks, b"")
    if not (unzips and first.startswith(GZIP_START)):
        yield from chain([first], chunks)
        return
    try:
        with gzip.open(_Rewound(first, descriptor)) as content:
            yield from iter(lambda: content.read(READ_BYTES), b"")
    except (EOFError, zlib.error) as error:
        raise gzip.BadGzipFile(str(error)) from None


class _Rewound(io.BytesIO):
    """Reads the bytes that were already taken from a descriptor, and then the rest."""

    def __init__(self, taken: bytes, descriptor: int) -> None:
        super().__init__(taken)
        self._descriptor = descriptor

    def read(self, size: int | None = None, /) -> bytes:
        assert size is not None
        data = super().read(size)
        while len(data) < size and (more := os.read(self._descriptor, size - len(data))):
            data += more
        return data


class LineReader:
    """Reads the lines of a descriptor until its end, or until :meth:`stop`."""

    def __init__(
        self,
        descriptor: int,
        splitter: RawLines | TextLines,
        *,
        closes: bool = False,
        unzips: bool = False,
    ) -> None:
        """``closes``: the thread closes the descriptor when it has read all of it.

        ``unzips``: input that begins like gzip is decompressed.
        """
        self._unzips = unzips
        self._descriptor = descriptor
        self._closes = closes
        self._splitter = splitter
        self._loop = asyncio.get_running_loop()
        self._chunks: asyncio.Queue[bytes | OSError | None] = asyncio.Queue()
        """Empty bytes: the input has ended; ``None``: it is not wanted any more."""
        self._room = threading.Semaphore(CHUNKS_AHEAD)

    def stop(self) -> None:
        """Read no more. Lines that have been read still come out, half a line does not."""
        self._chunks.put_nowait(None)

    @property
    def left_out(self) -> str:
        """The bytes that were removed, in words; empty if none."""
        return self._splitter.left_out

    async def chunks(self) -> AsyncIterator[list[bytes]]:
        """Yield lines, many at a time. To be called once.

        Raises what the splitter raises, and :exc:`OSError` if the descriptor cannot be read.
        """
        threading.Thread(target=self._read_all, name="ottla-input", daemon=True).start()
        splitter = self._splitter
        while chunk := await self._chunks.get():
            if isinstance(chunk, OSError):
                raise chunk
            self._room.release()
            yield splitter.split(chunk)
        if last := splitter.stop() if chunk is None else splitter.end():
            yield last

    def _read_all(self) -> None:
        chunk: bytes | OSError = b"?"
        chunks = read_chunks(self._descriptor, unzips=self._unzips)
        # A loop that is closed is not interested any more.
        with contextlib.suppress(RuntimeError):
            while chunk and not isinstance(chunk, OSError):
                self._room.acquire()
                try:
                    chunk = next(chunks, b"")
                except OSError as error:
                    chunk = error
                self._loop.call_soon_threadsafe(self._chunks.put_nowait, chunk)
        if self._closes:
            os.close(self._descriptor)
