"""Decodes the text that users give to Ottla: settings, schemas and the lines to produce.

Text is in the encoding that its byte order mark indicates. Windows editors put a mark before UTF-8,
and PowerShell's ``>`` writes UTF-16. Without a mark, it is UTF-8 unless the user names an encoding.
Nothing is guessed, because most bytes are valid in every code page, and mean other letters in each.

Text has no zero bytes. Otherwise UTF-16 without a mark would pass as UTF-8, and so would archives.
"""

import codecs
from typing import Final

import webencodings

INVALID: Final = "\0"
"""In decoded text, stands for bytes that are not text in its encoding."""

_AS_INVALID: Final = "ottla.invalid"
codecs.register_error(_AS_INVALID, lambda error: (INVALID, error.end))


class NotTextError(ValueError):
    """A file is not text; the message follows the file's name."""

    def __init__(self, line: int) -> None:
        super().__init__(f"has bytes in line {line:,} that are not UTF-8 text; save it as UTF-8")


def text_decoder(encoding: str = "utf-8") -> codecs.IncrementalDecoder:
    """Return a decoder for a stream, whose caller must look for :data:`INVALID`."""
    codec = codecs.lookup(encoding)
    if codec.name.startswith("utf-32"):  # its mark begins like that of UTF-16
        return codec.incrementaldecoder(_AS_INVALID)
    decoder: codecs.IncrementalDecoder = webencodings.IncrementalDecoder(
        webencodings.Encoding(codec.name, codec), _AS_INVALID
    )
    return decoder


def decode_text(content: bytes) -> str:
    """Return the text of a whole file; raises :exc:`NotTextError`."""
    text, invalid, _ = text_decoder().decode(content, final=True).partition(INVALID)
    if invalid:
        raise NotTextError(text.count("\n") + 1)
    return text
