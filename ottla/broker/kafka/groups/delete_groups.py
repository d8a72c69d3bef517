"""``DeleteGroups``: deletes groups and their offsets."""

from ottla.broker.kafka.groups.common import of_each
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.delete_groups import (
    DeletableGroupResult,
    DeleteGroupsRequest,
    DeleteGroupsResponse,
)
from ottla.coordinator import requests as groups
from ottla.model.errors import OttlaError


class DeleteGroupsHandler:
    api = Api(ApiKey.DELETE_GROUPS, 0, 3)

    def __init__(self, service: GroupsService) -> None:
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: DeleteGroupsRequest
    ) -> DeleteGroupsResponse:
        """Answer each group by itself."""
        del context

        async def delete(group_id: str) -> DeletableGroupResult:
            await self._groups.submit(groups.DeleteGroup(group_id=group_id))
            return DeletableGroupResult(group_id=group_id)

        def refuse(group_id: str, error: OttlaError) -> DeletableGroupResult:
            return DeletableGroupResult(
                group_id=group_id, error_code=error.code, error_message=str(error)
            )

        return DeleteGroupsResponse(results=await of_each(request.groups_names, delete, refuse))
