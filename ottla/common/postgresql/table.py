"""A table that is written to: its columns, and the statements for it.

Rows travel as one JSON document per statement, and PostgreSQL converts the fields to the columns'
types. The values of ``json`` and ``jsonb`` are text in that document.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final

from ottla.common.postgresql.column_types import JSON_TYPES
from ottla.common.postgresql.exact_values import json_text
from ottla.common.postgresql.names import quoted

if TYPE_CHECKING:
    from psycopg import Connection

Row = dict[str, Any]

CHOSEN: Final = "Ottla chose the type {}."
"""How the comment of a column begins whose type comes from its records."""

_COLUMNS: Final = """
WITH RECURSIVE types(number, depth, type, modifier, is_array) AS (
  SELECT attnum, 0, atttypid, atttypmod, false FROM pg_attribute
  WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped
  UNION ALL
  SELECT number, depth + 1, CASE typtype WHEN 'd' THEN typbasetype ELSE typelem END,
    CASE typtype WHEN 'd' THEN typtypmod ELSE modifier END, is_array OR typtype <> 'd'
  FROM types JOIN pg_type ON oid = type WHERE typtype = 'd' OR typcategory = 'A'
)
SELECT DISTINCT ON (attnum) json_build_object(
  'name', attname, 'type', format_type(atttypid, atttypmod), 'base', format_type(type, modifier),
  'is_array', is_array,
  'is_key', EXISTS (SELECT FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p'
                    AND attnum = ANY(conkey)),
  'is_generated', coalesce(to_jsonb(a) ->> 'attgenerated', '') <> '',
  'is_identity', attidentity = 'a', 'has_default', atthasdef OR attidentity <> '',
  'has_own_collation', attcollation NOT IN (0, 100),
  'comment', coalesce(col_description(attrelid, attnum), ''))
FROM pg_attribute a JOIN types ON number = attnum
WHERE attrelid = $1::regclass ORDER BY attnum, depth DESC"""


class NoTableError(Exception):
    """The database has no table of that name."""


class NoPrimaryKeyError(Exception):
    """Nothing says which row of the table a record is about."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Column:
    """A column as the catalog describes it."""

    name: str
    type: str
    base: str
    """Its type without domains, or that of its elements."""
    is_array: bool = False
    is_key: bool = False
    is_generated: bool = False
    is_identity: bool = False
    has_default: bool = False
    has_own_collation: bool = False
    comment: str = ""

    @property
    def is_json(self) -> bool:
        """Whether its values are sent as JSON text."""
        return self.base in JSON_TYPES

    @property
    def is_of_user(self) -> bool:
        """Whether a user has chosen the type that it has now, here or in a captured table."""
        return not self.comment.startswith(CHOSEN.format(self.type))


@dataclass(frozen=True)
class Table:
    """Statements take one parameter, ``$1``: :func:`as_json` of rows that have the same fields."""

    name: str
    """Quoted where SQL needs it."""
    columns: Mapping[str, Column]

    @cached_property
    def primary_key(self) -> list[str]:
        """The names of its columns."""
        return [name for name, column in self.columns.items() if column.is_key]

    def deletion(self) -> str:
        """Return the statement that deletes the rows with these keys."""
        given = self.given(self.primary_key)
        return f"WITH {given} DELETE FROM {self.name} AS t USING given WHERE {self._same_key()}"  # noqa: S608 -- names are quoted

    def writes(self, names: Sequence[str], *, apart: bool) -> list[str]:
        """Return the statements that update the rows that exist, and then insert the others.

        One statement reads the rows only once. ``ON CONFLICT`` would check ``NOT NULL`` for the
        columns that a change leaves out.
        """
        given, same_key = self.given(names), self._same_key()
        columns = [self.columns[name] for name in names if not self.columns[name].is_generated]
        changed = [quoted(each.name) for each in columns if not (each.is_key or each.is_identity)]
        changes = ", ".join(f"{name} = given.{name}" for name in changed)
        listed = ", ".join(quoted(each.name) for each in columns)
        update = f"UPDATE {self.name} AS t SET {changes} FROM given WHERE {same_key}"  # noqa: S608
        insert = (
            f"INSERT INTO {self.name} ({listed}) OVERRIDING SYSTEM VALUE "  # noqa: S608
            f"SELECT {listed} FROM given "
            f"WHERE NOT EXISTS (SELECT FROM {self.name} AS t WHERE {same_key})"
        )
        if changed and not apart:
            after_update = "(SELECT count(*) FROM updated) >= 0"  # which may free a unique value
            return [f"WITH {given}, updated AS ({update} RETURNING 1) {insert} AND {after_update}"]
        return [f"WITH {given} {each}" for each in ([update, insert] if changed else [insert])]

    def given(self, names: Sequence[str], extra: str = "") -> str:
        """Return the query ``given``, which has these columns of the parameter's rows.

        ``extra`` is the name of a further field, which is text.
        """
        selected, declared = [], []
        for column in map(self.columns.__getitem__, names):
            name = quoted(column.name)
            as_text = "text[]" if column.is_array else "text"
            selected.append(f"{name}::{column.type} AS {name}" if column.is_json else name)
            declared.append(f"{name} {as_text if column.is_json else column.type}")
        if extra:
            selected.append(quoted(extra))
            declared.append(f"{quoted(extra)} text")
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
    table = Table(found, {fields["name"]: Column(**fields) for (fields,) in rows})
    if not table.primary_key:
        raise NoPrimaryKeyError(
            f"table {name} has no primary key, so a record that is delivered twice would create "
            "two rows; add one: ALTER TABLE ... ADD PRIMARY KEY (...)"
        )
    return table


def as_json(rows: Iterable[object]) -> str:
    """Return the parameter of a statement."""
    return json_text(list(rows))
