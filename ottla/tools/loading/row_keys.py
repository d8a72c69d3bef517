"""Decides which row of its table a record is about."""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from ottla.common.erasing.fields import identity_of
from ottla.common.postgresql.column_types import INTEGER_BITS, type_of_value
from ottla.common.postgresql.growth import NewColumn
from ottla.common.postgresql.names import column_name
from ottla.common.postgresql.shapes import Shape
from ottla.common.postgresql.table import Table
from ottla.common.record.tabular import KEY, OFFSET, PARTITION, TIMESTAMP
from ottla.model.wording import iso_text_of
from ottla.tools.loading.messages import Record

EVENT_KEY: Final = (PARTITION, OFFSET)
"""The primary key of a table in which each record is a row."""

EVENT_COLUMNS: Final = {
    PARTITION: "integer",
    OFFSET: "bigint",
    TIMESTAMP: "timestamp with time zone",
    KEY: "text",
}

_FORMS: Final = {
    "uuid": re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"),
    "date": re.compile(r"[^:]*"),
    "timestamp": re.compile(r".*:.*|-?infinity"),
}


def key_columns(names: Sequence[str], key: object, value: Mapping[str, Any]) -> list[NewColumn]:
    """Return the columns of a new primary key, with the types of these fields in the first row."""
    fields = {**(key if isinstance(key, Mapping) else {}), **value}
    if missing := [name for name in names if fields.get(name) is None]:
        raise ValueError(f"its value has no field {missing[0]!r} for the primary key")
    return [NewColumn(column_name(n), n, type_of_value(fields[n])) for n in names]


def own_columns(names: Iterable[str]) -> list[NewColumn]:
    """Return some of :data:`EVENT_COLUMNS`."""
    return [NewColumn(name, name, EVENT_COLUMNS[name], is_chosen=False) for name in names]


def reserved_in(primary_key: Sequence[str], *, has_chosen_key: bool) -> Sequence[str]:
    """Return the columns of a table that the loader fills, so that no field may."""
    if has_chosen_key:
        return ()
    if tuple(primary_key) == EVENT_KEY:
        return tuple(EVENT_COLUMNS)
    return (KEY,) if list(primary_key) == [KEY] else ()


def row_key(names: Sequence[str], key: object, value: Mapping[str, Any] | None) -> bytes | None:
    """Return what is equal for the records of one row, also if one of them cannot be loaded."""
    for fields in (value, key):
        if isinstance(fields, Mapping) and names:
            found = {
                n: each for field, each in fields.items() if (n := column_name(field)) in names
            }
            if len(found) == len(names):
                return identity_of(found)
    return None if key is None else identity_of(key)


def fields_of_key(table: Table, key: object) -> dict[str, Any]:
    """Return the fields for the primary key that a record's key has."""
    columns = table.primary_key
    if columns == [KEY] and key is not None:
        return {KEY: _as_text(key)}
    if isinstance(key, Mapping):
        return {f: it for f, it in key.items() if f in columns or column_name(f) in columns}
    return {columns[0]: key} if key is not None and len(columns) == 1 else {}


def event_fields(table: Table, record: Record, key: object) -> dict[str, Any]:
    """Return those of :data:`EVENT_COLUMNS` that the table has."""
    at_ms = record.timestamp_ms
    fields = {
        PARTITION: record.partition,
        OFFSET: record.offset,
        TIMESTAMP: None if at_ms is None or at_ms < 0 else iso_text_of(at_ms),
        KEY: None if key is None else _as_text(key),
    }
    return {name: value for name, value in fields.items() if name in table.columns}


def is_current_key(shape: Shape, key: object) -> bool:
    """Whether a key has the form that a captured table has now.

    After a change of the primary key, the old keys get tombstones. PostgreSQL could convert such a
    key, as from ``7`` to ``"7"``, and so delete a row that exists.
    """
    if not isinstance(key, Mapping) or key.keys() != set(shape.key):
        return False
    types = shape.types
    return all(_has_form(types[name], value) for name, value in key.items())


def _has_form(kind: str, value: object) -> bool:
    if kind in INTEGER_BITS:
        return type(value) is int
    if kind in {"boolean", "real", "double precision"} or kind.endswith("[]"):
        return True
    if not isinstance(value, str):
        return False
    if scale := re.fullmatch(r"numeric\(\d+,(\d+)\)", kind):
        return value == "NaN" or len(value.partition(".")[2]) == int(scale[1])
    form = _FORMS.get(re.split(r"\W", kind)[0])
    return form is None or form.fullmatch(value) is not None


def _as_text(key: object) -> str:
    if isinstance(key, str):
        return key
    return json.dumps(key, sort_keys=True, ensure_ascii=False, default=float)
