"""Loads the other versions of a writer's schema, for a reader whose class differs from it."""

import logging
from contextlib import suppress
from typing import Final

from ottla.client.schemas.errors import (
    SchemaNotFoundError,
    SchemaRegistryAccessError,
    UnknownRouteError,
)
from ottla.client.schemas.listing import CONCURRENT_REQUESTS_MAX, summaries
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.runtime.bounded_map import for_each
from ottla.common.runtime.cache import Cache
from ottla.common.schemas.codec.base import Codec
from ottla.common.schemas.codec.framing import SchemaId
from ottla.common.schemas.errors import InvalidSchemaError

type Version = tuple[str, int]

VERSIONS_MAX: Final = 200
"""The latest versions that are loaded. Each takes two requests."""

SUBJECTS_MAX: Final = 10
"""The subjects that are searched if the topic's own does not have the schema."""

_log = logging.getLogger(__name__)


async def other_versions(
    registry: SchemaRegistry, schema_id: SchemaId, subject: str, ids: Cache[Version, int]
) -> list[Codec]:
    """Return the codecs, newest first. An outage is raised, so that the record waits."""

    async def load(other_id: int) -> Codec | None:
        with suppress(SchemaNotFoundError, InvalidSchemaError):
            return await registry.codec(other_id)
        return None

    all_ids = await version_ids(registry, schema_id, subject, ids)
    others = [each for each in all_ids if each != schema_id]
    return list(filter(None, await for_each(others, load, at_once=CONCURRENT_REQUESTS_MAX)))


async def version_ids(
    registry: SchemaRegistry, schema_id: SchemaId, subject: str, ids: Cache[Version, int]
) -> list[int]:
    """Return the ids of all versions of a schema, newest first.

    They are those of ``subject``. A record that was copied from another topic, such as a dead
    letter, or that follows another naming strategy, takes the subjects that have its schema.
    ``ids`` remembers the id of each version.
    """
    try:
        versions: list[Version] = []
        for each in await _subjects(registry, schema_id, subject):
            with suppress(SchemaNotFoundError):
                numbers = sorted(await registry.versions(each, deleted=True), reverse=True)
                versions += ((each, number) for number in numbers)
        del versions[VERSIONS_MAX:]
        unknown = [each for each in versions if ids.get(each) is None]
        for found in await summaries(registry, unknown, deleted=True):
            ids.put((found.subject, found.version), found.id)
    except (SchemaRegistryAccessError, UnknownRouteError) as error:
        if isinstance(error, SchemaRegistryAccessError) and not error.is_forbidden:
            raise
        _log.warning("renamed fields of schema %s cannot be followed: %s", schema_id, error)
        return []
    return list(dict.fromkeys(filter(None, map(ids.get, versions))))


async def _subjects(registry: SchemaRegistry, schema_id: SchemaId, own: str) -> list[str]:
    subjects: list[str] = []
    if isinstance(schema_id, int):
        with suppress(SchemaNotFoundError, UnknownRouteError):
            subjects = sorted({each for each, _ in await registry.uses(schema_id, deleted=True)})
    return [own] if own in subjects or not subjects else subjects[:SUBJECTS_MAX]
