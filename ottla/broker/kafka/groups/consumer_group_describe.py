"""``ConsumerGroupDescribe``: consumer groups and their members (KIP-848)."""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.broker.kafka.authorized_operations import (
    NOT_REQUESTED,
    EveryRight,
    Rights,
    operation_bits,
)
from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.consumer_group_describe import (
    Assignment,
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
    Member,
    TopicPartitions,
)
from ottla.coordinator import requests as groups
from ottla.model.acls import Resource, ResourceType
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId

_CLASSIC: Final = 0
_CONSUMER: Final = 1
"""The types of members, by the protocol that they speak."""


class ConsumerGroupDescribeHandler:
    api = Api(ApiKey.CONSUMER_GROUP_DESCRIBE, 0, 1)

    def __init__(
        self, service: GroupsService, cluster: Cluster, rights: Rights | None = None
    ) -> None:
        """Without ``rights`` the caller may do everything."""
        self._rights = rights or EveryRight()
        self._groups = service
        self._cluster = cluster

    async def __call__(
        self, context: RequestContext, request: ConsumerGroupDescribeRequest
    ) -> ConsumerGroupDescribeResponse:
        """Answer each group by itself."""
        del context

        def operations(group_id: str) -> int:
            if not request.include_authorized_operations:
                return NOT_REQUESTED
            return operation_bits(self._rights, Resource(ResourceType.GROUP, group_id))

        async def describe(group_id: str) -> DescribedGroup:
            described = self._described(
                await self._groups.submit(groups.DescribeConsumerGroup(group_id=group_id))
            )
            described.authorized_operations = operations(group_id)
            return described

        def refuse(group_id: str, error: OttlaError) -> DescribedGroup:
            return DescribedGroup(
                group_id=group_id, error_code=error.code, error_message=str(error)
            )

        return ConsumerGroupDescribeResponse(
            groups=await of_each(request.group_ids, describe, refuse)
        )

    def _described(self, group: groups.ConsumerGroupDescription) -> DescribedGroup:
        return DescribedGroup(
            group_id=group.group_id,
            group_state=group.state,
            group_epoch=group.group_epoch,
            assignment_epoch=group.assignment_epoch,
            assignor_name=group.assignor,
            members=[
                Member(
                    member_id=member.member_id,
                    instance_id=member.group_instance_id,
                    rack_id=member.rack_id,
                    member_epoch=member.member_epoch,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    subscribed_topic_names=list(member.subscribed_topic_names),
                    subscribed_topic_regex=member.subscribed_topic_regex,
                    assignment=self._assignment(member.assignment),
                    target_assignment=self._assignment(member.target_assignment),
                    member_type=_CLASSIC if member.is_classic else _CONSUMER,
                )
                for member in group.members
            ],
        )

    def _assignment(self, assignment: Mapping[TopicId, Sequence[int]]) -> Assignment:
        names = self._cluster.image.topic_names
        # A topic that was deleted a moment ago has no name.
        return Assignment(
            topic_partitions=[
                TopicPartitions(
                    topic_id=topic_id, topic_name=names[topic_id], partitions=list(partitions)
                )
                for topic_id, partitions in assignment.items()
                if topic_id in names
            ]
        )
