"""``ShareGroupHeartbeat``: a member joins a share group, stays in it, or leaves (KIP-932)."""

from ottla.broker.kafka.groups.common import client_host
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.share_group_heartbeat import (
    Assignment,
    ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
    TopicPartitions,
)
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.errors import OttlaError


class ShareGroupHeartbeatHandler:
    api = Api(ApiKey.SHARE_GROUP_HEARTBEAT, 1, 1)

    def __init__(self, service: GroupsService) -> None:
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: ShareGroupHeartbeatRequest
    ) -> ShareGroupHeartbeatResponse:
        """Respond with the member's epoch and, if it changed, its assignment."""
        try:
            answer = await self._groups.submit(
                ShareHeartbeat(
                    group_id=request.group_id,
                    member_id=request.member_id,
                    member_epoch=request.member_epoch,
                    rack_id=request.rack_id,
                    subscribed_topic_names=request.subscribed_topic_names,
                    client_id=context.client_id,
                    client_host=client_host(context.connection),
                )
            )
        except OttlaError as error:
            return ShareGroupHeartbeatResponse(error_code=error.code, error_message=str(error))
        response = ShareGroupHeartbeatResponse(
            member_id=answer.member_id,
            member_epoch=answer.member_epoch,
            heartbeat_interval_ms=answer.heartbeat_interval_ms,
        )
        if answer.assignment is not None:
            response.assignment = Assignment(
                topic_partitions=[
                    TopicPartitions(topic_id=topic_id, partitions=list(partitions))
                    for topic_id, partitions in answer.assignment.items()
                ]
            )
        return response
