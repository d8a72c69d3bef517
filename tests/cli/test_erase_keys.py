"""A typed key is recognised in the forms in which topics store it, and read from usual files."""

import io
from uuid import UUID

import pytest

from ottla.cli.erase.key_file import read_keys
from ottla.cli.erase.key_forms import is_searchable, stored_spellings, typed_spellings
from ottla.cli.failure import CommandError

ID = "6f1c2f0e-8a53-4d0b-9d56-0c6a1b1f7e21"


def means(typed, stored, decoded=None):
    spellings = {spelling for spelling, _ in stored_spellings(stored, decoded)}
    return not spellings.isdisjoint(typed_spellings(typed.encode()))


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("ann", b'"ann"'),
        ("Zoë", b'{"name":"Zo\\u00eb"}'),
        ("7", b'{"id":7}'),
        ("id=7", b'{"id": "7"}'),
        ("7", b'{"schema":{"type":"struct"},"payload":{"id":7}}'),
        ("7", b"Struct{id=7}"),
        ("order=7,line=2", b'{"line":2,"order":7}'),
        ('{"order": 7, "line": 2}', b'{"line":2,"order":7}'),
        ("order=7", b'{"line":2,"order":7}'),
        ("7", (7).to_bytes(8)),
        ("-7", (-7).to_bytes(4, signed=True)),
        (ID, UUID(ID).bytes),
    ],
)
def test_typed_key_means_its_stored_form(typed, stored):
    assert means(typed, stored)


def test_typed_key_means_what_a_schema_decodes_to():
    assert means("7", b"\0\0\0\0\x01\x0e", b'{"id":7}')
    assert means("7", b"\0\0\0\0\x01\x0e", b"7")


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ("ann", b"Ann"),
        ("ann", b"ann "),
        ("7", b"07"),
        ("7", b'{"id":70}'),
        ("7", b'{"line":7,"order":1}'),
        ("id=7", b'{"order":7}'),
        ("order=7,line=3", b'{"line":2,"order":7}'),
        ("1633771873", b"aaaa"),
        ("{}", b'{"id":7}'),
        ("null", b'{"schema":null,"payload":null}'),
        ("7", b"{" * 100_000),
    ],
    ids=lambda each: repr(each)[:30],
)
def test_typed_key_does_not_mean_another_key(typed, stored):
    assert not means(typed, stored)


def test_only_text_that_every_form_contains_lets_a_search_skip_batches():
    assert is_searchable(b"ann@example.com")
    assert not any(map(is_searchable, (b"7", ID.encode(), "Zoë".encode(), b"id=7", b"x/y")))


@pytest.mark.parametrize(
    ("name", "content", "column"),
    [
        ("keys.txt", b"ann\n\n  007 \n", None),
        ("keys.txt", "ann\r\n007".encode("utf-16"), None),
        ("keys.txt", "ann\r007".encode("utf-8-sig"), None),
        ("keys.csv", b'"ann"\r\n007\r\n', None),
        ("keys.csv", 'name;id\r\n"A; B";ann\r\n;\r\nC;007\r\n'.encode("utf-8-sig"), "id"),
        ("<stdin>", b"id\tname\nann\tA\n007\tB\n", "id"),
        ("keys.json", b'[\n "ann",\n "007"\n]', None),
    ],
)
def test_file_has_its_keys_as_they_were_written(name, content, column):
    keys = read_keys(io.BytesIO(content), name, column=column)

    assert [each.text for each in keys] == [b"ann", b"007"]


@pytest.mark.parametrize(
    ("name", "content", "column", "words"),
    [
        ("keys.txt", b" \n", None, "has no keys"),
        ("keys.csv", b"id,name\nann,A\n", None, "specify --column NAME"),
        ("keys.csv", b"id,name\nann,A\n", "email", "has no column 'email'"),
        ("keys.csv", b"id,name\nann,A\n,B\n", "id", "line 3 of keys.csv has no key"),
        ("keys.json", b'["ann"', None, "not a valid JSON array"),
    ],
)
def test_wrong_file_is_rejected_without_naming_a_key(name, content, column, words):
    with pytest.raises(CommandError, match=words) as raised:
        read_keys(io.BytesIO(content), name, column=column)

    assert "ann" not in raised.value.message
