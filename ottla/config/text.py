"""Decodes text files according to their byte order mark, and removes the mark.

Windows editors put a mark before UTF-8, and PowerShell's ``>`` writes UTF-16. All user text
(configuration files, lines to produce) is read through this module. Text without a mark is passed
unchanged: code pages cannot be distinguished, and nothing is guessed.
"""

from __future__ import annotations

import codecs
from typing import Final, NamedTuple


class Mark(NamedTuple):
    """A byte order mark, and the encoding of the bytes behind it."""

    content: bytes
    encoding: str
    name: str
    """As people know it."""


MARKS: Final = (
    # UTF-32's mark begins with that of UTF-16, so it is looked for first.
    Mark(codecs.BOM_UTF32_LE, "utf-32-le", "UTF-32"),
    Mark(codecs.BOM_UTF32_BE, "utf-32-be", "UTF-32"),
    Mark(codecs.BOM_UTF8, "utf-8", "UTF-8"),
    Mark(codecs.BOM_UTF16_LE, "utf-16-le", "UTF-16"),
    Mark(codecs.BOM_UTF16_BE, "utf-16-be", "UTF-16"),
)


def find_mark(head: bytes) -> Mark | None:
    """Return the mark that ``head`` begins with, if any."""
    return next((mark for mark in MARKS if head.startswith(mark.content)), None)


def decode_text(content: bytes) -> str:
    """Return a whole file's text: in the encoding that its mark names, in UTF-8 without one.

    Raises :exc:`UnicodeDecodeError`.
    """
    mark = find_mark(content)
    return content.decode() if mark is None else content[len(mark.content) :].decode(mark.encoding)


class Utf8Stream:
    """Turns a stream of text into UTF-8 without a mark.

    A stream that begins with no mark passes unchanged, whatever bytes it holds.
    """

    def __init__(self) -> None:
        self.mark: Mark | None = None
        self._head: bytes | None = b""
        """What came so far, while it may still become a mark; ``None``: that is decided."""
        self._decoder: codecs.IncrementalDecoder | None = None

    def feed(self, chunk: bytes) -> bytes:
        """Return what can be decoded of ``chunk`` and of what was held back.

        Raises :exc:`UnicodeDecodeError` if it is not in the encoding that its mark names.
        """
        if self._head is not None:
            self._head += chunk
            if _may_become_a_mark(self._head):
                return b""
            chunk = self._begin()
        return chunk if self._decoder is None else self._decoder.decode(chunk).encode()

    def end(self) -> bytes:
        """Return what was held back; raises :exc:`UnicodeDecodeError` if a character is cut off."""
        rest = b"" if self._head is None else self._begin()
        return rest if self._decoder is None else self._decoder.decode(rest, final=True).encode()

    def _begin(self) -> bytes:
        """Decide by the head; return what is behind the mark."""
        head, self._head = self._head, None
        assert head is not None
        self.mark = find_mark(head)
        if self.mark is None:
            return head
        if self.mark.encoding != "utf-8":  # which needs no decoding, and may hold other bytes
            self._decoder = codecs.getincrementaldecoder(self.mark.encoding)()
        return head[len(self.mark.content) :]


def _may_become_a_mark(head: bytes) -> bool:
    return any(len(head) < len(mark.content) and mark.content.startswith(head) for mark in MARKS)
