"""Writes a topic to a PostgreSQL table: a record's fields are the columns of its row.

The table's primary key says which row a record is about. So a record that is read twice is one row,
and a later record about the same row changes it. A record without a value deletes the row that its
key names, as in topics that ``ottla connect`` fills::

    key {"id": 7}, value {"id": 7, "name": "ann"}    a row
    key {"id": 7}, value {"id": 7, "name": "bea"}    the same row, changed
    key {"id": 7}, no value                          no row

The table gets a column for each new field, wider integers if the values need them, and new values
in its enums.

If a foreign key rejects a sink's records, they are written in one transaction with those that the
application's other sinks hold for the same database. If the table, its primary key or a privilege
is missing, the application exits. Generated columns are not written.

A value that its column would change is refused (:mod:`ottla.common.postgresql.exact_values`); only
a float may be rounded. For your own columns of ``json`` and ``jsonb``, a string with valid JSON is
stored as that JSON. For ``bytea``, a string is base64 unless it has PostgreSQL's prefix for hex. A
JSON number is a float in the application, but is written with all its digits unless the application
changes it or makes a new dictionary.

The sink needs the extra ``postgresql``.
"""

import logging
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from quixstreams.sinks import SinkBackpressureError

from ottla.common.postgresql.changes import (
    Change,
    Changes,
    RowRejectedError,
    apply_in_order,
    check_key,
    reason_of,
    rejecting_rows,
)
from ottla.common.postgresql.digits import unrounded
from ottla.common.postgresql.growth import grow
from ottla.common.postgresql.names import column_name
from ottla.common.postgresql.rows import Rows, Sender
from ottla.common.postgresql.shapes import Shape, shape_in
from ottla.common.postgresql.table import NoPrimaryKeyError, NoTableError, Table, read_table
from ottla.model.limits import SINK_REQUEST_TIMEOUT_MS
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

_TRANSIENT: Final = ("25006", "42703")
"""The server is a standby after a failover; a column was dropped since the table was read."""

_FOREIGN_KEY_PAUSES_S: Final = (1, 2, 4, 8, 16)
"""The other half of a source's transaction arrives within moments, or not by waiting."""

_log: Final = logging.getLogger(__name__)


class PostgreSQLSink(RetryingSink):
    """Writes rows into a table, which exists and has a primary key."""

    def __init__(
        self,
        address: str,
        table: str,
        *,
        on_refused: OnRefused | None = None,
        as_replica: bool = False,
        omitted_as_null: bool = False,
        **options: Any,  # noqa: ANN401 -- psycopg's
    ) -> None:
        """Take ``postgresql://USER@HOST/DATABASE``, a table, and options of ``psycopg.connect``.

        Without a password in the address, ``PGPASSWORD`` and ``~/.pgpass`` count. With
        ``as_replica``, foreign keys are not checked and triggers do not fire, as in PostgreSQL's
        own logical replication. With ``omitted_as_null``, a record is a whole row: the columns that
        it omits become null instead of keeping their values.
        """
        super().__init__("PostgreSQL", on_refused=on_refused)
        self._address = address
        self._table = table
        self._options = {"connect_timeout": SINK_REQUEST_TIMEOUT_MS // 1000, **options}
        self._connection: Connection | None = None
        self._as_replica = as_replica
        self._omitted_as_null = omitted_as_null
        self._waits = 0

    def flush(self) -> None:
        """Write what was gathered."""
        super().flush()
        self._waits = 0

    def close(self) -> None:
        """Disconnect; another flush connects again."""
        if self._connection is not None:
            self._connection.close()

    def send(self, records: Sequence[Record]) -> Iterator[Record]:
        """Write all in one transaction; if PostgreSQL refuses one of them, each in its own."""
        import psycopg  # noqa: PLC0415 -- an extra

        try:
            connection = self._connected()
            rejection = self._write_growing(connection, records)
            if rejection is None or (rejection.is_by_foreign_key and self._write_together(records)):
                yield from records
                return
            for record in records:
                if (rejection := self._write_growing(connection, [record])) is not None:
                    self._reject(record, rejection)
                yield record
        except psycopg.Error as error:
            is_away = isinstance(error, psycopg.OperationalError | psycopg.InterfaceError)
            if not is_away and error.sqlstate not in _TRANSIENT:
                raise
            self.close()
            raise SinkUnavailableError(str(error)) from error

    def _write_growing(
        self, connection: Connection, records: Sequence[Record]
    ) -> RowRejectedError | None:
        """Write records; if they are rejected, alter the table for them and try again."""
        import psycopg  # noqa: PLC0415 -- an extra

        table = read_table(connection, self._table)  # each time: it may have been altered
        rejection = self._write([(self, table, records)], apply_in_order)
        if rejection is None or rejection.is_by_foreign_key:
            return rejection
        try:
            declared: dict[str, str] = {}
            for record in records:
                declared |= shape_in(dict(record.headers or ())).types
            with connection.transaction():
                if not grow(connection, table, (each.value for each in records), declared):
                    return rejection
        except (ValueError, psycopg.Error) as error:
            if connection.closed:
                raise
            return RowRejectedError(f"{rejection}, and cannot be altered: {reason_of(error)}")
        return self._write([(self, read_table(connection, self._table), records)], apply_in_order)

    def _write(
        self,
        parts: Sequence[tuple[PostgreSQLSink, Table, Sequence[Record]]],
        apply: Callable[[Connection, Sequence[Changes[Record]]], None],
    ) -> RowRejectedError | None:
        """Write records in one transaction, unless one of them is rejected."""
        connection = self._connected()
        try:
            with rejecting_rows(), connection.transaction():
                self._become_replica(connection)
                all_changes = [
                    Changes(connection, table, list(sink._changes(table, records)))  # noqa: SLF001 -- of this class
                    for sink, table, records in parts
                ]
                apply(connection, all_changes)
        except RowRejectedError as rejection:
            return rejection
        return None

    def _changes(self, table: Table, records: Sequence[Record]) -> Iterator[Change[Record]]:
        makers: dict[int, tuple[Shape, Rows]] = {}
        filled = (n for n, it in table.columns.items() if not (it.is_generated or it.is_identity))
        nulls = dict.fromkeys(filled) if self._omitted_as_null else {}
        for record in records:
            shape = shape_in(dict(record.headers or ()))
            if id(shape) not in makers:
                makers[id(shape)] = shape, Rows(table, shape, Sender.APPLICATION)
            part = "key" if record.value is None else "value"
            fields = fields_of_key(record.key) if record.value is None else record.value
            if not isinstance(fields, Mapping):
                names = ", ".join(table.primary_key)
                raise ValueError(f"its {part} is not a JSON object with the primary key ({names})")  # noqa: TRY004 -- a bad record
            if record.value is None:
                fields = {n: x for n, x in fields.items() if column_name(n) in table.primary_key}
            row = makers[id(shape)][1].of(unrounded(fields))
            check_key(table, row, part)
            if record.value is None:
                yield Change(record, row, is_deletion=True)
            else:
                omitted = nulls.keys() - map(column_name, fields)
                yield Change(record, dict.fromkeys(omitted) | row)

    def _become_replica(self, connection: Connection) -> None:
        """The setting ends with the transaction, because a pooler may share the connection."""
        import psycopg  # noqa: PLC0415 -- an extra

        try:
            if self._as_replica:
                connection.execute("SET LOCAL session_replication_role = replica")
        except psycopg.errors.InsufficientPrivilege as error:
            raise PermissionError(
                f"as_replica=True is not allowed: {error}; use a superuser, or run GRANT SET ON "
                "PARAMETER session_replication_role TO the sink's user"
            ) from error

    def _connects_like(self, other: PostgreSQLSink) -> bool:
        theirs = (other._address, other._options, other._as_replica)
        return theirs == (self._address, self._options, self._as_replica)

    def _related(self) -> list[PostgreSQLSink]:
        """Return the application's other sinks for the same database."""
        return [
            each
            for each in self._neighbours
            if isinstance(each, PostgreSQLSink) and self._connects_like(each)
        ]

    def _write_together(self, records: Sequence[Record]) -> bool:
        """Write records with all that this and related sinks hold; return whether that worked."""
        connection = self._connected()
        unsent = {each: each._unsent() for each in (self, *self._related())}  # noqa: SLF001 -- of this class
        unsent[self] = list({each.id: each for each in (*records, *unsent[self])}.values())
        by_table: defaultdict[str, list[Record]] = defaultdict(list)
        for sink, its in unsent.items():
            by_table[sink._table] += its  # noqa: SLF001
        sinks = {sink._table: sink for sink, its in unsent.items() if its}  # noqa: SLF001
        parts = [(it, read_table(connection, name), by_table[name]) for name, it in sinks.items()]
        if self._write(parts, _as_constraints_allow) is not None:
            return False
        for sink, its in unsent.items():
            sink._mark_sent(its)  # noqa: SLF001
        return True

    def _reject(self, record: Record, rejection: RowRejectedError) -> None:
        reason = str(rejection)
        if rejection.is_by_foreign_key and self._on_refused is None:
            if self._related() and self._waits < len(_FOREIGN_KEY_PAUSES_S):
                pause_s = _FOREIGN_KEY_PAUSES_S[self._waits]
                self._waits += 1
                _log.warning("waiting %d s for records of other tables: %s", pause_s, reason)
                raise SinkBackpressureError(pause_s)
            reason += (
                " (topics have no common order: for a copy of a database, give its sinks "
                "as_replica=True, or drop the foreign key)"
            )
        self.refused(record, reason)

    def _connected(self) -> Connection:
        import psycopg  # noqa: PLC0415 -- an extra

        if self._connection is None or self._connection.closed:
            # This cursor's placeholders are PostgreSQL's own, so a name may contain '%'. A pooler
            # loses prepared statements.
            options = {"prepare_threshold": None, **self._options}
            options["cursor_factory"] = psycopg.RawCursor
            self._connection = psycopg.connect(self._address, autocommit=True, **options)
        return self._connection


def _as_constraints_allow(connection: Connection, all_changes: Sequence[Changes[Record]]) -> None:
    """Run the statements that succeed, and retry the others for as long as they become fewer."""
    import psycopg  # noqa: PLC0415 -- an extra

    steps = []
    for changes in all_changes:
        # A row that is replaced in full is updated instead, so that references to it stay valid.
        whole = {name for name, each in changes.table.columns.items() if not each.is_generated}
        for row_id, row in changes.written.items():
            if row.keys() >= whole:
                changes.deleted.pop(row_id, None)
        statements = list(changes.statements(apart=True))
        is_any_order_right = changes.deleted.keys().isdisjoint(changes.written)
        steps += [[each] for each in statements] if is_any_order_right else [statements]
    connection.execute("SET CONSTRAINTS ALL DEFERRED")
    while steps:
        failed = []
        for step in steps:
            try:
                with connection.transaction():
                    for statement in step:
                        connection.execute(*statement)
            except psycopg.IntegrityError:
                failed.append(step)
                if len(failed) == len(steps):
                    raise
        steps = failed
