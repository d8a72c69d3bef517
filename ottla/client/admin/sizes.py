"""Gets the sizes and offsets of partitions from their leaders.

Any broker knows a partition's leader, but only the leader knows its size and offsets.
"""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from ottla.client.admin.values import PartitionDescription, TopicDescription
from ottla.model.administration import (
    ArchiveStatus,
    BrokerDescription,
    CompactionProgress,
    HostedPartition,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.wording import named

Hosted = dict[TopicPartition, HostedPartition]


class Requested(Protocol):
    """Describes single brokers: an :class:`~ottla.client.admin.admin.Admin`."""

    async def describe_broker(self, broker_id: int | None = None) -> BrokerDescription:
        """Describe a broker, asking it."""


async def with_sizes(
    admin: Requested, topics: Sequence[TopicDescription]
) -> list[TopicDescription]:
    """Complete what the broker that described ``topics`` does not know.

    What a leader does not report, because it has just gone or has just become one, stays unknown.
    """
    leaders = sorted(
        {
            partition.leader
            for topic in topics
            for partition in topic.partitions
            if partition.high_watermark < 0 and partition.leader != NO_BROKER
        }
    )
    answers = await asyncio.gather(*(_hosted_by(admin, leader) for leader in leaders))
    hosted_by = dict(zip(leaders, answers, strict=True))
    return [
        replace(
            topic,
            partitions=tuple(
                _completed(topic.name, partition, hosted_by.get(partition.leader, {}))
                for partition in topic.partitions
            ),
        )
        for topic in topics
    ]


def archived_bytes(topic: TopicDescription) -> int:
    """Return the size of a topic's archive, as far as :func:`with_sizes` has learned it."""
    return sum(each.archive.archived_bytes for each in topic.partitions if each.archive)


def uploads_behind(topic: TopicDescription) -> str:
    """Describe the uploads of a topic that are behind; empty if there are none."""
    return describe_uploads(
        {TopicPartition(topic.name, each.partition): each.archive for each in topic.partitions}
    )


def describe_uploads(statuses: Mapping[TopicPartition, ArchiveStatus | None]) -> str:
    """Name the partitions whose uploads are behind, and the worst backlog; empty if none is."""
    behind = {name: status for name, status in statuses.items() if status and status.is_behind}
    if not behind:
        return ""
    name, worst = max(behind.items(), key=lambda it: (bool(it[1].upload_error), it[1].waiting_ms))
    which = "" if len(behind) == 1 else f"{name} has "
    reason = worst.upload_error and f": {worst.upload_error}"
    return f"archiving of {named(sorted(behind))} is behind ({which}{worst.backlog}){reason}"


async def compaction_of(
    admin: Requested, topics: Iterable[TopicDescription]
) -> Mapping[TopicPartition, CompactionProgress]:
    """Return how far the leaders have compacted some topics, as far as they report it."""
    led = {
        TopicPartition(topic.name, partition.partition): partition.leader
        for topic in topics
        for partition in topic.partitions
        if partition.leader != NO_BROKER
    }
    leaders = sorted(set(led.values()))
    answers = await asyncio.gather(*(_hosted_by(admin, leader) for leader in leaders))
    hosted_by = dict(zip(leaders, answers, strict=True))
    return {
        topic_partition: found.compaction
        for topic_partition, leader in led.items()
        if (found := hosted_by[leader].get(topic_partition)) is not None
        and found.compaction is not None
    }


async def _hosted_by(admin: Requested, broker_id: int) -> Hosted:
    try:
        broker = await admin.describe_broker(broker_id)
    except OttlaError:
        return {}
    return {
        hosted.topic_partition: hosted
        for directory in broker.log_directories
        for hosted in directory.partitions
    }


def _completed(topic: str, partition: PartitionDescription, hosted: Hosted) -> PartitionDescription:
    found = hosted.get(TopicPartition(topic, partition.partition))
    if partition.high_watermark >= 0 or found is None:
        return partition
    return replace(
        partition,
        log_start_offset=found.log_start_offset,
        high_watermark=found.high_watermark,
        size_bytes=found.size_bytes,
        archive=found.archive,
        size_limit=found.size_limit,
        mirror=found.mirror,
    )
