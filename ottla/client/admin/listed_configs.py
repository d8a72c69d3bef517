"""Reads the settings of listed topics or brokers, of which any may be gone by now."""

import asyncio
from collections.abc import Sequence
from typing import Final

from ottla.client.admin.logs import RESPONSE_TIMEOUT_MS
from ottla.client.admin.topics import TopicAdmin
from ottla.client.errors import PartialFailureError
from ottla.common.runtime.bounded_map import for_each
from ottla.model.administration import ConfigEntry, ConfigResource
from ottla.model.errors import (
    OttlaError,
    RequestTimedOutError,
    ResourceNotFoundError,
    Result,
    UnknownTopicOrPartitionError,
)
from ottla.model.limits import TOPICS_PER_REQUEST_MAX

BROKERS_AT_ONCE: Final = 16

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


async def configs_of_brokers(
    admin: TopicAdmin, brokers: Sequence[int], *, keys: Sequence[str] = ()
) -> dict[int, Result[list[ConfigEntry]]]:
    """Return the settings or the error of each broker, without waiting long for one that hangs."""

    async def ask(broker_id: int) -> Result[list[ConfigEntry]]:
        resource = ConfigResource.broker(broker_id)
        try:
            async with asyncio.timeout(RESPONSE_TIMEOUT_MS / 1000):
                return (await admin.describe_configs([resource], keys=keys))[resource]
        except TimeoutError:
            return RequestTimedOutError(f"broker {broker_id} does not respond")
        except OttlaError as error:
            return error

    return dict(zip(brokers, await for_each(brokers, ask, at_once=BROKERS_AT_ONCE), strict=True))
