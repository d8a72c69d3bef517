"""The table ``ottla.loads`` in the destination, which has one row per loader and topic.

A topic's offsets are stored in the transaction of its rows. So each record is applied exactly once,
also if the destination is restored from a backup. ``Loads.java`` reads the problems from here.

All tables of the schema are created at once, because ``pg_restore --clean`` fails at a later one.
"""

from collections.abc import Collection
from typing import Final

import msgspec
from psycopg import Connection

from ottla.client.admin.external_copies import new_copy_id
from ottla.common.postgresql.growth import literal
from ottla.common.postgresql.shapes import UNDECLARED, Shape
from ottla.tools.loading import dead_letters, row_origins
from ottla.tools.loading.dead_letters import DeadLetters

_CREATE: Final = """
CREATE TABLE ottla.loads (
  loader text, topic text, topic_id text NOT NULL DEFAULT '', table_name text UNIQUE,
  shape jsonb NOT NULL DEFAULT '{}', offsets jsonb NOT NULL DEFAULT '{}', problem text,
  followed_at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (loader, topic))"""

_IS_UPGRADED: Final = """
SELECT FROM pg_attribute WHERE attrelid = 'ottla.loads'::regclass AND attname = 'table_id'"""
_UPGRADE: Final = f"""
ALTER TABLE ottla.loads ADD table_id bigint NOT NULL DEFAULT random() * 2 ^ 53,
  ADD created_ms bigint NOT NULL DEFAULT 0, ADD untracked jsonb NOT NULL DEFAULT '{{}}',
  ADD cluster_id text NOT NULL DEFAULT '', ADD erasures_applied integer NOT NULL DEFAULT 0,
  ADD has_erasures boolean NOT NULL DEFAULT false, ADD is_copying boolean NOT NULL DEFAULT false,
  ADD excess_failures integer NOT NULL DEFAULT 0, ADD is_resumed boolean NOT NULL DEFAULT false;
UPDATE ottla.loads SET untracked = offsets;
CREATE TABLE IF NOT EXISTS ottla.loaders (loader text PRIMARY KEY, copy_id text NOT NULL);
{row_origins.CREATE};
{dead_letters.CREATE}"""  # noqa: S608 -- constants
"""What a ledger of 0.8.0 lacks."""

_EXISTS: Final = "(table_name IS NULL OR to_regclass(table_name) IS NOT NULL)"
_LETTERS: Final = "FROM ottla.dead_letters AS d WHERE (d.loader, d.topic) = (l.loader, l.topic)"
_ENTRIES: Final = f"""
SELECT topic, (to_jsonb(l) || jsonb_build_object(
  'table', table_name, 'unfollowed_ms', 1000 * extract(epoch FROM now() - followed_at),
  'letters', (SELECT count(*) {_LETTERS}),
  'has_resent_letters', EXISTS (SELECT {_LETTERS} AND is_resent)))::text
FROM ottla.loads AS l WHERE loader = $1 AND {_EXISTS}"""  # noqa: S608 -- constants

_STORED: Final = """topic_id, table_name, shape, offsets, untracked, table_id, created_ms,
  cluster_id, erasures_applied, has_erasures, is_copying, excess_failures, is_resumed"""
_STORE: Final = f"""
INSERT INTO ottla.loads (loader, topic, {_STORED})
SELECT $1, $2, {_STORED} FROM jsonb_populate_record(NULL::ottla.loads, $3)
ON CONFLICT (loader, topic) DO UPDATE SET problem = NULL,
  ({_STORED}) = (SELECT {_STORED} FROM jsonb_populate_record(NULL::ottla.loads, $3))"""  # noqa: S608 -- constants

_FORGET_DROPPED: Final = f"""
WITH RECURSIVE ids(id) AS (
  SELECT min(table_id) FROM ottla.origins
  UNION ALL
  SELECT (SELECT min(table_id) FROM ottla.origins WHERE table_id > id) FROM ids WHERE id IS NOT NULL
)
DELETE FROM ottla.origins WHERE table_id = ANY(ARRAY(
  SELECT id FROM ids WHERE id NOT IN (
    SELECT table_id FROM ottla.loads WHERE CASE WHEN loader = $1 THEN {_EXISTS} ELSE true END)))
"""  # noqa: S608 -- constants
"""The recursion finds the ids by the index, without reading every origin."""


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
    table_id: int = 0
    """Identifies the table in ``ottla.origins``."""
    created_ms: int = 0
    untracked: dict[int, int] = {}
    """The offsets up to which 0.8.0 has loaded rows, which have no origins."""
    cluster_id: str = ""
    erasures_applied: int = 0
    """How many of that cluster's erasures, oldest first, the table has applied."""
    has_erasures: bool = False
    """Whether any of them names the topic."""
    is_copying: bool = False
    """Whether the table lacks rows or values because it is being filled, or filled again."""
    excess_failures: int = 0
    """See :mod:`ottla.common.postgresql.failures`."""
    is_resumed: bool = False
    """Whether an operator has let it continue through the current run of failures."""
    letters: int = 0
    has_resent_letters: bool = False


class Ledger:
    """The entries of one loader."""

    def __init__(self, connection: Connection, loader: str) -> None:
        """Create the tables unless they exist."""
        self._connection = connection
        self._loader = loader
        with connection.transaction():
            connection.execute("SELECT pg_advisory_xact_lock(hashtext('ottla.loads'))")
            create_schema(connection, "ottla")
            if connection.execute("SELECT WHERE to_regclass('ottla.loads') IS NULL").rowcount:
                connection.execute(_CREATE)
            if not connection.execute(_IS_UPGRADED).rowcount:
                connection.execute(_UPGRADE)
            ((self.copy_id,),) = connection.execute(
                "INSERT INTO ottla.loaders VALUES ($1, $2) ON CONFLICT (loader) "
                "DO UPDATE SET loader = $1 RETURNING copy_id",
                [loader, new_copy_id()],
            )

    def entries(self, only: str | None = None) -> dict[str, Entry]:
        """Return the entries by topic."""
        query = f"{_ENTRIES} AND topic = coalesce($2, topic)"
        rows = self._connection.execute(query, [self._loader, only])
        return {topic: msgspec.json.decode(text, type=Entry) for topic, text in rows}

    def lock(self, topic: str) -> Entry:
        """Return an entry, which nobody else can change until the transaction ends."""
        query = f"{_ENTRIES} AND topic = $2 FOR UPDATE"
        row = self._connection.execute(query, [self._loader, topic]).fetchone()
        return msgspec.json.decode(row[1], type=Entry) if row else Entry()

    def store(self, topic: str, entry: Entry) -> None:
        """Store an entry, and clear its problem."""
        fields = msgspec.to_builtins(entry) | {"table_name": entry.table}
        self._connection.execute(_STORE, [self._loader, topic, _json(fields)])

    def letters(self, topic: str) -> DeadLetters:
        """Return the dead letters of a topic."""
        return DeadLetters(self._connection, self._loader, topic)

    def store_progress(self, topic: str, cluster_id: str, erasures_applied: int) -> None:
        """Store only the count of erasures."""
        self._connection.execute(self.confirming(topic, cluster_id, erasures_applied))

    def confirming(self, topic: str, cluster_id: str, erasures_applied: int) -> str:
        """Return the statement that stores the count of erasures."""
        return (
            f"UPDATE ottla.loads SET cluster_id = {self._literal(cluster_id)}, "  # noqa: S608 -- quoted
            f"erasures_applied = {erasures_applied:d} WHERE {self._row(topic)}"
        )

    def forget_dropped_tables(self) -> None:
        """Remove their origins, dead letters and problems, all of which can have records."""
        self._connection.execute(_FORGET_DROPPED, [self._loader])
        self._connection.execute(
            "DELETE FROM ottla.dead_letters WHERE loader = $1 AND topic NOT IN "  # noqa: S608 -- a constant
            f"(SELECT topic FROM ottla.loads WHERE loader = $1 AND {_EXISTS})",
            [self._loader],
        )
        self._connection.execute(
            "UPDATE ottla.loads SET problem = NULL WHERE problem IS NOT NULL "
            "AND CASE WHEN loader = $1 THEN to_regclass(table_name) IS NULL END",
            [self._loader],
        )

    def owner(self, table: str) -> tuple[str, str] | None:
        """Return the loader and the topic that fill a table, unless it was dropped."""
        self._connection.execute(
            f"DELETE FROM ottla.loads WHERE table_name = $1 AND NOT {_EXISTS}",  # noqa: S608 -- a constant
            [table],
        )
        query = "SELECT loader, topic FROM ottla.loads WHERE table_name = $1"
        row = self._connection.execute(query, [table]).fetchone()
        return None if row is None else (row[0], row[1])

    def note_problem(self, topic: str, problem: str | None) -> None:
        """Store why a topic is stopped, or that it no longer is."""
        self._connection.execute(
            "INSERT INTO ottla.loads (loader, topic, problem) VALUES ($1, $2, $3) "
            "ON CONFLICT (loader, topic) DO UPDATE SET problem = $3",
            [self._loader, topic, problem and dead_letters.storable(problem)],
        )

    def note_followed(self, topics: Collection[str]) -> None:
        """Note that these topics are being read."""
        self._connection.execute(
            "UPDATE ottla.loads SET followed_at = now() WHERE loader = $1 AND topic = ANY($2) "
            "AND problem IS NULL AND followed_at < now() - interval '1 minute'",
            [self._loader, list(topics)],
        )

    def note_copied(self, topic: str) -> None:
        """Note that a table is complete."""
        self._connection.execute(
            "UPDATE ottla.loads SET is_copying = false WHERE loader = $1 AND topic = $2",
            [self._loader, topic],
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
        return (
            f"UPDATE ottla.loads SET offsets = offsets || jsonb_build_object({partition}, "  # noqa: S608 -- only shown
            f"{offset + 1}), problem = NULL WHERE {self._row(topic)}"
        )

    def _row(self, topic: str) -> str:
        return f"loader = {self._literal(self._loader)} AND topic = {self._literal(topic)}"

    def _literal(self, text: str) -> str:
        return literal(self._connection, text)


def _json(value: object) -> str:
    return msgspec.json.encode(value).decode()


def create_schema(connection: Connection, quoted_name: str) -> None:
    """Create a schema; ``IF NOT EXISTS`` would need the privilege even if it exists."""
    if connection.execute("SELECT WHERE to_regnamespace($1) IS NULL", [quoted_name]).rowcount:
        connection.execute(f"CREATE SCHEMA {quoted_name}")
