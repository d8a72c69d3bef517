"""The table ``ottla.loads`` in the destination, which has one row per loader and topic.

A topic's offsets are stored in the transaction of its rows. So each record is applied exactly once,
also if the destination is restored from a backup. ``Loads.java`` reads the problems from here.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec
from psycopg import Connection
from psycopg.sql import Literal

from ottla.loading.shapes import UNDECLARED, Shape

_CREATE: Final = """
CREATE TABLE ottla.loads (
  loader text, topic text, topic_id text NOT NULL DEFAULT '', table_name text UNIQUE,
  shape jsonb NOT NULL DEFAULT '{}', offsets jsonb NOT NULL DEFAULT '{}', problem text,
  followed_at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (loader, topic))"""

_EXISTS: Final = "(table_name IS NULL OR to_regclass(table_name) IS NOT NULL)"
_ENTRIES: Final = f"""
SELECT topic, json_build_object(
  'topic_id', topic_id, 'table', table_name, 'shape', shape, 'offsets', offsets,
  'problem', problem, 'unfollowed_ms', 1000 * extract(epoch FROM now() - followed_at))::text
FROM ottla.loads WHERE loader = $1 AND {_EXISTS}"""  # noqa: S608 -- constants

_STORE: Final = """
INSERT INTO ottla.loads (loader, topic, topic_id, table_name, shape, offsets)
VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (loader, topic) DO UPDATE
SET topic_id = $3, table_name = $4, shape = $5, offsets = $6, problem = NULL"""


class Entry(msgspec.Struct, frozen=True, kw_only=True):
    """How far a topic is loaded. A topic whose table was dropped has an empty entry again."""

    topic_id: str = ""
    table: str | None = None
    """With its schema, and quoted; ``None`` until it is created."""
    shape: Shape = UNDECLARED
    """The newest shape that the table has followed."""
    offsets: dict[int, int] = {}
    problem: str | None = None
    unfollowed_ms: float = 0
    """The time since the loader last followed the topic, to within a minute."""


class Ledger:
    """The entries of one loader."""

    def __init__(self, connection: Connection, loader: str) -> None:
        """Create the table unless it exists."""
        self._connection = connection
        self._loader = loader
        with connection.transaction():
            connection.execute("SELECT pg_advisory_xact_lock(hashtext('ottla.loads'))")
            create_schema(connection, "ottla")
            if connection.execute("SELECT WHERE to_regclass('ottla.loads') IS NULL").rowcount:
                connection.execute(_CREATE)

    def entries(self) -> dict[str, Entry]:
        """Return the entries by topic."""
        rows = self._connection.execute(_ENTRIES, [self._loader])
        return {topic: msgspec.json.decode(text, type=Entry) for topic, text in rows}

    def lock(self, topic: str) -> Entry:
        """Return an entry, which nobody else can change until the transaction ends."""
        query = f"{_ENTRIES} AND topic = $2 FOR UPDATE"
        row = self._connection.execute(query, [self._loader, topic]).fetchone()
        return msgspec.json.decode(row[1], type=Entry) if row else Entry()

    def store(self, topic: str, entry: Entry) -> None:
        """Store an entry, and clear its problem."""
        shape, offsets = (msgspec.json.encode(x).decode() for x in (entry.shape, entry.offsets))
        values = [self._loader, topic, entry.topic_id, entry.table, shape, offsets]
        self._connection.execute(_STORE, values)

    def owner(self, table: str) -> tuple[str, str] | None:
        """Return the loader and the topic that fill a table, unless it was dropped."""
        self._connection.execute(
            f"DELETE FROM ottla.loads WHERE table_name = $1 AND NOT {_EXISTS}",  # noqa: S608 -- a constant
            [table],
        )
        query = "SELECT loader, topic FROM ottla.loads WHERE table_name = $1"
        row = self._connection.execute(query, [table]).fetchone()
        return None if row is None else (row[0], row[1])

    def note_problem(self, topic: str, problem: str) -> None:
        """Store why a topic is stopped."""
        self._connection.execute(
            "INSERT INTO ottla.loads (loader, topic, problem) VALUES ($1, $2, $3) "
            "ON CONFLICT (loader, topic) DO UPDATE SET problem = $3",
            [self._loader, topic, problem],
        )

    def note_followed(self, topics: Collection[str]) -> None:
        """Note that these topics are being read."""
        self._connection.execute(
            "UPDATE ottla.loads SET followed_at = now() WHERE loader = $1 AND topic = ANY($2) "
            "AND problem IS NULL AND followed_at < now() - interval '1 minute'",
            [self._loader, list(topics)],
        )

    def keep_problems_of(self, topics: Collection[str]) -> None:
        """Forget the problems of all other topics."""
        self._connection.execute(
            "UPDATE ottla.loads SET problem = NULL "
            "WHERE loader = $1 AND topic <> ALL($2) AND problem IS NOT NULL",
            [self._loader, list(topics)],
        )

    def skipping(self, topic: str, partition: int, offset: int) -> str:
        """Return the statement with which a user skips a record."""
        loader, topic = (Literal(x).as_string(self._connection) for x in (self._loader, topic))
        return (
            f"UPDATE ottla.loads SET offsets = offsets || jsonb_build_object({partition}, "  # noqa: S608 -- only shown
            f"{offset + 1}), problem = NULL WHERE loader = {loader} AND topic = {topic}"
        )


def create_schema(connection: Connection, quoted_name: str) -> None:
    """Create a schema; ``IF NOT EXISTS`` would need the privilege even if it exists."""
    if connection.execute("SELECT WHERE to_regnamespace($1) IS NULL", [quoted_name]).rowcount:
        connection.execute(f"CREATE SCHEMA {quoted_name}")
