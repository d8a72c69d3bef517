"""One member of a consumer group: its profile, its present and its target assignment."""

from collections.abc import Mapping
from itertools import filterfalse
from typing import Final

from msgspec import Struct, field

from ottla.coordinator.classic.member import protocol_bytes
from ottla.coordinator.consumer.assignment import as_lists
from ottla.coordinator.consumer.current_assignment import CurrentAssignment
from ottla.coordinator.requests import (
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    ConsumerMemberDescription,
    MemberProtocol,
    TopicAccess,
)
from ottla.model.ids import TopicId

_PER_MEMBER_BYTES: Final = 2_048
"""The memory of a member without its profile: its deadlines, its places in all tables."""

_PER_NAME_BYTES: Final = 100
"""What a name in a set takes besides its letters."""

_NEVER: Final = -1
"""Of rebalance timeouts: no member sends it, but a record may have it."""


class ClassicProfile(Struct, frozen=True, kw_only=True):
    """What only a member of the classic protocol has (:mod:`ottla.coordinator.mixed`)."""

    session_timeout_ms: int
    protocols: tuple[MemberProtocol, ...]
    """The one preferred first, no name twice."""


class MemberProfile(Struct, frozen=True, kw_only=True):
    """What the heartbeats of a member have set."""

    group_instance_id: str | None = None
    rack_id: str | None = None
    client_id: str = ""
    client_host: str = ""
    topic_names: frozenset[str] = frozenset()
    topic_expression: str = ""
    """Empty: it subscribes by names alone."""
    rebalance_timeout_ms: int = _NEVER
    server_assignor: str | None = None
    classic: ClassicProfile | None = None

    def updated(self, request: ConsumerHeartbeat) -> MemberProfile:
        """Return the profile after a heartbeat; the same object if it changes nothing."""
        names = request.subscribed_topic_names
        expression = request.subscribed_topic_regex
        timeout_ms = request.rebalance_timeout_ms
        after = MemberProfile(
            group_instance_id=_updated(request.group_instance_id, self.group_instance_id),
            rack_id=_updated(request.rack_id, self.rack_id),
            client_id=request.client_id,
            client_host=request.client_host,
            topic_names=self.topic_names if names is None else frozenset(names),
            topic_expression=self.topic_expression if expression is None else expression,
            rebalance_timeout_ms=self.rebalance_timeout_ms if timeout_ms is None else timeout_ms,
            server_assignor=_updated(request.server_assignor, self.server_assignor),
        )
        return self if after == self else after

    @property
    def bytes_held(self) -> int:
        """What it takes in memory, roughly."""
        texts = (
            self.group_instance_id or "",
            self.rack_id or "",
            self.client_id,
            self.client_host,
            self.topic_expression,
        )
        names = sum(map(len, self.topic_names)) + _PER_NAME_BYTES * len(self.topic_names)
        protocols = 0 if self.classic is None else protocol_bytes(self.classic.protocols)
        return _PER_MEMBER_BYTES + sum(map(len, texts)) + names + protocols

    def subscribes_alike(self, other: MemberProfile) -> bool:
        """Return whether both subscribe to the same, in the same words."""
        return (
            self.topic_names == other.topic_names
            and self.topic_expression == other.topic_expression
        )


def _updated(new: str | None, old: str | None) -> str | None:
    return old if new is None else new


class TopicFilter:
    """Hides from a member's expression the topics that the member may not describe.

    The log does not store rights. Each heartbeat carries them, and only the response to a heartbeat
    assigns partitions, so a new coordinator knows them in time.
    """

    __slots__ = ("_hidden", "_matched", "access")

    def __init__(self, access: TopicAccess | None = None) -> None:
        """Hide nothing if ``access`` is ``None``."""
        self.access = access
        self._matched: frozenset[str] = frozenset()
        self._hidden: frozenset[str] = frozenset()

    def allows(self, topic: str) -> bool:
        """Return whether the member may describe a topic."""
        return self.access is None or self.access.may_describe(topic)

    def hidden(self, matched: frozenset[str]) -> frozenset[str]:
        """Return the topics of ``matched`` that the member may not describe."""
        if self.access is not None and matched is not self._matched:
            self._matched = matched
            self._hidden = frozenset(filterfalse(self.access.may_describe, matched))
        return self._hidden


class ConsumerMember(Struct):
    """A member."""

    member_id: str
    profile: MemberProfile
    current: CurrentAssignment = field(default_factory=CurrentAssignment)
    target: Mapping[TopicId, frozenset[int]] = field(default_factory=dict)
    """What it shall have, as of the assignment epoch of its group."""
    topic_filter: TopicFilter = field(default_factory=TopicFilter)
    quiet_answer: ConsumerHeartbeatResult | None = None
    """What it is answered while nothing has changed; made when it is first needed."""
    is_unconfirmed: bool = False
    """It may have missed the response with its assignment, and has not reported that it owns it."""
    loaded_at_ms: int | None = None
    """When this coordinator read it from the log; ``None`` once it has sent a heartbeat here."""

    def changes_nothing(self, request: ConsumerHeartbeat) -> bool:
        """Return whether a heartbeat only keeps the member alive, in the right epoch."""
        profile = self.profile
        return (
            request.member_epoch == self.current.member_epoch > 0
            and not self.is_unconfirmed
            and profile.classic is None
            and request.owned is None
            and request.subscribed_topic_names is None
            and request.subscribed_topic_regex is None
            and request.rebalance_timeout_ms is None
            and request.group_instance_id == profile.group_instance_id
            and (request.rack_id is None or request.rack_id == profile.rack_id)
            and request.server_assignor in {None, profile.server_assignor}
            and request.client_id == profile.client_id
            and request.client_host == profile.client_host
            and request.access == self.topic_filter.access
        )

    def describe(self) -> ConsumerMemberDescription:
        """Return the member as tools see it; it has what it is to give back, too."""
        assignment: dict[TopicId, list[int]] = as_lists(self.current.assigned)
        for topic_id, partitions in as_lists(self.current.pending_revocation).items():
            assignment[topic_id] = sorted([*assignment.get(topic_id, ()), *partitions])
        return ConsumerMemberDescription(
            member_id=self.member_id,
            group_instance_id=self.profile.group_instance_id,
            rack_id=self.profile.rack_id,
            member_epoch=self.current.member_epoch,
            client_id=self.profile.client_id,
            client_host=self.profile.client_host,
            subscribed_topic_names=sorted(self.profile.topic_names),
            subscribed_topic_regex=self.profile.topic_expression or None,
            assignment=assignment,
            target_assignment=as_lists(self.target),
            is_classic=self.profile.classic is not None,
        )
