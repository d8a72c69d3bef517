"""Reads the settings of topics from a list, of which any may have been deleted since."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ottla.client.admin.topics import TopicAdmin
from ottla.client.errors import PartialFailureError
from ottla.model.administration import ConfigEntry, ConfigResource
from ottla.model.errors import OttlaError, ResourceNotFoundError, UnknownTopicOrPartitionError
from ottla.model.limits import TOPICS_PER_REQUEST_MAX

_DELETED: Final[tuple[type[OttlaError], ...]] = (
    UnknownTopicOrPartitionError,
    ResourceNotFoundError,
)


async def configs_of_existing(
    admin: TopicAdmin,
    resources: Sequence[ConfigResource],
    *,
    keys: Sequence[str] = (),
    omitting: tuple[type[OttlaError], ...] = (),
) -> dict[ConfigResource, list[ConfigEntry]]:
    """Omit the deleted topics, and those with one of the errors ``omitting``; raise others."""
    found: dict[ConfigResource, list[ConfigEntry]] = {}
    tolerated = _DELETED + omitting
    for start in range(0, len(resources), TOPICS_PER_REQUEST_MAX):
        some = resources[start : start + TOPICS_PER_REQUEST_MAX]
        try:
            found |= await admin.describe_configs(some, keys=keys)
        except PartialFailureError as error:
            if not all(isinstance(each, tolerated) for each in error.errors.values()):
                raise
            found.update(error.results)
        except tolerated:  # of a single resource
            continue
    return found
