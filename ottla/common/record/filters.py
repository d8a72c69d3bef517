"""Record filters: by key, text, header, field of a JSON value, and timestamp.

A search over millions of records decodes few of them. The filter first looks for its text in the
bytes of a whole batch, and only a batch that contains the text is decoded.

That shortcut does not hold for records with a schema, whose bytes contain neither field names nor
numbers as text. A caller that decodes them asks with ``decoding=True``, and passes their JSON along
with each record.
"""

import json
import re
from collections.abc import Iterable, Sequence
from datetime import datetime
from decimal import Decimal
from functools import lru_cache
from typing import Final, Protocol

import msgspec
from msgspec import Struct

from ottla.common.config.points_in_time import iso_moment_of
from ottla.common.record.declared_types import TYPES_HEADER
from ottla.common.record.reader import RecordParser
from ottla.common.record.text_search import OBJECT_OR_LIST, finder_of
from ottla.common.record.varint import encode
from ottla.model.errors import InvalidRecordError

_RARELY_ESCAPED: Final = re.compile("[A-Za-z0-9 _.:-]+")
_RARE_ESCAPE: Final = re.compile(rb"\\u00(?i:2[0de]|3[0-9a]|[46][1-9a-f]|[57][0-9a]|5f)")
"""Of those characters. JSON allows it, but no common encoder writes it."""
_NUMBER: Final = re.compile(r"-?(0|[1-9][0-9]{0,399})(\.[0-9]{1,400})?([eE][-+]?[0-9]{1,3})?")
_MOMENT_CHARACTERS_MAX: Final = 40
_BINARY: Final = "0x"
_SIGNS_OF_SCHEMAS: Final = (b"\0\0\0", b"\0\0\1", b"_schema_id")
_WORDS: Final = {True: "true", False: "false", None: "null"}


class Content(Protocol):
    """A record, wherever it was read."""

    @property
    def key(self) -> bytes | None: ...
    @property
    def value(self) -> bytes | None: ...
    @property
    def headers(self) -> tuple[tuple[str, bytes | None], ...]: ...


class TimedContent(Content, Protocol):
    """A record that is in a topic."""

    @property
    def timestamp_ms(self) -> int: ...


class RecordFilter(Struct, frozen=True):
    """A record must meet every condition that is set. An empty filter matches all records."""

    key: str = ""
    """The whole key; of binary ones, ``0x`` and its bytes."""
    text: str = ""
    """In key, value, or a header."""
    header: str = ""
    """``name=value``, or a name that is there."""
    field: str = ""
    """``path=value`` such as ``customer.id=17``, or a path that is there. A list on the way is
    searched, unless the path has a number there, and so is a list at its end. Numbers are compared
    by value. As in ``header``, ``=`` may have spaces around it, and the value may be in quotes."""

    ignore_case: bool = False
    """Whether ``text`` matches in any letter case. The other conditions are always exact."""
    since_ms: int | None = None
    until_ms: int | None = None
    """The earliest and the latest timestamp that match. Timestamps need not be in order, so a
    reader may begin at the first record from ``since_ms`` on, but must read to the end."""

    def __bool__(self) -> bool:
        is_timed = self.since_ms is not None or self.until_ms is not None
        return self.needs_decoding or bool(self.header) or is_timed

    @property
    def needs_decoding(self) -> bool:
        """Whether a condition looks at the decoded form of records that have a schema."""
        return bool(self.key or self.text or self.field)

    def may_be_in(self, payload: bytes, *, decoding: bool = False) -> bool:
        """Return whether a batch with these bytes may have such a record."""
        if self.header and not any(
            all(_typed(part) in payload for part in each.split("=", 1))
            for each in readings(self.header)
        ):
            return False
        return (
            (
                not self.key
                or any(encode(len(key)) + key in payload for key in key_spellings(self.key))
            )
            and (not self.text or self._has_text(payload))
            and (not self.field or any(_may_have_field(payload, it) for it in readings(self.field)))
        ) or (decoding and _may_name_schemas(payload))

    def matches(
        self,
        record: TimedContent,
        *,
        key_json: bytes | None = None,
        value_json: bytes | None = None,
    ) -> bool:
        """Return whether a record is selected, by its decoded form where it has one."""
        return (
            (self.since_ms is None or record.timestamp_ms >= self.since_ms)
            and (self.until_ms is None or record.timestamp_ms <= self.until_ms)
            and (
                not self.key or record.key in key_spellings(self.key) or _is_key(key_json, self.key)
            )
            and (not self.text or self._has_text(*_parts(record, key_json, value_json)))
            and (not self.header or any(_has_header(record, it) for it in readings(self.header)))
            and (
                not self.field
                or any(
                    _has_field(value_json or record.value, each, is_decoded=bool(value_json))
                    for each in readings(self.field)
                )
            )
        )

    def _has_text(self, *parts: bytes | None) -> bool:
        return any(map(finder_of(self.text, ignore_case=self.ignore_case), filter(None, parts)))


@lru_cache(maxsize=64)
def readings(condition: str) -> tuple[str, ...]:
    """Return ``name=value`` as it was typed, and without spaces around ``=`` and quotes."""
    name, equals, value = condition.partition("=")
    value = value.strip()
    if len(value) > 1 and value[0] == value[-1] and value[0] in "\"'":
        value = value[1:-1]
    return tuple(dict.fromkeys([condition, name.strip() + equals + value]))


def _typed(text: str) -> bytes:
    """Return the bytes of text; a command's argument may have some that are not UTF-8."""
    return text.encode(errors="surrogateescape")


def _may_name_schemas(payload: bytes) -> bool:
    """Return whether a key or value in a batch may name a schema, without visiting each record.

    The first record is examined. After it, a search finds the headers that name a schema and every
    id below 131,072. So only a higher id in a batch that begins with plain data is missed.
    """
    first = RecordParser(payload)
    try:
        first.parse(0)
    except InvalidRecordError:
        return True
    key, value = first.key(), first.value()
    if value is None or value.startswith(b"\0") or (key or b"").startswith(b"\0"):
        return True
    return any(payload.find(sign, first.headers_at) >= 0 for sign in _SIGNS_OF_SCHEMAS)


def _is_key(key_json: bytes | None, text: str) -> bool:
    """Return whether a decoded key is this JSON, or this string."""
    if key_json is None:
        return False
    if key_json == _typed(text):
        return True
    try:
        return _equals(_parse(key_json.decode()), text, is_decoded=True)
    except ValueError:
        return False


def key_spellings(text: str) -> tuple[bytes, ...]:
    """Return the keys that a search for this text finds without decoding."""
    found = _typed(text)
    if text.startswith(_BINARY):
        try:
            return found, bytes.fromhex(text.removeprefix(_BINARY))
        except ValueError:
            pass
    return (found,)


def _may_have_field(data: bytes, wanted: str) -> bool:
    pattern = _pattern(wanted)
    return pattern is None or bool(pattern.search(data) or _RARE_ESCAPE.search(data))


@lru_cache(maxsize=64)
def _pattern(wanted: str) -> re.Pattern[bytes] | None:
    """Return what JSON with this field has in it, for it is found sooner than JSON is parsed.

    ``None``: that is not known, as encoders may escape what is neither letter nor digit.
    """
    path, equals, value = wanted.partition("=")
    name = path.rpartition(".")[2]
    if name.isdecimal() or not _RARELY_ESCAPED.fullmatch(name):
        return None
    pattern = rf'{re.escape(name)}"\s*:'
    if equals and _NUMBER.fullmatch(value):
        pattern += rf'\s*(?:\[|"?(?:{re.escape(value)}|{_equal_numbers(value)})"?\s*[,}}])'
    elif equals and _RARELY_ESCAPED.fullmatch(value):
        pattern += rf'\s*(?:\[|"?{re.escape(value)}"?\s*[,}}])'
    return re.compile(pattern.encode())


def _equal_numbers(number: str) -> str:
    """Return a pattern for the other spellings of a number; any with an exponent may be one."""
    whole, _, fraction = f"{Decimal(number).copy_abs():f}".partition(".")
    fraction = fraction.rstrip("0")
    decimals = rf"\.{fraction}0*" if fraction else r"(?:\.0+)?"
    return rf"-?(?:{whole}{decimals}|[0-9.]+[eE][-+]?[0-9]+)"


def _parts(
    record: Content, key_json: bytes | None, value_json: bytes | None
) -> Iterable[bytes | None]:
    """Yield what a page shows. In encoded data, a length or a number can look like a character."""
    yield value_json or record.value
    yield key_json or record.key
    for name, value in record.headers:
        if name != TYPES_HEADER:  # or a search for "time" would find every row of a table
            yield name.encode()
            yield value


def _has_header(record: Content, wanted: str) -> bool:
    name, equals, value = wanted.partition("=")
    return any(
        each == name and (not equals or content == _typed(value))
        for each, content in record.headers
    )


def _has_field(value: bytes | None, wanted: str, *, is_decoded: bool) -> bool:
    if value is None or not OBJECT_OR_LIST.match(value):
        return False
    path, equals, text = wanted.partition("=")
    if not _may_have_field(value, path if is_decoded and _moment(text) else wanted):
        return False
    try:
        found = _at(_parse(_text_of(value)), path.split("."))
    except ValueError:
        return False
    if not equals:
        return any(True for _ in found)
    return any(_equals(each, text, is_decoded=is_decoded) for each in _elements(found))


def _elements(found: Iterable[object]) -> Iterable[object]:
    """Yield the values, with the elements of lists in place of the lists."""
    rest = list(found)
    while rest:
        if isinstance(each := rest.pop(), list):
            rest += each
        else:
            yield each


class _Number(str):
    """A JSON number as it is written."""

    __slots__ = ()


_decode: Final = json.JSONDecoder(parse_int=_Number, parse_float=_Number).decode


def _text_of(value: bytes) -> str:
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value.decode("latin-1")


def _parse(text: str) -> object:
    try:
        return _decode(text.removeprefix("\ufeff"))
    except RecursionError:
        raise ValueError("nested too deeply") from None


def _equals(found: object, text: str, *, is_decoded: bool) -> bool:
    """Return whether a JSON value is what the user typed.

    The decoder chooses how to spell decimals and timestamps, which it writes as strings. Any other
    string is text: ``007`` is not ``7``.
    """
    if _as_text(found) == text:
        return True
    if not isinstance(found, str):
        return False
    may_be_number = isinstance(found, _Number) or (is_decoded and not found.isdigit())
    if may_be_number and _NUMBER.fullmatch(found) and _NUMBER.fullmatch(text):
        return Decimal(found) == Decimal(text)
    return is_decoded and _moment(text) is not None and _moment(text) == _moment(found)


def _moment(text: str) -> datetime | None:
    is_possible = len(text) <= _MOMENT_CHARACTERS_MAX and ":" in text
    return _remembered_moment(text) if is_possible else None


_remembered_moment: Final = lru_cache(maxsize=64)(iso_moment_of)


def field_texts(value: bytes, path: str) -> list[str | None]:
    """Return the texts at a path of a JSON value; ``None`` for null, an object or a list.

    Numbers keep their spelling. Raises :exc:`ValueError` if ``value`` is not JSON.
    """
    found = _at(_parse(value.decode()), path.split("."))
    return [None if each is None else _as_text(each) for each in found]


def is_same_json(one: bytes, other: bytes) -> bool:
    """Return whether two JSON texts differ only in the white space between their tokens."""
    try:
        return msgspec.json.format(one, indent=-1) == msgspec.json.format(other, indent=-1)
    except msgspec.DecodeError, RecursionError:
        return False


def _at(parsed: object, path: Sequence[str]) -> Iterable[object]:
    """Return what is at a path; more than one thing if there are lists on the way."""
    if not path:
        yield parsed
    elif isinstance(parsed, dict):
        # A name may have dots in it.
        for length in range(1, len(path) + 1):
            name = ".".join(path[:length])
            if name in parsed:
                yield from _at(parsed[name], path[length:])
    elif isinstance(parsed, list):
        if path[0].isdecimal():
            if int(path[0]) < len(parsed):
                yield from _at(parsed[int(path[0])], path[1:])
        else:
            for each in parsed:
                yield from _at(each, path)


def _as_text(found: object) -> str | None:
    if isinstance(found, str):
        return found
    if found is None or isinstance(found, bool):
        return _WORDS[found]
    return None
