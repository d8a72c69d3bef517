"""Takes a member's leave to its group's coordinator, if it was sent to another broker.

A member learns from its next heartbeat that the coordinator has moved. If it stops before that, it
sends its leave to the old one, and Kafka's clients do not repeat it. Its partitions would then wait
until its session expires.

A static member's temporary leave is not forwarded, because the new coordinator does without it
(:mod:`ottla.coordinator.consumer.group`).
"""

from typing import Any, Final, cast

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.services import GroupsService
from ottla.cluster.serving.subscribe.calls import Leave, Member
from ottla.cluster.serving.subscribe.peers import Peers, timed
from ottla.common.wire.schema import NO_UUID
from ottla.coordinator.requests import (
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    ConsumerJoin,
    GroupListing,
    GroupRequest,
    LeaveGroup,
    LeavingMember,
    ListGroups,
)
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.errors import NotCoordinatorError, OttlaError
from ottla.model.ids import BrokerId, TopicId

FORWARD_TIMEOUT_MS: Final = 2_000
"""Longer than the new coordinator needs to learn of its role, and less than clients wait."""


class LeaveForwarding:
    """A ``GroupsService`` that adds this to another one, after access control."""

    def __init__(self, inner: GroupsService, peers: Peers, broker_id: BrokerId) -> None:
        self._inner = inner
        self._peers = peers
        self._broker_id = broker_id

    async def coordinator_of(self, group_id: str) -> BrokerId:
        return await self._inner.coordinator_of(group_id)

    async def wait_for_updates(self, group_id: str, member_id: str, *, timeout_ms: int) -> bool:
        return await self._inner.wait_for_updates(group_id, member_id, timeout_ms=timeout_ms)

    async def list_groups(self, which: ListGroups) -> Listed[GroupListing]:
        return await self._inner.list_groups(which)

    async def submit[T](self, request: GroupRequest[T]) -> T:
        try:
            return await self._inner.submit(request)
        except NotCoordinatorError:
            member_id = _leaving_member(request)
            if not member_id or not await self._forward(request, member_id):
                raise
        if isinstance(request, LeaveGroup):
            return cast("T", [None])
        left = ConsumerHeartbeatResult(
            member_id=member_id,
            member_epoch=ConsumerJoin.LEAVE,
            heartbeat_interval_ms=0,
            assignment=None,
        )
        return cast("T", left)

    async def _forward(self, request: GroupRequest[Any], member_id: str) -> bool:
        """Return whether the coordinator has received the leave."""
        # A leave needs only the ids.
        member = Member(request.group_id, member_id, 0, "", TopicId(NO_UUID), "", "", 0)
        leave = Leave(member, is_shared=isinstance(request, ShareHeartbeat))
        deadline = Deadline(FORWARD_TIMEOUT_MS)

        async def attempt() -> bool:
            coordinator = await self._inner.coordinator_of(request.group_id)
            if coordinator == self._broker_id:  # It is stopping, and has no successor.
                return False
            await timed(self._peers.link_to(coordinator), leave, deadline.left_ms)
            return True

        try:
            return await self._peers.retried(attempt, "the coordinator", deadline=deadline)
        except OttlaError:
            return False


def _leaving_member(request: GroupRequest[Any]) -> str:
    """Return the id of the member that leaves; empty for others, such as an administrator's."""
    match request:
        case (
            LeaveGroup(members=[LeavingMember(member_id=member_id, group_instance_id=None)])
            | ConsumerHeartbeat(member_epoch=ConsumerJoin.LEAVE, member_id=member_id)
            | ShareHeartbeat(member_epoch=ConsumerJoin.LEAVE, member_id=member_id)
        ):
            return member_id
    return ""
