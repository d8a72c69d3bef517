"""A table that is written to: its columns, the values they take, and the statements for it.

Rows travel as one JSON document per statement, and PostgreSQL converts the fields to the columns'
types. Only ``json``, ``jsonb`` and ``bytea`` need help: records hold them as text and as base64.
"""

from __future__ import annotations

import base64
import json
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from types import NoneType
from typing import TYPE_CHECKING, Any, Final

from ottla.loading.digits import exact_json

if TYPE_CHECKING:
    from psycopg import Connection

Row = dict[str, Any]

_COLUMNS: Final = """
WITH RECURSIVE types(number, type, is_array) AS (
  SELECT attnum, atttypid, false FROM pg_attribute WHERE attrelid = $1::regclass
  UNION ALL
  SELECT number, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END, is_array OR typtype <> 'd'
  FROM types JOIN pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A'
)
SELECT attname::text, format_type(atttypid, atttypmod), coalesce(typname::text, ''),
  coalesce(is_array, false),
  EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p'
          AND attnum = ANY(conkey)),
  coalesce(to_jsonb(a) ->> 'attgenerated', '') <> '', attidentity = 'a',
  atthasdef OR attidentity <> ''
FROM pg_attribute a LEFT JOIN (types JOIN pg_type ON oid = type)
  ON number = attnum AND type IN ('json'::regtype, 'jsonb'::regtype, 'bytea'::regtype)
WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum"""

_UNAVAILABLE: Final = "__debezium_unavailable_value"
"""What Debezium writes for a large value that an update left unchanged, if it cannot read it."""

_SENT_AS_IS: Final = frozenset({str, int, bool, NoneType})
"""Most values; skipping their conversion saves much of the time per row."""


class NoTableError(Exception):
    """The database has no table of that name."""


class NoPrimaryKeyError(Exception):
    """Nothing says which row of the table a record is about."""


@dataclass(frozen=True, slots=True)
class Column:
    """A column as the catalog describes it."""

    name: str
    type: str
    base: str
    """``json``, ``jsonb`` or ``bytea`` if that is its type, or that of its domain or elements."""
    is_array: bool
    is_key: bool
    is_generated: bool
    is_identity: bool
    has_default: bool = False

    @property
    def is_json(self) -> bool:
        """Whether its values are sent as JSON text."""
        return self.base in {"json", "jsonb"}

    def unrounded(self, value: object, text: str | None) -> object:
        """Return a field with the digits of its JSON text, if there is one."""
        if text is None:
            return value
        if not self.is_array:
            return value if isinstance(value, dict) and not self.is_json else text
        return value if "{" in text else json.loads(text, parse_float=str)

    def converted(self, value: object) -> object:
        """Return a field as PostgreSQL must get it; :exc:`ValueError` if there is no such form."""
        if value is None or (self.is_array and isinstance(value, str)):
            return value  # the text of an array
        return self._element(value)

    def _element(self, value: object) -> object:
        if value is None:
            return None
        if isinstance(value, list | tuple) and (self.is_array or not self.is_json):
            return [self._element(each) for each in value]
        if self.is_json:
            return value if isinstance(value, str) and _is_json(value) else _dumps(value)
        if isinstance(value, str) and self.base == "bytea" and not value.startswith("\\x"):
            try:
                value = base64.b64decode(value, validate=True)
            except ValueError as error:
                raise ValueError(f"its field {self.name!r} is not base64") from error
        if isinstance(value, bytes | bytearray | memoryview):
            return f"\\x{value.hex()}"
        if isinstance(value, float) and not math.isfinite(value):
            return json.dumps(value)
        return value


@dataclass(frozen=True)
class Table:
    """Statements take one parameter, ``$1``: :func:`as_json` of rows that have the same fields."""

    name: str
    """Quoted where SQL needs it."""
    columns: Mapping[str, Column]
    omitted_as_null: bool = False

    @cached_property
    def primary_key(self) -> list[str]:
        """The names of its columns."""
        return [name for name, column in self.columns.items() if column.is_key]

    @cached_property
    def without_default(self) -> list[str]:
        """The names of the columns that PostgreSQL does not fill."""
        return [name for name, column in self.columns.items() if not column.has_default]

    def row_of(self, fields: Mapping[str, object]) -> Row:
        """Return the row for a record's fields; :exc:`ValueError` if one is not a column."""
        row = {}
        for name, value in fields.items():
            column = self.columns.get(name)
            if column is None:
                if value is not None:  # a null does not show which type to add
                    raise ValueError(f"table {self.name} has no column {name!r}")
            elif (column.is_key or not column.is_generated) and value != _UNAVAILABLE:
                if column.base or type(value) not in _SENT_AS_IS:
                    row[name] = column.converted(column.unrounded(value, exact_json(fields, name)))
                else:
                    row[name] = value
        return row

    def nulls_for(self, fields: Mapping[str, object]) -> Row:
        """Return nulls for the columns that a record omits, unless PostgreSQL generates them."""
        return {
            name: None
            for name, column in self.columns.items()
            if name not in fields and not (column.is_generated or column.is_identity)
        }

    def deletion(self) -> str:
        """Return the statement that deletes the rows with these keys."""
        given = self.given(self.primary_key)
        return f"WITH {given} DELETE FROM {self.name} AS t USING given WHERE {self._same_key()}"  # noqa: S608 -- names are quoted

    def writes(self, names: Sequence[str]) -> list[str]:
        """Return the statements that update the rows that exist, and insert the others.

        ``ON CONFLICT`` would check ``NOT NULL`` for the columns that a change leaves out.
        """
        given, same_key = self.given(names), self._same_key()
        columns = [self.columns[name] for name in names if not self.columns[name].is_generated]
        changed = [quoted(each.name) for each in columns if not (each.is_key or each.is_identity)]
        changes = ", ".join(f"{name} = given.{name}" for name in changed)
        listed = ", ".join(quoted(each.name) for each in columns)
        update = f"WITH {given} UPDATE {self.name} AS t SET {changes} FROM given WHERE {same_key}"  # noqa: S608
        insert = (
            f"WITH {given} INSERT INTO {self.name} ({listed}) OVERRIDING SYSTEM VALUE "  # noqa: S608
            f"SELECT {listed} FROM given "
            f"WHERE NOT EXISTS (SELECT FROM {self.name} AS t WHERE {same_key})"
        )
        return [update, insert] if changed else [insert]

    def given(self, names: Sequence[str]) -> str:
        """Return the query ``given``, which has these columns of the parameter's rows."""
        selected, declared = [], []
        for column in map(self.columns.__getitem__, names):
            name = quoted(column.name)
            as_text = "text[]" if column.is_array else "text"
            selected.append(f"{name}::{column.type} AS {name}" if column.is_json else name)
            declared.append(f"{name} {as_text if column.is_json else column.type}")
        return (
            f"given AS (SELECT {', '.join(selected)} "  # noqa: S608
            f"FROM json_to_recordset($1::json) AS fields({', '.join(declared)}))"
        )

    def _same_key(self) -> str:
        return " AND ".join(f"t.{name} = given.{name}" for name in map(quoted, self.primary_key))


def read_table(connection: Connection, name: str) -> Table:
    """Return the table ``[SCHEMA.]NAME``, spelled exactly or as SQL would read it."""
    exact = name if '"' in name else ".".join(map(quoted, name.split(".", 1)))
    found = None
    for spelling in (exact, exact.lower()):
        found = (
            found or connection.execute("SELECT to_regclass($1)::text", [spelling]).fetchone()[0]
        )
    if found is None:
        raise NoTableError(f"no such table: {name}; create it before the application starts")
    rows = connection.execute(_COLUMNS, [found]).fetchall()
    table = Table(found, {row[0]: Column(*row) for row in rows})
    if not table.primary_key:
        raise NoPrimaryKeyError(
            f"table {name} has no primary key, so a record that is delivered twice would create "
            "two rows; add one: ALTER TABLE ... ADD PRIMARY KEY (...)"
        )
    return table


def as_json(rows: Iterable[object]) -> str:
    """Return the parameter of a statement."""
    return _dumps(list(rows))


def _dumps(value: object) -> str:
    return json.dumps(value, default=str, allow_nan=False)


def _is_json(text: str) -> bool:
    def reject(constant: str) -> None:
        raise ValueError(constant)

    try:
        json.loads(text, parse_int=str, parse_constant=reject)
    except ValueError:
        return False
    return True


def quoted(name: str) -> str:
    """Return a name for a statement."""
    return '"' + name.replace('"', '""') + '"'
