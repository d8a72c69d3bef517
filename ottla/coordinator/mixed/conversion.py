"""Changes the type of a group that has members. They keep their ids and their partitions.

**To a consumer group**, when a member of that protocol joins. The generation becomes the epoch of
all members, and a new epoch makes them rejoin. The group may be in the middle of a rebalance, so a
member counts as the owner of all that it may still be reading: its last assignment, and what it
owned when it last joined, which a cooperative member revokes only after its next SyncGroup.

**Back to a classic group**, when only classic members are left, so that their own assignor applies
again. This waits until all have synced in the same epoch, which becomes the generation: none is
then fenced. The group has no leader yet, so it rebalances.

The records of the new type precede the tombstones of the old one; see
:mod:`~ottla.coordinator.loading`.
"""

from collections.abc import Sequence
from typing import Final

from ottla.coordinator.classic.consumer_protocol import read_assignment
from ottla.coordinator.classic.group import GROUP_RECORD_BYTES_MAX, ClassicGroup
from ottla.coordinator.classic.member import ClassicMember
from ottla.coordinator.classic.subscription import CONSUMER_PROTOCOL_TYPE
from ottla.coordinator.consumer.assignment import Partitions
from ottla.coordinator.consumer.current_assignment import CurrentAssignment
from ottla.coordinator.consumer.group import ConsumerGroup
from ottla.coordinator.consumer.member import ConsumerMember
from ottla.coordinator.effects import Effects
from ottla.coordinator.group_table import GroupTable
from ottla.coordinator.mixed.requests import rejoin
from ottla.coordinator.mixed.translation import (
    as_assignment,
    by_topic_id,
    check_user_data,
    translated,
)
from ottla.coordinator.records import StoredGroup, StoredMember, group_record
from ottla.model.errors import InconsistentGroupProtocolError, RebalanceInProgressError
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.model.limits import CLASSIC_GROUP_MEMBERS_MAX

_UPGRADING: Final = ("bidirectional", "upgrade")
_DOWNGRADING: Final = ("bidirectional", "downgrade")
"""Values of ``group.consumer.migration.policy``."""


def check_classic_join(group: ConsumerGroup, protocol_type: str) -> None:
    """Raise :exc:`InconsistentGroupProtocolError` unless classic members may join a group."""
    # Classic members rejoin at every rebalance, so a changed policy must not lock them out.
    if not group.has_classic_members or protocol_type != CONSUMER_PROTOCOL_TYPE:
        _check_mixing(group, protocol_type, (*_UPGRADING, *_DOWNGRADING))


def _check_mixing(group: ConsumerGroup, protocol_type: str | None, policies: Sequence[str]) -> None:
    policy = group.shared.settings.migration_policy
    if protocol_type != CONSUMER_PROTOCOL_TYPE:
        reason = f"the protocol type {protocol_type!r} is not that of consumers"
    elif policy not in policies:
        reason = f"group.consumer.migration.policy is {policy}"
    else:
        return
    raise InconsistentGroupProtocolError(reason)


# --- To a consumer group ---


def upgrade(classic: ClassicGroup, group: ConsumerGroup, now_ms: int, effects: Effects) -> None:
    """Give a new consumer group the members of a classic one, which is left unchanged.

    Raises :exc:`InconsistentGroupProtocolError` with the reason if it cannot be converted.
    """
    image, epoch = group.shared.image, classic.generation_id
    _check_mixing(group, classic.protocol_type, _UPGRADING)
    sent = {one.member_id: translated(one, image) for one in classic.members}
    owners: dict[TopicId, dict[int, str]] = {}
    for one in classic.members:
        # Assignments come first, so that an outdated claim of another member cannot take one.
        if not _take(owners, one.member_id, _assigned(classic, one, image)):
            raise InconsistentGroupProtocolError("a partition is assigned to several members")
    for one in classic.members:
        # A member that has just joined owns nothing in this group, whatever it claims.
        if not one.is_new:
            _take(owners, one.member_id, sent[one.member_id][1])
    held: dict[str, dict[TopicId, dict[int, int]]] = {member_id: {} for member_id in sent}
    for topic_id, by_number in owners.items():
        for number, member_id in by_number.items():
            held[member_id].setdefault(topic_id, {})[number] = epoch
    members = [
        ConsumerMember(
            member_id=member_id,
            profile=sent[member_id][0],
            current=CurrentAssignment(
                member_epoch=epoch, previous_member_epoch=epoch, assigned=assigned
            ),
            target={topic_id: frozenset(numbers) for topic_id, numbers in assigned.items()},
        )
        for member_id, assigned in held.items()
    ]
    group.shared.adopt(members, epoch, now_ms, effects)


def answer_waiting(
    classic: ClassicGroup, group: ConsumerGroup, now_ms: int, effects: Effects
) -> None:
    """Answer the members that waited in the classic group that ``group`` has replaced."""
    for one in classic.members:
        if one.join_token is not None and group.shared.members.get(one.member_id) is not None:
            # Kafka fails these requests, with an error that some clients treat as fatal.
            sent = translated(one, group.shared.image)
            effects.answer(one.join_token, rejoin(group, one.member_id, sent, now_ms, effects))
        else:
            error = RebalanceInProgressError(f"Group {group.group_id!r} is rebalancing again.")
            classic.release(one, error, effects)


def _assigned(classic: ClassicGroup, member: ClassicMember, image: ClusterImage) -> Partitions:
    assignment = read_assignment(member.assignment)
    if assignment is None:
        raise InconsistentGroupProtocolError(
            f"the assignment of member {member.member_id!r} is malformed"
        )
    check_user_data(classic.protocol_name or "", assignment.user_data)
    return by_topic_id(assignment.assigned_partitions, image)


def _take(owners: dict[TopicId, dict[int, str]], member_id: str, partitions: Partitions) -> bool:
    """Give a member those of the partitions that have no owner; return whether it has all."""
    has_all = True
    for topic_id, numbers in partitions.items():
        by_number = owners.setdefault(topic_id, {})
        for number in numbers:
            has_all &= by_number.setdefault(number, member_id) == member_id
    return has_all


# --- Back to a classic group ---


def downgrade_if_due(
    groups: GroupTable, group: ConsumerGroup, now_ms: int, effects: Effects
) -> None:
    """Replace a consumer group by a classic one, if only classic members are left and at rest."""
    state, members = group.shared, group.shared.members
    protocol_name = members.common_protocol()
    if (
        state.settings.migration_policy not in _DOWNGRADING
        or members.classic_count < len(members)
        or len(members) > min(state.settings.group_size_max, CLASSIC_GROUP_MEMBERS_MAX)
        or protocol_name is None
        or state.steps.deadline_ms() is not None  # a member has yet to rejoin, sync or revoke
        or group.state != "Stable"
    ):
        return
    stored = StoredGroup(
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        generation_id=state.assignment_epoch,
        protocol_name=protocol_name,
        leader_id=None,
        state_since_ms=groups.time.timestamp_ms(now_ms),
        members=tuple(_stored(one, protocol_name, state.image) for one in members),
    )
    record = group_record(group.group_id, stored)
    # A classic group is one record. If that is too large, the group stays as it is.
    if len(record.value or b"") > GROUP_RECORD_BYTES_MAX:
        return
    effects.records.append(record)
    group.dissolve(effects)
    classic = groups.make_classic(group.group_id, now_ms)
    classic.restore(stored, record)
    classic.loaded(now_ms, effects)


def _stored(member: ConsumerMember, protocol_name: str, image: ClusterImage) -> StoredMember:
    profile, classic = member.profile, member.profile.classic
    assert classic is not None, member
    return StoredMember(
        member_id=member.member_id,
        group_instance_id=profile.group_instance_id,
        client_id=profile.client_id,
        client_host=profile.client_host,
        rebalance_timeout_ms=profile.rebalance_timeout_ms,
        session_timeout_ms=classic.session_timeout_ms,
        subscription=next(one.metadata for one in classic.protocols if one.name == protocol_name),
        assignment=as_assignment(member.current.assigned, image),
    )
