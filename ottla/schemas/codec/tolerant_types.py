"""Copies a schema's types so that they take the nearest value where the exact one does not fit.

The copies have the raw values of their originals, so the same conversions and libraries write them.
A loss is reported under the name of its record and field.
"""

from __future__ import annotations

import math
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ottla.schemas.codec import scalars, shapes
from ottla.schemas.codec.base import SchemaMismatchError
from ottla.schemas.codec.losses import lose
from ottla.schemas.codec.schema_types import (
    Array,
    Field,
    Map,
    Record,
    Single,
    Type,
    Union,
    short_name,
)
from ottla.schemas.codec.shapes import unchanged

_FREE_FORM: Final = tuple(f"google.protobuf.{name}" for name in ("Struct", "Value", "ListValue"))


class TolerantTypes:
    """The copies of one schema's types."""

    def __init__(self) -> None:
        self.originals: dict[Type, Type] = {}
        self._records: dict[Record, Record] = {}

    def of(self, kind: Type, field: str = "") -> Type:
        """Return the copy of a type."""
        copy = kind
        match kind:
            case Single():
                copy = _tolerant(kind, field)
            case Array():
                copy = Array(self.of(kind.item, field))
            case Map():
                copy = replace(kind, value=self.of(kind.value, field))
            case Union():
                branches = [self.of(each, field) for each in kind.branches]
                copy = replace(kind, branches=branches, nan_field=field)
            case Record():
                record = Record(kind.name, lambda: self._fields(kind), kind.aliases)
                copy = self._records.setdefault(kind, record)
        self.originals[copy] = kind
        return copy

    def _fields(self, record: Record) -> list[Field]:
        fields = []
        for field in record.fields.values():
            name = f"{short_name(record.name)}.{field.name}"
            kind = self.of(field.type, name)
            if field.number is not None and not isinstance(kind, Union):
                kind = Union([_default(name), kind], [unchanged, unchanged], nan_field=name)
                self.originals[kind] = field.type
            fields.append(replace(field, type=kind))
        return fields


def _default(field: str) -> Single:
    """Return null for a Protobuf field without presence, as Protobuf's JSON mapping has it."""

    def store(value: object) -> None:
        scalars.NULL.store(value)
        lose(field, "None is sent as the field's default, because the field is not optional")

    return replace(scalars.NULL, store=store)


def _tolerant(kind: Single, field: str) -> Single:
    def store(value: object) -> object:
        try:
            return kind.store(value)
        except SchemaMismatchError:
            with suppress(ValueError, TypeError, ArithmeticError):
                nearest, loss = _nearest(kind, value)
                raw = kind.store(nearest)
                if loss:
                    lose(field, loss)
                return raw
            raise

    return replace(kind, store=store)


def _nearest(kind: Single, value: Any) -> tuple[object, str]:
    """Return the value to store in place of one that does not fit, and what that loses."""
    cls: Any = kind.python
    is_avro = bool(kind.base)
    if cls is float and isinstance(value, bool | str) and is_avro:
        return value, ""
    if cls is float and isinstance(value, int | float | Decimal | str):
        number = scalars.rounded(value, is_single="float" in kind.name.lower())
        return number, "" if number == value else f"the number is rounded to a {kind.name}"
    if cls in (datetime, time, date) and is_avro:
        return _nearest_time(kind, value)
    if kind.name in _FREE_FORM:
        return _in_doubles(shapes.to_plain(value)), "a Struct's numbers are finite doubles or null"
    return msgspec.to_builtins(value) if cls is str and type(value) is timedelta else value, ""


def _nearest_time(kind: Single, value: Any) -> tuple[object, str]:
    cls: Any = kind.python
    if (count := scalars.whole(value)) is not value:
        # pandas has such floats beside a gap. But they may be seconds, from datetime.timestamp().
        return count, f"the float is taken as the integer of a {kind.name}, not as seconds"
    if cls is date and isinstance(value, str):  # pandas has dates as times at midnight
        return value.removesuffix("T00:00:00"), ""
    if cls is date or not isinstance(value, cls | str):
        return value, ""
    moment = cls.fromisoformat(value) if isinstance(value, str) else value
    excess = moment.microsecond % 1000 if kind.name.endswith("millis") else 0
    moment = moment.replace(microsecond=moment.microsecond - excess)
    return moment, f"the time is rounded down to {kind.name}"


def _in_doubles(value: Any) -> object:
    if isinstance(value, dict):
        return {key: _in_doubles(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return list(map(_in_doubles, value))
    if type(value) in (int, float):
        return float(value) if math.isfinite(value) else None
    return value
