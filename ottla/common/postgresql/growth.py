"""Alters a table so that it accepts more rows: new columns, wider numbers and new enum values.

None of these changes loses data. They are looked for only after the table has rejected a row.
"""

import re
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from decimal import Decimal
from typing import TYPE_CHECKING, Final, NamedTuple

from ottla.common.postgresql.column_types import (
    FLOATS,
    INTEGER_BITS,
    NUMBERS,
    fits,
    is_wider,
    plain_name,
    type_of_value,
)
from ottla.common.postgresql.exact_values import converter, json_text
from ottla.common.postgresql.names import NAME_BYTES_MAX, column_name, quoted
from ottla.common.postgresql.table import CHOSEN, Column, Table

if TYPE_CHECKING:
    from psycopg import Connection

_TYPE_NAME: Final = re.compile(r"[a-z][a-z0-9_ ]*(\(\d+(,-?\d+)?\))?[a-z ]*(\[\])?")

_ENUMS: Final = """
SELECT attname::text, e.oid::regtype::text,
  ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = e.oid)
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
JOIN pg_type e ON e.oid IN (t.oid, t.typelem, t.typbasetype) AND e.typtype = 'e'
WHERE attrelid = $1::regclass AND NOT attisdropped"""


class NewColumn(NamedTuple):
    """A column for a field."""

    name: str
    field: str
    type: str
    is_chosen: bool = True
    """Whether its type comes from a record's value or declaration."""


def checked_type(connection: Connection, name: str) -> str:
    """Return a type that a record names, or text if the database has no such type."""
    exists = "SELECT to_regtype($1) IS NOT NULL"
    if _TYPE_NAME.fullmatch(name) and connection.execute(exists, [name]).fetchall()[0][0]:
        return name
    return "text[]" if name.endswith("[]") else "text"


def add_column(connection: Connection, table: str, column: NewColumn) -> None:
    """Add a column. Its comment says who chose its type, and names a field of another name."""
    kind = checked_type(connection, column.type)
    connection.execute(f"ALTER TABLE {table} ADD IF NOT EXISTS {quoted(column.name)} {kind}")
    if column.is_chosen:
        field = f" It has the field {json_text(column.field)}." * (column.field != column.name)
        _comment(connection, table, column.name, CHOSEN.format(kind) + field)


def widen(connection: Connection, table: Table, column: Column, kind: str) -> None:
    """Give a column a type that has all its values."""
    kind, name = checked_type(connection, kind), quoted(column.name)
    # A direct cast would round a float to 15 digits.
    is_rounded = column.base in FLOATS and plain_name(kind) == "numeric"
    using = f" USING {name}::text::{kind}" * is_rounded
    connection.execute(f"ALTER TABLE {table.name} ALTER {name} TYPE {kind}{using}")
    if not column.is_of_user:
        _comment(connection, table.name, column.name, column.comment.replace(column.type, kind, 1))


def _comment(connection: Connection, table: str, column: str, text: str) -> None:
    connection.execute(f"COMMENT ON COLUMN {table}.{quoted(column)} IS {literal(connection, text)}")


def literal(connection: Connection, text: str) -> str:
    """Return a string for a statement that takes no parameters."""
    from psycopg.sql import Literal  # noqa: PLC0415 -- an extra

    return str(Literal(text).as_string(connection))


def grow(
    connection: Connection,
    table: Table,
    rows: Iterable[object],
    declared: Mapping[str, str],
    reserved: Container[str] = (),
) -> bool:
    """Alter the table for the fields of these rows; return whether it has changed.

    A new column gets its ``declared`` type, or else the type of its values.
    """
    values: defaultdict[str, list[object]] = defaultdict(list)
    for row in rows:
        for field, value in row.items() if isinstance(row, Mapping) else ():
            if value is not None and isinstance(field, str):
                values[field].append(value)
    has_changed = False
    for field, its in values.items():
        if (column := table.columns.get(name := column_name(field, reserved))) is None:
            kind = declared.get(field) or _common_type(its)
            add_column(connection, table.name, NewColumn(name, field, kind))
            has_changed = True
        elif kind := _wider_type(column, its):
            widen(connection, table, column, kind)
            has_changed = True
    for statement in list(_new_labels(connection, table, values)):
        connection.execute(statement)
        has_changed = True
    return has_changed


def _common_type(values: Iterable[object]) -> str:
    """Return the type of the first value, or a wider one if another value needs that."""
    common, *others = dict.fromkeys(map(type_of_value, values))
    return next((each for each in others if is_wider(each, common)), common)


def _wider_type(column: Column, values: Iterable[object]) -> str:
    """A user who has chosen a type with decimals has also chosen their number."""
    numbers = [each for each in values if type(each) in {int, float, Decimal}]
    if column.type in INTEGER_BITS and not column.is_generated:
        misfits = [each for each in numbers if not fits(each, column.type)]
        return _common_type(misfits) if misfits else ""
    if column.is_array or plain_name(column.type) not in NUMBERS or column.is_of_user:
        return ""
    convert = converter(column.type, reads_text=False, ignores_utc=False)
    is_limited = column.type != "numeric"
    return "numeric" if is_limited and any(convert(each) is None for each in numbers) else ""


def _new_labels(
    connection: Connection, table: Table, values: Mapping[str, list[object]]
) -> Iterator[str]:
    for name, enum, labels in connection.execute(_ENUMS, [table.name]).fetchall():
        its = values.get(name, [])
        if table.columns[name].type.endswith("[]"):
            its = [item for each in its if isinstance(each, list) for item in each]
        for label in dict.fromkeys(each for each in its if isinstance(each, str)):
            if label not in labels and "\0" not in label and len(label.encode()) <= NAME_BYTES_MAX:
                yield f"ALTER TYPE {enum} ADD VALUE IF NOT EXISTS {literal(connection, label)}"
