"""Rejects more partitions for a compacted topic that has records.

Most keys would map to another partition, where no new value or tombstone replaces their old values.
The controller does not know whether a topic has records, so the broker that gets the request asks
the leaders. A mirror's copy follows its source.
"""

import asyncio
from collections import defaultdict
from collections.abc import Mapping

from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.replicas.partitions.lag_meter import Position
from ottla.common.config.mirroring import is_mirrored
from ottla.common.config.topic_settings import has_key_index, is_compacted
from ottla.controller.requests import NewPartitions
from ottla.model.errors import InvalidPartitionsError, LeaderNotAvailableError, OttlaError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.topic_names import INTERNAL_TOPICS


async def why_not_larger(
    wanted: NewPartitions, image: ClusterImage, configured: Mapping[str, str], measure: Measure
) -> OttlaError | None:
    """Return the rejection, if there is one that the controller would not make itself."""
    topic = image.topics.get(wanted.name)
    if topic is None or wanted.partitions <= len(topic.partitions) or _is_exempt(topic):
        return None
    hosts = {broker for each in topic.partitions for broker in each.replicas}
    if not any(
        is_compacted(topic.configs, image.settings_of_broker(it, configured)) for it in hosts
    ):
        return None
    led: dict[BrokerId, list[Position]] = defaultdict(list)
    for number, partition in enumerate(topic.partitions):
        led[partition.leader].append(Position(topic.topic_id, number, 0))
    answers = await asyncio.gather(*(measure(leader, its) for leader, its in led.items()))
    counts = [lag.records for each in answers for lag in each.values()]
    if any(counts):
        return InvalidPartitionsError(
            f"topic {topic.name!r} is compacted and has records, so it cannot get more partitions: "
            "keys would move, and no tombstone would delete their old values; run "
            f"`ottla topic copy {topic.name} NEW_TOPIC --partitions {wanted.partitions}`"
        )
    if len(counts) < len(topic.partitions):
        return LeaderNotAvailableError(
            f"topic {topic.name!r} is compacted, so it gets more partitions only if it is empty, "
            "and a leader has not confirmed that; try again when all its partitions are available"
        )
    return None


def _is_exempt(topic: TopicImage) -> bool:
    is_rejected_anyway = topic.name in INTERNAL_TOPICS or has_key_index(topic.configs)
    return is_rejected_anyway or is_mirrored(topic.configs)
