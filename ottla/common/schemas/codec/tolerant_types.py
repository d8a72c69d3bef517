"""Copies a schema's types so that they take the nearest value where the exact one does not fit.

The copies have the raw values of their originals, so the same conversions and libraries write them.
They round only to the precision that the schema declares, and NaN becomes null only where it may.
"""

import math
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from ottla.common.schemas.codec import scalars, shapes
from ottla.common.schemas.codec.base import SchemaMismatchError
from ottla.common.schemas.codec.schema_types import (
    Array,
    Field,
    Map,
    Record,
    Single,
    Type,
    Union,
)

_FREE_FORM: Final = tuple(f"google.protobuf.{name}" for name in ("Struct", "Value", "ListValue"))


class TolerantTypes:
    """The copies of one schema's types."""

    def __init__(self) -> None:
        self.originals: dict[Type, Type] = {}
        self._records: dict[Record, Record] = {}

    def of(self, kind: Type) -> Type:
        """Return the copy of a type."""
        copy = kind
        match kind:
            case Single():
                copy = _tolerant(kind)
            case Array():
                copy = Array(self.of(kind.item))
            case Map():
                copy = replace(kind, value=self.of(kind.value))
            case Union():
                branches = [self.of(each) for each in kind.branches]
                copy = replace(kind, branches=branches, is_nan_null=True)
            case Record():
                record = Record(kind.name, lambda: self._fields(kind), kind.aliases)
                copy = self._records.setdefault(kind, record)
        self.originals[copy] = kind
        return copy

    def _fields(self, record: Record) -> list[Field]:
        return [replace(field, type=self.of(field.type)) for field in record.fields.values()]


def _tolerant(kind: Single) -> Single:
    def store(value: object) -> object:
        try:
            return kind.store(value)
        except SchemaMismatchError:
            with suppress(ValueError, TypeError, ArithmeticError):
                return kind.store(_nearest(kind, value))
            raise

    return replace(kind, store=store)


def _nearest(kind: Single, value: Any) -> object:
    """Return the value to store in place of one that does not fit."""
    cls: Any = kind.python
    is_avro = bool(kind.base)
    if cls is float and isinstance(value, bool | str) and is_avro:
        return value
    if cls is float and isinstance(value, int | float | Decimal | str):
        return scalars.rounded(value, is_single="float" in kind.name.lower())
    if cls in (datetime, time, date) and is_avro:
        return _nearest_time(kind, value)
    if kind.name in _FREE_FORM:
        return _in_doubles(shapes.to_plain(value))
    return msgspec.to_builtins(value) if cls is str and type(value) is timedelta else value


def _nearest_time(kind: Single, value: Any) -> object:
    cls: Any = kind.python
    if cls is date and isinstance(value, str):  # pandas has dates as times at midnight
        return value.removesuffix("T00:00:00")
    if cls is date or not isinstance(value, cls | str):
        return value
    moment = cls.fromisoformat(value) if isinstance(value, str) else value
    excess = moment.microsecond % 1000 if kind.name.endswith("millis") else 0
    return moment.replace(microsecond=moment.microsecond - excess)


def _in_doubles(value: Any) -> object:
    if isinstance(value, dict):
        return {key: _in_doubles(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return list(map(_in_doubles, value))
    if type(value) in (int, float):
        return None if math.isnan(value) else float(value)
    return value
