"""A share group: its members, and its stored state in each partition.

Every member is assigned all partitions of the topics that it subscribes to. The leaders lock single
records, so any idle member can take any record, and no partition waits for a busy member. Members
therefore never affect each other: nothing is revoked, and a member that joins gets its assignment
in the first response.

A member's epoch changes with its assignment. A heartbeat with the previous epoch means that a
response was lost, and gets the assignment again.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from ottla.common.config.brokers.share_settings import ShareSettings
from ottla.common.wire.group_records import write_record_key, write_record_value
from ottla.common.wire.share_records import (
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataKey,
    ShareGroupMetadataValue,
)
from ottla.coordinator.effects import Effects, GroupRecord
from ottla.coordinator.interests import NO_INTERESTS, Interests
from ottla.coordinator.requests import ConsumerHeartbeatResult, ConsumerJoin
from ottla.coordinator.share.partition_state import PartitionState
from ottla.coordinator.share.requests import (
    ShareGroupDescription,
    ShareHeartbeat,
    ShareMemberDescription,
)
from ottla.coordinator.timers import Timers
from ottla.model.errors import (
    FencedMemberEpochError,
    GroupMaxSizeReachedError,
    UnknownMemberIdError,
)
from ottla.model.ids import TopicId
from ottla.model.image import ClusterImage
from ottla.model.share_state import SharePartitionId

_MEMBER_BYTES: Final = 500
_TOPIC_BYTES: Final = 100
_PARTITION_BYTES: Final = 500
"""Memory besides texts. Ranges have a limit of their own, so that a full shard can still drain."""

_EPOCH_MAX: Final = 2**31 - 1


class ShareMember(Struct, kw_only=True):
    """A member of a share group."""

    profile: ShareGroupMemberMetadataValue
    epoch: int = 0
    previous_epoch: int = 0
    assigned: Mapping[TopicId, int] | None = None
    """The partition counts in its last response; ``None``: this coordinator has sent none."""


class ShareGroup:
    """A share group, with its members and its stored state in each partition."""

    def __init__(self, group_id: str, settings: ShareSettings, image: ClusterImage) -> None:
        """Begin empty, and not stored; ``settings`` are the broker's."""
        self.group_id: Final = group_id
        self.partitions: Final[dict[SharePartitionId, PartitionState]] = {}
        self._broker_settings = settings
        self._image = image
        self._own_configs = image.group_configs.get(group_id, {})
        self._settings = settings.of_group(self._own_configs)
        self._epoch = 0
        self._members: dict[str, ShareMember] = {}
        self._member_bytes = 0
        self._sessions: Timers[str] = Timers()
        self._interests: Interests | None = None

    def __repr__(self) -> str:
        return f"<ShareGroup {self.group_id!r}, {len(self._members)} members>"

    @property
    def is_empty(self) -> bool:
        """Whether it has no members."""
        return not self._members

    @property
    def is_unknown(self) -> bool:
        """Whether it is not in the log."""
        return self._epoch == 0

    @property
    def is_disposable(self) -> bool:
        """Whether it has no members, progress or settings, so that removing it loses nothing."""
        return (
            self.is_empty
            and not self._own_configs
            and not any(each.has_started for each in self.partitions.values())
        )

    @property
    def state(self) -> str:
        """The group's state, as Kafka spells it."""
        return "Stable" if self._members else "Empty"

    @property
    def member_count(self) -> int:
        """The number of members."""
        return len(self._members)

    @property
    def bytes_held(self) -> int:
        """The approximate memory of members and partitions."""
        return self._member_bytes + len(self.partitions) * self.bytes_per_partition

    @property
    def bytes_per_partition(self) -> int:
        """The approximate memory that state in one more partition takes."""
        return _PARTITION_BYTES + len(self.group_id)

    @property
    def interests(self) -> Interests:
        """The topics that its members subscribe to, and those in which it has state."""
        if self._interests is None:
            names = (member.profile.subscribed_topic_names for member in self._members.values())
            self._interests = NO_INTERESTS.union(*names, (one.topic_id for one in self.partitions))
        return self._interests

    def is_subscribed_to(self, topic: str) -> bool:
        """Return whether a member subscribes to a topic."""
        return any(topic in one.profile.subscribed_topic_names for one in self._members.values())

    def subscribers(self, topic: str) -> list[str]:
        """Return the ids of the members that subscribe to a topic."""
        members = self._members.items()
        return [name for name, one in members if topic in one.profile.subscribed_topic_names]

    def describe(self) -> ShareGroupDescription:
        """Return the group with its members."""
        return ShareGroupDescription(
            group_id=self.group_id,
            state=self.state,
            group_epoch=self._epoch,
            members=[
                ShareMemberDescription(
                    member_id=member_id,
                    rack_id=member.profile.rack_id,
                    member_epoch=member.epoch,
                    client_id=member.profile.client_id,
                    client_host=member.profile.client_host,
                    subscribed_topic_names=member.profile.subscribed_topic_names,
                    assignment=_assignment(self._partition_counts(member)),
                )
                for member_id, member in self._members.items()
            ],
        )

    # --- Members ---

    def heartbeat(
        self,
        request: ShareHeartbeat,
        now_ms: int,
        effects: Effects,
        *,
        check_room: Callable[[int], None],
    ) -> ConsumerHeartbeatResult:
        """Serve a heartbeat, or raise and change nothing. ``check_room`` gets additional bytes."""
        member_id = request.member_id
        known = self._checked_member(request)
        if request.member_epoch == ConsumerJoin.LEAVE:
            self._remove(member_id, effects)
            return ConsumerHeartbeatResult(
                member_id=member_id,
                member_epoch=ConsumerJoin.LEAVE,
                heartbeat_interval_ms=0,
                assignment=None,
            )
        profile = _updated(None if known is None else known.profile, request)
        member = known or ShareMember(profile=profile)
        if known is None or profile != known.profile:
            before = 0 if known is None else _bytes_of(member_id, known.profile)
            more = _bytes_of(member_id, profile) - before
            check_room(more)
            self._member_bytes += more
            member.profile = profile
            if known is not None or not self.interests.issuperset(profile.subscribed_topic_names):
                self._interests = None
            self._members[member_id] = member
            effects.records.append(self._profile_record(member_id, member))
        counts = self._partition_counts(member)
        if counts != member.assigned or request.member_epoch == ConsumerJoin.JOIN:
            self.raise_epoch(effects)
            member.previous_epoch, member.epoch = request.member_epoch, self._epoch
            member.assigned = counts
            effects.records.append(self._epoch_record(member_id, member))
        self._sessions.set(member_id, now_ms + self._settings.session_timeout_ms)
        # After an error, clients send all fields again and expect the same of the response.
        is_due = request.member_epoch != member.epoch or request.subscribed_topic_names is not None
        return ConsumerHeartbeatResult(
            member_id=member_id,
            member_epoch=member.epoch,
            heartbeat_interval_ms=self._settings.heartbeat_interval_ms,
            assignment=_assignment(counts) if is_due else None,
        )

    def has_updates(self, member_id: str) -> bool:
        """Return whether the member's next heartbeat would return something new."""
        member = self._members.get(member_id)
        return member is None or member.assigned != self._partition_counts(member)

    def image_changed(self, image: ClusterImage) -> None:
        """Use the topics and group settings of ``image`` from now on."""
        self._own_configs = image.group_configs.get(self.group_id, {})
        self._settings = self._broker_settings.of_group(self._own_configs)
        self._image = image

    def catch_up(self, image: ClusterImage) -> None:
        """Take an image whose differences do not concern the group."""
        self._image = image

    def deadline_ms(self) -> int | None:
        """Return when the next session may expire."""
        return self._sessions.deadline_ms()

    def tick(self, now_ms: int, effects: Effects) -> None:
        """Remove the members whose sessions have expired."""
        while (member_id := self._sessions.pop_due(now_ms)) is not None:
            self._remove(member_id, effects)

    def raise_epoch(self, effects: Effects) -> None:
        """Begin the next group epoch. The first one stores the group."""
        self._epoch = self._epoch % _EPOCH_MAX + 1
        effects.records.append(self._group_record())

    def _checked_member(self, request: ShareHeartbeat) -> ShareMember | None:
        member = self._members.get(request.member_id)
        if request.member_epoch == ConsumerJoin.JOIN:
            if member is None and len(self._members) >= self._settings.group_size_max:
                raise GroupMaxSizeReachedError(
                    f"share group {self.group_id!r} has reached its limit of "
                    f"{self._settings.group_size_max} members; stop some, or raise "
                    "group.share.max.size"
                )
        elif member is None:
            raise UnknownMemberIdError(
                f"share group {self.group_id!r} has no member {request.member_id!r}; rejoin with "
                "epoch 0"
            )
        elif request.member_epoch not in {ConsumerJoin.LEAVE, member.epoch, member.previous_epoch}:
            raise FencedMemberEpochError(
                f"member {request.member_id!r} of share group {self.group_id!r} has epoch "
                f"{member.epoch}, not {request.member_epoch}; rejoin with epoch 0"
            )
        return member

    def _remove(self, member_id: str, effects: Effects) -> None:
        member = self._members.pop(member_id)
        self._interests = None
        self._member_bytes -= _bytes_of(member_id, member.profile)
        self._sessions.cancel(member_id)
        effects.records += member_tombstones(self.group_id, member_id)
        self.raise_epoch(effects)

    def _partition_counts(self, member: ShareMember) -> dict[TopicId, int]:
        topics = map(self._image.topics.get, member.profile.subscribed_topic_names)
        return {topic.topic_id: len(topic.partitions) for topic in topics if topic is not None}

    # --- Partitions ---

    def put(self, partition: SharePartitionId, state: PartitionState) -> None:
        """Keep the state of a partition."""
        if self._interests is not None and partition.topic_id not in self._interests:
            self._interests = None
        self.partitions[partition] = state

    def discard(self, partitions: Iterable[SharePartitionId], effects: Effects) -> None:
        """Delete the state of partitions."""
        for partition in list(partitions):
            effects.records += self.partitions.pop(partition).tombstones()
            self._interests = None

    # --- The log ---

    def restore(self, epoch: int, members: Mapping[str, ShareMember], now_ms: int) -> None:
        """Take over the stored members, whose sessions start again."""
        self._epoch = epoch
        self._members = dict(members)
        self._interests = None
        for member_id, member in members.items():
            self._member_bytes += _bytes_of(member_id, member.profile)
            self._sessions.set(member_id, now_ms + self._settings.session_timeout_ms)

    def records(self) -> Iterator[GroupRecord]:
        """Yield the records that the log must have; requests may come in between."""
        yield self._group_record()
        for member_id in list(self._members):
            for record_of in (self._profile_record, self._epoch_record):
                if (member := self._members.get(member_id)) is not None:
                    yield record_of(member_id, member)
        for partition in list(self.partitions):
            if (state := self.partitions.get(partition)) is not None:
                yield state.snapshot()

    def delete(self, effects: Effects) -> None:
        """Delete the empty group and its state from the log."""
        effects.records.append(GroupRecord(self._group_key(), None))
        self.discard(self.partitions, effects)

    def _group_key(self) -> bytes:
        return write_record_key(ShareGroupMetadataKey(group_id=self.group_id))

    def _group_record(self) -> GroupRecord:
        value = ShareGroupMetadataValue(epoch=self._epoch)
        return GroupRecord(self._group_key(), write_record_value(value))

    def _profile_record(self, member_id: str, member: ShareMember) -> GroupRecord:
        key = ShareGroupMemberMetadataKey(group_id=self.group_id, member_id=member_id)
        return GroupRecord(write_record_key(key), write_record_value(member.profile))

    def _epoch_record(self, member_id: str, member: ShareMember) -> GroupRecord:
        key = ShareGroupCurrentMemberAssignmentKey(group_id=self.group_id, member_id=member_id)
        value = ShareGroupCurrentMemberAssignmentValue(
            member_epoch=member.epoch, previous_member_epoch=member.previous_epoch
        )
        return GroupRecord(write_record_key(key), write_record_value(value))


def member_tombstones(group_id: str, member_id: str) -> list[GroupRecord]:
    """Return the records that delete a member."""
    return [
        GroupRecord(write_record_key(kind(group_id=group_id, member_id=member_id)), None)
        for kind in (ShareGroupMemberMetadataKey, ShareGroupCurrentMemberAssignmentKey)
    ]


def _updated(
    profile: ShareGroupMemberMetadataValue | None, request: ShareHeartbeat
) -> ShareGroupMemberMetadataValue:
    before = profile or ShareGroupMemberMetadataValue()
    names = request.subscribed_topic_names
    return ShareGroupMemberMetadataValue(
        rack_id=request.rack_id or before.rack_id,
        client_id=request.client_id or before.client_id,
        client_host=request.client_host,
        subscribed_topic_names=(
            before.subscribed_topic_names if names is None else sorted(set(names))
        ),
    )


def _bytes_of(member_id: str, profile: ShareGroupMemberMetadataValue) -> int:
    names = profile.subscribed_topic_names
    texts = (member_id, profile.rack_id or "", profile.client_id, *names)
    return _MEMBER_BYTES + _TOPIC_BYTES * len(names) + sum(map(len, texts))


def _assignment(counts: Mapping[TopicId, int]) -> dict[TopicId, Sequence[int]]:
    return {topic_id: range(count) for topic_id, count in counts.items()}
