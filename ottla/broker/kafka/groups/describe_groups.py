"""``DescribeGroups``: classic groups and their members."""

from typing import Final

from ottla.broker.kafka.authorized_operations import (
    NOT_REQUESTED,
    EveryRight,
    Rights,
    operation_bits,
)
from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_groups import (
    DescribedGroup,
    DescribedGroupMember,
    DescribeGroupsRequest,
    DescribeGroupsResponse,
)
from ottla.coordinator import requests as groups
from ottla.model.acls import Resource, ResourceType
from ottla.model.errors import GroupIdNotFoundError, OttlaError

_DEAD: Final = "Dead"
_NOT_FOUND_FROM: Final = 6
"""Before, an unknown group is a dead one, and that is no error."""


class DescribeGroupsHandler:
    api = Api(ApiKey.DESCRIBE_GROUPS, 0, 6)

    def __init__(self, service: GroupsService, rights: Rights | None = None) -> None:
        """Without ``rights`` the caller may do everything."""
        self._rights = rights or EveryRight()
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: DescribeGroupsRequest
    ) -> DescribeGroupsResponse:
        """Answer each group by itself."""

        def operations(group_id: str) -> int:
            if not request.include_authorized_operations:
                return NOT_REQUESTED
            return operation_bits(self._rights, Resource(ResourceType.GROUP, group_id))

        async def describe(group_id: str) -> DescribedGroup:
            described = _described(
                await self._groups.submit(groups.DescribeClassicGroup(group_id=group_id))
            )
            described.authorized_operations = operations(group_id)
            return described

        def refuse(group_id: str, error: OttlaError) -> DescribedGroup:
            if not isinstance(error, GroupIdNotFoundError):
                return DescribedGroup(group_id=group_id, error_code=error.code)
            dead = DescribedGroup(group_id=group_id, group_state=_DEAD)
            if context.api_version >= _NOT_FOUND_FROM:
                dead.error_code, dead.error_message = error.code, str(error)
            else:
                dead.authorized_operations = operations(group_id)
            return dead

        return DescribeGroupsResponse(groups=await of_each(request.groups, describe, refuse))


def _described(group: groups.ClassicGroupDescription) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state,
        protocol_type=group.protocol_type,
        protocol_data=group.protocol_name,
        members=[
            DescribedGroupMember(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                member_metadata=member.metadata,
                member_assignment=member.assignment,
            )
            for member in group.members
        ],
    )
