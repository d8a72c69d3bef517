"""``SyncGroup``: the leader of a group gives assignments, and every member gets its own."""

from typing import Final

from ottla.broker.kafka.groups.common import barrier
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from ottla.coordinator import requests as groups
from ottla.model.errors import InconsistentGroupProtocolError, OttlaError

_PROTOCOL_NEEDED_FROM: Final = 5


class SyncGroupHandler:
    """From version 5 on, a member must name the protocol."""

    api = Api(ApiKey.SYNC_GROUP, 0, 5)

    def __init__(self, service: GroupsService) -> None:
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: SyncGroupRequest
    ) -> SyncGroupResponse:
        """Answer when the leader has given its assignments."""
        is_named = request.protocol_type is not None and request.protocol_name is not None
        if context.api_version >= _PROTOCOL_NEEDED_FROM and not is_named:
            return SyncGroupResponse(error_code=InconsistentGroupProtocolError.code)
        try:
            async with barrier(context):
                synced = await self._groups.submit(_sync(request))
        except OttlaError as error:
            return SyncGroupResponse(error_code=error.code)
        return SyncGroupResponse(
            protocol_type=synced.protocol_type,
            protocol_name=synced.protocol_name,
            assignment=synced.assignment,
        )


def _sync(request: SyncGroupRequest) -> groups.SyncGroup:
    return groups.SyncGroup(
        group_id=request.group_id,
        generation_id=request.generation_id,
        member_id=request.member_id,
        group_instance_id=request.group_instance_id,
        protocol_type=request.protocol_type,
        protocol_name=request.protocol_name,
        assignments={one.member_id: one.assignment for one in request.assignments},
    )
