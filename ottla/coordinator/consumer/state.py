"""The state of a consumer group, and the steps that change it.

Each step changes the state and adds the records of the change. The rules for changes
are in :mod:`~ottla.coordinator.consumer.group`.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.consumer import records
from ottla.coordinator.consumer.assignment import NOTHING, Partitions
from ottla.coordinator.consumer.connections import MemberConnections
from ottla.coordinator.consumer.current_assignment import (
    CurrentAssignment,
    MemberState,
    TargetAssignment,
    reconcile,
)
from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile, TopicFilter
from ottla.coordinator.consumer.members import ConsumerMembers
from ottla.coordinator.consumer.subscriptions import Subscriptions, TopicExpression
from ottla.coordinator.consumer.target_assignment import divide
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.interests import EVERY_TOPIC
from ottla.coordinator.requests import ConsumerJoin, TopicAccess
from ottla.coordinator.subscription_members import is_orphaned
from ottla.coordinator.timers import Timers
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace

CONSUMER_TOPIC_CHANGES_DELAY_MS: Final = 500
"""The delay before a consumer group reacts to a change of topics, so that creating a hundred topics
causes only one or two rebalances.
"""


class ConsumerGroupState:
    """The state of one group."""

    def __init__(self, group_id: str, settings: GroupSettings, image: ClusterImage) -> None:
        """Begin without members, as an unknown group."""
        self.group_id = group_id
        self.group_epoch = 0
        self.assignment_epoch = 0
        self.revision = 0
        """Changes with whatever may change an answer to a member."""
        self.members = ConsumerMembers(group_id)
        self.subscriptions = Subscriptions(image)
        self.sessions: Timers[str] = Timers()
        self.steps: Timers[str] = Timers()
        """Each member's deadline to revoke partitions or, if it is classic, to rejoin or sync."""
        self.connections = MemberConnections()
        self.division_due_ms: int | None = None
        self.topics_due_ms: int | None = None
        """When the image is to be looked at, which has changed."""
        self._of_all_groups = settings
        self.settings = settings.of_group(image.group_configs.get(group_id, {}))
        """What counts for this group."""
        self._image = image
        self._metadata_hash = 0
        self._divided_at_ms = 0
        """The time at which the target assignment was computed; 0 if that was long ago."""

    @property
    def assignor(self) -> str:
        """What most members want the partitions to be divided by."""
        return self.members.preferred_assignor(self.settings.consumer_assignors)

    @property
    def image(self) -> ClusterImage:
        """The latest, which the group may not have looked at yet."""
        return self._image

    # --- Members --------------------------------------------------------------------------

    def update(
        self,
        before: ConsumerMember | None,
        member_id: str,
        profile: MemberProfile,
        *,
        owned: Partitions | None,
        access: TopicAccess | None = None,
        now_ms: int,
        effects: Effects,
    ) -> ConsumerMember:
        """Take what a member reports, and move it one step towards its target.

        ``before`` is the member itself, or the one whose place it takes; ``None`` if it is new.
        """
        assignor, members = self.assignor, len(self.members)
        old_profile = MemberProfile() if before is None else before.profile
        if before is None:
            member = self._take_in(member_id, profile, effects)
        elif (
            before.member_id != member_id
            or before.current.member_epoch == ConsumerJoin.LEAVE_FOR_A_WHILE
        ):
            member = self._take_over(before, member_id, profile, effects)
        else:
            member = before
            self._change_profile(member, profile, effects)
        topics_changed = self._change_access(member, access)
        resubscribed = topics_changed or not old_profile.subscribes_alike(profile)
        if len(self.members) != members or resubscribed or self.assignor != assignor:
            self.raise_epoch(now_ms, effects)
        self.divide_if_due(now_ms, effects)
        current = self.next_assignment(member, owned=owned, subscription_changed=resubscribed)
        if current is not member.current:
            self._change_current(member, current, effects)
            self._follow_revocation(member, now_ms)
        self.begin_session(member, now_ms)
        return member

    def adopt(
        self, members: Iterable[ConsumerMember], epoch: int, now_ms: int, effects: Effects
    ) -> None:
        """Begin with the members of a classic group, whose generation is ``epoch``."""
        assert not self.group_epoch, self.group_id
        self.group_epoch = self.assignment_epoch = epoch
        for member in members:
            self._add(member, effects)
            self.begin_session(member, now_ms)
        self.raise_epoch(now_ms, effects)

    def _take_in(self, member_id: str, profile: MemberProfile, effects: Effects) -> ConsumerMember:
        """Take in a new member, which has nothing and is in no epoch yet."""
        member = ConsumerMember(member_id=member_id, profile=profile)
        self.members.add(member)
        self._subscribe(profile, effects)
        effects.records.append(records.profile_record(self.group_id, member_id, profile))
        return member

    def _take_over(
        self, before: ConsumerMember, member_id: str, profile: MemberProfile, effects: Effects
    ) -> ConsumerMember:
        """Put a static member that has come back into the place that it left."""
        self.forget(before, effects)
        if (other := self.members.get(member_id)) is not None:
            # It was another process until now, and owns nothing, or it would not join.
            self.forget(other, effects)
        member = ConsumerMember(
            member_id=member_id,
            profile=profile,
            current=replace(before.current, member_epoch=0, previous_member_epoch=0),
            target=before.target,
            topic_filter=before.topic_filter,
        )
        self._add(member, effects)
        return member

    def _add(self, member: ConsumerMember, effects: Effects) -> None:
        self.members.add(member)
        self._subscribe(member.profile, effects)
        effects.records += (
            records.profile_record(self.group_id, member.member_id, member.profile),
            records.target_record(self.group_id, member.member_id, member.target),
            records.current_record(self.group_id, member.member_id, member.current),
        )

    def _change_profile(
        self, member: ConsumerMember, profile: MemberProfile, effects: Effects
    ) -> None:
        """Store a member's profile."""
        if profile == member.profile:
            return
        if not profile.subscribes_alike(member.profile):
            # The new one first: an expression that stays is not forgotten in between.
            self._subscribe(profile, effects)
            self._unsubscribe(member.profile, effects)
        if profile.group_instance_id is not None:
            self.connections.forget(member.member_id)
        self.members.change_profile(member, profile)
        effects.records.append(records.profile_record(self.group_id, member.member_id, profile))

    def _change_access(self, member: ConsumerMember, access: TopicAccess | None) -> bool:
        """Store a member's rights; return whether they change the topics that it subscribes to."""
        if access == member.topic_filter.access:
            return False
        before = self.subscriptions.topic_ids(member)
        member.topic_filter = TopicFilter(access)
        return self.subscriptions.topic_ids(member) != before

    def pause(self, member: ConsumerMember, effects: Effects) -> None:
        """Keep the place of a static member that stops for a while."""
        current = CurrentAssignment(
            member_epoch=ConsumerJoin.LEAVE_FOR_A_WHILE,
            previous_member_epoch=member.current.member_epoch,
            # What it was to give back it has given back by stopping.
            assigned=member.current.assigned,
        )
        self.steps.cancel(member.member_id)
        self._change_current(member, current, effects)

    def take_out(self, leaving: Iterable[ConsumerMember], now_ms: int, effects: Effects) -> None:
        """Take members out, all at once."""
        left = False
        for member in leaving:
            self.forget(member, effects)
            left = True
        if not left:
            return
        self.raise_epoch(now_ms, effects)
        if not self.members:
            # The next member that joins does not wait.
            self.assignment_epoch, self._divided_at_ms = self.group_epoch, 0
            self.division_due_ms = self.topics_due_ms = None
            effects.records.append(self._target_epoch_record())

    def forget(self, member: ConsumerMember, effects: Effects) -> None:
        """Take a member out without dividing what it had."""
        self.sessions.cancel(member.member_id)
        self.steps.cancel(member.member_id)
        self.connections.forget(member.member_id)
        self.members.remove(member)
        effects.records += records.member_tombstones(self.group_id, member.member_id)
        self._unsubscribe(member.profile, effects)
        self.revision += 1

    def begin_session(self, member: ConsumerMember, now_ms: int) -> None:
        """Let a member be out if it is silent from now on."""
        classic, timeout_ms = member.profile.classic, self.settings.consumer_session_timeout_ms
        if classic is not None:
            timeout_ms = classic.session_timeout_ms
        self.sessions.set(member.member_id, now_ms + timeout_ms)
        self.connections.heard(member.member_id, now_ms)
        member.loaded_at_ms = None

    def await_step(self, member: ConsumerMember, now_ms: int) -> None:
        """Let a member be out unless it takes its next step within its rebalance timeout."""
        self.steps.set(member.member_id, now_ms + max(member.profile.rebalance_timeout_ms, 0))

    # --- Epochs and targets ---------------------------------------------------------------

    def raise_epoch(self, now_ms: int, effects: Effects) -> None:
        """Begin a new group epoch, and plan to divide for it."""
        self._move_to_latest_image(now_ms, effects)
        self.group_epoch += 1
        self._metadata_hash = self.subscriptions.metadata_hash()
        effects.records.append(self._epoch_record())
        self._plan_division(now_ms)

    def divide_if_due(self, now_ms: int, effects: Effects) -> None:
        """Make the targets of all members for the group epoch, if it is time to."""
        if self.division_due_ms is None or self.division_due_ms > now_ms:
            return
        targets = divide(self.members, self.subscriptions, self.assignor)
        for member in self.members:
            target = targets[member.member_id]
            if target != member.target:
                member.target = target
                effects.records.append(
                    records.target_record(self.group_id, member.member_id, target)
                )
        self.assignment_epoch, self._divided_at_ms = self.group_epoch, now_ms
        self.division_due_ms = None
        effects.records.append(self._target_epoch_record())
        self.revision += 1

    def next_assignment(
        self,
        member: ConsumerMember,
        *,
        owned: Partitions | None,
        subscription_changed: bool = False,
    ) -> CurrentAssignment:
        """Return what a member would have next: the very same object if nothing changes."""
        if member.current.is_reconciled_to(self.assignment_epoch) and not subscription_changed:
            return member.current
        goal = TargetAssignment(
            epoch=self.assignment_epoch,
            target=member.target,
            subscribed=self.subscriptions.topic_ids(member),
            is_free=self.members.is_free,
        )
        return reconcile(
            member.current, goal, owned=owned, subscription_changed=subscription_changed
        )

    def _plan_division(self, now_ms: int) -> None:
        if self.group_epoch == self.assignment_epoch:
            self.division_due_ms = None
            return
        interval_ms = self.settings.consumer_assignment_interval_ms
        at_ms = self._divided_at_ms + interval_ms if self._divided_at_ms else now_ms
        # A wrong clock of another broker must not put it off for long.
        self.division_due_ms = min(at_ms, now_ms + interval_ms)

    def _change_current(
        self, member: ConsumerMember, current: CurrentAssignment, effects: Effects
    ) -> None:
        self.members.change_current(member, current)
        effects.records.append(records.current_record(self.group_id, member.member_id, current))
        self.revision += 1

    def _follow_revocation(self, member: ConsumerMember, now_ms: int) -> None:
        if member.current.state is MemberState.UNREVOKED_PARTITIONS:
            self.await_step(member, now_ms)
        else:
            self.steps.cancel(member.member_id)

    # --- Topics ---------------------------------------------------------------------------

    def image_changed(self, image: ClusterImage, now_ms: int) -> None:
        """Note a later image. Its topics are looked at a moment later, once for many changes."""
        changed = image.topics is not self._image.topics
        if image.group_configs is not self._image.group_configs:
            own = image.group_configs.get(self.group_id, {})
            self.settings = self._of_all_groups.of_group(own)
        before, self._image = self._image, image
        if image.brokers is not before.brokers:
            self._expire_orphans(now_ms)
        if not self.members:
            # Otherwise each abandoned group would keep an old image until it expires.
            self.subscriptions.move_to(image)
        elif changed and self.topics_due_ms is None:
            self.topics_due_ms = now_ms + CONSUMER_TOPIC_CHANGES_DELAY_MS

    def catch_up(self, image: ClusterImage) -> None:
        """Take an image whose differences do not concern the group."""
        if image is not self._image:
            self._image = image
            if self.topics_due_ms is None and EVERY_TOPIC not in self.subscriptions.interests:
                self.subscriptions.move_to(image)

    def _expire_orphans(self, now_ms: int) -> None:
        for member in self.members:
            if is_orphaned(member.member_id, self._image):
                self.sessions.set(member.member_id, now_ms)

    def look_at_topics(self, now_ms: int, effects: Effects) -> None:
        """Begin a new epoch if the topics that the group subscribes to are not as they were."""
        self._move_to_latest_image(now_ms, effects)
        if self.subscriptions.metadata_hash() != self._metadata_hash:
            self.raise_epoch(now_ms, effects)

    def _move_to_latest_image(self, now_ms: int, effects: Effects) -> None:
        self.topics_due_ms = None
        if self._image.topics is self.subscriptions.image.topics:
            return
        for expression in self.subscriptions.move_to(self._image):
            effects.records.append(self._expression_record(expression, now_ms))

    def _subscribe(self, profile: MemberProfile, effects: Effects) -> None:
        expression = self.subscriptions.add(profile)
        if expression is not None:
            effects.records.append(self._expression_record(expression, 0))

    def _unsubscribe(self, profile: MemberProfile, effects: Effects) -> None:
        expression = self.subscriptions.remove(profile)
        if expression is not None:
            effects.records.append(records.expression_tombstone(self.group_id, expression))

    # --- The log --------------------------------------------------------------------------

    def load(self, replayed: records.ReplayedGroup, now_ms: int) -> None:
        """Restore the state from the log. All deadlines start again."""
        self.group_epoch, self._metadata_hash = replayed.epoch or (0, 0)
        self.assignment_epoch, self._divided_at_ms = replayed.target_epoch or (0, 0)
        for member_id, profile in replayed.profiles.items():
            member = ConsumerMember(
                member_id=member_id,
                profile=profile,
                current=replayed.currents.get(member_id, CurrentAssignment()),
                target=replayed.targets.get(member_id, NOTHING),
            )
            self.members.add(member)
            self.subscriptions.add(profile)
            self.begin_session(member, now_ms)
            member.loaded_at_ms = now_ms
            self._follow_revocation(member, now_ms)
        self._expire_orphans(now_ms)
        if self.members:
            # Topics may have changed before the last coordinator had looked at them.
            self.topics_due_ms = now_ms
            self._plan_division(now_ms)
        self.revision += 1

    def live_records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have, each with its value when it is taken."""
        if not self.group_epoch:
            return
        yield self._epoch_record()
        yield self._target_epoch_record()
        for expression in self.subscriptions.expressions():
            if self.subscriptions.has(expression):
                yield self._expression_record(expression, 0)
        for member in self.members:
            member_id = member.member_id
            # Members may go between any two of these.
            if self.members.get(member_id) is member:
                yield records.profile_record(self.group_id, member_id, member.profile)
            if self.members.get(member_id) is member:
                yield records.target_record(self.group_id, member_id, member.target)
            if self.members.get(member_id) is member:
                yield records.current_record(self.group_id, member_id, member.current)

    def _epoch_record(self) -> GroupRecord:
        return records.epoch_record(
            self.group_id, epoch=self.group_epoch, metadata_hash=self._metadata_hash
        )

    def _target_epoch_record(self) -> GroupRecord:
        return records.target_epoch_record(
            self.group_id, epoch=self.assignment_epoch, divided_at_ms=self._divided_at_ms
        )

    def _expression_record(self, expression: TopicExpression, now_ms: int) -> GroupRecord:
        return records.expression_record(
            self.group_id,
            expression.expression,
            expression.topics,
            version=self.subscriptions.image.metadata_offset,
            resolved_at_ms=now_ms,
        )
