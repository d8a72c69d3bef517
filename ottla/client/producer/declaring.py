"""Adds the header of :mod:`ottla.record.declared_types` to JSON that has lost a type.

The header is partial, because a string in a program may hold a number too.

Types come from each value, because an annotation does not say whether a time has a zone. A field
that a class serializes in its own way is not declared.
"""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from decimal import Decimal
from types import NoneType
from typing import Final
from uuid import UUID

import msgspec

from ottla.client.serialization import GivenHeaders, checked_headers, to_bytes
from ottla.client.settings import ProducerSettings
from ottla.record.declared_types import TYPES_HEADER, Declared, types_header
from ottla.schemas.codec.numpy_values import without_numpy
from ottla.schemas.codec.shapes import to_plain

_NAMES: Final = {Decimal: "decimal", date: "date", UUID: "uuid", bytes: "blob", bytearray: "blob"}
_SHOWN_BY_JSON: Final = frozenset({str, int, float, bool, NoneType})
_UNCONVERTED: Final = (bytes, str, NoneType, bytearray, memoryview)


def serialized(
    settings: ProducerSettings, value: object, headers: GivenHeaders
) -> tuple[bytes | None, GivenHeaders]:
    """Return the bytes of a value, and the headers of its record."""
    text = to_bytes("value", value, settings.value_serializer)
    if isinstance(value, _UNCONVERTED) or settings.value_serializer is not None:
        return text, headers
    assert text is not None
    if text[:1] != b"{" or not (fields := _lost_types(value, text)):
        return text, headers
    others = (
        [each for each in checked_headers(headers) if each[0] != TYPES_HEADER] if headers else []
    )
    return text, [*others, types_header(fields, is_partial=True)]


def _lost_types(value: object, text: bytes) -> dict[str, Declared]:
    if type(value) is dict and _SHOWN_BY_JSON.issuperset(map(type, value.values())):
        return {}
    try:
        plain = to_plain(value)
    except TypeError:
        plain = to_plain(without_numpy(value))
    if not _has_hidden_type(plain):
        return {}
    fields = _declared(plain, msgspec.json.decode(text))
    return fields if isinstance(fields, dict) else {}


def _has_hidden_type(plain: object) -> bool:
    """A quick test, which spares most values the comparison with their JSON."""
    if not isinstance(plain, (dict, list, tuple)):
        return type(plain) not in _SHOWN_BY_JSON
    items = plain.values() if isinstance(plain, dict) else plain
    return not _SHOWN_BY_JSON.issuperset(map(type, items)) and any(map(_has_hidden_type, items))


def _declared(value: object, written: object) -> Declared | None:
    if isinstance(value, dict) and isinstance(written, dict):
        hidden = (pair for pair in value.items() if type(pair[1]) not in _SHOWN_BY_JSON)
        return {n: kind for n, each in hidden if (kind := _declared(each, written.get(n)))}
    if isinstance(value, list | tuple) and isinstance(written, list):
        items = [_declared(*pair) for pair in zip(value, written, strict=False) if pair[1]]
        item = _common(items)
        return [item] if item and not isinstance(item, list) else item
    if isinstance(value, timedelta) and str(written).startswith(("P", "-P")):
        return "interval"
    name = _NAMES.get(type(value))
    if isinstance(value, datetime):
        name = "timestamp" if value.utcoffset() is None else "timestamptz"
    elif isinstance(value, time) and value.tzinfo is None:
        name = "time"
    return name if name and msgspec.to_builtins(value) == written else None


def _common(items: list[Declared | None]) -> Declared | None:
    """Return the type that all items of a list have; objects may each lack some fields."""
    objects = [each for each in items if isinstance(each, dict)]
    if len(objects) < len(items):
        return items[0] if items.count(items[0]) == len(items) else None
    by_name: dict[str, list[Declared | None]] = {}
    for each in objects:
        for name, declared in each.items():
            by_name.setdefault(name, []).append(declared)
    return {name: kind for name, kinds in by_name.items() if (kind := _common(kinds))}
