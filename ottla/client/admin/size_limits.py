"""How close a topic is to ``max.topic.bytes``, for the command line, the doctor and the console.

Each partition has an equal share of the limit, so the fullest one decides.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.client.admin.logs import describe_existing
from ottla.client.admin.sizes import with_sizes
from ottla.client.admin.values import TopicDescription
from ottla.common.config.topic_settings import MAX_TOPIC_BYTES
from ottla.model.administration import ConfigResource, SizeLimitStatus
from ottla.model.errors import OttlaError, TopicAuthorizationError
from ottla.model.wording import as_size

NEARLY_FULL_RATIO: Final = 0.8
"""Above the part of its share at which a partition frees space by itself."""

USAGE_TIMEOUT_S: Final = 2.0
"""After this, the description of a queue leaves out its size limit."""


class TopicUsage(NamedTuple):
    """A topic with a size limit."""

    used_bytes: int
    """Of the partitions that have a leader."""
    partitions: int
    fullest_partition: int
    fullest: SizeLimitStatus

    @property
    def is_full(self) -> bool:
        """Whether a partition rejects producers."""
        return self.fullest.used_ratio >= 1

    @property
    def is_nearly_full(self) -> bool:
        """Also true if it is full."""
        return self.fullest.used_ratio >= NEARLY_FULL_RATIO

    def __str__(self) -> str:
        fullest = self.fullest
        total = f"{as_size(self.used_bytes)} of {as_size(fullest.topic_limit_bytes)}"
        if self.partitions == 1:
            return f"{total} ({percent_used(fullest)})"
        return (
            f"{total}; partition {self.fullest_partition} uses {percent_used(fullest)} of its share"
        )


def percent_used(status: SizeLimitStatus) -> str:
    """Round down, so that only a full partition shows 100%."""
    return f"{int(100 * status.used_ratio)}%"


def topic_usage(statuses: Mapping[int, SizeLimitStatus], *, partitions: int) -> TopicUsage | None:
    """Summarize the statuses of a topic's partitions, by number; ``None`` if there are none."""
    if not statuses:
        return None
    number = max(sorted(statuses), key=lambda each: statuses[each].used_ratio)
    used_bytes = sum(each.used_bytes for each in statuses.values())
    return TopicUsage(used_bytes, partitions, number, statuses[number])


def usage_of(topic: TopicDescription) -> TopicUsage | None:
    """Summarize a topic, as far as :func:`with_sizes` has learned its sizes."""
    statuses = {each.partition: each.size_limit for each in topic.partitions if each.size_limit}
    return topic_usage(statuses, partitions=len(topic.partitions))


async def find_usages(admin: Admin, names: Sequence[str]) -> dict[str, TopicUsage]:
    """Return those of the topics that have a limit; none if a leader does not respond in time."""
    if not names:
        return {}
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(USAGE_TIMEOUT_S):
            limited = await describe_existing(admin, await _limited(admin, names))
            topics = await with_sizes(admin, limited)
            return {each.name: usage for each in topics if (usage := usage_of(each))}
    return {}


async def _limited(admin: Admin, names: Sequence[str]) -> list[str]:
    """Asking leaders costs far more than this, and most topics have no limit."""
    topics = list(map(ConfigResource.topic, names))
    found = await configs_of_existing(
        admin, topics, keys=[MAX_TOPIC_BYTES], omitting=(TopicAuthorizationError,)
    )
    return [
        topic.name for topic, entries in found.items() if any(it.value != "-1" for it in entries)
    ]
