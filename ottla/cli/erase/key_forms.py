"""Recognises a key that a user has typed in the form in which a topic stores it.

An erasure compares bytes, but ``7`` may be stored as ``{"id":7}``, as an Avro record or as eight
bytes. So each stored key is reduced to its *spellings*: what a user could type to mean it.
"""

import csv
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Final
from uuid import UUID

import msgspec

type Fields = frozenset[tuple[str, str]]
type Spelling = bytes | Fields
"""A whole key, or fields of a key with their values."""

_JSON: Final = msgspec.json.Decoder(float_hook=str)
_JSON_STARTS: Final = (b"{", b'"')
_ENVELOPE: Final = {"schema", "payload"}
"""How Kafka Connect's JSON converter wraps a key if it includes schemas."""
_STRUCT: Final = re.compile(rb"Struct\{(.*)\}", re.DOTALL)
"""How its string converter writes one."""
_INTEGER_BYTES: Final = (4, 8)
_UUID_BYTES: Final = 16
_SEARCHABLE: Final = re.compile(rb"(?=.*[g-zG-Z])[\w.@ -]+")
"""Text that no form escapes, and that is not a number or a UUID."""


def typed_spellings(text: bytes) -> list[Spelling]:
    """Return what a typed key stands for: itself, and the fields in ``id=7`` or ``{"id": 7}``."""
    fields = _fields_in(_json_in(text)) or _assigned(text)
    return [text, fields] if fields else [text]


def stored_spellings(key: bytes, decoded: bytes | None) -> Iterator[tuple[Spelling, str]]:
    """Yield each spelling with the name of the form; ``decoded`` is JSON from the key's schema."""
    yield key, ""
    if decoded is not None:
        for spelling in _of_json(_json_in(decoded, is_sure=True)):
            yield spelling, "with a schema"
    elif (value := _json_in(key)) is not None:
        for spelling in _of_json(value):
            yield spelling, "as JSON"
    elif struct := _STRUCT.fullmatch(key):
        for spelling in _of_fields(_assigned(struct[1])):
            yield spelling, "as a struct of Kafka Connect"
    elif len(key) in _INTEGER_BYTES and not _is_text(key):
        yield b"%d" % int.from_bytes(key, signed=True), "as a binary integer"
    elif len(key) == _UUID_BYTES and not _is_text(key):
        text = str(UUID(bytes=key)).encode()
        yield from ((each, "as a binary UUID") for each in (text, text.upper()))


def is_searchable(text: bytes) -> bool:
    """Return whether every form without a schema contains these very bytes."""
    return _SEARCHABLE.fullmatch(text) is not None


def _json_in(text: bytes, *, is_sure: bool = False) -> object:
    if is_sure or text.startswith(_JSON_STARTS):
        with suppress(ValueError, RecursionError):
            value = _JSON.decode(text)
            is_wrapped = isinstance(value, dict) and value.keys() == _ENVELOPE
            return value["payload"] if is_wrapped else value
    return None


def _of_json(value: object) -> Iterator[Spelling]:
    if isinstance(value, dict):
        yield from _of_fields(_fields_in(value))
    elif value is not None:
        yield _text(value).encode()


def _of_fields(fields: Fields) -> Iterator[Spelling]:
    """A value alone means a key only if that has no other field; else it needs its name."""
    yield fields
    for name, value in fields:
        yield value.encode() if len(fields) == 1 else frozenset({(name, value)})


def _fields_in(value: object) -> Fields:
    pairs = value.items() if isinstance(value, dict) else ()
    return frozenset((name, _text(each)) for name, each in pairs)


def _assigned(text: bytes) -> Fields:
    with suppress(csv.Error, ValueError):
        (row,) = csv.reader([text.decode()], skipinitialspace=True, strict=True)
        return frozenset(dict(each.split("=", 1) for each in row).items())
    return frozenset()


def _text(value: object) -> str:
    return value if isinstance(value, str) else msgspec.json.encode(value, order="sorted").decode()


def _is_text(key: bytes) -> bool:
    try:
        return key.decode().isprintable()
    except UnicodeDecodeError:
        return False
