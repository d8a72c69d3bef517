"""How the gRPC server describes a group, of any type."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.api.services import GroupsService
from ottla.coordinator.classic.consumer_protocol import read_assignment
from ottla.coordinator.requests import (
    ClassicGroupDescription,
    ConsumerGroupDescription,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    GroupType,
)
from ottla.coordinator.share.requests import (
    SHARE_ASSIGNOR,
    SHARE_PROTOCOL_TYPE,
    DescribeShareGroup,
    ShareGroupDescription,
)
from ottla.model.errors import GroupIdNotFoundError
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.v1 import groups_pb2

CONSUMER_PROTOCOL: Final = "consumer"


async def described(
    groups: GroupsService, image: ClusterImage, group_id: str, *, include_share: bool = False
) -> groups_pb2.DescribeGroupResponse:
    """Describe the group, whichever kind it is.

    Raises what :meth:`~ottla.cluster.api.services.GroupsService.submit` raises, and
    :exc:`GroupIdNotFoundError` if there is no group of this name.
    """
    response = await _of_any_type(groups, image, group_id, include_share=include_share)
    response.coordinator_id = await groups.coordinator_of(group_id)
    return response


async def _of_any_type(
    groups: GroupsService, image: ClusterImage, group_id: str, *, include_share: bool
) -> groups_pb2.DescribeGroupResponse:
    with suppress(GroupIdNotFoundError):
        return _consumer_group(await groups.submit(DescribeConsumerGroup(group_id=group_id)), image)
    if include_share:
        with suppress(GroupIdNotFoundError):
            return _share_group(await groups.submit(DescribeShareGroup(group_id=group_id)), image)
    return _classic_group(await groups.submit(DescribeClassicGroup(group_id=group_id)), image)


def _share_group(
    group: ShareGroupDescription, image: ClusterImage
) -> groups_pb2.DescribeGroupResponse:
    response = groups_pb2.DescribeGroupResponse(
        group_id=group.group_id,
        type=GroupType.SHARE.value,
        state=group.state,
        protocol_type=SHARE_PROTOCOL_TYPE,
        assignor=SHARE_ASSIGNOR,
        epoch=group.group_epoch,
    )
    for member in group.members:
        described_member = response.members.add(
            member_id=member.member_id,
            client_id=member.client_id,
            client_host=member.client_host,
            rack=member.rack_id or "",
            member_epoch=member.member_epoch,
        )
        described_member.subscription.topics.extend(member.subscribed_topic_names)
        add_assignment(described_member.assignment, member.assignment, image)
        add_assignment(described_member.target, member.assignment, image)
    return response


def _consumer_group(
    group: ConsumerGroupDescription, image: ClusterImage
) -> groups_pb2.DescribeGroupResponse:
    response = groups_pb2.DescribeGroupResponse(
        group_id=group.group_id,
        type=GroupType.CONSUMER.value,
        state=group.state,
        protocol_type=CONSUMER_PROTOCOL,
        assignor=group.assignor,
        topics=group.topics,
        has_hidden_topics=group.has_hidden_topics,
        epoch=group.group_epoch,
    )
    for member in group.members:
        described_member = response.members.add(
            member_id=member.member_id,
            instance_id=member.group_instance_id or "",
            client_id=member.client_id,
            client_host=member.client_host,
            rack=member.rack_id or "",
            member_epoch=member.member_epoch,
            is_classic=member.is_classic,
        )
        described_member.subscription.topics.extend(member.subscribed_topic_names)
        described_member.subscription.pattern = member.subscribed_topic_regex or ""
        add_assignment(described_member.assignment, member.assignment, image)
        add_assignment(described_member.target, member.target_assignment, image)
    return response


def _classic_group(
    group: ClassicGroupDescription, image: ClusterImage
) -> groups_pb2.DescribeGroupResponse:
    response = groups_pb2.DescribeGroupResponse(
        group_id=group.group_id,
        type=GroupType.CLASSIC.value,
        state=group.state,
        protocol_type=group.protocol_type,
        assignor=group.protocol_name,
        topics=group.topics,
        has_hidden_topics=group.has_hidden_topics,
    )
    for member in group.members:
        described_member = response.members.add(
            member_id=member.member_id,
            instance_id=member.group_instance_id or "",
            client_id=member.client_id,
            client_host=member.client_host,
        )
        if group.protocol_type == CONSUMER_PROTOCOL:
            read = read_assignment(member.assignment)
            for topic in () if read is None else read.assigned_partitions:
                known = image.topics.get(topic.topic)
                described_member.assignment.topics.add(
                    topic=topic.topic,
                    topic_id=b"" if known is None else known.topic_id.bytes,
                    partitions=sorted(topic.partitions),
                )
    return response


def add_assignment(
    assignment: groups_pb2.GroupAssignment,
    partitions: Mapping[TopicId, Sequence[int]],
    image: ClusterImage,
) -> None:
    """Add ``partitions`` to ``assignment``, with the names of their topics."""
    for topic_id, numbers in partitions.items():
        assignment.topics.add(
            topic_id=topic_id.bytes,
            partitions=sorted(numbers),
            topic=image.topic_names.get(topic_id, ""),
        )
