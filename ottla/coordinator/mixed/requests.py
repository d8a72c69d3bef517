"""Serves the requests of a classic member in a consumer group.

The member reconciles like any other (:mod:`~ottla.coordinator.consumer.current_assignment`), but
needs three requests for what others do in one heartbeat:

=============  ====================================================================================
``JoinGroup``  reports its subscription and the partitions that it owns, which are none if it is
               eager. The response comes at once, with its member epoch as the generation. No member
               is the leader
``SyncGroup``  returns its assignment
``Heartbeat``  fails with ``REBALANCE_IN_PROGRESS`` if another JoinGroup would change something
=============  ====================================================================================

It is removed if it is silent for its own session timeout, or takes longer than its rebalance
timeout to rejoin, to sync or to revoke.
"""

from ottla.coordinator.classic.consumer_protocol import write_subscription
from ottla.coordinator.classic.joining import joining_member
from ottla.coordinator.classic.subscription import CONSUMER_PROTOCOL_TYPE
from ottla.coordinator.consumer.assignment import Partitions
from ottla.coordinator.consumer.current_assignment import MemberState
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile
from ottla.coordinator.effects import Effects
from ottla.coordinator.mixed.translation import as_assignment, translated
from ottla.coordinator.requests import (
    ClassicGroupDescription,
    ClassicMemberDescription,
    Heartbeat,
    Joined,
    JoinGroup,
    Synced,
    SyncGroup,
)
from ottla.model.errors import (
    IllegalGenerationError,
    InconsistentGroupProtocolError,
    MemberIdRequiredError,
    RebalanceInProgressError,
    UnknownMemberIdError,
)


def join(group: ConsumerGroup, request: JoinGroup, now_ms: int, effects: Effects) -> Joined:
    """Take in a classic member, or let one take its next step."""
    state, instance_id = group.shared, request.group_instance_id
    profile, owned = translated(joining_member(request, request.member_id), state.image)
    if not state.members.know_one_of(request.protocols):
        raise InconsistentGroupProtocolError(
            f"none of the assignors {', '.join(one.name for one in request.protocols)} is "
            "supported by all classic members"
        )
    member_id, before = request.member_id, None
    if not member_id:
        member_id = group.new_member_id(instance_id or request.client_id)
        before = None if instance_id is None else state.members.static(instance_id)
    elif instance_id is not None or not state.members.was_expected(member_id):
        # A removed member must learn that it has lost its partitions.
        before = _member(group, request)
    if before is None:
        group.check_room(member_id)
    # KIP-394: a join whose response is lost then leaves no member that holds partitions.
    if not request.member_id and request.requires_known_member_id and instance_id is None:
        state.members.expect(member_id)
        message = f"Rejoin group {group.group_id!r} with the member id {member_id!r}."
        raise MemberIdRequiredError(message, member_id)
    member = state.update(before, member_id, profile, owned=owned, now_ms=now_ms, effects=effects)
    return _joined(group, member, now_ms)


def rejoin(
    group: ConsumerGroup,
    member_id: str,
    sent: tuple[MemberProfile, Partitions],
    now_ms: int,
    effects: Effects,
) -> Joined:
    """Serve the JoinGroup that a member was waiting with when its group was converted."""
    state, (profile, owned) = group.shared, sent
    before = state.members.known(member_id)
    member = state.update(before, member_id, profile, owned=owned, now_ms=now_ms, effects=effects)
    return _joined(group, member, now_ms)


def sync(group: ConsumerGroup, request: SyncGroup, now_ms: int) -> Synced:
    """Return a member's assignment."""
    state, member = group.shared, _in_generation(group, request, now_ms)
    if member.current.state is not MemberState.UNREVOKED_PARTITIONS:
        state.steps.cancel(member.member_id)  # Otherwise its time to revoke keeps running.
    return Synced(
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        # The member may have joined before the conversion, when its group chose the protocol.
        protocol_name=request.protocol_name or _protocol_name(member),
        assignment=as_assignment(member.current.assigned, state.image),
    )


def heartbeat(group: ConsumerGroup, request: Heartbeat, now_ms: int) -> None:
    """Note that a member is alive; raise if it must rejoin."""
    member = _in_generation(group, request, now_ms)
    is_revoking = member.current.state is MemberState.UNREVOKED_PARTITIONS
    if is_revoking or group.has_updates(member.member_id):
        # Only the first such heartbeat starts the time to rejoin; later ones must not extend it.
        if member.member_id not in group.shared.steps:
            group.shared.await_step(member, now_ms)
        raise RebalanceInProgressError(
            f"Group {group.group_id!r} is rebalancing: rejoin the group."
        )


def describe(group: ConsumerGroup) -> ClassicGroupDescription:
    """Describe a group for the tools of its classic members, which know no other type."""
    state = group.shared
    return ClassicGroupDescription(
        group_id=group.group_id,
        state="Stable" if group.state == "Stable" else "PreparingRebalance",
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        protocol_name=state.assignor,
        members=tuple(
            ClassicMemberDescription(
                member_id=member.member_id,
                group_instance_id=member.profile.group_instance_id,
                client_id=member.profile.client_id,
                client_host=member.profile.client_host,
                metadata=write_subscription(sorted(member.profile.topic_names)),
                assignment=as_assignment(member.current.assigned, state.image),
            )
            for member in state.members
        ),
    )


def _joined(group: ConsumerGroup, member: ConsumerMember, now_ms: int) -> Joined:
    # The time to revoke does not start again with each JoinGroup.
    if member.current.state is not MemberState.UNREVOKED_PARTITIONS:
        group.shared.await_step(member, now_ms)
    return Joined(
        generation_id=member.current.member_epoch,
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        protocol_name=_protocol_name(member),
        leader="",
        member_id=member.member_id,
        members=(),
    )


def _protocol_name(member: ConsumerMember) -> str:
    assert member.profile.classic is not None, member
    return member.profile.classic.protocols[0].name


def _member(group: ConsumerGroup, request: JoinGroup | SyncGroup | Heartbeat) -> ConsumerMember:
    member = group.shared.members.identified(request.member_id, request.group_instance_id)
    if member.profile.classic is None:
        raise UnknownMemberIdError(
            f"Group {group.group_id!r} has no classic member {request.member_id!r}: rejoin without "
            "a member id."
        )
    return member


def _in_generation(
    group: ConsumerGroup, request: SyncGroup | Heartbeat, now_ms: int
) -> ConsumerMember:
    member = _member(group, request)
    if request.generation_id != member.current.member_epoch:
        raise IllegalGenerationError(
            f"Member {member.member_id!r} of group {group.group_id!r} is in generation "
            f"{member.current.member_epoch}, not {request.generation_id}: rejoin the group."
        )
    group.shared.begin_session(member, now_ms)
    return member
