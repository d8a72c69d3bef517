"""Opens the source's brokers and schema registry, for all commands of ``ottla mirror``."""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from ottla.cli.connection import Connection
from ottla.cli.schema.copying import SOURCE_VARIABLES
from ottla.cli.schema_registry import open_registry, other_registry
from ottla.client.schemas.copy_plan import plan_copy
from ottla.client.schemas.copying import RegistryCopy
from ottla.model.errors import InvalidConfigError, OttlaError
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.kafka.properties import Access, parse_servers, read_access
from ottla.tools.mirror.kafka.source import KafkaSource

SCHEMA_ID_GAP: Final = 1_000
"""Ids that are left free for schemas that the source gets later."""


def open_source(address: str | None, config: Path | None, stored: str = "") -> KafkaSource:
    """Return the source at ``address``, or else at that of the file, or at the ``stored`` one."""
    access = Access() if config is None else read_access(config)
    servers = parse_servers(address or "") or access.servers or parse_servers(stored)
    if not servers:
        raise InvalidConfigError(
            "the source's address is missing; specify --from kafka://HOST:PORT"
        )
    return KafkaSource(replace(access, servers=servers))


class Schemas:
    """Copies what is new in the registry at ``url``."""

    def __init__(self, connection: Connection, url: str, warn: Callable[[str], None]) -> None:
        if "@" in url:
            raise InvalidConfigError(
                "the registry's URL must not contain a user or a password; set "
                f"${SOURCE_VARIABLES}_USER and ${SOURCE_VARIABLES}_PASSWORD"
            )
        self._source = other_registry(url, prefix=SOURCE_VARIABLES)
        self._target = open_registry(connection, None)
        self._warn = warn

    async def copy(self, *, dry_run: bool = False) -> None:
        """Raise :exc:`MirrorError` unless this cluster has, or could get, all of the schemas."""
        try:
            plan = await plan_copy(self._source, self._target, prefix="", progress=lambda _: None)
            if not plan.conflicts and not dry_run:
                work = RegistryCopy(self._target, plan, lambda _: None)
                if plan.imports:
                    await work.reserve_ids(SCHEMA_ID_GAP)
                await work.run()
        except OttlaError as error:
            raise MirrorError(f"cannot copy the schemas: {error}") from error
        if plan.conflicts:
            raise MirrorError(
                f"cannot copy the schemas: {named(plan.conflicts)}; records would be read with the "
                "wrong schemas, so copy into a cluster that has not used these ids and versions"
            )
        for text in (*plan.warnings, *(f"not copied: {each}" for each in plan.failures)):
            self._warn(text)
