"""The members of a consumer group, and the owner of each partition.

A member *owns* a partition from its assignment until the member releases it, so that includes
partitions that it has yet to revoke. No partition has two owners.
"""

from collections import Counter, deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from ottla.coordinator.consumer.assignment import Partitions
from ottla.coordinator.consumer.current_assignment import CurrentAssignment
from ottla.coordinator.consumer.member import ConsumerMember, MemberProfile
from ottla.coordinator.requests import MemberProtocol
from ottla.model.errors import (
    FencedInstanceIdError,
    FencedMemberEpochError,
    OttlaError,
    UnknownMemberIdError,
)
from ottla.model.ids import TopicId

_PER_PARTITION_BYTES: Final = 250
"""What a partition takes that a member has: an entry each in its assignment, in its target and in
the table of owners."""

EXPECTED_MEMBERS_MAX: Final = 1_000
"""Classic members that were given an id and have not joined with it (KIP-394). Beyond that, the
oldest is forgotten, and has to ask for another id."""


class ConsumerMembers:
    """All members of one group."""

    def __init__(self, group_id: str) -> None:
        """Begin with none."""
        self._group_id = group_id
        self._members: dict[str, ConsumerMember] = {}
        self._static: dict[str, str] = {}
        """Member ids by group instance ids."""
        self._owners: dict[TopicId, dict[int, str]] = {}
        self._assignors: Counter[str] = Counter()
        """How many members ask for each."""
        self._protocols: Counter[str] = Counter()
        """How many classic members support each."""
        self._expected: deque[int] = deque(maxlen=EXPECTED_MEMBERS_MAX)
        """Hashes of member ids, whose length a client can choose."""
        self.classic_count = 0
        """How many members use the classic protocol."""
        self.bytes_held = 0
        """What the members take in memory, roughly."""

    def __len__(self) -> int:
        return len(self._members)

    def __iter__(self) -> Iterator[ConsumerMember]:
        return iter(list(self._members.values()))

    def get(self, member_id: str) -> ConsumerMember | None:
        """Return a member by its id."""
        return self._members.get(member_id)

    def static(self, group_instance_id: str) -> ConsumerMember | None:
        """Return the member that has a group instance id."""
        member_id = self._static.get(group_instance_id)
        return None if member_id is None else self._members[member_id]

    def known(self, member_id: str) -> ConsumerMember:
        """Return a member by its id. Raises :exc:`UnknownMemberIdError`."""
        member = self._members.get(member_id)
        if member is None:
            raise UnknownMemberIdError(
                f"group {self._group_id!r} has no member {member_id!r}; rejoin the group"
            )
        return member

    def known_static(self, group_instance_id: str, member_id: str | None) -> ConsumerMember:
        """Return the member of an instance id, if it has that member id; ``None``: any.

        Raises:
            UnknownMemberIdError: no member has the instance id.
            FencedInstanceIdError: another member has it.
        """
        member = self.static(group_instance_id)
        if member is None:
            raise UnknownMemberIdError(
                f"group {self._group_id!r} has no member with the group instance id "
                f"{group_instance_id!r}; rejoin the group"
            )
        if member_id not in {None, member.member_id}:
            raise FencedInstanceIdError(
                f"group instance id {group_instance_id!r} of group {self._group_id!r} belongs to "
                f"member {member.member_id!r}, not to {member_id!r}; run only one process with "
                "this id"
            )
        return member

    def identified(self, member_id: str, group_instance_id: str | None) -> ConsumerMember:
        """Return the member that a request names. Raises as :meth:`known_static`."""
        if group_instance_id is None:
            return self.known(member_id)
        return self.known_static(group_instance_id, member_id)

    def expect(self, member_id: str) -> None:
        """Expect a classic member to join with an id that it was given."""
        self._expected.append(hash(member_id))

    def was_expected(self, member_id: str) -> bool:
        """Return whether a member was expected; it is no longer."""
        if hash(member_id) not in self._expected:
            return False
        self._expected.remove(hash(member_id))
        return True

    def know_one_of(self, protocols: Iterable[MemberProtocol]) -> bool:
        """Return whether all classic members support one of these protocols."""
        return any(self._protocols[one.name] == self.classic_count for one in protocols)

    def common_protocol(self) -> str | None:
        """Return a protocol that all classic members support."""
        counts = self._protocols.items()
        return next((name for name, count in counts if count == self.classic_count), None)

    def preferred_assignor(self, choice: Sequence[str]) -> str:
        """Return the assignor that most members ask for; the first one there is if none does."""
        return max(choice, key=lambda name: (self._assignors[name], -choice.index(name)))

    def is_free(self, topic_id: TopicId, partition: int) -> bool:
        """Return whether no member owns a partition."""
        return partition not in self._owners.get(topic_id, ())

    def add(self, member: ConsumerMember) -> None:
        """Take a member in, with what it owns."""
        assert member.member_id not in self._members, member
        self._members[member.member_id] = member
        self._count_profile(member)
        self._own(member)

    def remove(self, member: ConsumerMember) -> None:
        """Take a member out; what it owned is free."""
        del self._members[member.member_id]
        self._discount_profile(member)
        self._disown(member)

    def change_profile(self, member: ConsumerMember, profile: MemberProfile) -> None:
        """Store a member's profile."""
        self._discount_profile(member)
        member.profile = profile
        member.quiet_answer = None
        self._count_profile(member)

    def change_current(self, member: ConsumerMember, current: CurrentAssignment) -> None:
        """Let a member have something else."""
        self._disown(member)
        member.current = current
        member.quiet_answer = None
        self._own(member)

    def _count_profile(self, member: ConsumerMember) -> None:
        self.bytes_held += member.profile.bytes_held
        if member.profile.group_instance_id is not None:
            self._static[member.profile.group_instance_id] = member.member_id
        if member.profile.server_assignor is not None:
            self._assignors[member.profile.server_assignor] += 1
        if member.profile.classic is not None:
            self.classic_count += 1
            self._protocols += Counter(one.name for one in member.profile.classic.protocols)

    def _discount_profile(self, member: ConsumerMember) -> None:
        self.bytes_held -= member.profile.bytes_held
        instance_id = member.profile.group_instance_id
        if instance_id is not None and self._static.get(instance_id) == member.member_id:
            del self._static[instance_id]
        if member.profile.server_assignor is not None:
            self._assignors[member.profile.server_assignor] -= 1
        if member.profile.classic is not None:
            self.classic_count -= 1
            self._protocols -= Counter(one.name for one in member.profile.classic.protocols)

    def _own(self, member: ConsumerMember) -> None:
        for assigned in (member.current.assigned, member.current.pending_revocation):
            for topic_id, partitions in assigned.items():
                owners = self._owners.setdefault(topic_id, {})
                owners.update(dict.fromkeys(partitions, member.member_id))
                self.bytes_held += _PER_PARTITION_BYTES * len(partitions)

    def _disown(self, member: ConsumerMember) -> None:
        for assigned in (member.current.assigned, member.current.pending_revocation):
            for topic_id, partitions in assigned.items():
                self.bytes_held -= _PER_PARTITION_BYTES * len(partitions)
                owners = self._owners.get(topic_id, {})
                for partition in partitions:
                    if owners.get(partition) == member.member_id:
                        del owners[partition]
                if not owners:
                    self._owners.pop(topic_id, None)


def check_epoch(member: ConsumerMember, epoch: int, owned: Partitions | None) -> None:
    """Raise :exc:`FencedMemberEpochError` unless a member may speak in an epoch.

    The one before is accepted, too, from a member that owns nothing which it has not now: it may
    never have got its new epoch.
    """
    current = member.current
    if epoch == current.member_epoch:
        return
    if epoch > current.member_epoch:
        raise _fenced(member, epoch, "is ahead of")
    if epoch != current.previous_member_epoch or not _is_within(owned, current):
        raise _fenced(member, epoch, "is behind")


def _fenced(member: ConsumerMember, epoch: int, how: str) -> OttlaError:
    return FencedMemberEpochError(
        f"epoch {epoch} of member {member.member_id!r} {how} its current epoch "
        f"{member.current.member_epoch}; it must give up its partitions and rejoin the group"
    )


def _is_within(owned: Partitions | None, current: CurrentAssignment) -> bool:
    if owned is None:
        return False
    return all(
        current.assigned.get(topic_id, {}).keys() >= numbers for topic_id, numbers in owned.items()
    )
