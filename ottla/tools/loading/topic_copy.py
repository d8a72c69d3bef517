"""Writes the records of one topic to its table, which it creates and alters."""

import re
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace
from psycopg import Connection

from ottla.common.postgresql.changes import (
    Change,
    Changes,
    RowRejectedError,
    apply_in_order,
    rejecting_rows,
)
from ottla.common.postgresql.failures import EXCESS_MAX, excess_after
from ottla.common.postgresql.growth import NewColumn, grow
from ottla.common.postgresql.names import column_name, legal_name, quoted
from ottla.common.postgresql.shapes import TABLE_HEADER, Shape, shape_of_table
from ottla.common.postgresql.table import Table, read_table
from ottla.common.record.captured_tables import CapturedTable
from ottla.common.record.tabular import KEY
from ottla.model.dead_letters import RESENT_FOR, is_resent_for_other
from ottla.model.wording import why_invalid
from ottla.tools.connect.loaders import Target
from ottla.tools.loading import migration, row_keys, row_origins
from ottla.tools.loading.dead_letters import LETTERS_MAX, Letter
from ottla.tools.loading.decoding import Decoder, Row
from ottla.tools.loading.erasures import Erasures
from ottla.tools.loading.errors import MovedError, StoppedError
from ottla.tools.loading.ledger import Entry, Ledger, create_schema
from ottla.tools.loading.messages import Record, Topic
from ottla.tools.loading.record_changes import RecordChanges

_UNFOLLOWED_MIN_MS: Final = 300_000
"""The ledger notes only once per minute that a topic is followed."""

_IDLE_S: Final = 1.5
"""A topic that has had no record for longer than a poll is loaded to its end."""

type _Reasons = dict[int, str]
"""Why records cannot be loaded, by the ``id`` of each."""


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
    clock: Callable[[], float]
    offsets: dict[int, int] = field(default_factory=dict)
    _is_copying: bool = False
    _is_resending: bool = False
    _started_ms: int = 0
    _complete_at_s: float = 0.0

    def start(self) -> None:
        """Find :attr:`offsets`, make the table match its description, and retry resent letters."""
        self._started_ms = time.time_ns() // 1_000_000
        self._complete_at_s = self.clock() + _IDLE_S
        with self.connection.transaction():
            before = entry = self.ledger.lock(self.name)
            if entry.table is None and entry.topic_id != self.topic.id:
                entry = self._new_entry()
            elif entry.topic_id != self.topic.id:
                raise StoppedError(_about_other_topic("was deleted and created again", entry))
            elif self.may_miss_deletions(entry):
                entry = self._emptied(entry)
            if self.description is not None and self.description.is_copying:
                entry = replace(entry, is_copying=True)
            if entry != before:
                self.ledger.store(self.name, entry)
            self.ledger.note_followed([self.name])
        self.offsets, self._is_copying = entry.offsets, entry.is_copying
        table = self.description
        if table is not None and table.key and not table.is_dropped and table.problem is None:
            self._prepare([shape_of_table(table)], None)
        self._is_resending = entry.has_resent_letters
        for records in self.ledger.letters(self.name).pages(only_resent=True):
            self.write(records)
        self._is_resending = False

    def _new_entry(self) -> Entry:
        self.ledger.letters(self.name).clear()
        return Entry(
            topic_id=self.topic.id,
            created_ms=self._started_ms,
            cluster_id=self.erasures.cluster_id,
            erasures_applied=self.erasures.known_for(self.name),
            has_erasures=bool(self.erasures.of(self.name)),
        )

    def may_miss_deletions(self, entry: Entry) -> bool:
        """Whether compaction may have removed unread tombstones, so the table must be reloaded."""
        allowed_ms = max(self.topic.delete_retention_ms, _UNFOLLOWED_MIN_MS)
        is_late = entry.problem is None and entry.unfollowed_ms > allowed_ms
        is_whole = entry.table is not None and self.topic.cleanup_policy == "compact"
        return is_late and is_whole and bool(entry.offsets)

    def _emptied(self, entry: Entry) -> Entry:
        assert entry.table is not None
        table = read_table(self.connection, entry.table)
        if entry.shape.is_captured:
            self.connection.execute(f"DELETE FROM {table.name}")  # noqa: S608 -- quoted
            entry = replace(entry, untracked={})
        else:
            row_origins.delete_loaded_rows(self.connection, entry.table_id, table)
        self.ledger.letters(self.name).clear()
        return replace(entry, offsets={}, is_copying=True)

    @property
    def is_idle(self) -> bool:
        """Whether all records of the topic are loaded, as far as the loader can tell."""
        return self.clock() >= self._complete_at_s

    def end_copying(self) -> None:
        """Note when the table has all that its topic had at the end of the source's copying."""
        is_source_copying = self.description is not None and self.description.is_copying
        if self._is_copying and not is_source_copying and self.is_idle:
            with self.connection.transaction():
                self.ledger.note_copied(self.name)
            self._is_copying = False

    def write(self, records: Sequence[Record]) -> None:
        """Write records, and set aside those that are rejected, or else stop at the first."""
        try:
            with rejecting_rows():
                self._write(records)
        except RowRejectedError as error:
            if len(records) > 1:
                self.write(records[: len(records) // 2])
                self.write(records[len(records) // 2 :])
            else:
                self._commit(records, None, [], {id(records[0]): str(error)})
        has_new_record = (records[-1].timestamp_ms or 0) >= self._started_ms
        self._complete_at_s = self.clock() + (0 if has_new_record else _IDLE_S)

    def _write(self, records: Sequence[Record]) -> None:
        undecodable: _Reasons = {}
        rows = self._decoded(records, undecodable)
        written = [each for each in rows if each.value is not None or self._is_of_events]
        shapes = {id(each.shape): each.shape for each in written}
        entry = self._prepare(list(shapes.values()), next(iter(written), None))
        if entry.table is None:
            self._commit(records, None, [], undecodable)
            return
        table = self._read_table(entry.table)
        changes, misfits = self._changes(table, entry.shape, rows)
        if not misfits:
            with suppress(RowRejectedError), rejecting_rows():
                self._commit(records, table, changes, undecodable)
                return
        if self._grow(table, entry.shape, rows):
            table = self._read_table(entry.table)
            changes, misfits = self._changes(table, entry.shape, rows)
        self._commit(records, table, changes, undecodable | misfits)

    def _read_table(self, name: str) -> Table:
        with self.connection.transaction():  # whose settings keep the query from being compiled
            return read_table(self.connection, name)

    def _decoded(self, records: Sequence[Record], reasons: _Reasons) -> list[Row]:
        rows = []
        for record in self.erasures.of(self.name).remaining(self.topic.id, records):
            try:
                if not self._is_repeated(record):
                    rows.append(self.decoder.row(record))
            except (ValueError, ArithmeticError, RecursionError) as error:
                reasons[id(record)] = why_invalid(error)
        return [each for each in rows if not each.shape.is_superseded]

    def _changes(
        self, table: Table, newest: Shape, rows: Sequence[Row]
    ) -> tuple[list[Change[Record]], _Reasons]:
        maker = RecordChanges(table, newest, self.decoder, has_chosen_key=bool(self.target.key))
        changes, misfits = [], {}
        for row in rows:
            try:
                if (change := maker.of(row)) is not None:
                    changes.append(change)
            except (ValueError, RecursionError) as error:
                misfits[id(row.record)] = why_invalid(error)
        return changes, misfits

    def _grow(self, table: Table, newest: Shape, rows: Sequence[Row]) -> bool:
        """The fields of an older shape have their columns already, perhaps under other names."""
        values = (
            {name: it for name, it in row.value.items() if name not in row.shape.types}
            if row.shape.version < newest.version
            else row.value
            for row in rows
            if row.value and (row.shape.version == newest.version or not row.shape.is_captured)
        )
        with self.connection.transaction():
            return grow(self.connection, table, values, {}, self._reserved(table.primary_key))

    def _reserved(self, primary_key: Sequence[str]) -> Sequence[str]:
        return row_keys.reserved_in(primary_key, has_chosen_key=bool(self.target.key))

    @property
    def _is_of_events(self) -> bool:
        """Whether a new table has a row for each record."""
        has_key = self.target.connector or self.target.key or "compact" in self.topic.cleanup_policy
        return not has_key

    def _is_repeated(self, record: Record) -> bool:
        """Whether it was resent for another reader, or is an old row that was written again."""
        if RESENT_FOR in record.headers:
            return is_resent_for_other(record.headers, self.name, "")
        if self.description is None or record.value is None or TABLE_HEADER in record.headers:
            return False
        return record.offset < (self.description.current_from or {}).get(record.partition, 0)

    def _commit(
        self,
        records: Sequence[Record],
        table: Table | None,
        changes: Sequence[Change[Record]],
        reasons: _Reasons,
    ) -> None:
        with self.connection.transaction():
            entry = self._locked_entry()
            if self._is_resending:
                self.ledger.letters(self.name).remove(
                    [it for it in records if id(it) not in reasons]
                )
            else:
                entry = self._advanced(entry, records, reasons)
            if table is not None:
                together = Changes(self.connection, table, changes)
                apply_in_order(self.connection, [together])
                row_origins.store(self.connection, entry.table_id, together)
            if reasons or entry.letters:
                self._store_letters(entry, records, reasons)
            self.ledger.store(self.name, entry)
        self.offsets = entry.offsets

    def _advanced(self, entry: Entry, records: Sequence[Record], reasons: _Reasons) -> Entry:
        """Return the entry after these records, unless the table must stop at one of them."""
        if any(each.offset < self.offsets.get(each.partition, 0) for each in records):
            raise StoppedError(_about_other_topic("has lost records that were loaded", entry))
        excess, is_resumed, letters = entry.excess_failures, entry.is_resumed, entry.letters
        for record in records if reasons else ():
            if (reason := reasons.get(id(record))) is None:
                excess = excess_after(excess, succeeded=1)
                is_resumed &= excess > 0
                continue
            excess, letters = min(EXCESS_MAX, excess_after(excess, failed=1)), letters + 1
            if remedy := self._why_not_set_aside(
                entry, record, 0 if is_resumed else excess, letters
            ):
                if len(records) > 1:  # so that the records before it are written
                    raise RowRejectedError(reason)
                raise StoppedError(
                    f"the record at offset {record.offset} of partition {record.partition} was "
                    f"rejected: {reason:.500}; {remedy}"
                )
        excess = excess_after(excess, succeeded=0 if reasons else len(records))
        offsets = self.offsets | {each.partition: each.offset + 1 for each in records}
        return replace(
            entry, offsets=offsets, excess_failures=excess, is_resumed=is_resumed and excess > 0
        )

    def _why_not_set_aside(self, entry: Entry, record: Record, excess: int, letters: int) -> str:
        loader = self.target.loader
        if self.target.connector or entry.shape.is_captured or TABLE_HEADER in record.headers:
            return (
                "alter the table to accept it, or skip it with this statement in the destination: "
                + self.ledger.skipping(self.name, record.partition, record.offset)
            )
        if letters > LETTERS_MAX:
            return f"the topic already has {LETTERS_MAX:,} dead letters; resend or discard them"
        if excess >= EXCESS_MAX:
            return (
                "so were most records before it; alter the table to accept them, or set them aside "
                f"too with 'ottla connect resume {loader}'"
            )
        return ""

    def _store_letters(self, entry: Entry, records: Sequence[Record], reasons: _Reasons) -> None:
        """A letter is obsolete once a later record has replaced or deleted its row."""
        letters = self.ledger.letters(self.name)
        names = [column_name(each) for each in self.target.key]
        if entry.table is not None:
            names = read_table(self.connection, entry.table).primary_key
        has_rows = tuple(names) != row_keys.EVENT_KEY if names else not self._is_of_events
        keys = {id(each): self._row_key(names, each) if has_rows else None for each in records}
        letters.add(
            Letter(it, reasons[id(it)], keys[id(it)]) for it in records if id(it) in reasons
        )
        if has_rows:
            loaded = [each for each in records if id(each) not in reasons]
            letters.supersede([keys[id(each)] for each in loaded], loaded)

    def _row_key(self, names: Sequence[str], record: Record) -> bytes | None:
        value: Mapping[str, object] | None = None
        with suppress(ValueError, ArithmeticError, RecursionError):
            value = None if self._reserved(names) else self.decoder.row(record).value
        return row_keys.row_key(names, self.decoder.key(record), value)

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
                entry = self._create(entry, shapes[-1] if shapes[-1].version else shapes[0], first)
            for shape in shapes:
                is_followed = shape.is_captured and shape == entry.shape
                if entry.table and shape.columns and not is_followed:
                    table = read_table(self.connection, entry.table)
                    reserved = self._reserved(table.primary_key)
                    newest = migration.follow(self.connection, table, entry.shape, shape, reserved)
                    entry = replace(entry, shape=newest)
            if entry.shape.is_captured and entry.shape.version != before.shape.version:
                entry = replace(entry, is_copying=True)
            if entry != before:
                self.ledger.store(self.name, entry)
        self._is_copying = entry.is_copying
        return entry

    def _create(self, entry: Entry, shape: Shape, first: Row | None) -> Entry:
        if self.target.connector and not shape.is_captured:
            raise StoppedError(
                f"connector {self.target.connector} has not described its table; check that it is "
                "running, or load the topic with --topic if it has converters or transforms"
            )
        schema = quoted(legal_name(self.target.schema or shape.schema or "public"))
        name = shape.name if shape.is_captured else re.sub(r"[.-]", "_", self.name)
        table = f"{schema}.{quoted(legal_name(name))}"
        entry = replace(entry, table_id=1 + secrets.randbits(62), untracked={})
        if not entry.letters:  # It has nothing that an erasure could have missed.
            entry = replace(self._new_entry(), table_id=entry.table_id, offsets=entry.offsets)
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

    def _layout(self, shape: Shape, first: Row | None) -> tuple[list[NewColumn], Sequence[str]]:
        """Return the columns and the primary key of a new table."""
        if shape.is_captured:
            return migration.declared_columns(shape, ()), shape.key
        assert first is not None
        key = self.decoder.key(first.record)
        if self._is_of_events:
            columns = row_keys.own_columns(row_keys.EVENT_COLUMNS)
        elif fields := self.target.key or (list(key) if isinstance(key, dict) else []):
            columns = row_keys.key_columns(fields, key, first.value or {})
        else:
            columns = row_keys.own_columns([KEY])
        names = row_keys.EVENT_KEY if self._is_of_events else [each.name for each in columns]
        declared = migration.declared_columns(shape, self._reserved(names))
        return list({each.name: each for each in (*columns, *declared)}.values()), names


def _about_other_topic(event: str, entry: Entry) -> str:
    return f"it {event}; rename or drop table {entry.table} to load the topic from its start"
