"""Decides what each decoded record does to its row, by the kind of its topic."""

from contextlib import suppress
from typing import Any

from ottla.common.postgresql import digits
from ottla.common.postgresql.changes import Change, check_key
from ottla.common.postgresql.column_types import INTEGER_BITS
from ottla.common.postgresql.rows import Rows, Sender
from ottla.common.postgresql.shapes import UNDECLARED, Field, Shape
from ottla.common.postgresql.table import Table
from ottla.tools.loading import row_keys
from ottla.tools.loading.decoding import Decoder, Row
from ottla.tools.loading.messages import Record


class RecordChanges:
    """The changes of one table, for as long as that is not altered."""

    def __init__(
        self, table: Table, newest: Shape, decoder: Decoder, *, has_chosen_key: bool
    ) -> None:
        """``newest`` is the shape that the table follows. ``has_chosen_key``: with ``--key``."""
        self._table, self._newest, self._decoder = table, newest, decoder
        self._has_chosen_key = has_chosen_key
        is_of_user = table.columns[table.primary_key[0]].is_of_user
        self._follows_keys = not (has_chosen_key or is_of_user)
        """Whether the primary key was made from the fields of a record's key."""
        self._has_event_columns = not table.columns.keys().isdisjoint(row_keys.EVENT_COLUMNS)
        self._captured = newest.types.keys() if newest.is_captured else None
        self._is_of_events = tuple(table.primary_key) == row_keys.EVENT_KEY
        self._reserved = row_keys.reserved_in(table.primary_key, has_chosen_key=has_chosen_key)
        self._nulls = {name: None for name, it in table.columns.items() if not it.has_default}
        self._of_shapes: dict[int, Rows] = {}
        self._of_fields = Rows(table, _shape_of_key(table), Sender.RECORD)
        self._of_text = Rows(table, UNDECLARED, Sender.KEY)

    def of(self, row: Row) -> Change[Record] | None:
        """Return a record's change, if it has one. :exc:`ValueError` if it does not fit."""
        return self._ordinary(row) if self._captured is None else self._of_table(row)

    def _rows(self, shape: Shape) -> Rows:
        if id(shape) not in self._of_shapes:
            declared = shape if self._captured is None else self._newest
            is_older = declared.version < self._newest.version
            renamed = self._newest.renames_from(shape) if is_older else None
            rows = Rows(self._table, declared, Sender.RECORD, self._reserved, renamed)
            self._of_shapes[id(shape)] = rows
        return self._of_shapes[id(shape)]

    def _of_table(self, row: Row) -> Change[Record] | None:
        record, value, shape = row
        if value is None:
            key = self._decoder.key(record)
            if not isinstance(key, dict) or not row_keys.is_current_key(self._newest, key):
                return None
            return Change(record, self._rows(shape).of(key), is_deletion=True)
        if shape.key:
            if shape.version != self._newest.version:  # older rows are written again
                return None
            for name in value.keys() - (self._captured or ()):  # a new version follows
                del value[name]
        stored = self._rows(shape).of(value)
        check_key(self._table, stored, "value")
        return Change(record, stored)

    def _ordinary(self, row: Row) -> Change[Record]:
        record, value, shape = row
        key = self._decoder.key(record)
        if value is None and not self._is_of_events:
            of_key = self._of_key(key)
            check_key(self._table, of_key, "key")
            return Change(record, of_key, is_deletion=True)
        stored = self._rows(shape).of(value or {})
        if not self._is_of_events:
            self._add_key(stored, key)
        own = row_keys.event_fields(self._table, record, key) if self._has_event_columns else {}
        stored = self._nulls | own | stored  # a record is a whole row
        check_key(self._table, stored, "value")
        return Change(record, stored)

    def _add_key(self, stored: dict[str, Any], key: object) -> None:
        """If the record's key identifies its row, a tombstone must find the row by it."""
        if self._follows_keys and isinstance(key, dict):
            for name, each in self._of_key(key).items():
                if stored.setdefault(name, each) != each:
                    raise ValueError(f"its key and its value differ in the field {name!r}")
        elif not all(name in stored for name in self._table.primary_key):
            stored |= self._of_key(key) | stored

    def _of_key(self, key: object) -> dict[str, Any]:
        if self._has_chosen_key and isinstance(key, str) and key.startswith('"'):
            with suppress(ValueError):  # as a serializer for JSON writes a string
                key = digits.decode_exactly(key)
        fields = row_keys.fields_of_key(self._table, key)
        if self._follows_keys and isinstance(key, dict) and len(key) > len(fields):
            names = ", ".join(self._table.primary_key)
            raise ValueError(f"its key has other fields than the primary key ({names})")
        return (self._of_fields if isinstance(key, dict) else self._of_text).of(fields)


def _shape_of_key(table: Table) -> Shape:
    """No header declares a key's fields. Text may be a decimal or a time there, but no integer."""
    columns = (table.columns[name] for name in table.primary_key)
    others = (each for each in columns if each.type not in {*INTEGER_BITS, "boolean"})
    return Shape(columns=tuple(Field(0, each.name, each.type) for each in others))
