"""Writes a topic to a PostgreSQL table: a record's fields are the columns of its row.

The table's primary key says which row a record is about. So a record that is read twice is one row,
and a later record about the same row changes it. A record without a value deletes the row that its
key names, as in topics that ``ottla connect`` fills::

    key {"id": 7}, value {"id": 7, "name": "ann"}    a row
    key {"id": 7}, value {"id": 7, "name": "bea"}    the same row, changed
    key {"id": 7}, no value                          no row

PostgreSQL itself turns JSON into its types. ``pip install ottla[postgresql]``.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Final

from ottla.model.limits import SINK_REQUEST_TIMEOUT_MS
from ottla.streams.postgresql_table import (
    NoPrimaryKeyError,
    NoTableError,
    Row,
    Table,
    as_json,
    read_table,
)
from ottla.streams.retrying_sink import (
    OnRefused,
    Record,
    RetryingSink,
    SinkUnavailableError,
    fields_of_key,
)

if TYPE_CHECKING:
    from psycopg import Connection

__all__ = ["NoPrimaryKeyError", "NoTableError", "PostgreSQLSink"]

_CAUSED_BY_A_ROW: Final = ("21", "22", "23", "27", "44", "54", "P0", "42601")
"""SQLSTATE prefixes: invalid data, a constraint, a limit such as an index's, a trigger's exception,
and the syntax of a value, as in ``tsvector``."""

_TRANSIENT: Final = ("25006", "42703")
"""The server is a standby after a failover; a column was dropped since the table was read."""


@dataclass(slots=True)
class Changes:
    """What some records do to a table, taken together; deletions come first."""

    table: Table
    deleted: dict[str, Row] = field(default_factory=dict)
    written: dict[str, Row] = field(default_factory=dict)

    def add(self, key: object, value: object) -> None:
        """Add a record. :exc:`ValueError` if it is not a row of the table."""
        source = fields_of_key(key) if value is None else value
        primary_key = self.table.primary_key
        if not isinstance(source, Mapping) or not source.keys() >= set(primary_key):
            part = "key" if value is None else "value"
            columns = ", ".join(primary_key)
            raise ValueError(f"its {part} is not a JSON object with the primary key ({columns})")
        row_key = self.table.row_of({column: source[column] for column in primary_key})
        row_id = as_json(row_key.values())
        if value is None:
            self.deleted[row_id] = row_key
            self.written.pop(row_id, None)
        else:
            # What a record leaves out stays as it is.
            self.written[row_id] = {**self.written.get(row_id, {}), **self.table.row_of(source)}

    def rows_by_columns(self) -> Iterable[tuple[tuple[str, ...], list[Row]]]:
        """Return the rows to write, those with the same fields together."""
        groups: defaultdict[tuple[str, ...], list[Row]] = defaultdict(list)
        for row in self.written.values():
            groups[tuple(sorted(row))].append(row)
        return groups.items()


class PostgreSQLSink(RetryingSink):
    """Writes rows into a table, which exists and has a primary key."""

    def __init__(
        self,
        address: str,
        table: str,
        *,
        on_refused: OnRefused | None = None,
        **options: Any,  # noqa: ANN401 -- psycopg's
    ) -> None:
        """Take ``postgresql://USER@HOST/DATABASE``, a table, and options of ``psycopg.connect``.

        Without a password in the address, ``PGPASSWORD`` and ``~/.pgpass`` count.
        """
        super().__init__("PostgreSQL", on_refused=on_refused)
        self._address = address
        self._table = table
        self._options = {"connect_timeout": SINK_REQUEST_TIMEOUT_MS // 1000, **options}
        self._connection: Connection | None = None

    def close(self) -> None:
        """Disconnect; another flush connects again."""
        if self._connection is not None:
            self._connection.close()

    def send(self, records: Sequence[Record]) -> Iterator[Record]:
        """Write all in one transaction; if PostgreSQL refuses one of them, each in its own."""
        import psycopg  # noqa: PLC0415 -- an extra

        try:
            connection = self._connected()
            table = read_table(connection, self._table)  # each time: it may have been altered
            if _write(connection, table, records) is None:
                yield from records
                return
            for record in records:
                if (reason := _write(connection, table, [record])) is not None:
                    self.refused(record, reason)
                yield record
        except psycopg.Error as error:
            is_away = isinstance(error, psycopg.OperationalError | psycopg.InterfaceError)
            if not is_away and error.sqlstate not in _TRANSIENT:
                raise
            self.close()
            raise SinkUnavailableError(str(error)) from error

    def _connected(self) -> Connection:
        import psycopg  # noqa: PLC0415 -- an extra

        if self._connection is None or self._connection.closed:
            # This cursor's placeholders are PostgreSQL's own, so a name may contain '%'.
            options = {**self._options, "cursor_factory": psycopg.RawCursor}
            self._connection = psycopg.connect(self._address, autocommit=True, **options)
        return self._connection


def _write(connection: Connection, table: Table, records: Sequence[Record]) -> str | None:
    """Write records in one transaction; return the reason if one of them is rejected."""
    import psycopg  # noqa: PLC0415 -- an extra

    try:
        changes = Changes(table)
        for record in records:
            changes.add(record.key, record.value)
        with connection.transaction():
            if changes.deleted:
                connection.execute(table.deletion(), [as_json(changes.deleted.values())])
            for columns, rows in changes.rows_by_columns():
                document = as_json(rows)
                for statement in table.writes(columns):
                    connection.execute(statement, [document])
    except (ValueError, TypeError, RecursionError) as error:
        return str(error)
    except psycopg.Error as error:
        if not (error.sqlstate or "").startswith(_CAUSED_BY_A_ROW):
            raise
        return str(error)
    return None
