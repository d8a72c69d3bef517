"""Adds the header of :mod:`ottla.common.record.declared_types` to JSON that has lost a type.

The header is partial, because a string in a dictionary may hold a number too. A string is declared
as text only where a class annotates it as ``str``.

The other types come from each value, because an annotation does not say whether a time has a zone.
A field that a class serializes in its own way is not declared.
"""

from collections.abc import Callable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import lru_cache
from types import NoneType
from typing import Final, NamedTuple
from uuid import UUID

import msgspec

from ottla.client.headers import checked_headers
from ottla.client.serialization import GivenHeaders, to_bytes
from ottla.client.settings import ProducerSettings
from ottla.common.record.declared_types import TYPES_HEADER, Declared, types_header
from ottla.common.record.shapes import TEXT
from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.numpy_values import without_numpy

_NAMES: Final = {Decimal: "decimal", date: "date", UUID: "uuid", bytes: "blob", bytearray: "blob"}
_SHOWN_BY_JSON: Final = frozenset({str, int, float, bool, NoneType})
_UNCONVERTED: Final = (bytes, str, NoneType, bytearray, memoryview)
_SHAPES_CACHED: Final = 1_024


class _Annotated(NamedTuple):
    """What an annotation says about a plain value, by the kind of that value."""

    is_text: bool
    fields: dict[str, shapes.Shape]
    item: shapes.Shape | None
    """Of a list or a dictionary."""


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
        plain = shapes.to_plain(value)
    except TypeError:
        plain = shapes.to_plain(without_numpy(value))
    fields = _texts_of_classes(value, plain)
    if _has_hidden_type(plain):
        fields = _merged(fields, _declared(plain, msgspec.json.decode(text)))
    return fields if isinstance(fields, dict) else {}


def _merged(texts: Declared | None, others: Declared | None) -> Declared | None:
    if isinstance(texts, dict) and isinstance(others, dict):
        return texts | {name: _merged(texts.get(name), x) or x for name, x in others.items()}
    if isinstance(texts, list) and isinstance(others, list):
        return [_merged(texts[0], others[0]) or others[0]]
    return others or texts


def _texts_of_classes(value: object, plain: object) -> Declared | None:
    """Declare the ``str`` fields of an instance of a class, or of those in a container."""
    if type(value) in _SHOWN_BY_JSON or not isinstance(plain, dict | list | tuple):
        return None
    if isinstance(value, dict) and isinstance(plain, dict):
        inner = ((name, _texts_of_classes(value.get(name), x)) for name, x in plain.items())
        return {name: kind for name, kind in inner if kind}
    if isinstance(value, list | tuple):
        return _list_of(list(filter(None, map(_texts_of_classes, value, plain, strict=False))))
    return _texts(_shape_of(type(value)), plain)


def _texts(shape: shapes.Shape | None, plain: object) -> Declared | None:
    if shape is None:
        return None
    is_text, fields, item = _annotated(shape)
    if isinstance(plain, str):
        return TEXT if is_text else None
    if isinstance(plain, dict):
        return {n: kind for n, each in plain.items() if (kind := _texts(fields.get(n, item), each))}
    if isinstance(plain, list | tuple) and item is not None and _may_have_text(item):
        return _list_of([_texts(item, each) for each in plain if each])
    return None


_shape_of: Final[Callable[[type], shapes.Shape]] = lru_cache(maxsize=_SHAPES_CACHED)(
    shapes.shape_of
)


@lru_cache(maxsize=_SHAPES_CACHED)
def _annotated(shape: shapes.Shape) -> _Annotated:
    match shape:
        case shapes.Either() | shapes.Wrapper():
            inner = list(map(_annotated, shapes.contents_of(shape)))
            return _Annotated(
                any(each.is_text for each in inner),
                {name: field for each in inner for name, field in each.fields.items()},
                next((each.item for each in inner if each.item is not None), None),
            )
        case shapes.Class():
            fields = {each.names[0]: each.shape for each in shape.members}
            return _Annotated(is_text=False, fields=fields, item=None)
        case shapes.Items(item=item) | shapes.Entries(value=item):
            return _Annotated(is_text=False, fields={}, item=item)
    return _Annotated(shape.cls is str or isinstance(shape, shapes.Choice), {}, None)


def _may_have_text(shape: shapes.Shape) -> bool:
    """A quick test, which spares a long list of numbers the look at each item."""
    return any(_annotated(shape))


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
        return _list_of([_declared(*pair) for pair in zip(value, written, strict=False) if pair[1]])
    if isinstance(value, timedelta) and str(written).startswith(("P", "-P")):
        return "interval"
    name = _NAMES.get(type(value))
    if isinstance(value, datetime):
        name = "timestamp" if value.utcoffset() is None else "timestamptz"
    elif isinstance(value, time) and value.tzinfo is None:
        name = "time"
    return name if name and msgspec.to_builtins(value) == written else None


def _list_of(items: list[Declared | None]) -> Declared | None:
    item = _common(items)
    return [item] if item and not isinstance(item, list) else item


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
