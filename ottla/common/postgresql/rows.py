"""Turns the fields of a record into a row of a table, unless a column would change a value."""

import json
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from decimal import Decimal
from enum import Enum, auto
from functools import partial
from types import NoneType
from typing import Final, NamedTuple

import msgspec

from ottla.common.postgresql import digits
from ottla.common.postgresql.column_types import INTEGER_BITS, JSON_TYPES, NUMBERS, plain_name
from ottla.common.postgresql.exact_values import Convert, converter, is_text, json_text
from ottla.common.postgresql.names import column_name
from ottla.common.postgresql.shapes import UNDECLARED, Shape
from ottla.common.postgresql.table import Column, Row, Table

_UNAVAILABLE: Final = "__debezium_unavailable_value"
"""What Debezium writes for a large value that an update left unchanged, if it cannot read it."""

_OMITTED: Final = object()
_QUOTED_CHARACTERS_MAX: Final = 100


class Sender(Enum):
    """What the fields are, which decides what a string may stand for."""

    RECORD = auto()
    KEY = auto()
    """A key that is plain text, so it cannot show the type of its column."""
    APPLICATION = auto()
    """A stream application's value, whose headers may be about an earlier value."""


class _Plan(NamedTuple):
    column: str
    plain: Container[type]
    """The values of these types need no conversion; most do not."""
    convert: Callable[[object], object]


class Rows:
    """The rows of one table, for records of one shape."""

    def __init__(
        self,
        table: Table,
        shape: Shape,
        sender: Sender,
        reserved: Container[str] = (),
        renamed: Mapping[str, str] | None = None,
    ) -> None:
        """``reserved`` are the columns that no field may fill; ``renamed`` has later names."""
        self._renamed = renamed or {}
        self._table, self._shape, self._sender, self._reserved = table, shape, sender, reserved
        self._declared = shape.types
        self._plans: dict[str, _Plan] = {}

    def of(self, fields: Mapping[str, object]) -> Row:
        """Return a row; :exc:`ValueError` if a field has no column, or does not fit it."""
        row, plans = {}, self._plans
        for field, value in fields.items():
            name, plain, convert = plans.get(field) or self._plan(field)
            if type(value) in plain and value != _UNAVAILABLE:
                row[name] = value
            elif value != _UNAVAILABLE and (converted := convert(value)) is not _OMITTED:
                row[name] = converted
        return row

    def _plan(self, field: str) -> _Plan:
        name = column_name(self._renamed.get(field, str(field)), self._reserved)
        column = self._table.columns.get(name)
        if column is None:
            plan = _Plan(name, (), partial(self._without_column, name))
        elif column.is_generated and not column.is_key:
            plan = _Plan(name, (), lambda _: _OMITTED)
        else:
            plan = self._plan_for(field, column)
        self._plans[field] = plan
        return plan

    def _without_column(self, name: str, value: object) -> object:
        if value is not None:  # a null does not show which type to add
            raise ValueError(f"table {self._table.name} has no column {name!r}")
        return _OMITTED

    def _plan_for(self, field: str, column: Column) -> _Plan:
        base, is_of_record = plain_name(column.base), self._sender is Sender.RECORD
        is_source_type = self._shape.is_captured and self._declared.get(field) == column.type
        reads_text = self._reads_text(field, column)
        plain: set[type] = {NoneType}
        convert: Convert
        if base in JSON_TYPES:
            convert = partial(self._json, self._has_json_text(field, column))
        elif is_of_record and is_source_type and base != "bytea":
            plain, convert = {NoneType, str, int, bool}, lambda value: value
        else:
            declared = plain_name(self._declared.get(field, ""))
            convert = converter(
                column.base,
                reads_text=reads_text,
                ignores_utc=declared == base or self._sender is Sender.APPLICATION,
            )
            if is_text(base) and declared == "bytea" and not reads_text:
                convert = lambda _: None  # noqa: E731 -- base64 would pass for the text
            elif not column.is_array:
                plain |= _plain_types(column.base, is_of_record=is_of_record)
        takes_array_text = column.is_array and (is_source_type or column.is_of_user)
        whole = partial(_array, convert, takes_array_text) if column.is_array else convert
        return _Plan(column.name, plain, partial(_checked, field, column, whole))

    def _reads_text(self, field: str, column: Column) -> bool:
        """Whether a string may be the text form of the column's type, and the reverse."""
        if column.is_of_user or self._sender is Sender.KEY:
            return True
        base, declared = plain_name(column.base), plain_name(self._declared.get(field, ""))
        if is_text(base):
            return False
        if declared == base or {declared, base} <= NUMBERS:
            return True
        if self._sender is Sender.APPLICATION:
            return base not in {*INTEGER_BITS, "boolean"}
        # Plain JSON has no other way to send a time or a UUID.
        return self._shape is UNDECLARED and base not in {*NUMBERS, "boolean", "bytea"}

    def _has_json_text(self, field: str, column: Column) -> bool:
        """Whether a string is JSON that is to be stored as such."""
        if self._sender is Sender.APPLICATION and column.is_of_user:
            return True
        if self._shape.is_captured:
            return plain_name(self._declared.get(field, "")) in JSON_TYPES
        return field in self._shape.json_texts

    def _json(self, has_json_text: bool, value: object) -> str:  # noqa: FBT001
        if isinstance(value, msgspec.Raw):
            return bytes(value).decode()
        if isinstance(value, str) and has_json_text and _is_json(value):
            return value
        if self._sender is Sender.APPLICATION:
            return json.dumps(value, default=str, allow_nan=False)
        return json_text(value)


def _plain_types(kind: str, *, is_of_record: bool) -> set[type]:
    if kind == "numeric" and is_of_record:  # whose decimals are finite
        return {int, Decimal}
    if kind in INTEGER_BITS or kind == "numeric":
        return {int}
    if kind in {"text", "character varying"}:
        return {str}
    return {bool} if kind == "boolean" else set()


def _checked(field: str, column: Column, convert: Convert, value: object) -> object:
    if isinstance(value, msgspec.Raw) and (column.is_array or column.base not in JSON_TYPES):
        value = digits.decode_exactly(value)
    if (converted := convert(value)) is None:
        raise ValueError(
            f"its field {field[:_QUOTED_CHARACTERS_MAX]!r} is "
            f"{json_text(value)[:_QUOTED_CHARACTERS_MAX]}, which a column of type {column.type} "
            "does not store unchanged"
        )
    return converted


def _array(convert: Convert, takes_text: bool, value: object) -> object:  # noqa: FBT001
    """PostgreSQL rejects ragged arrays, but drops the dimensions of empty ones."""
    if isinstance(value, str):
        return value if takes_text else None
    if not isinstance(value, list | tuple):
        return None
    elements: list[object] = []
    for each in value:
        is_nested = isinstance(each, list | tuple)
        if each is None:
            elements.append(None)
        elif (it := (_array(convert, False, each) or None) if is_nested else convert(each)) is None:  # noqa: FBT003
            return None
        else:
            elements.append(it)
    return elements


def _is_json(text: str) -> bool:
    def reject(constant: str) -> None:
        raise ValueError(constant)

    with suppress(ValueError):
        json.loads(text, parse_int=str, parse_constant=reject)
        return True
    return False
