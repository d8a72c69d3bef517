"""Reads the settings of topics from a list, of which any may have been deleted since."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ottla.client.admin.topics import TopicAdmin
from ottla.client.errors import PartialFailureError
from ottla.model.administration import ConfigEntry, ConfigResource
from ottla.model.errors import (
    OttlaError,
    ResourceNotFoundError,
    Result,
    UnknownTopicOrPartitionError,
)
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
    for resource, result in (await configs_or_errors(admin, resources, keys=keys)).items():
        if not isinstance(result, OttlaError):
            found[resource] = result
        elif not isinstance(result, omitting):
            raise result
    return found


async def configs_or_errors(
    admin: TopicAdmin, resources: Sequence[ConfigResource], *, keys: Sequence[str] = ()
) -> dict[ConfigResource, Result[list[ConfigEntry]]]:
    """Omit the deleted topics, and return the settings or the error of each other resource."""
    found: dict[ConfigResource, Result[list[ConfigEntry]]] = {}
    for start in range(0, len(resources), TOPICS_PER_REQUEST_MAX):
        some = resources[start : start + TOPICS_PER_REQUEST_MAX]
        try:
            found |= await admin.describe_configs(some, keys=keys)
        except PartialFailureError as error:
            found.update(error.results)
            found |= {each: error.errors[str(each)] for each in some if str(each) in error.errors}
        except OttlaError as error:
            if len(some) > 1:
                raise
            found[some[0]] = error
    return {each: result for each, result in found.items() if not isinstance(result, _DELETED)}
