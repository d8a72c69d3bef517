"""``ListGroups``: the groups that this broker coordinates."""

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.list_groups import (
    ListedGroup,
    ListGroupsRequest,
    ListGroupsResponse,
)
from ottla.coordinator import requests as groups
from ottla.model.errors import OttlaError


class ListGroupsHandler:
    api = Api(ApiKey.LIST_GROUPS, 0, 5)

    def __init__(self, service: GroupsService) -> None:
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: ListGroupsRequest
    ) -> ListGroupsResponse:
        """Answer with those in the states and of the types asked for."""
        del context
        which = groups.ListGroups(
            states=request.states_filter, types=request.types_filter, reports_gaps=True
        )
        try:
            listed = await self._groups.list_groups(which)
        except OttlaError as error:
            return ListGroupsResponse(error_code=error.code)
        return ListGroupsResponse(
            groups=[
                ListedGroup(
                    group_id=group.group_id,
                    protocol_type=group.protocol_type,
                    group_state=group.state,
                    group_type=group.group_type.value,
                )
                for group in listed.entries
            ]
        )
