"""``ConsumerGroupHeartbeat``: all that a member and its coordinator exchange (KIP-848)."""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.broker.kafka.groups.common import client_host
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import GroupsService
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.consumer_group_heartbeat import (
    Assignment,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
    ResponseTopicPartitions,
)
from ottla.coordinator import requests as groups
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId

_UNCHANGED: Final = -1
_OWN_MEMBER_ID_FROM: Final = 1


class ConsumerGroupHeartbeatHandler:
    api = Api(ApiKey.CONSUMER_GROUP_HEARTBEAT, 0, 1)

    def __init__(self, service: GroupsService) -> None:
        self._groups = service

    async def __call__(
        self, context: RequestContext, request: ConsumerGroupHeartbeatRequest
    ) -> ConsumerGroupHeartbeatResponse:
        """Answer where the member stands."""
        try:
            answer = await self._groups.submit(_heartbeat(context, request))
        except OttlaError as error:
            return ConsumerGroupHeartbeatResponse(error_code=error.code, error_message=str(error))
        return ConsumerGroupHeartbeatResponse(
            member_id=answer.member_id,
            member_epoch=answer.member_epoch,
            heartbeat_interval_ms=answer.heartbeat_interval_ms,
            assignment=_assignment(answer.assignment),
        )


def _heartbeat(
    context: RequestContext, request: ConsumerGroupHeartbeatRequest
) -> groups.ConsumerHeartbeat:
    timeout_ms = request.rebalance_timeout_ms
    owned = request.topic_partitions
    return groups.ConsumerHeartbeat(
        group_id=request.group_id,
        member_id=request.member_id,
        member_epoch=request.member_epoch,
        group_instance_id=request.instance_id,
        rack_id=request.rack_id,
        rebalance_timeout_ms=None if timeout_ms == _UNCHANGED else timeout_ms,
        subscribed_topic_names=request.subscribed_topic_names,
        subscribed_topic_regex=request.subscribed_topic_regex,
        server_assignor=request.server_assignor,
        owned=None
        if owned is None
        else {TopicId(topic.topic_id): topic.partitions for topic in owned},
        client_id=context.client_id,
        client_host=client_host(context.connection),
        requires_member_id=context.api_version >= _OWN_MEMBER_ID_FROM,
        may_miss_responses=True,
    )


def _assignment(assignment: Mapping[TopicId, Sequence[int]] | None) -> Assignment | None:
    if assignment is None:
        return None
    return Assignment(
        topic_partitions=[
            ResponseTopicPartitions(topic_id=topic_id, partitions=list(partitions))
            for topic_id, partitions in assignment.items()
        ]
    )
