"""Text is found however a JSON encoder has escaped it, and as a list of records shows it."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.common.record.filters import RecordFilter
from ottla.common.record.records import Record
from ottla.common.record.text_search import finder_of
from ottla.tools.console.text import excerpt

LETTERS = st.sampled_from('ab/&"\\\n+öÖ€😀')


def spellings(letter):
    units = letter.encode("utf-16-be").hex(" ", 2).split()
    return [
        json.dumps(letter, ensure_ascii=False)[1:-1].replace("/", "\\/"),
        json.dumps(letter, ensure_ascii=False)[1:-1],
        "".join(f"\\u{unit}" for unit in units),
        "".join(f"\\u{unit.upper()}" for unit in units),
    ]


def encoded(text, random):
    return ('["' + "".join(random.choice(spellings(each)) for each in text) + '"]').encode()


@given(st.text(LETTERS), st.text(LETTERS, min_size=1), st.text(LETTERS), st.randoms())
def test_text_is_found_in_every_spelling_of_json(before, text, after, random):
    data = encoded(before + text + after, random)

    assert finder_of(text, ignore_case=False)(data)
    assert finder_of(text.swapcase(), ignore_case=True)(data)


@given(st.text(LETTERS, max_size=20), st.randoms())
def test_text_that_a_list_shows_is_found(text, random):
    data = encoded(text, random)

    assert finder_of(excerpt(data, None).text, ignore_case=False)(data)


@given(st.text(LETTERS, min_size=1, max_size=8), st.text(LETTERS, max_size=8), st.randoms())
def test_field_is_found_in_every_spelling_of_json(name, text, random):
    value = b"{%b: %b}" % (encoded(name, random)[1:-1], encoded(text, random)[1:-1])
    wanted = RecordFilter(field=f"{name}={text}")

    assert wanted.may_be_in(value)
    assert wanted.matches(Record(0, 0, None, value, ()))


@pytest.mark.parametrize(
    ("data", "text"),
    [
        ("die Größe ist 3".encode("latin-1"), "Größe"),
        (b"\x1b[31mERROR\x1b[0m disk", "ERROR disk"),
        (rb'["\u005c\u005cserver"]', r"\u005c\u005cserver"),
        (rb'["C:\u005cusers"]', r"C:\u005cusers"),
    ],
)
def test_log_line_is_found_as_it_is_shown(data, text):
    assert text in excerpt(data, None).text
    assert finder_of(text, ignore_case=False)(data)


@pytest.mark.parametrize(
    ("data", "text"),
    [("ö".encode(), "Ã"), (rb"\u0026", "<"), (b"A", "a"), (rb'["C:\\logs"]', r"\u005c")],
)
def test_other_text_is_not_found(data, text):
    assert not finder_of(text, ignore_case=False)(data)


@pytest.mark.parametrize(
    ("data", "is_found"),
    [
        (rb'["wait\u2026"]', False),
        (rb'["\u2026\u2026 in 2026"]', True),
        (rb'["C:\\u2026"]', True),
        (rb"a log line with \u2026", True),
    ],
)
def test_digits_of_an_escape_are_not_text(data, is_found):
    assert finder_of("2026", ignore_case=True)(data) == is_found


@pytest.mark.timeout(10)
@pytest.mark.parametrize(("data", "text"), [(b"\\", "\\"), (b'\\\\"', '\\"')])
def test_backslashes_do_not_make_a_search_exponential(data, text):
    assert not finder_of(text * 100 + "x", ignore_case=True)(data * 300)
