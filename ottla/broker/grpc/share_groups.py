"""``ottla.v1.ShareGroups``: the members and the progress of share groups."""

from typing import TYPE_CHECKING

from ottla.broker.grpc.callers import host_of
from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.group_description import add_assignment
from ottla.broker.grpc.groups import check_heartbeat_wait, heartbeat_response
from ottla.broker.grpc.share_consume import ShareConsumeMethods
from ottla.broker.grpc.share_jobs import ShareJobsMethods
from ottla.cluster.api.services import Services
from ottla.common.grpc.errors import to_message
from ottla.common.runtime.clock import Clock
from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DeleteShareOffsets,
    DescribeShareGroup,
    DescribeShareOffsets,
    ShareHeartbeat,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.v1 import groups_pb2, share_groups_pb2_grpc, types_pb2
from ottla.v1 import share_groups_pb2 as pb

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ShareGroupsServicer(  # type: ignore[misc]
    ShareConsumeMethods, ShareJobsMethods, share_groups_pb2_grpc.ShareGroupsServicer
):
    """Translates; see ``proto/ottla/v1/share_groups.proto`` for what each method means."""

    def __init__(self, services: Services, clock: Clock, calls: Calls) -> None:
        self._services = services
        self._groups = services.groups
        self._cluster = services.cluster
        self._clock = clock
        self._calls = calls

    async def Heartbeat(
        self, request: pb.ShareHeartbeatRequest, context: Context
    ) -> groups_pb2.GroupHeartbeatResponse:
        async with self._calls.call("ShareHeartbeat", context) as call:
            check_heartbeat_wait(request.max_wait_ms)
            heartbeat = ShareHeartbeat(
                group_id=request.group_id,
                member_id=request.member_id,
                member_epoch=request.member_epoch,
                rack_id=request.rack or None,
                subscribed_topic_names=list(request.topics) or None,
                client_id=request.client_id,
                client_host=f"/{host_of(context.peer())}",
            )
            answer = await self._groups.submit(heartbeat)
            if request.max_wait_ms and request.member_epoch > 0 and answer.assignment is None:
                began_ms = self._clock.now_ms()
                has_changed = await self._groups.wait_for_updates(
                    request.group_id, request.member_id, timeout_ms=request.max_wait_ms
                )
                call.leave_out((self._clock.now_ms() - began_ms) / 1000)
                if has_changed:
                    answer = await self._groups.submit(heartbeat)
            return heartbeat_response(answer, self._cluster.image)

    async def Describe(
        self, request: pb.DescribeShareGroupRequest, context: Context
    ) -> pb.DescribeShareGroupResponse:
        async with self._calls.call("DescribeShareGroup", context):
            group = await self._groups.submit(DescribeShareGroup(group_id=request.group_id))
            response = pb.DescribeShareGroupResponse(
                group_id=group.group_id, state=group.state, group_epoch=group.group_epoch
            )
            for member in group.members:
                described = response.members.add(
                    member_id=member.member_id,
                    member_epoch=member.member_epoch,
                    client_id=member.client_id,
                    client_host=member.client_host,
                    rack=member.rack_id or "",
                    topics=member.subscribed_topic_names,
                )
                add_assignment(described.assignment, member.assignment, self._cluster.image)
            return response

    async def DescribeOffsets(
        self, request: pb.DescribeShareOffsetsRequest, context: Context
    ) -> pb.DescribeShareOffsetsResponse:
        async with self._calls.call("DescribeShareOffsets", context):
            partitions = [TopicPartition(one.topic, one.partition) for one in request.partitions]
            offsets = await self._groups.submit(
                DescribeShareOffsets(group_id=request.group_id, partitions=partitions or None)
            )
            response = pb.DescribeShareOffsetsResponse()
            for each in offsets:
                response.partitions.add(
                    topic=each.topic_partition.topic,
                    partition=each.topic_partition.partition,
                    error=_error(each.error),
                    start_offset=each.start_offset,
                    lag=each.lag,
                )
            return response

    async def AlterOffsets(
        self, request: pb.AlterShareOffsetsRequest, context: Context
    ) -> pb.AlterShareOffsetsResponse:
        async with self._calls.call("AlterShareOffsets", context):
            offsets = [
                (TopicPartition(one.topic, one.partition), Offset(one.start_offset))
                for one in request.partitions
            ]
            outcomes = await self._groups.submit(
                AlterShareOffsets(group_id=request.group_id, offsets=offsets)
            )
            response = pb.AlterShareOffsetsResponse()
            for one, error in zip(request.partitions, outcomes, strict=True):
                response.partitions.add(
                    topic=one.topic, partition=one.partition, error=_error(error)
                )
            return response

    async def DeleteOffsets(
        self, request: pb.DeleteShareOffsetsRequest, context: Context
    ) -> pb.DeleteShareOffsetsResponse:
        async with self._calls.call("DeleteShareOffsets", context):
            outcomes = await self._groups.submit(
                DeleteShareOffsets(group_id=request.group_id, topics=list(request.topics))
            )
            response = pb.DeleteShareOffsetsResponse()
            for topic, error in zip(request.topics, outcomes, strict=True):
                response.topics.add(topic=topic, error=_error(error))
            return response


def _error(error: OttlaError | None) -> types_pb2.Error | None:
    return None if error is None else to_message(error)
