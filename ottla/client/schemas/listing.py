"""Reads many subjects or versions, for the command line and the console.

Only requests that every registry serves are required, so most lists take one request per row.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

import msgspec

from ottla.client.schemas.errors import SchemaNotFoundError, SchemaRegistryError
from ottla.client.schemas.registry import RegisteredSchema, SchemaRegistry
from ottla.common.runtime.bounded_map import for_each
from ottla.common.schemas.model import SchemaType

CONCURRENT_REQUESTS_MAX: Final = 8
"""Enough to hide the round trips, and few enough for a hosted registry's rate limit."""

SINGLE_REQUESTS_MAX: Final = 100
"""For more subjects, the registry is first asked for all of their latest versions together."""


class Summary(msgspec.Struct, frozen=True):
    """A version without its schema."""

    subject: str
    version: int
    id: int
    type: SchemaType = msgspec.field(default=SchemaType.AVRO, name="schemaType")


async def version_numbers(registry: SchemaRegistry, subject: str) -> dict[int, bool]:
    """Return all versions of a subject in ascending order, each with whether it is soft-deleted."""
    # In this order, a version that is registered meanwhile is not taken for a deleted one.
    numbers = await registry.versions(subject, deleted=True)
    try:
        live = set(await registry.versions(subject))
    except SchemaNotFoundError:
        live = set()
    return {number: number not in live for number in sorted(numbers)}


async def summaries(
    registry: SchemaRegistry,
    versions: Iterable[tuple[str, int | str]],
    *,
    deleted: bool = False,
) -> list[Summary]:
    """Describe versions, by subject and number. Those that no longer exist are left out."""

    async def read(version: tuple[str, int | str]) -> Summary | None:
        with suppress(SchemaNotFoundError):
            return _summary(await registry.version(*version, deleted=deleted))
        return None

    return list(filter(None, await for_each(versions, read, at_once=CONCURRENT_REQUESTS_MAX)))


async def latest_versions(
    registry: SchemaRegistry, subjects: Sequence[str], *, prefix: str = "", deleted: bool = False
) -> list[Summary]:
    """Describe the latest version of each subject. All of them begin with ``prefix``."""
    known: dict[str, Summary] = {}
    if len(subjects) > SINGLE_REQUESTS_MAX:
        # Some registries lack this request or truncate its response, and it may be too large.
        with suppress(SchemaRegistryError, msgspec.ValidationError):
            listed = await registry.request(
                "GET", "/schemas", latestOnly=True, subjectPrefix=prefix, deleted=deleted
            )
            found = sorted(msgspec.convert(listed, list[Summary]), key=lambda each: each.version)
            known = {each.subject: each for each in found}
    others = [(subject, "latest") for subject in subjects if subject not in known]
    known |= {each.subject: each for each in await summaries(registry, others, deleted=deleted)}
    return [known[subject] for subject in subjects if subject in known]


def _summary(version: RegisteredSchema) -> Summary:
    return Summary(version.subject, version.version, version.id, version.schema.type)
