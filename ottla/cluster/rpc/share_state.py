"""``ottla.v1.ShareStates``, both ends: a leader reads and writes state at a group's coordinator."""

from collections.abc import Callable, Iterable
from typing import Protocol
from uuid import UUID

import grpc

from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.serving import for_brokers
from ottla.common.config.addresses import Address
from ottla.common.grpc.errors import to_message
from ottla.coordinator.requests import GroupRequest
from ottla.coordinator.share.requests import ReadShareState, WriteShareState
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    Result,
    error_for,
)
from ottla.model.ids import BrokerId, LeaderEpoch, Offset, TopicId
from ottla.model.share_state import (
    RecordState,
    SharePartitionId,
    ShareState,
    ShareStateRead,
    ShareStateWrite,
    StoredRange,
)
from ottla.v1 import share_state_pb2 as pb
from ottla.v1 import share_state_pb2_grpc as pb_grpc


class LocalGroups(Protocol):
    """The groups that this broker coordinates, without access control."""

    async def submit[T](self, request: GroupRequest[T]) -> T:
        """See :meth:`~ottla.cluster.api.services.GroupsService.submit`."""


class RemoteShareState:
    """Calls the coordinators on other brokers. Each method raises what the coordinator raises."""

    def __init__(
        self,
        channels: BrokerChannels,
        address_of: Callable[[BrokerId], Address],
        *,
        broker_id: BrokerId,
    ) -> None:
        """Call as ``broker_id``; ``address_of`` raises :exc:`BrokerNotAvailableError`."""
        self._channels = channels
        self._address_of = address_of
        self._broker_id = broker_id

    async def read(
        self, coordinator: BrokerId, request: ReadShareState, timeout_ms: int
    ) -> list[Result[ShareState]]:
        """Read state at ``coordinator``."""
        message = pb.ReadShareStateRequest(
            broker_id=self._broker_id,
            group_id=request.group_id,
            reader_id=request.reader_id,
            read_number=request.read_number,
        )
        for each in request.partitions:
            topic_id, number = each.partition
            added = message.partitions.add(
                topic_id=topic_id.bytes, partition=number, leader_epoch=each.leader_epoch
            )
            for epoch, start_offset in each.history:
                added.history.add(leader_epoch=epoch, start_offset=start_offset)
        response = await self._channels.call(
            self._address_of(coordinator),
            lambda it: pb_grpc.ShareStatesStub(it).ReadShareState,
            message,
            timeout_ms=timeout_ms,
        )
        if response.HasField("error"):
            raise error_for(response.error.code, response.error.message)
        return [
            error_for(each.error.code, each.error.message)
            if each.HasField("error")
            else ShareState(
                each.state_epoch,
                Offset(each.start_offset),
                _ranges(each.ranges),
                each.dead_records,
                list(each.members),
                each.erasures_applied,
            )
            for each in response.partitions
        ]

    async def write(
        self, coordinator: BrokerId, request: WriteShareState, timeout_ms: int
    ) -> list[Result[None]]:
        """Write state at ``coordinator``."""
        message = pb.WriteShareStateRequest(broker_id=self._broker_id, group_id=request.group_id)
        for each in request.partitions:
            message.partitions.add(
                topic_id=each.partition.topic_id.bytes,
                partition=each.partition.partition,
                leader_epoch=each.leader_epoch,
                state_epoch=each.state_epoch,
                sequence=each.sequence,
                start_offset=each.start_offset,
                ranges=map(_range_message, each.ranges),
                dead_records=each.dead_records,
                erasures_applied=each.erasures_applied,
            )
        response = await self._channels.call(
            self._address_of(coordinator),
            lambda it: pb_grpc.ShareStatesStub(it).WriteShareState,
            message,
            timeout_ms=timeout_ms,
        )
        if response.HasField("error"):
            raise error_for(response.error.code, response.error.message)
        return [
            error_for(each.error.code, each.error.message) if each.HasField("error") else None
            for each in response.partitions
        ]


class ShareStateServicer(pb_grpc.ShareStatesServicer):
    """Serves the leaders on other brokers."""

    def __init__(self, groups: LocalGroups) -> None:
        self._groups = groups

    def add_to(self, server: grpc.aio.Server) -> None:
        """Have ``server`` serve it."""
        pb_grpc.add_ShareStatesServicer_to_server(self, server)

    @for_brokers
    async def ReadShareState(self, request: pb.ReadShareStateRequest) -> pb.ReadShareStateResponse:
        try:
            results = await self._groups.submit(
                ReadShareState(
                    group_id=request.group_id,
                    partitions=list(map(_read, request.partitions)),
                    reader_id=request.reader_id,
                    read_number=request.read_number,
                )
            )
        except OttlaError as error:
            return pb.ReadShareStateResponse(error=to_message(error))
        response = pb.ReadShareStateResponse()
        for result in results:
            if isinstance(result, OttlaError):
                response.partitions.add(error=to_message(result))
            else:
                response.partitions.add(
                    state_epoch=result.state_epoch,
                    start_offset=result.start_offset,
                    ranges=map(_range_message, result.ranges),
                    dead_records=result.dead_records,
                    members=result.members,
                    lists_members=True,
                    erasures_applied=result.erasures_applied,
                )
        return response

    @for_brokers
    async def WriteShareState(
        self, request: pb.WriteShareStateRequest
    ) -> pb.WriteShareStateResponse:
        try:
            results = await self._groups.submit(
                WriteShareState(
                    group_id=request.group_id, partitions=list(map(_write, request.partitions))
                )
            )
        except OttlaError as error:
            return pb.WriteShareStateResponse(error=to_message(error))
        response = pb.WriteShareStateResponse()
        for result in results:
            response.partitions.add(error=None if result is None else to_message(result))
        return response


def _partition(topic_id: bytes, number: int) -> SharePartitionId:
    try:
        return SharePartitionId(TopicId(UUID(bytes=topic_id)), number)
    except ValueError:
        raise InvalidRequestError("specify each topic by its 16-byte id") from None


def _read(message: pb.ReadShareStateRequest.Partition) -> ShareStateRead:
    return ShareStateRead(
        _partition(message.topic_id, message.partition),
        LeaderEpoch(message.leader_epoch),
        [(LeaderEpoch(each.leader_epoch), Offset(each.start_offset)) for each in message.history],
    )


def _write(message: pb.WriteShareStateRequest.Partition) -> ShareStateWrite:
    return ShareStateWrite(
        partition=_partition(message.topic_id, message.partition),
        leader_epoch=LeaderEpoch(message.leader_epoch),
        state_epoch=message.state_epoch,
        sequence=message.sequence,
        start_offset=Offset(message.start_offset),
        ranges=_ranges(message.ranges),
        dead_records=message.dead_records,
        erasures_applied=message.erasures_applied,
    )


def _range_message(stored: StoredRange) -> pb.ShareStateRange:
    return pb.ShareStateRange(
        first_offset=stored.first_offset,
        end_offset=stored.end_offset,
        state=stored.state,
        delivery_count=stored.delivery_count,
        not_before_ms=stored.not_before_ms,
        cause=stored.cause,
    )


def _ranges(messages: Iterable[pb.ShareStateRange]) -> list[StoredRange]:
    try:
        return [
            StoredRange(
                Offset(each.first_offset),
                Offset(each.end_offset),
                RecordState(each.state),
                each.delivery_count,
                each.not_before_ms,
                each.cause,
            )
            for each in messages
        ]
    except ValueError as error:
        raise InvalidRequestError(f"a range has an unknown state: {error}") from None
