"""Writes the records of one topic to its table, which it creates and alters."""

from __future__ import annotations

import re
import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from msgspec.structs import replace
from psycopg import Connection

from ottla.connect.loaders import Target
from ottla.loading import migration, row_keys, row_origins
from ottla.loading.changes import Changes, RowRejectedError, apply_in_order, rejecting_rows
from ottla.loading.decoding import Decoder, Row
from ottla.loading.erasures import Erasures
from ottla.loading.errors import MovedError, StoppedError
from ottla.loading.growth import checked_name, grow
from ottla.loading.ledger import Entry, Ledger, create_schema
from ottla.loading.messages import Record, Topic
from ottla.loading.shapes import TABLE_HEADER, Shape, shape_of_table
from ottla.loading.table import Table, read_table
from ottla.record.captured_tables import CapturedTable
from ottla.record.tabular import KEY

_UNFOLLOWED_MIN_MS: Final = 300_000
"""The ledger notes only once per minute that a topic is followed."""


class _Pair(NamedTuple):
    record: Record
    key: object
    value: dict[str, Any] | None


@dataclass(slots=True, kw_only=True)
class TopicCopy:
    """One topic. The consumer must be at :attr:`offsets`."""

    name: str
    topic: Topic
    target: Target
    description: CapturedTable | None
    connection: Connection
    ledger: Ledger
    decoder: Decoder
    erasures: Erasures
    offsets: dict[int, int] = field(default_factory=dict)

    def start(self) -> None:
        """Find :attr:`offsets`, and make the table match the connector's description."""
        with self.connection.transaction():
            entry = self.ledger.lock(self.name)
            if entry.table is None and entry.topic_id != self.topic.id:
                entry = Entry(topic_id=self.topic.id)
                self.ledger.store(self.name, entry)
            elif entry.topic_id != self.topic.id:
                raise StoppedError(_about_other_topic("was deleted and created again", entry))
            elif self.may_miss_deletions(entry):
                self.connection.execute(f"DELETE FROM {entry.table}")  # noqa: S608 -- quoted
                entry = replace(entry, offsets={}, untracked={})
                self.ledger.store(self.name, entry)
            self.ledger.note_followed([self.name])
        self.offsets = entry.offsets
        table = self.description
        if table is not None and table.key and not table.is_dropped and table.problem is None:
            self._prepare([shape_of_table(table)], None)

    def may_miss_deletions(self, entry: Entry) -> bool:
        """Whether compaction may have removed unread tombstones, so the table must be reloaded."""
        allowed_ms = max(self.topic.delete_retention_ms, _UNFOLLOWED_MIN_MS)
        is_late = entry.problem is None and entry.unfollowed_ms > allowed_ms
        is_whole = entry.shape.is_captured and self.topic.cleanup_policy == "compact"
        return is_late and is_whole and bool(entry.offsets)

    def write(self, records: Sequence[Record]) -> None:
        """Write records, up to the first that is rejected."""
        try:
            with rejecting_rows():
                self._write(records)
        except RowRejectedError as error:
            if len(records) > 1:
                self.write(records[: len(records) // 2])
                self.write(records[len(records) // 2 :])
                return
            partition, offset = records[0].partition, records[0].offset
            raise StoppedError(
                f"the record at offset {offset} of partition {partition} was rejected: "
                f"{error!s:.500}; alter the table to accept it, or skip it with this statement in "
                f"the destination: {self.ledger.skipping(self.name, partition, offset)}"
            ) from error

    def _write(self, records: Sequence[Record]) -> None:
        remaining = self.erasures.of(self.name).remaining(self.topic.id, records)
        rows = [self.decoder.row(each) for each in remaining if not self._is_superseded(each)]
        rows = [each for each in rows if not each.shape.is_superseded]
        written = [each for each in rows if each.value is not None or self._is_of_events]
        shapes = {id(each.shape): each.shape for each in written}
        entry = self._prepare(list(shapes.values()), next(iter(written), None))
        if entry.table is None:
            self._commit(records, None, [])
            return
        table = read_table(self.connection, entry.table)
        pairs = list(self._pairs(table, entry.shape, rows))
        try:
            with rejecting_rows():
                self._commit(records, table, pairs)
        except RowRejectedError:
            if not grow(self.connection, table, (each.value for each in pairs), {}):
                raise
            self._commit(records, read_table(self.connection, entry.table), pairs)

    @property
    def _is_of_events(self) -> bool:
        """Whether a new table has a row for each record."""
        has_key = self.target.connector or self.target.key or "compact" in self.topic.cleanup_policy
        return not has_key

    def _is_superseded(self, record: Record) -> bool:
        """Whether a row that does not name its version has been written again since."""
        if self.description is None or record.value is None or TABLE_HEADER in record.headers:
            return False
        return record.offset < (self.description.current_from or {}).get(record.partition, 0)

    def _commit(
        self, records: Sequence[Record], table: Table | None, pairs: Sequence[_Pair]
    ) -> None:
        offsets = self.offsets | {each.partition: each.offset + 1 for each in records}
        with self.connection.transaction():
            entry = self._locked_entry()
            if any(each.offset < self.offsets.get(each.partition, 0) for each in records):
                raise StoppedError(_about_other_topic("has lost records that were loaded", entry))
            if table is not None:
                changes = Changes(table)
                last = {changes.add(key, value): record for record, key, value in pairs}
                apply_in_order(self.connection, [changes])
                row_origins.store(self.connection, entry.table_id, changes, last)
            self.ledger.store(self.name, replace(entry, offsets=offsets))
        self.offsets = offsets

    def _locked_entry(self) -> Entry:
        entry = self.ledger.lock(self.name)
        if (entry.topic_id, entry.offsets) != (self.topic.id, self.offsets):
            raise MovedError
        return entry

    def _prepare(self, shapes: Sequence[Shape], first: Row | None) -> Entry:
        """Create or alter the table for these shapes."""
        with self.connection.transaction():
            before = entry = self._locked_entry()
            shapes = sorted(shapes, key=lambda each: each.version)
            if entry.table is None and shapes:
                entry = self._create(entry, shapes[-1], first)
            for shape in shapes:
                if (
                    entry.table
                    and shape.columns
                    and not (shape.is_captured and shape == entry.shape)
                ):
                    table = read_table(self.connection, entry.table)
                    newest = migration.follow(self.connection, table, entry.shape, shape)
                    entry = replace(entry, shape=newest)
            if entry != before:
                self.ledger.store(self.name, entry)
        return entry

    def _create(self, entry: Entry, shape: Shape, first: Row | None) -> Entry:
        if self.target.connector and not shape.is_captured:
            raise StoppedError(
                f"connector {self.target.connector} has not described its table; check that it is "
                "running, or load the topic with --topic if it has converters or transforms"
            )
        schema = checked_name(self.target.schema or shape.schema or "public")
        name = shape.name if shape.is_captured else re.sub(r"[.-]", "_", self.name)
        table = f"{schema}.{checked_name(name)}"
        entry = replace(
            entry,
            table_id=1 + secrets.randbits(62),
            created_ms=time.time_ns() // 1_000_000,
            untracked={},
            cluster_id=self.erasures.cluster_id,
            erasures_applied=self.erasures.known_for(self.name),
        )
        self.ledger.forget_dropped_tables()
        remedy = "or load this topic into another schema with --schema"
        if owner := self.ledger.owner(table):
            raise StoppedError(
                f"loader {owner[0]} has filled table {table} from topic {owner[1]}; drop it, "
                f"{remedy}"
            )
        if self.connection.execute("SELECT WHERE to_regclass($1) IS NULL", [table]).rowcount:
            create_schema(self.connection, schema)
            migration.create_table(self.connection, table, *self._layout(shape, first))
            return replace(entry, table=table, shape=shape)
        if shape.is_captured and self.connection.execute(f"SELECT FROM {table} LIMIT 1").rowcount:
            raise StoppedError(f"table {table} already has rows; empty it, {remedy}")
        return replace(entry, table=table)

    def _layout(self, shape: Shape, first: Row | None) -> tuple[Mapping[str, str], Sequence[str]]:
        """Return the columns and the primary key of a new table."""
        if shape.is_captured:
            return shape.types, shape.key
        if self._is_of_events:
            return row_keys.EVENT_COLUMNS | shape.types, row_keys.EVENT_KEY
        assert first is not None
        key = self.decoder.key(first.record)
        columns = self.target.key or (list(key) if isinstance(key, dict) and key else [KEY])
        return row_keys.key_types(columns, key, first.value or {}) | shape.types, columns

    def _pairs(self, table: Table, newest: Shape, rows: Sequence[Row]) -> Iterator[_Pair]:
        """Yield the key and the value of each change, with the table's names."""
        captured = newest.types.keys() if newest.is_captured else None
        for row in rows:
            if captured is None:
                yield _Pair(row.record, *self._plain_pair(table, newest, row))
            elif row.value is None:
                if row_keys.is_current_key(newest, key := self.decoder.key(row.record)):
                    yield _Pair(row.record, key, None)
            elif not row.shape.is_captured:
                yield _Pair(row.record, None, row.value)
            elif row.shape.version == newest.version:  # older rows are written again
                for name in row.value.keys() - captured:  # a new version follows
                    del row.value[name]
                yield _Pair(row.record, None, row.value)

    def _plain_pair(
        self, table: Table, newest: Shape, row: Row
    ) -> tuple[object, dict[str, Any] | None]:
        key = self.decoder.key(row.record)
        key_fields = row_keys.fields_of_key(table, key)
        if row.value is None and tuple(table.primary_key) != row_keys.EVENT_KEY:
            return key_fields, None
        value = {} if row.value is None else row.value
        if row.shape.version < newest.version:
            names = newest.renames_from(row.shape).items()
            value.update({new: value.pop(old) for old, new in names if old != new and old in value})
        for name, each in key_fields.items():
            value.setdefault(name, each)
        for name, each in row_keys.event_fields(table, row.record, key).items():
            if value.setdefault(name, each) != each and name in table.primary_key:
                raise ValueError(f"its field {name!r} has the name of a column of the primary key")
        for name in table.without_default:  # a record is a whole row
            value.setdefault(name, None)
        return None, value


def _about_other_topic(event: str, entry: Entry) -> str:
    return f"it {event}; rename or drop table {entry.table} to load the topic from its start"
