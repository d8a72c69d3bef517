"""Asks a group's coordinator which topics it reads. Each function returns ``None`` if it cannot."""

from contextlib import suppress

from ottla.common.config.addresses import Address
from ottla.common.wire.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
)
from ottla.common.wire.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from ottla.common.wire.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse,
)
from ottla.common.wire.messages.list_groups import ListedGroup
from ottla.coordinator.classic.consumer_protocol import read_subscription
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.tools.mirror.kafka.connection import Connections
from ottla.tools.mirror.source import ShareProgress, ShareState


async def topics_of_members(
    connections: Connections, address: Address, group: ListedGroup
) -> set[str] | None:
    """Return the topics that a group's members subscribe to, or are assigned."""
    with suppress(OttlaError):
        if group.group_type.lower() == "consumer":
            return await _of_consumer_group(connections, address, group.group_id)
        if group.protocol_type == "consumer":
            return await _of_classic_group(connections, address, group.group_id)
    return None


async def _of_classic_group(
    connections: Connections, address: Address, name: str
) -> set[str] | None:
    request = DescribeGroupsRequest(groups=[name])
    response = await connections.call(address, request, DescribeGroupsResponse, range(3, 6))
    # During a rebalance, Kafka lists the members without their subscriptions.
    found = [read_subscription(m.member_metadata) for each in response.groups for m in each.members]
    if not found or any(each is None for each in found):
        return None
    return {topic for each in found if each is not None for topic in each.topics}


async def _of_consumer_group(
    connections: Connections, address: Address, name: str
) -> set[str] | None:
    request = ConsumerGroupDescribeRequest(group_ids=[name])
    response = await connections.call(address, request, ConsumerGroupDescribeResponse, range(2))
    members = [member for each in response.groups for member in each.members]
    topics = {topic for each in members for topic in each.subscribed_topic_names}
    for member in members:
        for assignment in (member.assignment, member.target_assignment):
            topics.update(each.topic_name for each in assignment.topic_partitions)
    return topics or None


async def state_of_share_group(
    connections: Connections, address: Address, name: str
) -> ShareState | None:
    """Return a share group's progress in the partitions where it has started."""
    request = DescribeShareGroupOffsetsRequest(
        groups=[DescribeShareGroupOffsetsRequestGroup(group_id=name, topics=None)]
    )
    try:
        kind = DescribeShareGroupOffsetsResponse
        groups = (await connections.call(address, request, kind, range(2))).groups
    except OttlaError:
        return None
    partitions = {
        TopicPartition(topic.topic_name, each.partition_index): each
        for group in groups
        for topic in group.topics
        for each in topic.partitions
    }
    if any(each.error_code for each in groups) or any(p.error_code for p in partitions.values()):
        return None
    return {
        partition: ShareProgress(each.start_offset, None if each.lag < 0 else each.lag)
        for partition, each in partitions.items()
        if each.start_offset >= 0
    }
