"""Alters a table so that it accepts more rows: new columns, wider integers and new enum values.

None of these changes loses data. They are looked for only after the table has rejected a row.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from ottla.loading.column_types import INTEGER_BITS, fits, is_wider, type_of_value
from ottla.loading.table import Column, Table, quoted

if TYPE_CHECKING:
    from psycopg import Connection

NAME_BYTES_MAX: Final = 63
"""PostgreSQL would truncate a longer name."""

_TYPE_NAME: Final = re.compile(r"[a-z][a-z0-9_ ]*(\(\d+(,-?\d+)?\))?[a-z ]*(\[\])?")

_ENUMS: Final = """
SELECT attname::text, e.oid::regtype::text,
  ARRAY(SELECT enumlabel::text FROM pg_enum WHERE enumtypid = e.oid)
FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
JOIN pg_type e ON e.oid IN (t.oid, t.typelem, t.typbasetype) AND e.typtype = 'e'
WHERE attrelid = $1::regclass AND NOT attisdropped"""


def checked_name(name: str) -> str:
    """Return a new name, quoted; :exc:`ValueError` if PostgreSQL cannot have it."""
    if not 0 < len(name.encode()) <= NAME_BYTES_MAX or "\0" in name:
        raise ValueError(
            f"{name[:100]!r} is not a name of 1 to {NAME_BYTES_MAX} bytes without NUL, which "
            "PostgreSQL requires"
        )
    return quoted(name)


def checked_type(connection: Connection, name: str) -> str:
    """Return a type that a record names, or text if the database has no such type."""
    exists = "SELECT to_regtype($1) IS NOT NULL"
    if _TYPE_NAME.fullmatch(name) and connection.execute(exists, [name]).fetchall()[0][0]:
        return name
    return "text[]" if name.endswith("[]") else "text"


def grow(
    connection: Connection, table: Table, rows: Iterable[object], declared: Mapping[str, str]
) -> bool:
    """Alter the table for these rows; return whether it has changed.

    A new column gets its ``declared`` type, or else the type of its values.
    """
    values: defaultdict[str, list[object]] = defaultdict(list)
    for row in rows:
        for name, value in row.items() if isinstance(row, Mapping) else ():
            if value is not None and isinstance(name, str):
                values[name].append(value)
    actions = []
    for name, its in values.items():
        if name not in table.columns:
            kind = checked_type(connection, declared.get(name) or _common_type(its))
            actions.append(f"ADD IF NOT EXISTS {checked_name(name)} {kind}")
        elif kind := _wider_type(table.columns[name], its):
            actions.append(f"ALTER {quoted(name)} TYPE {kind}")
    statements = list(_new_labels(connection, table, values))
    if actions:
        statements.append(f"ALTER TABLE {table.name} {', '.join(actions)}")
    for statement in statements:
        connection.execute(statement)
    return bool(statements)


def _common_type(values: Iterable[object]) -> str:
    """Return the type of the first value, or a wider one if another value needs that."""
    common, *others = dict.fromkeys(map(type_of_value, values))
    return next((each for each in others if is_wider(each, common)), common)


def _wider_type(column: Column, values: Iterable[object]) -> str:
    if column.type not in INTEGER_BITS or column.is_generated:
        return ""
    numbers = (each for each in values if type(each) in (int, float))
    misfits = [each for each in numbers if not fits(each, column.type)]  # type: ignore[arg-type]
    return _common_type(misfits) if misfits else ""


def _new_labels(
    connection: Connection, table: Table, values: Mapping[str, list[object]]
) -> Iterator[str]:
    from psycopg.sql import Literal  # noqa: PLC0415 -- an extra

    for name, enum, labels in connection.execute(_ENUMS, [table.name]).fetchall():
        its = values.get(name, [])
        if table.columns[name].type.endswith("[]"):
            its = [item for each in its if isinstance(each, list) for item in each]
        for label in dict.fromkeys(each for each in its if isinstance(each, str)):
            if label not in labels and "\0" not in label and len(label.encode()) <= NAME_BYTES_MAX:
                text = Literal(label).as_string(connection)
                yield f"ALTER TYPE {enum} ADD VALUE IF NOT EXISTS {text}"
