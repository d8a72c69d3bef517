"""Makes the settings of Debezium for a PostgreSQL database from its address.

The tables become topics ``NAME.SCHEMA.TABLE``: a record for each row and each change, the primary
key as key, the row as JSON, nothing for a deleted row. So a compacted topic is a copy of the table.
Ottla's plugin (:mod:`ottla.tools.connect.plugin`) selects, publishes and watches the tables.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.parse import SplitResult, parse_qsl, unquote, urlsplit

import msgspec

from ottla.common.config.quantities import size_bytes_of
from ottla.model.limits import BATCH_BYTES_MAX, MIB
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.plugin import PACKAGE

CLASS: Final = f"{PACKAGE}.PostgresSource"
DEBEZIUM_CLASS: Final = "io.debezium.connector.postgresql.PostgresConnector"
_JSON: Final = "org.apache.kafka.connect.json.JsonConverter"
SCHEMES: Final = ("postgres", "postgresql")
PORT_DEFAULT: Final = 5432
TLS_OPTIONS: Final = ("sslmode", "sslrootcert", "sslcert", "sslkey")
SLOT_CHARACTERS_MAX: Final = 63
"""Of a name in PostgreSQL."""

Offsets = Sequence[Mapping[str, Any]]
"""What a connector has stored: each entry has a ``partition`` and an ``offset``."""


class Slot(msgspec.Struct, frozen=True, kw_only=True):
    """A connector's replication slot, as the worker finds it."""

    retained_bytes: int | None = None
    """Of the write-ahead log (WAL); ``None`` without a slot, and after an error."""
    limit_bytes: int = 0
    """PostgreSQL's ``max_slot_wal_keep_size``; 0 if there is no limit."""
    warning_bytes: int = 0
    """The connector's ``ottla.wal.warning.bytes``."""
    is_lost: bool = False
    """PostgreSQL has removed WAL that the connector has not read."""
    error: str = ""
    """Why the worker cannot query the database."""


class Default(NamedTuple):
    """A setting that a connector gets unless the user sets another."""

    key: str
    value: str
    reason: str
    """The reason for the default."""


_DELETIONS: Final = "transforms.row.delete.tombstone.handling.mode"
_TYPES: Final = "ottla.declare.types"
_WAL_WARNING: Final = Default(
    "ottla.wal.warning.bytes",
    "1GiB",
    "more retained WAL is a problem; raise it for a database that writes this much within minutes",
)

DEFAULTS: Final = (
    Default(
        "plugin.name",
        "pgoutput",
        "built into PostgreSQL; other plugins must be installed on the server",
    ),
    Default(
        "snapshot.mode",
        "initial",
        "a snapshot of all rows, then every change. If the slot is lost, the connector fails "
        "instead of silently skipping changes",
    ),
    Default(
        "publication.autocreate.mode",
        "filtered",
        "publishes only the selected tables; `disabled` uses a publication that you have created",
    ),
    Default(
        "heartbeat.interval.ms",
        "10000",
        "PostgreSQL keeps its write-ahead log (WAL) until the connector has confirmed it. Without "
        "heartbeats, an idle table next to busy ones fills the disk",
    ),
    Default(
        "heartbeat.action.query",
        "SELECT pg_logical_emit_message(false, 'ottla', '')",
        "keeps the WAL from growing when the whole database is idle and another one on the server "
        "is busy; needs no table",
    ),
    _WAL_WARNING,
    Default("message.prefix.exclude.list", "ottla", "heartbeat messages do not become records"),
    Default(
        "exactly.once.support",
        "required",
        "read_committed consumers see each change exactly once, even after a crash; a connector "
        "that cannot guarantee this is rejected",
    ),
    Default(
        "topic.creation.default.cleanup.policy",
        "compact",
        "keeps the latest state of each row forever, and removes older states and deleted rows",
    ),
    Default("topic.creation.default.replication.factor", "-1", "uses the cluster's default"),
    Default("topic.creation.default.partitions", "-1", "uses the cluster's default"),
    Default(
        "topic.creation.default.max.message.bytes",
        str(BATCH_BYTES_MAX),
        "a large row must not stop the connector",
    ),
    Default("max.queue.size.in.bytes", str(64 * MIB), "large rows must not fill the worker's heap"),
    Default("snapshot.fetch.size", "256", "large rows must not fill the heap during the snapshot"),
    Default("transforms", "row", "records hold the row, not an envelope around it"),
    Default(
        "transforms.row.type",
        "io.debezium.transforms.ExtractNewRecordState",
        "part of `transforms`",
    ),
    Default(
        _DELETIONS,
        "delete-to-tombstone",
        "a deletion has no value, so compaction removes its key; otherwise it is the text `null`",
    ),
    Default(
        _TYPES,
        "true",
        "the header `ottla.types` gives readers the [types](#types) of the columns",
    ),
    Default("transforms.row.replace.null.with.default", "false", "NULL stays `null`"),
    Default("value.converter.replace.null.with.default", "false", "as above"),
    Default(
        "value.converter", _JSON, "a converter's settings apply only if the converter is set, too"
    ),
    Default("value.converter.schemas.enable", "false", "a schema is many times as large as a row"),
    Default(
        "event.converting.failure.handling.mode",
        "fail",
        "a value that cannot be converted stops the connector instead of becoming `null`",
    ),
    Default(
        "decimal.handling.mode",
        "string",
        "`12.30` stays `12.30`; otherwise it becomes base64 bytes that need a schema to decode",
    ),
    Default(
        "time.precision.mode", "isostring", "times are readable strings; otherwise they are numbers"
    ),
    Default("interval.handling.mode", "string", "readable strings, like times"),
    Default("binary.handling.mode", "base64", "JSON cannot hold raw bytes"),
    Default("extended.headers.enabled", "false", "avoids four rarely used headers per record"),
)


KEY_INDEX_SETTINGS: Final = {
    "topic.creation.default.key.index": "true",
    "key.converter": f"{PACKAGE}.SortedJsonConverter",
    "key.converter.schemas.enable": "false",
}
"""What ``--key-index`` adds."""


def is_postgres(address: str) -> bool:
    """Whether an address is one of PostgreSQL."""
    return urlsplit(address).scheme in SCHEMES


def reads_postgres(config: Mapping[str, str]) -> bool:
    """Whether these are the settings of Debezium for PostgreSQL, with Ottla's plugin or without."""
    return config.get("connector.class") in {CLASS, DEBEZIUM_CLASS, "PostgresConnector", "Postgres"}


def check_same_keys(before: Mapping[str, str], after: Mapping[str, str]) -> None:
    """Raise :exc:`ConnectError` if ``--key-index`` is added or omitted: rows would get two keys."""
    had, has = (
        x.get("key.converter") == KEY_INDEX_SETTINGS["key.converter"] for x in (before, after)
    )
    if had and not has:
        raise ConnectError(
            "the connector was added with --key-index, which decides the format of its keys; "
            "specify that option again"
        )
    if has and not had:
        raise ConnectError(
            "the existing topics of a connector cannot get an index; omit --key-index, or add a "
            "connector with another name"
        )


def upgraded(config: Mapping[str, str]) -> dict[str, str]:
    """Return a connector's settings with the defaults that Ottla 0.3.0 and 0.4.0 lacked."""
    added = (_DELETIONS, _TYPES) if "transforms.row.type" in config else ()
    return {**{each.key: each.value for each in DEFAULTS if each.key in added}, **config}


def stored_state(offsets: Offsets, name: str) -> Mapping[str, str]:
    """Return a map that the plugin's task has stored among a connector's offsets."""
    return next((each["offset"] for each in offsets if each["partition"] == {"ottla": name}), {})


def position_in(offsets: Offsets) -> int:
    """Return a position in the WAL; the topics have all transactions that committed before it."""
    positions = (each["offset"].get("lsn", 0) for each in offsets if "server" in each["partition"])
    return int(max(positions, default=0))


def wal_warning_bytes(config: Mapping[str, str]) -> int:
    """Return how much retained WAL is a problem. Raises :exc:`ConnectError`."""
    try:
        return size_bytes_of(config.get(_WAL_WARNING.key, _WAL_WARNING.value))
    except ValueError as error:
        raise ConnectError(f"{_WAL_WARNING.key}: {error}") from error


def table_list(tables: Iterable[str]) -> str:
    """Return a setting that lists tables. The plugin decides whether a dot ends a schema."""
    return ",".join(table if "." in table else f"public.{table}" for table in tables)


def connector_config(
    name: str,
    address: str,
    tables: Sequence[str],
    environment: Mapping[str, str],
    excluded_tables: Sequence[str] = (),
) -> dict[str, str]:
    """Return the settings of a connector called ``name``.

    What ``postgres://USER:PASSWORD@HOST:PORT/DATABASE`` leaves out comes from ``PGUSER``,
    ``PGPASSWORD``, ``PGHOST``, ``PGPORT`` and ``PGDATABASE``, as in PostgreSQL's own programs.

    Raises :exc:`ConnectError` if something is missing or unknown.
    """
    parts = urlsplit(address)
    host, port = (
        parts.hostname or environment.get("PGHOST") or "localhost",
        _port(parts, environment),
    )
    user = unquote(parts.username or "") or environment.get("PGUSER") or environment.get("USER")
    database = unquote(parts.path.strip("/")) or environment.get("PGDATABASE") or user
    password = unquote(parts.password or "") or environment.get("PGPASSWORD")
    if not user or not database:
        raise ConnectError(
            "the database address has no user; write postgres://USER@HOST/DATABASE, with the "
            "password in PGPASSWORD"
        )
    slot = slot_name(name)
    config = {
        "connector.class": CLASS,
        "database.hostname": host,
        "database.port": str(port),
        "database.user": user,
        "database.dbname": database,
        "topic.prefix": name,
        "slot.name": slot,
        "publication.name": slot,
        **_options(parts, environment),
        **{default.key: default.value for default in DEFAULTS},
    }
    if password:
        config["database.password"] = password
    if tables:
        config["table.include.list"] = table_list(tables)
    if excluded_tables:
        config["ottla.excluded.tables"] = table_list(excluded_tables)
    return config


def slot_name(name: str) -> str:
    """Return what a connector's replication slot and its publication are called."""
    return f"ottla_{re.sub('[^a-z0-9_]', '_', name.lower())}"[:SLOT_CHARACTERS_MAX]


def _port(parts: SplitResult, environment: Mapping[str, str]) -> int:
    try:
        return parts.port or int(environment.get("PGPORT") or PORT_DEFAULT)
    except ValueError as error:
        # The value is not shown: it is the password if that contains a '/' or a '#'.
        raise ConnectError(
            "the port of the database is not a number from 1 to 65535; a password with special "
            "characters belongs in PGPASSWORD"
        ) from error


def _options(parts: SplitResult, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the options after ``?``, or else of ``PGSSLMODE`` and the like, as Debezium's."""
    options = {it: text for it in TLS_OPTIONS if (text := environment.get(f"PG{it.upper()}"))}
    options |= parse_qsl(parts.query)
    unknown = sorted(options.keys() - set(TLS_OPTIONS))
    if unknown:
        raise ConnectError(
            f"{unknown[0]!r} in the database address is not supported; --set KEY=VALUE takes any "
            "Debezium setting"
        )
    # The worker has another working directory.
    files = {key: Path(value).expanduser() for key, value in options.items() if key != "sslmode"}
    options |= {key: str(file.absolute()) for key, file in files.items() if file.is_file()}
    return {f"database.{key}": value for key, value in options.items()}
