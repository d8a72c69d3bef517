"""Adds the header of :mod:`ottla.record.declared_types` to JSON, for ``declare_types``.

Types come from each value, because an annotation does not say whether a time has a zone. A field
that a class serializes in its own way is not declared.
"""

from __future__ import annotations

from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Final
from uuid import UUID

import msgspec

from ottla.client.serialization import GivenHeaders, checked_headers, protobuf_class, to_bytes
from ottla.client.settings import ProducerSettings
from ottla.record.declared_types import TYPES_HEADER, Declared, types_header
from ottla.schemas.codec.json_values import write_json
from ottla.schemas.codec.numpy_values import without_numpy

_NAMES: Final = {Decimal: "decimal", date: "date", UUID: "uuid", bytes: "blob", bytearray: "blob"}


def serialized(
    settings: ProducerSettings, value: object, headers: GivenHeaders
) -> tuple[bytes | None, GivenHeaders]:
    """Return the bytes of a value, and the headers of its record."""
    if settings.declare_types and settings.value_serializer is None:
        value, headers = with_declared_types(value, headers)
    return to_bytes("value", value, settings.value_serializer), headers


def with_declared_types(value: object, headers: GivenHeaders) -> tuple[object, GivenHeaders]:
    """Return a value that becomes a JSON object as bytes, with the header; others unchanged."""
    from ottla.schemas.codec.shapes import to_plain  # noqa: PLC0415 -- slow to import

    if isinstance(value, bytes | bytearray | memoryview | str | None) or protobuf_class(
        type(value)
    ):
        return value, headers
    try:
        text: bytes | None = write_json(value)
    except Exception:  # noqa: BLE001 -- to_bytes reports it
        text = to_bytes("value", value, None)
        value = without_numpy(value)
    assert text is not None
    fields = _declared(to_plain(value), msgspec.json.decode(text)) if text[:1] == b"{" else None
    if not isinstance(fields, dict):
        return text, headers
    others = [each for each in checked_headers(headers or ()) if each[0] != TYPES_HEADER]
    return text, [*others, types_header(fields)]


def _declared(value: object, written: object) -> Declared | None:
    if isinstance(value, dict) and isinstance(written, dict):
        return {n: kind for n, each in value.items() if (kind := _declared(each, written.get(n)))}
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
