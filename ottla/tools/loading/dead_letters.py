"""The table ``ottla.dead_letters`` in the destination, with the records that were set aside.

A letter is stored in the transaction that passes its record, so it is neither lost nor repeated,
and a restore of the destination returns to the letters of that time. ``Loads.java`` lists, discards
and marks them. The loader then tries the marked ones again, so no other reader of the topic gets
them twice.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from psycopg import Connection

from ottla.model.limits import MIB
from ottla.tools.loading.messages import Record

LETTERS_MAX: Final = 10_000
"""For each topic of a loader."""

CREATE: Final = """
CREATE TABLE IF NOT EXISTS ottla.dead_letters (
  id bigint GENERATED ALWAYS AS IDENTITY, loader text, topic text, partition integer,
  record_offset bigint, timestamp_ms bigint, key bytea, value bytea, headers bytea NOT NULL,
  row_key bytea, reason text NOT NULL, failed_at timestamptz NOT NULL DEFAULT now(),
  is_resent boolean NOT NULL DEFAULT false, PRIMARY KEY (loader, topic, partition,
  record_offset))"""

_OWN: Final = "loader = $1 AND topic = $2"
_ADD: Final = """
INSERT INTO ottla.dead_letters
  (loader, topic, partition, record_offset, timestamp_ms, key, value, headers, row_key, reason)
VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
ON CONFLICT (loader, topic, partition, record_offset)
DO UPDATE SET reason = $10, failed_at = now(), is_resent = false"""

_PAGE: Final = f"""
SELECT partition, record_offset, timestamp_ms, key, value, headers FROM (
  SELECT *, coalesce(sum(length(value)) OVER (
    ORDER BY partition, record_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING), 0) AS
    before FROM ottla.dead_letters WHERE {_OWN} AND (partition, record_offset) > ($3, $4) AND
    (is_resent OR NOT $5) ) AS letters WHERE before < {32 * MIB} ORDER BY partition,
    record_offset"""  # noqa: S608 -- constants

_REMOVE: Final = f"""
DELETE FROM ottla.dead_letters WHERE {_OWN}
AND (partition, record_offset) IN (SELECT * FROM unnest($3::integer[], $4::bigint[]))"""  # noqa: S608 -- constants

_SUPERSEDE: Final = f"""
DELETE FROM ottla.dead_letters AS l
USING unnest($3::bytea[], $4::integer[], $5::bigint[]) AS later(row_key, partition, record_offset)
WHERE {_OWN} AND l.row_key = later.row_key
AND (l.partition <> later.partition OR l.record_offset < later.record_offset)"""  # noqa: S608 -- constants

_HEADERS: Final = msgspec.json.Decoder(dict[str, bytes | None])
_REASON_CHARACTERS_MAX: Final = 500


class Letter(NamedTuple):
    """A record that cannot be loaded."""

    record: Record
    reason: str
    row_key: bytes | None
    """Identifies its row, if a later record can replace that."""


class DeadLetters:
    """Those of one topic."""

    def __init__(self, connection: Connection, loader: str, topic: str) -> None:
        self._connection, self._topic, self._own = connection, topic, (loader, topic)

    def add(self, letters: Iterable[Letter]) -> None:
        """Store letters, or the new reasons of those that have failed again."""
        for record, reason, row_key in letters:
            place = (record.partition, record.offset, record.timestamp_ms)
            content = (record.key, record.value, msgspec.json.encode(record.headers))
            text = storable(reason[:_REASON_CHARACTERS_MAX])
            self._connection.execute(_ADD, [*self._own, *place, *content, row_key, text])

    def pages(self, *, only_resent: bool) -> Iterator[list[Record]]:
        """Yield the records of the letters, in the order of each partition."""
        after = (-1, -1)
        while rows := self._connection.execute(_PAGE, [*self._own, *after, only_resent]).fetchall():
            after = rows[-1][:2]
            yield [
                Record(self._topic, number, offset, at_ms, key, value, _HEADERS.decode(headers))
                for number, offset, at_ms, key, value, headers in rows
            ]

    def remove(self, records: Sequence[Record]) -> None:
        """Remove the letters of these records."""
        self._connection.execute(_REMOVE, [*self._own, *_places(records)])

    def supersede(self, row_keys: Sequence[bytes | None], records: Sequence[Record]) -> None:
        """Remove the letters whose rows these records have replaced or deleted."""
        self._connection.execute(_SUPERSEDE, [*self._own, list(row_keys), *_places(records)])

    def clear(self) -> None:
        """Remove all letters, because the topic is loaded from its start."""
        self._connection.execute(f"DELETE FROM ottla.dead_letters WHERE {_OWN}", self._own)  # noqa: S608 -- a constant


def storable(text: str) -> str:
    """Return a message in a form that a column of text can have."""
    return text.replace("\0", "\\0").encode(errors="backslashreplace").decode()


def _places(records: Sequence[Record]) -> tuple[list[int], list[int]]:
    return [each.partition for each in records], [each.offset for each in records]
