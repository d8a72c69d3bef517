"""Applies records to tables, and tells a rejected row from other errors."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from operator import itemgetter
from typing import TYPE_CHECKING, Final, NamedTuple

from ottla.common.postgresql.column_types import INTEGER_BITS
from ottla.common.postgresql.names import quoted
from ottla.common.postgresql.table import Row, Table, as_json
from ottla.model.wording import why_invalid

if TYPE_CHECKING:
    from psycopg import Connection

_CAUSED_BY_A_ROW: Final = ("21", "22", "23", "27", "44", "54", "P0", "42601")
"""SQLSTATE prefixes: invalid data, a constraint, a limit such as an index's, a trigger's exception,
and the syntax of a value, as in ``tsvector``."""

_FOREIGN_KEY: Final = ("23503", "23001")

_COMPARED_AS_SENT: Final = frozenset({*INTEGER_BITS, "text", "uuid", "boolean"})
_NUMBER: Final = "(number)"


class RowRejectedError(Exception):
    """A record is not a row that its table accepts."""

    def __init__(self, reason: str, *, is_by_foreign_key: bool = False) -> None:
        super().__init__(reason)
        self.is_by_foreign_key = is_by_foreign_key


@contextmanager
def rejecting_rows() -> Iterator[None]:
    """Raise :exc:`RowRejectedError` in place of the errors that a record can cause."""
    import psycopg  # noqa: PLC0415 -- an extra

    try:
        yield
    except (ValueError, TypeError, RecursionError) as error:
        raise RowRejectedError(why_invalid(error)) from error
    except psycopg.Error as error:
        if not (error.sqlstate or "").startswith(_CAUSED_BY_A_ROW):
            raise
        is_by_foreign_key = error.sqlstate in _FOREIGN_KEY
        raise RowRejectedError(reason_of(error), is_by_foreign_key=is_by_foreign_key) from error


def reason_of(error: Exception) -> str:
    """Return an error in one line; PostgreSQL's context is omitted: it quotes other rows."""
    diagnosis = getattr(error, "diag", None)
    if diagnosis is None or not diagnosis.message_primary:
        return " ".join(str(error).split())
    detail = f" ({diagnosis.message_detail.rstrip('.')})" if diagnosis.message_detail else ""
    return " ".join(f"{diagnosis.message_primary}{detail}".split())


class Change[T](NamedTuple):
    """What one record does to its row."""

    source: T
    row: Row
    """Of a deletion, only the primary key."""
    is_deletion: bool = False


class Changes[T]:
    """What some records do to a table, taken together; deletions come first."""

    def __init__(self, connection: Connection, table: Table, changes: Sequence[Change[T]]) -> None:
        self.table = table
        self.deleted: dict[object, Row] = {}
        self.written: dict[object, Row] = {}
        self.sources: dict[object, T] = {}
        """The last one of each row."""
        ids = _row_ids(connection, table, [each.row for each in changes])
        for row_id, (source, row, is_deletion) in zip(ids, changes, strict=True):
            self.sources[row_id] = source
            if is_deletion:
                self.deleted[row_id] = row
                self.written.pop(row_id, None)
            elif row_id in self.written:
                self.written[row_id] = self.written[row_id] | row
            else:
                self.written[row_id] = row

    def statements(self, *, apart: bool = False) -> Iterator[tuple[str, list[str]]]:
        """Yield each statement with its parameters; ``apart`` separates updates and insertions."""
        if self.deleted:
            yield self.table.deletion(), [as_json(self.deleted.values())]
        groups: defaultdict[frozenset[str], list[Row]] = defaultdict(list)
        for row in self.written.values():
            groups[frozenset(row)].append(row)
        for rows in groups.values():
            document = as_json(rows)
            for statement in self.table.writes(list(rows[0]), apart=apart):
                yield statement, [document]


def check_key(table: Table, row: Row, part: str) -> None:
    """Raise :exc:`ValueError` unless a record's key or value has given a row its primary key."""
    for name in table.primary_key:
        if row.get(name) is None:
            raise ValueError(f"its {part} has no field {name!r} for the primary key")


def _row_ids(connection: Connection, table: Table, rows: Sequence[Row]) -> Iterable[object]:
    """Only the database knows that 1.0 equals 1.00, or that two texts mean the same time."""
    names = table.primary_key
    columns = [table.columns[name] for name in names]
    if all(each.type in _COMPARED_AS_SENT and not each.has_own_collation for each in columns):
        return map(itemgetter(*names), rows)
    keys = ({name: row[name] for name in names} | {_NUMBER: n} for n, row in enumerate(rows))
    query = (
        f"WITH {table.given(names, _NUMBER)} SELECT dense_rank() OVER "  # noqa: S608 -- names are quoted
        f"(ORDER BY {', '.join(map(quoted, names))}) FROM given ORDER BY {quoted(_NUMBER)}::integer"
    )
    return connection.execute(query, [as_json(keys)]).fetchall() if rows else ()


def apply_in_order[T](connection: Connection, all_changes: Sequence[Changes[T]]) -> None:
    """Run the statements of each table in turn."""
    for changes in all_changes:
        for statement in changes.statements():
            connection.execute(*statement)
