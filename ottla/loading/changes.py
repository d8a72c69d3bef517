"""Applies records to tables, and tells a rejected row from other errors."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from ottla.loading.table import Row, Table, as_json
from ottla.model.wording import why_invalid

if TYPE_CHECKING:
    from psycopg import Connection

_CAUSED_BY_A_ROW: Final = ("21", "22", "23", "27", "44", "54", "P0", "42601")
"""SQLSTATE prefixes: invalid data, a constraint, a limit such as an index's, a trigger's exception,
and the syntax of a value, as in ``tsvector``."""

_FOREIGN_KEY: Final = ("23503", "23001")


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


@dataclass(slots=True)
class Changes:
    """What some records do to a table, taken together; deletions come first."""

    table: Table
    deleted: dict[str, Row] = field(default_factory=dict)
    written: dict[str, Row] = field(default_factory=dict)

    def add(self, key: object, value: object) -> str:
        """Add a record; return its row's id. :exc:`ValueError` if it is not a row of the table."""
        source = key if value is None else value
        primary_key = self.table.primary_key
        if not isinstance(source, Mapping) or not source.keys() >= set(primary_key):
            part = "key" if value is None else "value"
            columns = ", ".join(primary_key)
            raise ValueError(f"its {part} is not a JSON object with the primary key ({columns})")
        row_key = self.table.row_of({column: source[column] for column in primary_key})
        row_id = repr([*row_key.values()])
        if value is None:
            self.deleted[row_id] = row_key
            self.written.pop(row_id, None)
        else:
            row = self.written.setdefault(row_id, {})
            if self.table.omitted_as_null:
                row.update(self.table.nulls_for(source))
            row.update(self.table.row_of(source))
        return row_id

    def statements(self) -> Iterator[tuple[str, list[str]]]:
        """Yield each statement with its parameters."""
        if self.deleted:
            yield self.table.deletion(), [as_json(self.deleted.values())]
        for columns, rows in self._rows_by_columns():
            document = as_json(rows)
            for statement in self.table.writes(columns):
                yield statement, [document]

    def _rows_by_columns(self) -> Iterable[tuple[tuple[str, ...], list[Row]]]:
        groups: defaultdict[tuple[str, ...], list[Row]] = defaultdict(list)
        for row in self.written.values():
            groups[tuple(sorted(row))].append(row)
        return groups.items()


def apply_in_order(connection: Connection, all_changes: Sequence[Changes]) -> None:
    """Run the statements of each table in turn."""
    for changes in all_changes:
        for statement in changes.statements():
            connection.execute(*statement)
