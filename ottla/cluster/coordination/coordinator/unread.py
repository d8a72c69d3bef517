"""Finds the first record of a queue's topic that another group has not read.

Any shard may have such a group, so every coordinator is asked, and the result counts only if all
shards have answered. A group that reads the topic, but has no offset in a partition, has read
nothing there.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from ottla.cluster.coordination.coordinator.group_shard import HostedGroups
from ottla.common.runtime.scheduler import paced
from ottla.coordinator.requests import GroupType, ListGroups
from ottla.coordinator.share.requests import DescribeShareOffsets
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.topic_names import CONSUMER_OFFSETS


class Unread(NamedTuple):
    """What the groups of some shards have not read."""

    shards: Collection[int] = ()
    offsets: Mapping[TopicPartition, int] = {}
    """The lowest position of these groups, in the partitions of the topics that they read."""


AskCoordinator = Callable[[BrokerId, Collection[str]], Awaitable[Unread]]
"""Returns what a broker knows of these topics, be it this one; no shards if it does not respond."""


async def unread_in_cluster(
    topics: Collection[str], image: ClusterImage, ask: AskCoordinator
) -> Mapping[TopicPartition, int] | None:
    """Return the lowest position of the other groups; ``None`` if a shard has not answered."""
    if CONSUMER_OFFSETS not in image.topics:
        return None
    shards = image.topics[CONSUMER_OFFSETS].partitions
    coordinators = sorted({shard.leader for shard in shards} - {NO_BROKER})
    answers = await asyncio.gather(*(ask(broker_id, topics) for broker_id in coordinators))
    if len({number for answer in answers for number in answer.shards}) < len(shards):
        return None
    return _lowest(each for answer in answers for each in answer.offsets.items())


async def unread_here(
    shards: Mapping[int, HostedGroups], topics: Collection[str], image: ClusterImage
) -> Unread:
    """Look at this broker's shards, and leave out those that are not loaded."""
    answered: dict[int, Mapping[TopicPartition, int]] = {}
    for number, shard in list(shards.items()):
        with suppress(OttlaError):
            existing = {name for name in topics if name in image.topics}
            answered[number] = await _unread_in(shard, existing, image)
    return Unread(list(answered), _lowest(one for its in answered.values() for one in its.items()))


async def _unread_in(
    shard: HostedGroups, topics: set[str], image: ClusterImage
) -> Mapping[TopicPartition, int]:
    types = {group.group_id: group.group_type for group in shard.list_groups(ListGroups())}
    positions: list[tuple[TopicPartition, int]] = []
    async for group in paced(shard.summaries()):
        if types[group.group_id] is GroupType.SHARE:
            progress = await shard.submit(DescribeShareOffsets(group_id=group.group_id))
            offsets = {each.topic_partition: int(each.start_offset) for each in progress}
        else:
            offsets = dict(shard.committed_offsets(group.group_id))
        read = topics & {*group.topics, *(name.topic for name in offsets)}
        if types[group.group_id] is GroupType.SHARE:
            read.discard(group.group_id)  # the queue itself
        for topic in read:
            for number in range(len(image.topics[topic].partitions)):
                name = TopicPartition(topic, number)
                positions.append((name, max(0, offsets.get(name, 0))))
    shard.list_groups(ListGroups(states=["none"]))  # raises if the shard was lost meanwhile
    return _lowest(positions)


def _lowest(positions: Iterable[tuple[TopicPartition, int]]) -> dict[TopicPartition, int]:
    lowest: dict[TopicPartition, int] = {}
    for name, offset in positions:
        lowest[name] = min(offset, lowest.get(name, offset))
    return lowest
