"""``ShareGroupDescribe``: share groups and their members (KIP-932)."""

from ottla.broker.kafka.authorized_operations import EveryRight, Rights, operation_bits
from ottla.broker.kafka.data.current_leaders import Cluster
from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.share_group_describe import (
    Assignment,
    DescribedGroup,
    Member,
    ShareGroupDescribeRequest,
    ShareGroupDescribeResponse,
    TopicPartitions,
)
from ottla.coordinator.share.requests import (
    SHARE_ASSIGNOR,
    DescribeShareGroup,
    ShareMemberDescription,
)
from ottla.model.acls import Resource, ResourceType
from ottla.model.errors import OttlaError


class ShareGroupDescribeHandler:
    api = Api(ApiKey.SHARE_GROUP_DESCRIBE, 1, 1)

    def __init__(
        self, service: GroupsService, cluster: Cluster, rights: Rights | None = None
    ) -> None:
        """Without ``rights`` the caller may do everything."""
        self._rights = rights or EveryRight()
        self._groups = service
        self._cluster = cluster

    async def __call__(
        self, context: RequestContext, request: ShareGroupDescribeRequest
    ) -> ShareGroupDescribeResponse:
        """Respond for each group separately."""
        del context

        async def describe(group_id: str) -> DescribedGroup:
            group = await self._groups.submit(DescribeShareGroup(group_id=group_id))
            described = DescribedGroup(
                group_id=group_id,
                group_state=group.state,
                group_epoch=group.group_epoch,
                assignment_epoch=group.group_epoch,
                assignor_name=SHARE_ASSIGNOR,
                members=list(map(self._member, group.members)),
            )
            if request.include_authorized_operations:
                resource = Resource(ResourceType.GROUP, group_id)
                described.authorized_operations = operation_bits(self._rights, resource)
            return described

        def refuse(group_id: str, error: OttlaError) -> DescribedGroup:
            return DescribedGroup(
                group_id=group_id, error_code=error.code, error_message=str(error)
            )

        return ShareGroupDescribeResponse(groups=await of_each(request.group_ids, describe, refuse))

    def _member(self, member: ShareMemberDescription) -> Member:
        names = self._cluster.image.topic_names
        return Member(
            member_id=member.member_id,
            rack_id=member.rack_id,
            member_epoch=member.member_epoch,
            client_id=member.client_id,
            client_host=member.client_host,
            subscribed_topic_names=list(member.subscribed_topic_names),
            assignment=Assignment(
                topic_partitions=[
                    TopicPartitions(
                        topic_id=topic_id, topic_name=names[topic_id], partitions=list(partitions)
                    )
                    for topic_id, partitions in member.assignment.items()
                    if topic_id in names  # not if it was just deleted
                ]
            ),
        )
