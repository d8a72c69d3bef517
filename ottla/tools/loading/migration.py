"""Creates a table for a shape, and alters it in place for the next one.

The copy of a captured table follows every change. The connector then writes all rows again, so a
value that cannot be converted may become null meanwhile. Any other table only gains: its records
come once, so no column is dropped, and types only widen. Columns that a user has added remain.
"""

from collections.abc import Container, Mapping, Sequence
from contextlib import suppress

import psycopg
from psycopg import Connection

from ottla.common.postgresql.column_types import common_number, is_wider
from ottla.common.postgresql.growth import NewColumn, add_column, checked_type, widen
from ottla.common.postgresql.names import column_name, quoted
from ottla.common.postgresql.shapes import Shape
from ottla.common.postgresql.table import Table, read_table


def create_table(
    connection: Connection, name: str, columns: Sequence[NewColumn], key: Sequence[str]
) -> None:
    """Create a table with these columns and this primary key."""
    connection.execute(f"CREATE TABLE {name} ()")
    for each in columns:
        add_column(connection, name, each)
    connection.execute(f"ALTER TABLE {name} ADD {_primary_key(key)}")


def declared_columns(shape: Shape, reserved: Container[str]) -> list[NewColumn]:
    """Return the columns of a shape. ``reserved`` are the names of the loader's own."""
    is_chosen = not shape.is_captured
    return [NewColumn(column_name(n, reserved), n, it, is_chosen) for n, it in shape.types.items()]


def follow(
    connection: Connection, table: Table, old: Shape, new: Shape, reserved: Container[str]
) -> Shape:
    """Alter a table that has followed ``old`` for records of ``new``; return the newer shape."""
    if new.is_captured and new.version > old.version:
        _match(connection, table, old, new)
        return new
    if new.is_captured and new.version < old.version:
        return old
    newest = new if new.is_captured else old
    columns = declared_columns(new, reserved)
    if new.version > old.version and not old.is_captured:
        pairs = new.renames_from(old).items()
        names = {column_name(a, reserved): column_name(b, reserved) for a, b in pairs}
        free = {before: after for before, after in names.items() if after not in table.columns}
        _rename(connection, table, free)
        table, newest = (read_table(connection, table.name) if free else table), new
    elif new.version < old.version:
        names = old.renames_from(new)
        columns = [
            each._replace(name=column_name(names.get(each.field, each.field), reserved))
            for each in columns
        ]
    for each in columns:
        if (column := table.columns.get(each.name)) is None:
            add_column(connection, table.name, each)
        elif is_wider(each.type, column.type):
            widen(connection, table, column, each.type)
        elif not column.is_of_user:
            kind = common_number(column.type, each.type)
            if kind is not None and kind != column.type:
                widen(connection, table, column, kind)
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
            add_column(connection, table.name, NewColumn(name, name, kind, is_chosen=False))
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
        connection.execute(f'ALTER TABLE {table.name} RENAME "ottla {number}" TO {quoted(new)}')


def _convert(connection: Connection, table: Table, name: str, kind: str) -> None:
    kind = checked_type(connection, kind)
    change = f"ALTER TABLE {table.name} ALTER {quoted(name)} TYPE {kind} USING"
    with suppress(psycopg.DataError, psycopg.errors.CannotCoerce), connection.transaction():
        connection.execute(f"{change} {quoted(name)}::{kind}")
        return
    connection.execute(f"{change} NULL")


def _primary_key(key: Sequence[str]) -> str:
    return f"PRIMARY KEY ({', '.join(map(quoted, key))})"
