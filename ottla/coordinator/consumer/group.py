"""A consumer group: the coordinator assigns the partitions, and members reconcile (KIP-848).

Three epochs show the group's progress. The *group epoch* rises when a new assignment is needed:
members join, leave or change their subscriptions, or their topics change. The *assignment epoch* is
the group epoch for which the members' *targets* were computed; it follows at once, or shortly after
if there was a recent assignment. Each member has a *member epoch*, which becomes the assignment
epoch once it has revoked the partitions that it must give up
(:mod:`~ottla.coordinator.consumer.current_assignment`). No member waits for the slowest, which is
the purpose of this protocol.

::

             a member joins             targets are made          all members are there
    Empty ------------------> Assigning ----------------> Reconciling ------------> Stable
      ^                          ^                                                    |
      |  the last one goes       +----------------------------------------------------+
                                            there is a reason to divide again

Members send only heartbeats. A heartbeat carries the member's changes and its owned partitions, and
the response has its epoch, and its assignment if that has changed. A member is removed if its
session expires, or if it does not revoke partitions within its rebalance timeout, because another
member is waiting for them, or if its process has ended
(:mod:`~ottla.coordinator.consumer.connections`). A static member (KIP-345) that leaves temporarily
keeps its partitions until its session expires; a successor with the same group instance id takes
over without a new assignment.

The group's state is in its records, so a new coordinator continues with the members' current
epochs, and no partition moves. Only the timeouts restart. A static member may have stopped while
it had no coordinator to tell, so one that stays silent at the new coordinator counts as having
left temporarily.

Some members may use the classic protocol; :mod:`ottla.coordinator.mixed` serves them.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.wire.group_records import RecordKey, RecordValue
from ottla.coordinator.consumer.assignment import NOTHING, Partitions, as_lists
from ottla.coordinator.consumer.current_assignment import CurrentAssignment
from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile
from ottla.coordinator.consumer.members import check_epoch
from ottla.coordinator.consumer.records import ReplayedGroup, group_tombstones
from ottla.coordinator.consumer.state import ConsumerGroupState
from ottla.coordinator.consumer.subscriptions import check_expression
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.interests import Interests
from ottla.coordinator.requests import (
    NO_GENERATION,
    CommitOffsets,
    ConnectionClosed,
    ConnectionOpened,
    ConsumerGroupDescription,
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    ConsumerJoin,
    GroupSummary,
    LeavingMember,
    OffsetToCommit,
)
from ottla.coordinator.subscription_members import is_subscriber
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    GroupMaxSizeReachedError,
    IllegalGenerationError,
    InconsistentGroupProtocolError,
    InvalidRequestError,
    OttlaError,
    StaleMemberEpochError,
    UnknownMemberIdError,
    UnknownTopicOrPartitionError,
    UnreleasedInstanceIdError,
    UnsupportedVersionError,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import CONSUMER_GROUP_MEMBERS_MAX, TOPIC_EXPRESSIONS_PER_GROUP_MAX

SILENT_HEARTBEATS: Final = 2
"""Heartbeat intervals after which a running member has reached a new coordinator: one to notice the
change, and one to spare."""


class ConsumerGroup:
    """One group, empty at first. What follows from a call is added to the effects it is given.

    A call that raises an :exc:`~ottla.model.errors.OttlaError` has changed nothing.
    """

    def __init__(
        self,
        group_id: str,
        settings: GroupSettings,
        *,
        new_member_id: Callable[[str], str],
        image: ClusterImage,
    ) -> None:
        """Make a new group; ``new_member_id`` gets a prefix."""
        self.group_id = group_id
        self.new_member_id = new_member_id
        self._state = ConsumerGroupState(group_id, settings, image)
        self._members = self._state.members
        self._awaits_classic = False
        self._replayed: ReplayedGroup | None = None
        """The group as replayed so far, or ``None`` unless the log is being read."""

    def __repr__(self) -> str:
        return (
            f"<ConsumerGroup {self.group_id!r} {self.state}, {len(self._members)} members, "
            f"epoch {self._state.group_epoch}, assignment {self._state.assignment_epoch}>"
        )

    @property
    def state(self) -> str:
        """Where the group stands, as Kafka spells it."""
        if not self._members:
            return "Empty"
        epoch = self._state.assignment_epoch
        if self._state.group_epoch > epoch:
            return "Assigning"
        if all(one.current.is_reconciled_to(epoch) for one in self._members):
            return "Stable"
        return "Reconciling"

    @property
    def shared(self) -> ConsumerGroupState:
        """The state, which members of both protocols share."""
        return self._state

    @property
    def has_classic_members(self) -> bool:
        """Some of its members use the classic protocol."""
        return self._members.classic_count > 0

    @property
    def is_empty(self) -> bool:
        """Whether the group has no members."""
        return not self._members

    @property
    def epoch(self) -> int:
        """Rises with every change of the members or their subscriptions."""
        return self._state.group_epoch

    @property
    def is_unknown(self) -> bool:
        """The log has no valid record of it."""
        if self._replayed is not None:
            return self._replayed.is_unknown
        return not self._state.group_epoch

    @property
    def revision(self) -> int:
        """Changes whenever the answer of :meth:`has_updates` may have changed for a member."""
        return self._state.revision

    @property
    def bytes_held(self) -> int:
        """What its members take in memory, roughly."""
        return self._members.bytes_held

    def bytes_of(self, member_id: str) -> int:
        """Return the memory of a member's profile; zero if it is none."""
        member = self._members.get(member_id)
        return 0 if member is None else member.profile.bytes_held

    # --- Requests of members--------------------------------------------------------------

    def heartbeat(
        self, request: ConsumerHeartbeat, now_ms: int, effects: Effects
    ) -> ConsumerHeartbeatResult:
        """Take a heartbeat that :func:`~.consumer_requests.check_heartbeat` lets pass.

        Raises:
            UnknownMemberIdError: the member is out, and must join again.
            FencedMemberEpochError: it is in another epoch, and must join again.
            FencedInstanceIdError: another member has its instance id.
            UnreleasedInstanceIdError: it joins, and a member that has its instance id is there.
            CoordinatorLoadInProgressError: it joins, and that member may still be there.
            GroupMaxSizeReachedError: it joins, and the group is full.
            InvalidRegularExpressionError: what it subscribes by is none.
            InvalidRequestError: the group has too many different expressions.
        """
        self._awaits_classic = self._awaits_classic and self._has_only_subscribers()
        if self._awaits_classic and is_subscriber(request.member_id):
            raise InconsistentGroupProtocolError(
                f"a classic consumer waits for group {self.group_id!r}; rejoin with that protocol"
            )
        member = self._members.get(request.member_id)
        if member is not None and self._is_quiet(member) and member.changes_nothing(request):
            self._state.begin_session(member, now_ms)
            if member.quiet_answer is None:
                member.quiet_answer = self._answer(member, with_assignment=False)
            return member.quiet_answer
        if request.member_epoch < ConsumerJoin.JOIN:
            return self._leave(request, now_ms, effects)
        return self._talk(request, now_ms, effects)

    def track_connection(self, request: ConnectionOpened | ConnectionClosed, now_ms: int) -> None:
        """Note the start or end of a member's call. Raises the errors of its request."""
        member_id, connections = request.member_id, self._state.connections
        if isinstance(request, ConnectionClosed):
            connections.closed(member_id, request.call_id, now_ms, by_broker=request.by_broker)
            return
        if self._members.known(member_id).profile.group_instance_id is not None:
            raise InvalidRequestError(
                f"member {member_id!r} is static, so it keeps its partitions when its process "
                "ends; do not call TrackConnection"
            )
        connections.opened(member_id, request.call_id, now_ms)

    def request_classic(self) -> bool:
        """Have the members switch to the classic protocol; return whether all of them can."""
        self._awaits_classic = self._has_only_subscribers()
        return self._awaits_classic

    def _has_only_subscribers(self) -> bool:
        return bool(self._members) and all(is_subscriber(one.member_id) for one in self._members)

    def leave(
        self, members: Sequence[LeavingMember], now_ms: int, effects: Effects
    ) -> list[OttlaError | None]:
        """Take members out, as an administrator asks; return an outcome for each."""
        outcomes: list[OttlaError | None] = []
        leaving: dict[str, ConsumerMember] = {}
        for one in members:
            try:
                member = self._leaving(one)
            except OttlaError as error:
                outcomes.append(error)
            else:
                leaving[member.member_id] = member
                outcomes.append(None)
        self._state.take_out(leaving.values(), now_ms, effects)
        return outcomes

    def remove_all(self, now_ms: int, effects: Effects) -> None:
        """Remove every member; each must rejoin."""
        self._state.take_out(list(self._members), now_ms, effects)

    def has_updates(self, member_id: str) -> bool:
        """Return whether an unchanged heartbeat would get another answer than the last.

        True for a member that is out, too: it gets an error.
        """
        member = self._members.get(member_id)
        if member is None or member.current.member_epoch <= ConsumerJoin.JOIN:
            return True
        if self._awaits_classic and is_subscriber(member_id):
            return True
        following = self._state.next_assignment(member, owned=None)
        return following.member_epoch != member.current.member_epoch or _are_others(
            member.current, following
        )

    # --- For other modules ----------------------------------------------------------------

    def check_commit(self, request: CommitOffsets) -> list[OttlaError | None]:
        """Return, for each offset, whether a member may commit it.

        It may in its epoch; in an older one, what it has had since then (KIP-1251): the word of
        its new epoch and its commit have crossed.

        Raises:
            UnknownMemberIdError: the committer is no member.
            StaleMemberEpochError: its epoch is ahead (``IllegalGenerationError`` if it is classic).
            UnsupportedVersionError: it could not understand an error about epochs.
        """
        epoch = request.generation_or_member_epoch
        if epoch <= NO_GENERATION and (not self._members or request.is_of_no_member):
            return [None] * len(request.offsets)
        member = self._members.known(request.member_id)
        if not request.understands_stale_epochs and member.profile.classic is None:
            raise UnsupportedVersionError(
                "a member of a consumer group must commit offsets with OffsetCommit 9 or later"
            )
        if epoch == member.current.member_epoch:
            existing = self._state.image.topic_names
            held = (*member.current.assigned, *member.current.pending_revocation)
            if all(topic_id in existing for topic_id in held):
                return [None] * len(request.offsets)
            return [self._check_recreated(member, one) for one in request.offsets]
        if epoch > member.current.member_epoch:
            raise _stale(member, epoch)
        return [self._check_late_commit(member, epoch, one) for one in request.offsets]

    def check_fetch(self, member_id: str | None, member_epoch: int) -> None:
        """Check that committed offsets may be read by a client that claims to be this member.

        Raises:
            UnknownMemberIdError: it is none.
            StaleMemberEpochError: it is in another epoch.
        """
        if member_id is None and member_epoch <= NO_GENERATION:
            return
        member = self._members.known(member_id or "")
        if member_epoch != member.current.member_epoch:
            raise _stale(member, member_epoch)

    def is_subscribed_to(self, topic: str) -> bool:
        """Return whether a member subscribes to a topic."""
        return self._state.subscriptions.is_subscribed_to(topic)

    @property
    def interests(self) -> Interests:
        """The topics whose changes concern the group."""
        return self._state.subscriptions.interests

    def means(self, topic: str) -> bool:
        """Return the same for a topic that the group may not have looked at yet."""
        return self._state.subscriptions.means(topic, self._members)

    def summary(self) -> GroupSummary:
        """Return the group as metrics have it."""
        topics = self._state.subscriptions.topics()
        return GroupSummary(self.group_id, self.state, len(self._members), topics)

    def describe(self) -> ConsumerGroupDescription:
        """Return the group as tools see it."""
        return ConsumerGroupDescription(
            group_id=self.group_id,
            state=self.state,
            group_epoch=self._state.group_epoch,
            assignment_epoch=self._state.assignment_epoch,
            assignor=self._state.assignor,
            members=[
                one.describe() for one in sorted(self._members, key=lambda one: one.member_id)
            ],
        )

    # --- Time and topics ------------------------------------------------------------------

    def image_changed(self, image: ClusterImage, now_ms: int) -> None:
        """Note a later image. It is looked at a moment later, once for many changes."""
        self._state.image_changed(image, now_ms)

    def catch_up(self, image: ClusterImage) -> None:
        """Take an image whose differences do not concern the group."""
        self._state.catch_up(image)

    def deadline_ms(self) -> int | None:
        """Return when :meth:`tick` has something to do."""
        state = self._state
        deadlines = (
            state.sessions.deadline_ms(),
            state.steps.deadline_ms(),
            state.connections.deadlines.deadline_ms(),
            state.division_due_ms,
            state.topics_due_ms,
        )
        return min((one for one in deadlines if one is not None), default=None)

    def tick(self, now_ms: int, effects: Effects) -> None:
        """Take out members that were silent, slow or disconnected, look at topics, and divide."""
        state = self._state
        late: dict[str, ConsumerMember] = {}
        for timers in (state.sessions, state.steps, state.connections.deadlines):
            while (member_id := timers.pop_due(now_ms)) is not None:
                late[member_id] = self._members.known(member_id)
        state.take_out(late.values(), now_ms, effects)
        if state.topics_due_ms is not None and state.topics_due_ms <= now_ms:
            state.look_at_topics(now_ms, effects)
        state.divide_if_due(now_ms, effects)

    # --- The log --------------------------------------------------------------------------

    def replay(self, key: RecordKey, value: RecordValue | None) -> None:
        """Take a record of the log, while it is read."""
        if self._replayed is None:
            self._replayed = ReplayedGroup()
        self._replayed.replay(key, value)

    def loaded(self, now_ms: int) -> None:
        """Restore the group from the log. All sessions start again."""
        assert self._replayed is not None, self
        self._state.load(self._replayed, now_ms)
        self._replayed = None

    def records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have, each with its value when it is taken."""
        return self._state.live_records()

    def tombstones(self) -> list[GroupRecord]:
        """Return the records that forget the group, which must be empty."""
        assert not self._members, self
        return group_tombstones(self.group_id)

    def dissolve(self, effects: Effects) -> None:
        """Let the log forget the group with its members, which a classic group has taken over."""
        for member in self._members:
            self._state.forget(member, effects)
        effects.records += self.tombstones()

    # --- Heartbeats -----------------------------------------------------------------------

    def _is_quiet(self, member: ConsumerMember) -> bool:
        epoch = self._state.assignment_epoch
        return self._state.group_epoch == epoch and member.current.is_reconciled_to(epoch)

    def _answer(self, member: ConsumerMember, *, with_assignment: bool) -> ConsumerHeartbeatResult:
        return ConsumerHeartbeatResult(
            member_id=member.member_id,
            member_epoch=member.current.member_epoch,
            heartbeat_interval_ms=self._state.settings.consumer_heartbeat_interval_ms,
            assignment=as_lists(member.current.assigned) if with_assignment else None,
        )

    def _talk(
        self, request: ConsumerHeartbeat, now_ms: int, effects: Effects
    ) -> ConsumerHeartbeatResult:
        owned = _owned(request)
        before = self._find(request, owned, now_ms)
        old_profile = MemberProfile()
        if before is not None and before.profile.classic is None:
            old_profile = before.profile
        profile = old_profile.updated(request)
        self._check_new_expression(old_profile, profile)
        # Nothing is raised from here on.
        earlier = CurrentAssignment() if before is None else before.current
        member = self._state.update(
            before,
            request.member_id or self.new_member_id(request.client_id),
            profile,
            owned=owned,
            access=request.access,
            now_ms=now_ms,
            effects=effects,
        )
        has_changed = _are_others(earlier, member.current)
        if member.is_unconfirmed or (has_changed and request.may_miss_responses):
            member.is_unconfirmed = not _owns_just(owned, member.current)
        is_due = has_changed or request.member_epoch != earlier.member_epoch or _is_full(request)
        return self._answer(member, with_assignment=is_due or member.is_unconfirmed)

    def _find(
        self, request: ConsumerHeartbeat, owned: Partitions | None, now_ms: int
    ) -> ConsumerMember | None:
        """Return the member that speaks, or whose place it takes; ``None`` if it is new."""
        joins = request.member_epoch == ConsumerJoin.JOIN
        instance_id = request.group_instance_id
        if not joins:
            member = self._members.identified(request.member_id, instance_id)
            if member.profile.classic is not None:
                raise UnknownMemberIdError(
                    f"member {member.member_id!r} of group {self.group_id!r} uses the classic "
                    "protocol; join with another member id"
                )
            if owned is None and request.may_miss_responses:
                owned = NOTHING  # Its epoch rose only when it owned nothing beyond its assignment.
            check_epoch(member, request.member_epoch, owned)
            return member
        holder = None if instance_id is None else self._members.static(instance_id)
        if holder is None:
            self.check_room(request.member_id)
            return self._members.get(request.member_id)
        has_left = holder.current.member_epoch == ConsumerJoin.LEAVE_FOR_A_WHILE
        # A static member of the classic protocol stops without leaving.
        if not has_left and holder.profile.classic is None:
            self._check_released(holder, request, now_ms)
        return holder

    def _check_released(
        self, holder: ConsumerMember, request: ConsumerHeartbeat, now_ms: int
    ) -> None:
        """Raise unless a joining member may take the place of one that is not known to be gone."""
        if holder.member_id == request.member_id:
            return
        taken = (
            f"group instance id {request.group_instance_id!r} of group {self.group_id!r} belongs "
            f"to member {holder.member_id!r}"
        )
        if holder.loaded_at_ms is None:
            raise UnreleasedInstanceIdError(
                f"{taken}, which has not left; {request.member_id!r} must wait until that "
                "member's session expires"
            )
        interval_ms = self._state.settings.consumer_heartbeat_interval_ms
        if now_ms < holder.loaded_at_ms + SILENT_HEARTBEATS * interval_ms:
            # Clients retry after this error; the other one is fatal.
            raise CoordinatorLoadInProgressError(
                f"{taken}, which has not reached the new coordinator yet; retry"
            )

    def check_room(self, member_id: str) -> None:
        """Raise :exc:`GroupMaxSizeReachedError` if the group is full, unless this is a member."""
        most = min(self._state.settings.consumer_group_size_max, CONSUMER_GROUP_MEMBERS_MAX)
        if len(self._members) >= most and self._members.get(member_id) is None:
            raise GroupMaxSizeReachedError(
                f"group {self.group_id!r} has {len(self._members)} members, and the limit is "
                f"{most}; raise group.consumer.max.size"
            )

    def _check_new_expression(self, before: MemberProfile, after: MemberProfile) -> None:
        expression = after.topic_expression
        if not expression or expression == before.topic_expression:
            return
        check_expression(expression)
        if not self._state.subscriptions.has_room_for(expression):
            raise InvalidRequestError(
                f"the members of group {self.group_id!r} have reached the limit of "
                f"{TOPIC_EXPRESSIONS_PER_GROUP_MAX} different regular expressions; subscribe with "
                "the same expression"
            )

    # --- Leaving --------------------------------------------------------------------------

    def _leave(
        self, request: ConsumerHeartbeat, now_ms: int, effects: Effects
    ) -> ConsumerHeartbeatResult:
        member = self._members.identified(request.member_id, request.group_instance_id)
        if request.member_epoch == ConsumerJoin.LEAVE_FOR_A_WHILE:
            self._state.pause(member, effects)
        else:
            self._state.take_out([member], now_ms, effects)
        return ConsumerHeartbeatResult(
            member_id=member.member_id,
            member_epoch=request.member_epoch,
            heartbeat_interval_ms=0,
            assignment=None,
        )

    def _leaving(self, one: LeavingMember) -> ConsumerMember:
        if one.group_instance_id is None:
            return self._members.known(one.member_id)
        return self._members.known_static(one.group_instance_id, one.member_id or None)

    # --- Offsets --------------------------------------------------------------------------

    def _check_recreated(self, member: ConsumerMember, offset: OffsetToCommit) -> OttlaError | None:
        """A member that still has a deleted topic may commit by name only what it was assigned."""
        name, partition = offset.topic_partition
        topic = self._state.image.topics.get(name)
        if (
            offset.topic_id is not None
            or topic is None
            or member.current.holds(topic.topic_id, partition) is not None
        ):
            return None
        return UnknownTopicOrPartitionError(
            f"{offset.topic_partition} is not assigned to this member, probably because its topic "
            "was deleted and created again; poll to get the new assignment"
        )

    def _check_late_commit(
        self, member: ConsumerMember, epoch: int, offset: OffsetToCommit
    ) -> OttlaError | None:
        topic_id = offset.topic_id
        if topic_id is None:
            topic = self._state.image.topics.get(offset.topic_partition.topic)
            topic_id = None if topic is None else topic.topic_id
        partition = offset.topic_partition.partition
        since = None if topic_id is None else member.current.holds(topic_id, partition)
        return None if since is not None and epoch >= since else _stale(member, epoch)


def _owned(request: ConsumerHeartbeat) -> Partitions | None:
    if request.owned is None:
        return None
    return {topic_id: frozenset(numbers) for topic_id, numbers in request.owned.items()}


def _is_full(request: ConsumerHeartbeat) -> bool:
    """Return whether a heartbeat is a full one, as after an answer that was lost."""
    return (
        request.rebalance_timeout_ms is not None
        and request.owned is not None
        and (
            request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
        )
    )


def _owns_just(owned: Partitions | None, current: CurrentAssignment) -> bool:
    """Return whether a heartbeat reports exactly the member's assignment."""
    if owned is None:
        return False
    assigned = {topic_id: epochs.keys() for topic_id, epochs in current.assigned.items()}
    return assigned == {topic_id: numbers for topic_id, numbers in owned.items() if numbers}


def _are_others(before: CurrentAssignment, after: CurrentAssignment) -> bool:
    """Return whether a member has other partitions than before, whenever it was given them."""
    if before.assigned is after.assigned:
        return False
    return before.assigned.keys() != after.assigned.keys() or any(
        after.assigned[topic_id].keys() != partitions.keys()
        for topic_id, partitions in before.assigned.items()
    )


def _stale(member: ConsumerMember, epoch: int) -> OttlaError:
    if member.profile.classic is not None:
        return IllegalGenerationError(
            f"member {member.member_id!r} sent generation {epoch}, but its current generation is "
            f"{member.current.member_epoch}; rejoin the group"
        )
    return StaleMemberEpochError(
        f"member {member.member_id!r} sent epoch {epoch}, but its current epoch is "
        f"{member.current.member_epoch}; the response to its next heartbeat has the current epoch"
    )
