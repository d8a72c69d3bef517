"""The settings and the state of a loader: a connector that loads topics into PostgreSQL.

Its task (``LoaderTask.java``) reads the topics, and :mod:`ottla.tools.loading` writes the tables.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final, Self

import msgspec

from ottla.common.record.captured_tables import TABLES_TOPIC
from ottla.model.limits import MIB
from ottla.tools.connect import postgres
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.plugin import PACKAGE

CLASS: Final = f"{PACKAGE}.Loader"
REGISTRY: Final = "ottla.schema.registry.url"
POLL_RECORDS: Final = "consumer.override.max.poll.records"
CONNECTOR: Final = "ottla.source.connector"

_DATABASE: Final = "database."
_SCHEMA: Final = "ottla.schema"
_KEY: Final = "ottla.key"
_BYTES: Final = "org.apache.kafka.connect.converters.ByteArrayConverter"

_DEFAULTS: Final = {
    "connector.class": CLASS,
    # The loader decodes the records, so that a bad one stops only its own table.
    "key.converter": _BYTES,
    "value.converter": _BYTES,
    "header.converter": _BYTES,
    "consumer.override.isolation.level": "read_committed",
    "consumer.override.allow.auto.create.topics": "false",
    # A poll becomes one transaction per table.
    POLL_RECORDS: "4000",
    "consumer.override.fetch.max.bytes": str(8 * MIB),
    # The topic of a new table is found after this time.
    "consumer.override.metadata.max.age.ms": "2000",
    # The task of a killed worker keeps its partitions for this time.
    "consumer.override.session.timeout.ms": "10000",
}


class Target(msgspec.Struct, frozen=True, kw_only=True):
    """Where and how a loader writes."""

    loader: str
    connection: dict[str, str]
    """Parameters of libpq."""
    connector: str
    """The source whose tables are loaded; empty for a list of topics."""
    schema: str
    key: list[str]

    @classmethod
    def of(cls, config: Mapping[str, str]) -> Self:
        """Read a loader's settings."""
        return cls(
            loader=config["name"],
            connection=libpq_parameters(config),
            connector=config.get(CONNECTOR, ""),
            schema=config.get(_SCHEMA, ""),
            key=[each for each in config.get(_KEY, "").split(",") if each],
        )


class Loads(msgspec.Struct, frozen=True, kw_only=True):
    """A loader's state in its destination, as the worker finds it."""

    stopped: dict[str, str] = {}
    """The reason and the remedy, by topic."""
    copying: list[str] = []
    """The topics whose tables are being filled, or filled again."""
    dead_letters: int = 0
    resent: int = 0
    """Those of the letters that the loader has yet to try again."""
    error: str = ""
    """Why the worker cannot query the destination."""


class DeadLetter(msgspec.Struct, frozen=True, kw_only=True):
    """A record that a loader has set aside, with the start of its key and its value."""

    id: int
    topic: str
    partition: int
    offset: int
    reason: str
    failed_at_ms: int
    key: bytes | None
    value: bytes | None


def libpq_parameters(config: Mapping[str, str]) -> dict[str, str]:
    """Return how a loader or a connector reaches its database, without what only Debezium knows."""
    known = {"hostname", "port", "user", "dbname", "password", *postgres.TLS_OPTIONS}
    given = {k.removeprefix(_DATABASE): v for k, v in config.items() if k.startswith(_DATABASE)}
    names = given.keys() if is_loader(config) else given.keys() & known
    return {name.replace("hostname", "host"): given[name] for name in names}


def is_loader(config: Mapping[str, str]) -> bool:
    """Whether these are the settings of a loader."""
    return config.get("connector.class") == CLASS


def destination_config(
    address: str,
    environment: Mapping[str, str],
    *,
    schema: str = "",
    key: Sequence[str] = (),
    registry: str = "",
) -> dict[str, str]:
    """Return a loader's settings without its topics. Raises :exc:`ConnectError`."""
    if not postgres.is_postgres(address):
        raise ConnectError("--to must be postgres://USER@HOST/DATABASE")
    source = postgres.connector_config("", address, (), environment)
    optional = {_SCHEMA: schema, _KEY: ",".join(key), REGISTRY: registry}
    return {
        **_DEFAULTS,
        **{name: value for name, value in source.items() if name.startswith(_DATABASE)},
        **{name: value for name, value in optional.items() if value},
    }


def tables_config(
    name: str, source: Mapping[str, str], loader: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings that select the tables of a connector. Raises :exc:`ConnectError`."""
    if source.get("connector.class") != postgres.CLASS:
        raise ConnectError(
            f"connector {name} does not copy a PostgreSQL database, so it has no tables; load its "
            "topics with a separate loader and --topic"
        )
    place = ("database.hostname", "database.port", "database.dbname")
    is_apart = _SCHEMA in loader and "table.include.list" in source
    if all(source.get(key) == loader[key] for key in place) and not is_apart:
        raise ConnectError(
            f"the destination is the database that {name} copies, so the copies would be copied "
            "again; specify another database"
        )
    prefix = re.escape(source["topic.prefix"])
    return {CONNECTOR: name, "topics.regex": rf"{prefix}\.[^.]+\..+|{TABLES_TOPIC}"}
