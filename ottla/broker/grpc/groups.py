"""``ottla.v1.Groups``: consumer groups and their offsets."""

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ottla.broker.grpc.callers import host_of
from ottla.broker.grpc.calls import Call, Calls
from ottla.broker.grpc.group_description import described
from ottla.broker.grpc.tracked_connection import track_connection
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.services import Services
from ottla.common.grpc.errors import to_message
from ottla.common.grpc.mapping import message_of
from ottla.common.runtime.clock import Clock
from ottla.coordinator.requests import (
    NO_LEADER_EPOCH,
    CommitOffsets,
    CommittingTransaction,
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    DeleteGroup,
    DeleteOffsets,
    FetchOffsets,
    LeaveGroup,
    LeavingMember,
    ListGroups,
    OffsetToCommit,
)
from ottla.model.errors import CoordinatorNotAvailableError, InvalidRequestError, OttlaError
from ottla.model.ids import (
    BrokerId,
    LeaderEpoch,
    Offset,
    ProducerEpoch,
    ProducerId,
    TopicId,
    TopicPartition,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import FETCH_WAIT_MAX_MS, PARTITIONS_PER_REQUEST_MAX
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity
from ottla.v1 import groups_pb2, groups_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context

_TOPIC_ID_BYTES = 16

MEMBERS_PER_REQUEST_MAX = 10_000
"""Bounds how long one request occupies the coordinator."""


class GroupsServicer(groups_pb2_grpc.GroupsServicer):
    """Translates; see ``proto/ottla/v1/groups.proto`` for what each method means."""

    def __init__(
        self, services: Services, clock: Clock, calls: Calls, *, listener: str = ""
    ) -> None:
        """Serve clients of ``listener``, with the addresses of that name."""
        self._listener = listener
        self._groups = services.groups
        self._cluster = services.cluster
        self._history = services.history
        self._clock = clock
        self._calls = calls

    async def FindCoordinator(
        self, request: groups_pb2.FindCoordinatorRequest, context: Context
    ) -> groups_pb2.FindCoordinatorResponse:
        async with self._calls.call("FindCoordinator", context):
            broker_id = await self._groups.coordinator_of(request.group_id)
            return coordinator_response(self._cluster.image, broker_id, self._listener)

    async def Heartbeat(
        self, request: groups_pb2.GroupHeartbeatRequest, context: Context
    ) -> groups_pb2.GroupHeartbeatResponse:
        async with self._calls.call("Heartbeat", context) as call:
            return await self._heartbeat(request, f"/{host_of(context.peer())}", call)

    async def TrackConnection(
        self, request: groups_pb2.TrackConnectionRequest, context: Context
    ) -> groups_pb2.TrackConnectionResponse:
        async with self._calls.stream("TrackConnection", context) as call:
            await track_connection(self._groups, request.group_id, request.member_id, call.end)
            return groups_pb2.TrackConnectionResponse()

    async def CommitOffsets(
        self, request: groups_pb2.CommitOffsetsRequest, context: Context
    ) -> groups_pb2.CommitOffsetsResponse:
        async with self._calls.call("CommitOffsets", context):
            _check_count(len(request.partitions))
            results = await self._groups.submit(
                CommitOffsets(
                    group_id=request.group_id,
                    member_id=request.member_id,
                    generation_or_member_epoch=request.member_epoch if request.member_id else -1,
                    offsets=[
                        OffsetToCommit(
                            topic_partition=TopicPartition(one.topic, one.partition),
                            topic_id=_topic_id(one.topic_id) if one.topic_id else None,
                            offset=Offset(one.offset),
                            leader_epoch=LeaderEpoch(one.leader_epoch)
                            if one.HasField("leader_epoch")
                            else NO_LEADER_EPOCH,
                            metadata=one.metadata,
                        )
                        for one in request.partitions
                    ],
                    transaction=_transaction_in(request),
                    is_forced=request.force,
                    is_reset=request.reset,
                    is_mirrored=request.mirrored,
                )
            )
            response = groups_pb2.CommitOffsetsResponse()
            for requested, error in zip(request.partitions, results, strict=True):
                answer = response.partitions.add(
                    topic=requested.topic, partition=requested.partition
                )
                if error is not None:
                    answer.error.CopyFrom(to_message(error))
            return response

    async def FetchOffsets(
        self, request: groups_pb2.FetchOffsetsRequest, context: Context
    ) -> groups_pb2.FetchOffsetsResponse:
        async with self._calls.call("FetchOffsets", context):
            _check_count(len(request.partitions))
            committed = await self._groups.submit(
                FetchOffsets(
                    group_id=request.group_id,
                    partitions=[
                        TopicPartition(one.topic, one.partition) for one in request.partitions
                    ]
                    or None,
                    require_stable=request.require_stable,
                    verifies_epochs=request.verifies_epochs,
                    resumes=request.resumes,
                    include_pending=request.include_pending,
                )
            )
            response = groups_pb2.FetchOffsetsResponse()
            for one in committed:
                answer = response.partitions.add(
                    topic=one.topic_partition.topic,
                    partition=one.topic_partition.partition,
                    offset=one.offset,
                    metadata=one.metadata,
                    commit_timestamp_ms=one.commit_timestamp_ms,
                    out_of_range=one.is_out_of_range,
                    missed_records=one.loss.records,
                    accounted_offsets=one.loss.first_unaccounted(one.offset) - one.offset,
                    moved_at=one.moved_at,
                )
                if one.pending is not None:
                    answer.pending.producer_id = one.pending.producer_id
                    answer.pending.commit_timestamp_ms = one.pending.commit_timestamp_ms
                if one.leader_epoch != NO_LEADER_EPOCH:
                    answer.leader_epoch = one.leader_epoch
                if one.error is not None:
                    answer.error.CopyFrom(to_message(one.error))
            return response

    async def DeleteOffsets(
        self, request: groups_pb2.DeleteOffsetsRequest, context: Context
    ) -> groups_pb2.DeleteOffsetsResponse:
        async with self._calls.call("DeleteOffsets", context):
            _check_count(len(request.partitions))
            results: Sequence[OttlaError | None] = await self._groups.submit(
                DeleteOffsets(
                    group_id=request.group_id,
                    partitions=[
                        TopicPartition(one.topic, one.partition) for one in request.partitions
                    ],
                )
            )
            response = groups_pb2.DeleteOffsetsResponse()
            for requested, error in zip(request.partitions, results, strict=True):
                answer = response.partitions.add(
                    topic=requested.topic, partition=requested.partition
                )
                if error is not None:
                    answer.error.CopyFrom(to_message(error))
            return response

    async def ListGroups(
        self, request: groups_pb2.ListGroupsRequest, context: Context
    ) -> groups_pb2.ListGroupsResponse:
        async with self._calls.call("ListGroups", context):
            listed = await self._groups.list_groups(
                ListGroups(states=tuple(request.states), types=tuple(request.types))
            )
            return groups_pb2.ListGroupsResponse(
                groups=[
                    message_of(groups_pb2.ListGroupsResponse.Group, each) for each in listed.entries
                ],
                coverage=coverage_of(listed),
            )

    async def DescribeGroup(
        self, request: groups_pb2.DescribeGroupRequest, context: Context
    ) -> groups_pb2.DescribeGroupResponse:
        async with self._calls.call("DescribeGroup", context):
            response = await described(
                self._groups,
                self._cluster.image,
                request.group_id,
                include_share=request.include_share_groups,
            )
            if request.with_history and (samples := self._history.lags_of(request.group_id)):
                names = sorted({name for _, lags in samples for name in lags})
                topics = await self._cluster.metadata(names, allow_auto_creation=False)
                visible = [name for name, found in topics if not isinstance(found, OttlaError)]
                for age_ms, lags in samples:
                    response.history.age_ms.append(age_ms)
                    response.history.records.append(sum(lags.get(name, 0) for name in visible))
            return response

    async def DeleteGroup(
        self, request: groups_pb2.DeleteGroupRequest, context: Context
    ) -> groups_pb2.DeleteGroupResponse:
        async with self._calls.call("DeleteGroup", context):
            await self._groups.submit(DeleteGroup(group_id=request.group_id))
            return groups_pb2.DeleteGroupResponse()

    async def RemoveMembers(
        self, request: groups_pb2.RemoveMembersRequest, context: Context
    ) -> groups_pb2.RemoveMembersResponse:
        async with self._calls.call("RemoveMembers", context):
            if len(request.instance_ids) > MEMBERS_PER_REQUEST_MAX:
                raise InvalidRequestError(
                    f"the request names {len(request.instance_ids):,} members; remove at most "
                    f"{MEMBERS_PER_REQUEST_MAX:,} at a time"
                )
            members = [
                LeavingMember(member_id="", group_instance_id=each) for each in request.instance_ids
            ]
            errors = await self._groups.submit(
                LeaveGroup(group_id=request.group_id, members=members)
            )
            response = groups_pb2.RemoveMembersResponse()
            for instance_id, error in zip(request.instance_ids, errors, strict=True):
                member = response.members.add(instance_id=instance_id)
                if error is not None:
                    member.error.CopyFrom(to_message(error))
            return response

    async def _heartbeat(
        self, request: groups_pb2.GroupHeartbeatRequest, host: str, call: Call
    ) -> groups_pb2.GroupHeartbeatResponse:
        check_heartbeat_wait(request.max_wait_ms)
        requested = _heartbeat_in(request, host)
        answer = await self._groups.submit(requested)
        is_member = requested.member_epoch >= 0
        if request.max_wait_ms and is_member and not _has_changes(requested, answer):
            began_ms = self._clock.now_ms()
            has_changed = await self._groups.wait_for_updates(
                requested.group_id, requested.member_id, timeout_ms=request.max_wait_ms
            )
            call.leave_out((self._clock.now_ms() - began_ms) / 1000)
            if has_changed:
                assignment = answer.assignment
                answer = await self._groups.submit(_nothing_new(requested, answer.member_epoch))
                if answer.assignment is None:  # A complete heartbeat always gets one.
                    answer = replace(answer, assignment=assignment)
        return heartbeat_response(answer, self._cluster.image)


def coverage_of(listed: Listed[Any]) -> groups_pb2.ListCoverage:
    """Return the shards of a list as a message."""
    return groups_pb2.ListCoverage(partitions=listed.shards, partition_count=listed.shard_count)


def check_heartbeat_wait(max_wait_ms: int) -> None:
    """Raise :exc:`InvalidRequestError` if a heartbeat may not wait that long."""
    if not 0 <= max_wait_ms <= FETCH_WAIT_MAX_MS:
        raise InvalidRequestError(
            f"max_wait_ms is {max_wait_ms}: it takes 0 to {FETCH_WAIT_MAX_MS}"
        )


def heartbeat_response(
    answer: ConsumerHeartbeatResult, image: ClusterImage
) -> groups_pb2.GroupHeartbeatResponse:
    """Return the response to a heartbeat; ``image`` has the topics that the caller may see."""
    response = groups_pb2.GroupHeartbeatResponse(
        member_id=answer.member_id,
        member_epoch=answer.member_epoch,
        heartbeat_interval_ms=answer.heartbeat_interval_ms,
    )
    if answer.assignment is not None:
        response.assignment.SetInParent()
        for topic_id, partitions in answer.assignment.items():
            name = image.topic_names.get(topic_id, "")
            response.assignment.topics.add(
                topic_id=topic_id.bytes,
                partitions=partitions,
                topic=name if name in image.topics else "",
            )
    return response


def _transaction_in(request: groups_pb2.CommitOffsetsRequest) -> CommittingTransaction | None:
    if not request.HasField("transaction"):
        return None
    requested = request.transaction
    return CommittingTransaction(
        requested.transactional_id,
        ProducerIdentity(
            ProducerId(requested.producer_id), ProducerEpoch(requested.producer_epoch)
        ),
        adds_group=True,
    )


def coordinator_response(
    image: ClusterImage, broker_id: BrokerId, listener: str
) -> groups_pb2.FindCoordinatorResponse:
    """Return where clients of ``listener`` reach a coordinator."""
    broker = image.brokers.get(broker_id)
    if broker is None:
        raise CoordinatorNotAvailableError(
            f"the coordinator, broker {broker_id}, is not in this broker's metadata yet"
        )
    _, host, port = broker.grpc_endpoint(listener)
    return groups_pb2.FindCoordinatorResponse(broker_id=broker_id, host=host, port=port)


def _heartbeat_in(request: groups_pb2.GroupHeartbeatRequest, host: str) -> ConsumerHeartbeat:
    subscribed = request.HasField("subscription")
    return ConsumerHeartbeat(
        group_id=request.group_id,
        member_id=request.member_id,
        member_epoch=request.member_epoch,
        group_instance_id=request.instance_id or None,
        rack_id=request.rack or None,
        rebalance_timeout_ms=request.rebalance_timeout_ms or None,
        subscribed_topic_names=list(request.subscription.topics) if subscribed else None,
        subscribed_topic_regex=request.subscription.pattern if subscribed else None,
        server_assignor=request.assignor or None,
        owned=_partitions_in(request.owned.topics) if request.HasField("owned") else None,
        client_id=request.client_id,
        client_host=host,
    )


def _nothing_new(requested: ConsumerHeartbeat, member_epoch: int) -> ConsumerHeartbeat:
    """Return the heartbeat of a member without changes."""
    return replace(
        requested,
        member_epoch=member_epoch,
        rack_id=None,
        rebalance_timeout_ms=None,
        subscribed_topic_names=None,
        subscribed_topic_regex=None,
        server_assignor=None,
        owned=None,
    )


def _has_changes(requested: ConsumerHeartbeat, answer: ConsumerHeartbeatResult) -> bool:
    """Whether the response tells the member anything that its heartbeat did not state."""
    if answer.member_epoch != requested.member_epoch:
        return True
    if answer.assignment is None:
        return False
    return requested.owned is None or _as_set(requested.owned) != _as_set(answer.assignment)


def _as_set(partitions: Mapping[TopicId, Sequence[int]]) -> set[tuple[TopicId, int]]:
    return {(topic_id, number) for topic_id, numbers in partitions.items() for number in numbers}


def _partitions_in(
    topics: Iterable[groups_pb2.GroupTopicPartitions],
) -> Mapping[TopicId, Sequence[int]]:
    partitions: dict[TopicId, Sequence[int]] = {}
    for topic in topics:
        partitions[_topic_id(topic.topic_id)] = list(topic.partitions)
    _check_count(sum(map(len, partitions.values())))
    return partitions


def _topic_id(given: bytes) -> TopicId:
    if len(given) != _TOPIC_ID_BYTES:
        raise InvalidRequestError(f"a topic id must have {_TOPIC_ID_BYTES} bytes, not {len(given)}")
    return TopicId(UUID(bytes=given))


def _check_count(partitions: int) -> None:
    if partitions > PARTITIONS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {partitions} partitions; specify at most {PARTITIONS_PER_REQUEST_MAX}"
        )
