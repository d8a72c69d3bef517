r"""Splits a file, pipe or terminal into lines.

Lines come in chunks, as many as one read returned, so that a file passes at the speed of
``bytes.split``. The last line need not be terminated.

:class:`RawLines` splits at ``\n`` and changes nothing. :class:`TextLines` converts text to UTF-8
without byte order marks, and also ends lines at ``\r\n``. A ``\r`` alone is data, as in a progress
report, and ends lines only on request.

A separate thread reads, because a read can block. The event loop could wait for a terminal or a
pipe, but only by making it non-blocking, which would affect the calling shell. When the input is no
longer needed the thread is abandoned; it does not keep the process from exiting.
"""

import asyncio
import contextlib
import gzip
import io
import os
import threading
import zlib
from collections.abc import AsyncIterator, Iterator
from itertools import chain
from typing import Final

from ottla.cli.records.line_records import BadLineError
from ottla.common.config.text import INVALID, text_decoder
from ottla.model.limits import BATCH_BYTES_MAX, MIB

READ_BYTES: Final = 256 * 1024
"""A few thousand lines, which share the cost of one turn of the event loop."""

CHUNKS_AHEAD: Final = 2
"""One chunk is split into lines while the next is read."""

LINE_BYTES_MAX: Final = BATCH_BYTES_MAX // 3 * 4 + MIB
"""The largest record as JSON in base64; input without line ends must not fill the memory."""

GZIP_START: Final = b"\x1f\x8b"

_MARK: Final = "\ufeff".encode()
"""Files that were concatenated each begin with their byte order mark."""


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


class TextLines:
    """Splits chunks of text into lines of UTF-8.

    Raises :exc:`LineTooLongError`, and :exc:`BadLineError` for input that is not such text.
    """

    def __init__(self, encoding: str | None = None, *, splits_at_cr: bool = False) -> None:
        self._encoding = encoding or "utf-8"
        self._decoder = text_decoder(self._encoding)
        self._cr_ends_lines = splits_at_cr
        self._lines = RawLines()
        self._line_ends = 0
        self._bytes_read = 0
        self._has_returns = False
        self._ended_with_return = False

    @property
    def left_out(self) -> str:
        """The bytes that were removed from the ends of lines, in words; empty if none."""
        return r"the \r of line ends" * self._has_returns

    def split(self, chunk: bytes) -> list[bytes]:
        """Return the lines that ``chunk`` completes."""
        self._bytes_read += len(chunk)
        # The decoder waits for the three bytes of a mark, which would delay a short first line.
        is_whole = self._bytes_read < len(_MARK) and chunk.endswith((b"\n", b"\r"))
        return self._split(self._decode(chunk, is_whole=is_whole))

    def end(self) -> list[bytes]:
        """Return the remaining lines."""
        lines = self._split(self._decode(b"", is_whole=True)) + self._trimmed(self._lines.end())
        if not self._line_ends and lines and b"\r" in lines[0]:
            raise BadLineError(
                1,
                "is the only line, and contains CR; specify --split-at-cr if lines end with CR, "
                "or send it unchanged with --raw",
            )
        return lines

    def _decode(self, chunk: bytes, *, is_whole: bool) -> bytes:
        try:
            text, invalid, _ = self._decoder.decode(chunk, is_whole).partition(INVALID)
            content = text.encode()
        except UnicodeError:  # such as "utf-16" without the mark that gives its byte order
            content, invalid = b"", INVALID
        if self._cr_ends_lines:
            content = self._with_lf_for_cr(content)
        self._line_ends += self._count_line_ends(content)
        if invalid:
            raise BadLineError(
                self._line_ends + 1,
                f"is not {self._encoding.upper()} text; specify its encoding, such as --encoding "
                "cp1252 or utf-16-le, or send binary lines unchanged with --raw",
            )
        return content

    def _count_line_ends(self, text: bytes) -> int:
        return text.count(b"\n")

    def _with_lf_for_cr(self, text: bytes) -> bytes:
        if text:
            completes_line_end = self._ended_with_return and text.startswith(b"\n")
            self._ended_with_return = text.endswith(b"\r")
            if completes_line_end:
                text = text[1:]
        if b"\r" in text:
            self._has_returns = True
            text = text.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
        return text

    def _split(self, text: bytes) -> list[bytes]:
        lines = self._lines.split(text)
        if b"\r" in text or _MARK in text:
            return self._trimmed(lines)
        lines[:1] = self._trimmed(lines[:1])  # it may have begun in an earlier chunk
        return lines

    def _trimmed(self, lines: list[bytes]) -> list[bytes]:
        self._has_returns = self._has_returns or any(line.endswith(b"\r") for line in lines)
        return [line.removeprefix(_MARK).removesuffix(b"\r") for line in lines]


class CsvLines(TextLines):
    r"""Splits text at ``\n``, ``\r\n`` and ``\r``. Lines keep those, which are data in quotes."""

    def __init__(self, encoding: str | None = None) -> None:
        super().__init__(encoding)
        self._rest = bytearray()
        """A line without an end, or with a CR that an LF may follow."""

    def end(self) -> list[bytes]:
        """Return the remaining lines."""
        lines = self._split(self._decode(b"", is_whole=True))
        return [*lines, bytes(self._rest).removeprefix(_MARK)] if self._rest else lines

    def _count_line_ends(self, text: bytes) -> int:
        is_completed = self._rest.endswith(b"\r") and text.startswith(b"\n")
        return text.count(b"\n") + text.count(b"\r") - text.count(b"\r\n") - is_completed

    def _split(self, text: bytes) -> list[bytes]:
        has_end = self._rest.endswith(b"\r") or b"\n" in text or b"\r" in text
        self._rest += text
        if len(self._rest) > LINE_BYTES_MAX:
            raise LineTooLongError
        if not has_end:
            return []
        whole = bytes(self._rest)
        lines = whole.splitlines(keepends=True)
        self._rest = bytearray(b"" if whole.endswith(b"\n") else lines.pop())
        return [line.removeprefix(_MARK) for line in lines] if _MARK in whole else lines


class TextPieces(TextLines):
    """Converts chunks of text to UTF-8, for a format in which line ends separate nothing."""

    def end(self) -> list[bytes]:
        """Return the last piece."""
        return self._split(self._decode(b"", is_whole=True))

    def _split(self, text: bytes) -> list[bytes]:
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
        if chunk is not None and (last := splitter.end()):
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
