"""A file is UTF-8 or what its byte order mark says, and no other encoding is guessed."""

import pytest

from ottla.common.config.text import NotTextError, decode_text

TEXT = "größe = 1\r\n€ 𝄞\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_file_is_read_in_the_encoding_of_its_mark(encoding):
    assert decode_text(f"\ufeff{TEXT}".encode(encoding)) == TEXT


def test_file_without_a_mark_is_utf_8():
    assert decode_text(TEXT.encode()) == TEXT


@pytest.mark.parametrize(("encoding", "line"), [("cp1250", 2), ("utf-16-le", 1), ("utf-32", 1)])
def test_file_in_another_encoding_is_rejected_with_its_first_invalid_line(encoding, line):
    with pytest.raises(NotTextError, match=f"line {line} .* save it as UTF-8"):
        decode_text("a\nWrocław\n".encode(encoding))
