"""Converts a classic group to and from its record in the log."""

from collections.abc import Iterator

from ottla.coordinator.classic.member import ClassicMember
from ottla.coordinator.classic.members import ClassicMembers
from ottla.coordinator.records import StoredGroup, StoredMember
from ottla.coordinator.requests import MemberProtocol
from ottla.model.replacing import replace


def as_stored(
    members: ClassicMembers,
    *,
    protocol_type: str | None,
    protocol_name: str | None,
    generation_id: int,
    state_since_ms: int,
) -> StoredGroup:
    """Return what is written of a group. Of the members' protocols it is the one chosen."""
    return StoredGroup(
        protocol_type=protocol_type or "",
        generation_id=generation_id,
        protocol_name=protocol_name,
        leader_id=members.leader_id,
        state_since_ms=state_since_ms,
        members=tuple(
            StoredMember(
                member_id=member.member_id,
                group_instance_id=member.group_instance_id,
                client_id=member.client_id,
                client_host=member.client_host,
                rebalance_timeout_ms=member.rebalance_timeout_ms,
                session_timeout_ms=member.session_timeout_ms,
                subscription=member.metadata(protocol_name),
                assignment=member.assignment,
            )
            for member in members
        ),
    )


def amended(stored: StoredGroup, members: ClassicMembers) -> StoredGroup:
    """Return a stored generation with what has become of its members since.

    A static member has its present id. A member that is gone has a session timeout of zero, so a
    coordinator of any version that loads the record removes it at once, and rebalances.
    """
    present: dict[str | None, StoredMember] = {}
    for one in stored.members:
        instance_id = one.group_instance_id
        now = members.of_instance(instance_id) if instance_id else members.get(one.member_id)
        present[one.member_id] = replace(
            one,
            member_id=one.member_id if now is None else now.member_id,
            session_timeout_ms=0 if now is None else now.session_timeout_ms,
        )
    leader = present.get(stored.leader_id)
    leader_id = stored.leader_id if leader is None else leader.member_id
    return replace(stored, leader_id=leader_id, members=tuple(present.values()))


def members_of(stored: StoredGroup) -> Iterator[ClassicMember]:
    """Yield the members of a group that was written."""
    for one in stored.members:
        yield ClassicMember(
            member_id=one.member_id,
            group_instance_id=one.group_instance_id,
            client_id=one.client_id,
            client_host=one.client_host,
            session_timeout_ms=one.session_timeout_ms,
            # Records before version 1 have none.
            rebalance_timeout_ms=(
                one.session_timeout_ms if one.rebalance_timeout_ms < 0 else one.rebalance_timeout_ms
            ),
            protocols=(MemberProtocol(name=stored.protocol_name or "", metadata=one.subscription),),
            assignment=one.assignment,
        )
