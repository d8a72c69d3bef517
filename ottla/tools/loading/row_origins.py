"""The table ``ottla.origins`` in the destination, which has the last record of each loaded row.

An erasure selects records by their keys, offsets and times, and the topic may no longer have them.
A table with a row per record has columns for those. Any other keeps the columns of its source, so
they are stored here, in the transaction of the rows.
"""

from typing import Final

from psycopg import Connection

from ottla.common.postgresql.changes import Changes
from ottla.common.postgresql.column_types import INTEGER_BITS
from ottla.common.postgresql.names import quoted
from ottla.common.postgresql.table import Table, as_json
from ottla.tools.loading.messages import Record
from ottla.tools.loading.row_keys import EVENT_COLUMNS, EVENT_KEY

CREATE: Final = """
CREATE TABLE IF NOT EXISTS ottla.origins (
  table_id bigint, row_id bigint, record_offset bigint, timestamp_ms bigint, partition integer,
  key bytea, PRIMARY KEY (table_id, row_id))"""

_ORIGIN: Final = "(origin)"
"""How a statement gets a record's partition, offset, timestamp and key. One text is quickest."""

_PARTS: Final = ", ".join(
    template.format(f"split_part(given.{quoted(_ORIGIN)}, ' ', {number})")
    for number, template in enumerate(
        ("{}::integer", "{}::bigint", "nullif({}, '')::bigint", "decode(nullif({}, '-'), 'hex')"), 1
    )
)


def has_own_origins(table: Table) -> bool:
    """Return whether the table's columns identify the record of each row."""
    return tuple(table.primary_key) == EVENT_KEY and table.columns.keys() >= EVENT_COLUMNS.keys()


def row_id(table: Table, alias: str) -> str:
    """Return the expression that identifies a row. Consecutive integers keep the index compact."""
    columns = [table.columns[name] for name in table.primary_key]
    if len(columns) == 1 and columns[0].type in INTEGER_BITS:
        return f"{alias}.{quoted(columns[0].name)}::bigint"
    values = (
        f"{alias}.{quoted(each.name)}"
        + " AT TIME ZONE 'UTC'" * (each.type.startswith("timestamp") and " with " in each.type)
        for each in columns
    )
    return f"jsonb_hash_extended(jsonb_build_array({', '.join(values)}), 0)"


def store(connection: Connection, table_id: int, changes: Changes[Record]) -> None:
    """Follow some changes."""
    table, names = changes.table, changes.table.primary_key
    if has_own_origins(table):
        return
    identified = row_id(table, "given")
    if changes.deleted:
        connection.execute(
            f"WITH {table.given(names)} DELETE FROM ottla.origins AS o USING given "  # noqa: S608 -- names are quoted
            f"WHERE o.table_id = $2 AND o.row_id = {identified}",
            [as_json(changes.deleted.values()), table_id],
        )
    if changes.written:
        rows = (
            {name: row[name] for name in names} | {_ORIGIN: _text(changes.sources[each])}
            for each, row in changes.written.items()
        )
        connection.execute(
            f"WITH {table.given(names, _ORIGIN)} INSERT INTO ottla.origins "  # noqa: S608
            "(table_id, row_id, partition, record_offset, timestamp_ms, key) "
            f"SELECT $2, {identified}, {_PARTS} FROM given ON CONFLICT (table_id, row_id) "
            "DO UPDATE SET partition = excluded.partition, record_offset = excluded.record_offset, "
            "timestamp_ms = excluded.timestamp_ms, key = excluded.key",
            [as_json(rows), table_id],
        )


def _text(record: Record) -> str:
    time_ms = "" if record.timestamp_ms is None else record.timestamp_ms
    key = "-" if record.key is None else record.key.hex()
    return f"{record.partition} {record.offset} {time_ms} {key}"


def forget_deleted_rows(connection: Connection, table_id: int, table: Table) -> None:
    """Remove the origins of the rows that a table no longer has."""
    connection.execute(
        "DELETE FROM ottla.origins AS o WHERE table_id = $1 AND NOT EXISTS "  # noqa: S608
        f"(SELECT FROM {table.name} AS t WHERE {row_id(table, 't')} = o.row_id)",
        [table_id],
    )


def delete_loaded_rows(connection: Connection, table_id: int, table: Table) -> None:
    """Delete the rows that a loader has written, but no others that the table has."""
    connection.execute(
        f"DELETE FROM {table.name} AS t USING ottla.origins AS o "  # noqa: S608 -- names are quoted
        f"WHERE o.table_id = $1 AND o.row_id = {row_id(table, 't')}",
        [table_id],
    )
