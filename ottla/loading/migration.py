"""Creates a table for a shape, and alters it in place for the next one.

The copy of a captured table follows every change. The connector then writes all rows again, so a
value that cannot be converted may become null meanwhile. Any other table only gains: its records
come once, so no column is dropped, and types only widen. Columns that a user has added remain.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

import psycopg
from psycopg import Connection

from ottla.loading.column_types import is_wider
from ottla.loading.growth import checked_name, checked_type
from ottla.loading.shapes import Shape
from ottla.loading.table import Table, quoted, read_table


def create_table(
    connection: Connection, name: str, types: Mapping[str, str], key: Sequence[str]
) -> None:
    """Create a table with these columns and this primary key."""
    columns = [f"{checked_name(n)} {checked_type(connection, each)}" for n, each in types.items()]
    connection.execute(f"CREATE TABLE {name} ({', '.join(columns)}, {_primary_key(key)})")


def follow(connection: Connection, table: Table, old: Shape, new: Shape) -> Shape:
    """Alter a table that has followed ``old`` for records of ``new``; return the newer shape."""
    if new.is_captured and new.version > old.version:
        _match(connection, table, old, new)
        return new
    if new.is_captured and new.version < old.version:
        return old
    types, newest = new.types, old
    if new.version > old.version and not old.is_captured:
        free = {a: b for a, b in new.renames_from(old).items() if b not in table.columns}
        _rename(connection, table, free)
        table, newest = (read_table(connection, table.name) if free else table), new
    elif new.version < old.version:
        names = old.renames_from(new)
        types = {names.get(name, name): kind for name, kind in types.items()}
    for name, kind in types.items():
        if name not in table.columns:
            _add(connection, table, name, kind)
        elif is_wider(kind, table.columns[name].type):
            kind = checked_type(connection, kind)  # noqa: PLW2901 -- the same type
            connection.execute(f"ALTER TABLE {table.name} ALTER {quoted(name)} TYPE {kind}")
    return newest


def _match(connection: Connection, table: Table, old: Shape, new: Shape) -> None:
    """Make the copy of a captured table match its new version."""
    alter, names = f"ALTER TABLE {table.name}", new.renames_from(old)
    has_new_keys = set(table.primary_key) != set(new.key) or any(
        _has_other_keys(name, old, new) for name in old.key
    )
    if has_new_keys:
        # The tombstones of the old keys could not be told from those of the new ones.
        connection.execute(f"DELETE FROM {table.name}")  # noqa: S608 -- quoted
        query = "SELECT conname FROM pg_constraint WHERE conrelid = $1::regclass AND contype = 'p'"
        ((constraint,),) = connection.execute(query, [table.name])
        connection.execute(f"{alter} DROP CONSTRAINT {quoted(constraint)}")
        for name in table.primary_key:
            connection.execute(f"{alter} ALTER {quoted(name)} DROP NOT NULL")
    for name in old.types.keys() - names.keys():
        connection.execute(f"{alter} DROP IF EXISTS {quoted(name)}")
    _rename(connection, table, names)
    present = {
        names.get(each, each) for each in table.columns if each in names or each not in old.types
    }
    before = {names[name]: kind for name, kind in old.types.items() if name in names}
    for name, kind in new.types.items():
        if name not in present:
            _add(connection, table, name, kind)
        elif before.get(name, kind) != kind:
            _convert(connection, table, name, kind)
    if has_new_keys:
        connection.execute(f"{alter} ADD {_primary_key(new.key)}")


def _has_other_keys(name: str, old: Shape, new: Shape) -> bool:
    """Whether the records' keys differ in a column of the old primary key."""
    if new.renames_from(old).get(name) != name:
        return True
    before, after = old.types[name], new.types[name]
    return before != after and (after.startswith("numeric") or not is_wider(after, before))


def _rename(connection: Connection, table: Table, names: Mapping[str, str]) -> None:
    """Rename in two steps, because columns may swap their names."""
    pairs = [(old, new) for old, new in names.items() if old != new and old in table.columns]
    for number, (old, _) in enumerate(pairs):
        connection.execute(f'ALTER TABLE {table.name} RENAME {quoted(old)} TO "ottla {number}"')
    for number, (_, new) in enumerate(pairs):
        connection.execute(
            f'ALTER TABLE {table.name} RENAME "ottla {number}" TO {checked_name(new)}'
        )


def _add(connection: Connection, table: Table, name: str, kind: str) -> None:
    column = f"{checked_name(name)} {checked_type(connection, kind)}"
    connection.execute(f"ALTER TABLE {table.name} ADD {column}")


def _convert(connection: Connection, table: Table, name: str, kind: str) -> None:
    kind = checked_type(connection, kind)
    change = f"ALTER TABLE {table.name} ALTER {quoted(name)} TYPE {kind} USING"
    with suppress(psycopg.DataError, psycopg.errors.CannotCoerce), connection.transaction():
        connection.execute(f"{change} {quoted(name)}::{kind}")
        return
    connection.execute(f"{change} NULL")


def _primary_key(key: Sequence[str]) -> str:
    return f"PRIMARY KEY ({', '.join(map(quoted, key))})"
