"""Bytes and times are shown as people read them."""

import pytest

from ottla.tools.console.text import (
    CUT_AT_CHARACTERS,
    Shown,
    indented,
    moment,
    readable,
    shown_as,
)


@pytest.mark.parametrize(
    ("timestamp_ms", "text"),
    [(0, "1970-01-01 00:00:00.000"), (-1, ""), (1 << 62, "4611686018427387904 ms")],
)
def test_moment(timestamp_ms: int, text: str) -> None:
    assert moment(timestamp_ms) == text


@pytest.mark.parametrize(
    ("data", "shown"),
    [
        (None, Shown("null", "null")),
        (b"", Shown("", "text")),
        ("größer <b>".encode(), Shown("größer <b>", "text")),
        (b'{"a": 1}', Shown('{"a": 1}', "JSON")),
        (b"{broken", Shown("{broken", "text")),
        (b"\x00\x01A", Shown("00 01 41", "bytes")),
        (b"\x1b[31mERROR\x1b[0m", Shown("␛[31mERROR␛[0m", "text")),
        ("Größe".encode("latin-1"), Shown("Größe", "text")),
        ('{"a": "é"}'.encode("latin-1"), Shown('{"a": "é"}', "JSON")),
        (b"C string\x00", Shown("C string␀", "text")),
        (b"\xff\xfe", Shown("ff fe", "bytes")),
        ((17).to_bytes(8), Shown("00 00 00 00 00 00 00 11", "bytes")),
        (b'{"a": "Gr\\u00f6\\u00dfe \\u0022"}', Shown('{"a": "Größe \\u0022"}', "JSON")),
        ("👨‍👩‍👧".encode(), Shown("👨‍👩‍👧", "text")),
    ],
)
def test_record(data: bytes | None, shown: Shown) -> None:
    assert readable(data) == shown


def test_long_record_is_cut_in_a_list_and_whole_on_its_page() -> None:
    data = b"a" * (CUT_AT_CHARACTERS + 1)

    assert readable(data).is_cut
    assert readable(data, characters_max=1_000) == Shown(data.decode(), "text")


def test_bytes_have_lines_on_their_page() -> None:
    shown = shown_as("bytes", b"\x00\x01A", characters_max=1_000)

    assert shown == Shown(f"{'00 01 41':<47}  ..A", "bytes")


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ('{"a":[1]}', ["{", '  "a": [', "    1", "  ]", "}"]),
        ('{"a":{},"b":[ ]}', ["{", '  "a": {},', '  "b": []', "}"]),
        ('[1.50, 1.50,"}\\""]', ["[", "  1.50,", "  1.50,", '  "}\\""', "]"]),
    ],
)
def test_json_is_indented_with_its_values_as_they_were_sent(text: str, lines: list[str]) -> None:
    assert indented(text).split("\n") == lines


def test_large_json_is_recognised_and_indented_as_far_as_it_is_shown():
    shown = readable(b'{"a":"%b"}' % (b"x, y " * 100_000), characters_max=1_000)

    assert shown == (('{\n  "a": "' + "x, y " * 200)[:1_000], "JSON", True)


def test_large_value_that_only_starts_like_json_is_text():
    assert readable(b"[" + b"1," * 100_000).form == "text"


def test_json_whose_end_is_not_read_is_marked_as_truncated():
    assert readable(b"[1," + b" " * 100_000 + b"2]", characters_max=1_000).is_cut
