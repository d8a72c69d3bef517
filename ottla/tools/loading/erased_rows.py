"""Deletes the rows of erased records from one table.

The metadata has only digests, so every row is read and compared. A row goes if an erasure selects
its last record, whose key, offset and time ``row_origins.py`` has. The columns have its fields.

Rows that 0.8.0 has loaded have no origins. They are taken to be older than every erasure, and
whatever followed an erasure is then loaded again. If their columns cannot show whether an erasure
selects them, they are all loaded again, provided that the topic still has them.
"""

import base64
import json
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import lru_cache
from itertools import accumulate, product, starmap
from typing import Any, Final, NamedTuple

from msgspec.structs import replace
from psycopg import Connection

from ottla.common.erasing.fields import fields_of, fingerprint, identity_of, plain_content, text_of
from ottla.common.erasing.origins import Origin, fingerprints_of
from ottla.common.erasing.selectors import Selector, SelectorIndex
from ottla.common.postgresql.names import column_name, quoted
from ottla.common.postgresql.table import Column, Table, as_json
from ottla.common.record.tabular import KEY, OFFSET, PARTITION, RAW_VALUE, TIMESTAMP
from ottla.storage.uuid_text import uuid_to_text
from ottla.tools.loading import row_origins
from ottla.tools.loading.decoding import Decoder
from ottla.tools.loading.erased_records import covers_earlier_topic
from ottla.tools.loading.ledger import Entry
from ottla.tools.loading.messages import Record
from ottla.tools.loading.row_keys import EVENT_COLUMNS, EVENT_KEY

_ROWS_PER_FETCH: Final = 10_000
_KEYS_CACHED: Final = 100_000

_WRAPPERS: Final = (RAW_VALUE, "payload")
"""The columns of a value that is an array, and of one in Kafka Connect's envelope."""


class UnknownOriginsError(Exception):
    """An erasure may select rows, and nothing shows which."""


class _Row(NamedTuple):
    key_texts: list[str]
    partition: int | None
    """``None`` if the row has no origin."""
    offset: int
    timestamp_ms: int | None
    key: bytes | str | None
    """The record's, or the text in a column."""
    fields: list[str | None]
    """The JSON of the columns that erasures compare."""


class ErasedRows:
    """``is_whole``: the topic has the last record of every row. ``has_key``: with ``--key``."""

    def __init__(
        self,
        table: Table,
        entry: Entry,
        selectors: Sequence[Selector],
        decoder: Decoder,
        *,
        is_whole: bool,
        has_key: bool,
    ) -> None:
        self._table, self._entry, self._decoder, self._is_whole = table, entry, decoder, is_whole
        self._selectors = [each for each in selectors if self._applies(each)]
        self._index = SelectorIndex((each, each) for each in self._selectors)
        self._of_keys = [each for each in self._selectors if each.digests and not each.field]
        is_keyed = not has_key and tuple(table.primary_key) != EVENT_KEY
        self._by_columns = {each for each in self._selectors if _columns_show(each, is_keyed)}
        self._field_names = _fields_by_column(self._index.paths)
        self._columns = [each for each in table.columns.values() if self._is_compared(each)]
        self._selecting_key = lru_cache(_KEYS_CACHED)(self._find_selecting_key)

    def delete(self, connection: Connection) -> Entry:
        """Delete them in the current transaction; return the entry with the offsets to read."""
        entry, table = self._entry, self._table
        reloads = any(map(self._is_in_doubt, self._selectors))
        found: set[Selector] = set()
        for rows in self._rows(connection) if self._selectors else ():
            erased = []
            for row in rows:
                if row.partition is not None:
                    if any(self._has_position(each, row) for each in self._selecting(row)):
                        erased.append(row)
                elif reloads and not self._is_whole:
                    raise UnknownOriginsError
                elif (selecting := self._by_columns & set(self._selecting(row))) or reloads:
                    found |= selecting
                    erased.append(row)
            if erased:
                keys = (dict(zip(table.primary_key, it.key_texts, strict=True)) for it in erased)
                connection.execute(table.deletion(), [as_json(keys)])
        row_origins.forget_deleted_rows(connection, entry.table_id, table)
        if reloads:
            return replace(entry, untracked={}, offsets={} if self._is_whole else entry.offsets)
        return replace(entry, offsets=self._rewound(found))

    def _is_same_topic(self, selector: Selector) -> bool:
        return uuid_to_text(selector.topic.topic_id) == self._entry.topic_id

    def _applies(self, selector: Selector) -> bool:
        return self._is_same_topic(selector) or covers_earlier_topic(selector, self._entry)

    def _has_position(self, selector: Selector, row: _Row) -> bool:
        assert row.partition is not None
        reach = selector.topic.of(row.partition)
        is_within = reach is not None and reach.start_offset <= row.offset < reach.end_offset
        is_covered = is_within or not self._is_same_topic(selector)
        return is_covered and selector.has_time(row.timestamp_ms)

    # --- Rows without origins ---

    def _is_in_doubt(self, selector: Selector) -> bool:
        untracked = self._entry.untracked
        if selector in self._by_columns or row_origins.has_own_origins(self._table):
            return False
        if not self._is_same_topic(selector):
            return bool(untracked)
        reaches = selector.topic.partitions
        return any(each.start_offset < untracked.get(each.partition, 0) for each in reaches)

    def _rewound(self, selectors: set[Selector]) -> dict[int, int]:
        """Return the offsets from which the records after these erasures get their rows back."""
        offsets = dict(self._entry.offsets)
        for selector in filter(self._is_same_topic, selectors):
            for number, untracked in self._entry.untracked.items():
                end = reach.end_offset if (reach := selector.topic.of(number)) else 0
                if end < untracked:
                    offsets[number] = min(offsets.get(number, 0), end)
        return offsets

    # --- Reading ---

    def _is_compared(self, column: Column) -> bool:
        if column.is_key and self._of_keys and self._by_columns:
            return True
        if not self._index.paths or (self._entry.shape.is_captured and column.is_json):
            return False  # A captured record has JSON as one string.
        return column.name in _WRAPPERS or column.name in self._field_names

    def _rows(self, connection: Connection) -> Iterator[list[_Row]]:
        table = self._table
        keys = ", ".join(f"t.{quoted(name)}::text" for name in table.primary_key)
        fields = ", ".join(f"to_jsonb(t.{quoted(each.name)})::text" for each in self._columns)
        if row_origins.has_own_origins(table):
            time_ms = f"round(1000 * extract(epoch FROM t.{TIMESTAMP}))::bigint"
            origin, join = f"t.{PARTITION}, t.{OFFSET}, {time_ms}, t.{KEY}::text", ""
        else:
            origin = "o.partition, o.record_offset, o.timestamp_ms, o.key"
            join = (
                f"LEFT JOIN ottla.origins AS o ON o.table_id = {self._entry.table_id:d} "
                f"AND o.row_id = {row_origins.row_id(table, 't')}"
            )
        connection.execute(
            f"DECLARE loaded NO SCROLL CURSOR FOR SELECT ARRAY[{keys}], {origin}, "  # noqa: S608 -- names are quoted
            f"ARRAY[{fields}]::text[] FROM {table.name} AS t {join}"
        )
        while rows := connection.execute(f"FETCH {_ROWS_PER_FETCH} FROM loaded").fetchall():
            yield list(starmap(_Row, rows))
        connection.execute("CLOSE loaded")

    # --- Comparing ---

    def _selecting(self, row: _Row) -> Iterator[Selector]:
        """Yield the selectors whose keys or values a row has, and those that have none."""
        yield from self._selecting_key(row.key)
        if self._index.paths:
            prints = b"".join(starmap(fingerprint, self._fields(row)))
            yield from self._selecting_origin(Origin(topic="", value_fingerprints=prints))
        if row.partition is None:
            yield from self._selecting_key_columns(row)

    def _selecting_origin(self, origin: Origin) -> list[Selector]:
        return [each for each in self._index.candidates(origin) if each.has_content(origin)]

    def _selecting_identity(self, identity: bytes) -> list[Selector]:
        return [each for each in self._of_keys if each.has_identity(identity)]

    def _find_selecting_key(self, key: bytes | str | None) -> list[Selector]:
        """A key also counts by its identity, because the topic may lack its form by now."""
        is_exact = not isinstance(key, str)
        key = _bytes_in(key) if isinstance(key, str) else key
        content = plain_content(key)
        if content is None and is_exact and key and key[0] == 0:
            content, is_exact = self._decoder.key(Record("", 0, 0, None, key, None, {})), False
        prints = fingerprints_of(content, self._index.paths) if self._index.paths else b""
        found = self._selecting_origin(Origin(topic="", key=key, key_fingerprints=prints))
        if key is None or (content is None and is_exact):
            return found
        identity = key if content is None else identity_of(content)
        if is_exact:  # which is quicker
            return found + self._selecting_origin(Origin(topic="", key=identity))
        return found + self._selecting_identity(identity)

    def _selecting_key_columns(self, row: _Row) -> Iterator[Selector]:
        if self._table.primary_key == [KEY]:
            yield from self._selecting_key(row.key_texts[0])
        elif self._of_keys and self._by_columns:
            pairs = zip(self._columns, row.fields, strict=True)
            keys = {each.name: _spellings(each, text) for each, text in pairs if each.is_key}
            for values in product(*keys.values()):
                yield from self._selecting_identity(
                    identity_of(dict(zip(keys, values, strict=True)))
                )

    def _fields(self, row: _Row) -> Iterator[tuple[str, str]]:
        paths = self._index.paths
        for column, text in zip(self._columns, row.fields, strict=True):
            field = self._field_names.get(column.name, column.name)
            if field in paths:
                yield from ((field, each) for each in _spellings(column, text))
            if text and text[0] in "[{":
                value = json.loads(text)
                for content in ({field: value}, *[value] * (column.name in _WRAPPERS)):
                    yield from (each for each in fields_of(content) if each[0] in paths)


def _fields_by_column(paths: Iterable[str]) -> dict[str, str]:
    """Return the fields with which paths may begin, because a field's own name can have dots."""
    fields = (it for path in paths for it in accumulate(path.split("."), "{}.{}".format))
    return {column_name(it, reserved): it for it in fields for reserved in ((), EVENT_COLUMNS)}


def _columns_show(selector: Selector, is_keyed: bool) -> bool:  # noqa: FBT001
    """Whether a row's columns show if an erasure selects it, provided that it is older."""
    erasure, topic = selector.erasure, selector.topic
    has_range = erasure.has_times or erasure.has_offsets
    if has_range or not selector.digests or any(each.start_offset for each in topic.partitions):
        return False
    return bool(selector.field) or (is_keyed and topic.is_compacted)


def _bytes_in(text: str) -> bytes:
    """Reverse :meth:`Decoder.key`."""
    if text.startswith("\\x"):
        with suppress(ValueError):
            return bytes.fromhex(text[2:])
    return text.encode()


def _spellings(column: Column, json_text: str | None) -> set[str]:
    """Return the texts that a record may have had for a value which PostgreSQL has converted."""
    value: Any = json.loads(json_text or "null")
    if json_text is None or value is None or isinstance(value, dict | list):
        return set()
    if not isinstance(value, str):
        return {json_text, text_of(value)}
    found = {value}
    if column.type == "bytea":
        found.add(base64.b64encode(_bytes_in(value)).decode())
    elif column.type == "uuid":
        found.add(value.upper())
    elif column.type.startswith("character("):
        found.add(value.rstrip(" "))
    elif column.type.startswith(("date", "time")):
        found |= _time_spellings(value)
    return found


def _time_spellings(text: str) -> set[str]:
    with suppress(ValueError):
        if re.search(r"T.*[+-]\d\d:\d\d$", text):
            text = datetime.fromisoformat(text).astimezone(UTC).replace(tzinfo=None).isoformat()
    whole, _, fraction = text.partition(".")
    fraction = fraction.rstrip("0")
    fractions = {fraction, fraction.ljust(3, "0"), fraction.ljust(6, "0")} if ":" in text else {""}
    times = (f"{whole}.{each}" if each else whole for each in fractions)
    return {each + zone for each in times for zone in ("", "Z", "+00:00")}
