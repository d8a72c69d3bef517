"""Handles JoinGroup for a classic group: which clients are accepted, and as which member.

=========================================  ========================================================
who joins                                  result
=========================================  ========================================================
a new client, in two steps (KIP-394)       gets an id, and must join again with it
a new client, in one step or with that id  becomes a member: the group rebalances
a static member without an id              has restarted, and replaces itself with a new id. If the
                                           group is stable and its protocol is unchanged, nothing
                                           else changes (KIP-345); a leader may be told to skip the
                                           assignment (KIP-814)
a member, during a rebalance               has rejoined
the leader                                 requests a new assignment: the group rebalances
a member whose protocols have changed      the group rebalances
any other member                           gets the current generation again
=========================================  ========================================================

Differences from Kafka: if a member's earlier request is still waiting, it gets a response
(``REBALANCE_IN_PROGRESS``), and a static member can replace itself in a full group.
"""

from collections.abc import Sequence
from typing import Final

from ottla.coordinator.classic.group import ClassicGroup, ClassicState
from ottla.coordinator.classic.member import ClassicMember, without_repetition
from ottla.coordinator.classic.subscription import subscribed_topics
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.requests import Joined, JoinGroup, MemberProtocol
from ottla.model.errors import (
    FencedInstanceIdError,
    GroupMaxSizeReachedError,
    InconsistentGroupProtocolError,
    MemberIdRequiredError,
    RebalanceInProgressError,
)
from ottla.model.replacing import replace

CLASSIC_PROTOCOLS_PER_MEMBER_MAX: Final = 64
"""Assignment protocols that one member may list. Clients have up to four."""

CLASSIC_PENDING_MEMBERS_MAX: Final = 5_000
"""Members of a group that were given an id and have not joined with it. Each expires after its
session timeout.
"""


class ClassicJoining:
    """One request to join a group."""

    def __init__(
        self,
        group: ClassicGroup,
        token: Token,
        request: JoinGroup,
        now_ms: int,
        effects: Effects,
    ) -> None:
        """Take note of who wants to join which group, when."""
        self._group = group
        self._members = group.members
        self._token = token
        self._request = request
        self._protocols = without_repetition(request.protocols)
        self._now_ms = now_ms
        self._effects = effects

    def join(self) -> None:
        """Let it in, if it may; it is answered now, or when the next generation begins.

        Raises the errors of :class:`~ottla.coordinator.requests.JoinGroup`.
        """
        request = self._request
        known = self._known()
        self._check_room(known)
        _check_protocols(self._group, request.protocol_type, self._protocols)
        if request.member_id:
            if request.member_id in self._members.pending and request.group_instance_id is None:
                self._add(request.member_id)
            else:
                self._join_again()
        elif known is not None:
            self._take_own_place(known)
        else:
            instance_id = request.group_instance_id
            member_id = self._group.new_member_id(instance_id or request.client_id)
            if instance_id is None and request.requires_known_member_id:
                self._expect(member_id)
            self._add(member_id)

    def _known(self) -> ClassicMember | None:
        request = self._request
        if request.member_id or request.group_instance_id is None:
            return self._members.get(request.member_id)
        return self._members.of_instance(request.group_instance_id)

    def _check_room(self, known: ClassicMember | None) -> None:
        group, size_max = self._group, self._group.size_max
        if group.is_empty:
            return
        if group.state is ClassicState.PREPARING_REBALANCE:
            # The first members that come back stay, should the group have become too large.
            waits = known is not None and known.join_token is not None
            has_room = waits or self._members.joining < size_max
        else:
            has_room = known is not None or len(self._members) < size_max
        if has_room:
            return
        error = GroupMaxSizeReachedError(
            f"Group {group.group_id!r} has reached group.max.size, {size_max} members."
        )
        if known is not None:
            group.drop(known, error, self._effects)
            group.members_left(self._now_ms, self._effects)
        raise error

    # --- As a new member ---

    def _expect(self, member_id: str) -> None:
        group = self._group
        if len(self._members.pending) >= CLASSIC_PENDING_MEMBERS_MAX:
            raise GroupMaxSizeReachedError(
                f"{CLASSIC_PENDING_MEMBERS_MAX} members of group {group.group_id!r} were given an "
                "id and have not joined with it yet. Retry after their session timeout."
            )
        group.expect(member_id, self._request.session_timeout_ms, self._now_ms)
        message = f"Rejoin group {group.group_id!r} with the member id {member_id!r}."
        raise MemberIdRequiredError(message, member_id)

    def _add(self, member_id: str) -> None:
        member = joining_member(self._request, member_id)
        self._group.add(member, self._request.protocol_type)
        self._await(member)

    # --- As a known member ---

    def _join_again(self) -> None:
        group, request = self._group, self._request
        member = self._members.identified(request.member_id, request.group_instance_id)
        superseded = RebalanceInProgressError(
            f"Member {member.member_id!r} of group {group.group_id!r} has sent a newer request."
        )
        group.release(member, superseded, self._effects)
        if self._may_stay(member):
            # It has missed the answer to its last request, or asks out of caution.
            group.is_to_sync(member)
            group.is_alive(member, self._now_ms)
            self._effects.answer(self._token, group.joined(member), after_commit=False)
            return
        self._note(member)
        self._await(member)

    def _may_stay(self, member: ClassicMember) -> bool:
        state = self._group.state
        if state is ClassicState.PREPARING_REBALANCE or member.protocols != self._protocols:
            return False
        leads = member.member_id == self._members.leader_id
        return state is ClassicState.COMPLETING_REBALANCE or not leads

    def _take_own_place(self, member: ClassicMember) -> None:
        group, request = self._group, self._request
        leader_before = self._members.leader_id
        member_id = group.new_member_id(request.group_instance_id or "")
        fenced = FencedInstanceIdError(
            f"Member {member.member_id!r} of group {group.group_id!r} was replaced by "
            f"{member_id!r}, which joined with the same group.instance.id "
            f"{request.group_instance_id!r}."
        )
        group.release(member, fenced, self._effects)
        group.rename(member, member_id)
        stable = group.state is ClassicState.STABLE
        topics_before = self._topics_of(member) if stable else None
        self._note(member)
        member.client_id, member.client_host = request.client_id, request.client_host
        if (
            not stable
            or self._members.choose_protocol() != group.protocol_name
            or self._topics_of(member) != topics_before
        ):
            # While the leader assigns, it may be assigning to the old id.
            self._await(member)
            return
        group.is_alive(member, self._now_ms)
        group.store(self._effects)
        self._effects.answer(self._token, self._own_place(member, leader_before))

    def _topics_of(self, member: ClassicMember) -> frozenset[str] | None:
        """Return a consumer's topics; the rest of its metadata changes with every restart."""
        if not self._group.is_of_consumers:
            return None
        return subscribed_topics([member.metadata(self._group.protocol_name)])

    def _own_place(self, member: ClassicMember, leader_before: str | None) -> Joined:
        joined = self._group.joined(member)
        if self._request.supports_skipping_assignment:
            return replace(joined, skip_assignment=member.member_id == self._members.leader_id)
        # It would assign if it learned that it leads, and has nothing to do it for.
        return replace(joined, leader=leader_before or "", members=())

    def _note(self, member: ClassicMember) -> None:
        request = self._request
        self._members.change(
            member, self._protocols, request.session_timeout_ms, _rebalance_timeout_ms(request)
        )

    def _await(self, member: ClassicMember) -> None:
        self._group.await_join(member, self._token, self._now_ms)
        self._group.rebalance(self._now_ms, self._effects)


def joining_member(request: JoinGroup, member_id: str) -> ClassicMember:
    """Return the new member that a request describes."""
    return ClassicMember(
        member_id=member_id,
        group_instance_id=request.group_instance_id,
        client_id=request.client_id,
        client_host=request.client_host,
        session_timeout_ms=request.session_timeout_ms,
        rebalance_timeout_ms=_rebalance_timeout_ms(request),
        protocols=without_repetition(request.protocols),
        is_new=True,
        can_come_back=bool(request.member_id) or request.group_instance_id is not None,
    )


def check_protocol_count(
    group_id: str, protocol_type: str, protocols: Sequence[MemberProtocol]
) -> None:
    """Raise if a member with these protocols cannot be in any group."""
    if not protocol_type or not protocols or len(protocols) > CLASSIC_PROTOCOLS_PER_MEMBER_MAX:
        raise InconsistentGroupProtocolError(
            f"A member that joins group {group_id!r} must specify a protocol type and 1 to "
            f"{CLASSIC_PROTOCOLS_PER_MEMBER_MAX} protocols."
        )


def _rebalance_timeout_ms(request: JoinGroup) -> int:
    # The first versions of the request have no timeout of its own for rebalances.
    timeout_ms = request.rebalance_timeout_ms
    return request.session_timeout_ms if timeout_ms < 0 else timeout_ms


def _check_protocols(
    group: ClassicGroup, protocol_type: str, protocols: Sequence[MemberProtocol]
) -> None:
    check_protocol_count(group.group_id, protocol_type, protocols)
    if group.is_empty:
        return
    if group.protocol_type != protocol_type or not group.members.know_one_of(protocols):
        names = ", ".join(one.name for one in protocols)
        raise InconsistentGroupProtocolError(
            f"None of the protocols {names} of type {protocol_type!r} is supported by all members "
            f"of group {group.group_id!r}, which has type {group.protocol_type!r}. Configure the "
            "same assignors in all members."
        )
