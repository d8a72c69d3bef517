"""Simulated members of consumer groups (KIP-848), and their invariants.

A member sends heartbeats, is assigned partitions, and processes them between heartbeats. If that
takes longer than its session timeout, it is replaced, and finds out at its next commit.

=========================  =====================================================================
``OneOwner``               a partition is never assigned to a member while another member with a
                           live session owns it, nor to two members in the same epoch
``CommittedOffsetIsKept``  a partition's new owner starts at the group's last committed offset
``ListIsComplete``         a list whose parts name every shard has each group that exists
=========================  =====================================================================
"""

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

from ottla.cluster.api.lists import Listed
from ottla.coordinator.requests import (
    CommitOffsets,
    CommittedOffset,
    ConsumerHeartbeat,
    ConsumerHeartbeatResult,
    ConsumerJoin,
    FetchOffsets,
    ListGroups,
    OffsetToCommit,
)
from ottla.model.errors import (
    FencedMemberEpochError,
    GroupIdNotFoundError,
    IllegalGenerationError,
    RetriableError,
    StaleMemberEpochError,
    UnknownMemberIdError,
)
from ottla.model.ids import NO_OFFSET, Offset, TopicPartition
from simulation.checks.history import History
from simulation.checks.transactions import Transaction
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Ask, Deleted, Fetch, Fetched
from simulation.workloads.clients.producers_consumers import values_in
from simulation.workloads.clients.transactional_producer import (
    FencedError,
    TransactionalProducer,
)
from simulation.world import Violation

REBALANCE_TIMEOUT_MS: Final = 60_000
"""This timeout is so long that a member loses its partitions only when its session ends."""
SESSION_LEAST_MS: Final = 1_800
"""What a session lasts on the broker with the fastest clock."""
LISTS: Final = 1 / 20
"""How often a member lists the groups after a heartbeat."""

NO_MEMBER: Final = (
    FencedMemberEpochError,
    GroupIdNotFoundError,
    IllegalGenerationError,
    StaleMemberEpochError,
    UnknownMemberIdError,
)
"""Errors that a replaced member gets."""


class Group:
    """What all members of a group got as answers."""

    def __init__(
        self, group_id: str, partitions: Sequence[TopicPartition], *, is_mixed: bool = False
    ) -> None:
        """Know of no member yet; ``partitions`` are those of the topics that all subscribe to."""
        self.group_id: Final = group_id
        self.partitions: Final = partitions
        self.is_mixed: Final = is_mixed
        """Some members are classic. Epochs then start again when the empty group changes type."""
        self.members: list[Member] = []
        """The live members."""
        self._owners: dict[tuple[TopicPartition, int], str] = {}
        self._committed: dict[TopicPartition, int] = {}
        self._in_doubt: dict[TopicPartition, set[int]] = {}

    def assigned(self, member: Member, partitions: Sequence[TopicPartition]) -> None:
        """Note what a member is given in its epoch."""
        self.members = [each for each in self.members if each.alive]
        if member.epoch == 1 and self.members == [member]:
            self._owners.clear()  # An empty group without offsets expires, and begins again.
        for partition in partitions:
            owner = member.name
            if not self.is_mixed:
                owner = self._owners.setdefault((partition, member.epoch), member.name)
            others = [
                other.name
                for other in self.members
                if other is not member
                and partition in other.positions
                and (member.is_in_session if self.is_mixed else other.epoch <= member.epoch)
                and other.is_in_session
            ]
            if owner != member.name or others:
                raise Violation(
                    "OneOwner",
                    f"{member.name} is given {partition} of {self.group_id} in epoch "
                    f"{member.epoch}, and {', '.join(others) or owner} has it",
                )

    # --- Offsets ---

    def committed_to(self, partition: TopicPartition) -> int:
        """Return the latest offset whose commit was acknowledged."""
        return self._committed.get(partition, 0)

    def commits(self, partition: TopicPartition, offset: int) -> None:
        """Note that a commit is sent; without an answer it may be served much later."""
        self._in_doubt.setdefault(partition, set()).add(offset)

    def has_committed(self, partition: TopicPartition, offset: int) -> None:
        """Note that a commit was acknowledged."""
        self._in_doubt.get(partition, set()).discard(offset)
        self._committed[partition] = max(offset, self.committed_to(partition))

    def found(self, partition: TopicPartition, offset: int, *, least: int) -> None:
        """Check what a member finds; ``least`` was committed before it asked."""
        if offset < least and offset not in self._in_doubt.get(partition, ()):
            raise Violation(
                "CommittedOffsetIsKept",
                f"{self.group_id} has committed {least} for {partition}, and a member that takes "
                f"over finds {offset}",
            )


class Member(CoroutineClient):
    """A member that commits 1, 2, 3 and so on for each of its partitions."""

    def __init__(self, *where: Any, group: Group, pause_max_ms: int) -> None:  # noqa: ANN401
        """Be ready to join ``group``."""
        super().__init__(*where)
        self.group: Final = group
        self.epoch = ConsumerJoin.JOIN
        self.positions: dict[TopicPartition, Offset] = {}
        """The member's position in each partition that it has."""
        self._id = f"member{self.number}"
        self._pause_max_ms = pause_max_ms
        self._says_all = True
        """Whether the next heartbeat says everything: the first does, and one after a silence."""
        self._owned_as_said: dict[Any, list[int]] = {}
        self._heard_ms = 0
        """The send time of the last heartbeat that got a response."""
        group.members.append(self)
        self._coordinator = Coordinator(
            self, lambda services: services.groups.coordinator_of(group.group_id)
        )

    @property
    def is_in_session(self) -> bool:
        """Whether the coordinator must still count on it, however fast its clock."""
        return self.world.now_ms - self._heard_ms < SESSION_LEAST_MS

    async def live(self) -> None:
        try:
            while not self.ending:
                await self._heartbeat()
                for partition in list(self.positions):
                    if partition in self.positions:
                        await self._work(partition)
                if self.world.chance(LISTS):
                    await self._list()
                await self.wait(1, self._pause_max_ms)
            await self._leave()
        except FencedError:
            self.note("is fenced")

    async def _work(self, partition: TopicPartition) -> None:
        """Go on with a partition."""
        request = self._commit_of(partition, Offset(self.positions[partition] + 1))
        answer = await self._coordinator.ask(lambda services: services.groups.submit(request))
        outcome = answer[0] if isinstance(answer, list | tuple) else answer
        if isinstance(outcome, NO_MEMBER):
            self._commit_rejected(outcome)
        elif isinstance(answer, list | tuple) and outcome is None:
            self._has_committed(request)
        else:
            assert outcome is None or isinstance(outcome, RetriableError), outcome

    async def _list(self) -> None:
        """Ask every broker for its groups. Its own exists if it has offsets and a live member."""
        has_offsets = any(map(self.group.committed_to, self.positions))
        request = Ask(lambda services: services.groups.list_groups(ListGroups()))
        answers = await asyncio.gather(*(self.ask(each, request) for each in self._brokers))
        parts = [each for each in answers if isinstance(each, Listed)]
        shards = {number for part in parts for number in part.shards}
        if has_offsets and self.is_in_session and shards:
            is_complete = len(shards) == max(part.shard_count for part in parts)
            names = {each.group_id for part in parts for each in part.entries}
            if is_complete and self.group.group_id not in names:
                raise Violation("ListIsComplete", f"{parts} lack {self.group.group_id}")

    # --- Membership ---

    async def _heartbeat(self) -> None:
        owned: dict[Any, list[int]] = {}
        for topic, number in sorted(self.positions):
            owned.setdefault(self._image.topics[topic].topic_id, []).append(number)
        topics = sorted({each.topic for each in self.group.partitions})
        request = ConsumerHeartbeat(
            group_id=self.group.group_id,
            member_id=self._id,
            member_epoch=self.epoch,
            rebalance_timeout_ms=REBALANCE_TIMEOUT_MS if self._says_all else None,
            subscribed_topic_names=topics if self._says_all else None,
            owned=None if owned == self._owned_as_said and not self._says_all else owned,
            client_id=self.name,
            client_host="",
        )
        sent_ms, self._owned_as_said = self.world.now_ms, owned
        answer = await self._coordinator.ask(lambda services: services.groups.submit(request))
        self._says_all = not isinstance(answer, ConsumerHeartbeatResult)
        if isinstance(answer, ConsumerHeartbeatResult):
            self._heard_ms = sent_ms
            self.epoch = answer.member_epoch
            if answer.assignment is not None:
                await self._take(answer.assignment)
            else:
                self.group.assigned(self, list(self.positions))
        elif isinstance(answer, NO_MEMBER):
            self._lose_all()
        else:
            assert answer is None or isinstance(answer, RetriableError), answer

    async def _leave(self) -> None:
        request = ConsumerHeartbeat(
            group_id=self.group.group_id,
            member_id=self._id,
            member_epoch=ConsumerJoin.LEAVE,
            client_id=self.name,
            client_host="",
        )
        self.positions.clear()
        if self.epoch != ConsumerJoin.JOIN:
            await self._coordinator.ask(lambda services: services.groups.submit(request))

    def _lose_all(self) -> None:
        self.note(f"has lost {sorted(self.positions)}")
        self.epoch = ConsumerJoin.JOIN
        self._says_all = True
        self.positions.clear()

    async def _take(self, assignment: Mapping[Any, Sequence[int]]) -> None:
        while any(topic_id not in self._image.topic_names for topic_id in assignment):
            self.ask_metadata()
            await self.wait(10, 50)
        names = self._image.topic_names
        assigned = sorted(
            TopicPartition(names[topic_id], number)
            for topic_id, numbers in assignment.items()
            for number in numbers
        )
        self.note(f"has {' '.join(map(str, assigned))} in epoch {self.epoch}")
        self.group.assigned(self, assigned)
        for partition in self.positions.keys() - set(assigned):
            del self.positions[partition]
        new = [partition for partition in assigned if partition not in self.positions]
        if new:
            await self._find_positions(new)

    async def _find_positions(self, partitions: Sequence[TopicPartition]) -> None:
        """Begin where the group has committed; while a transaction is open, wait for its end."""
        least = {partition: self.group.committed_to(partition) for partition in partitions}
        member_id, epoch = self._as_reader()
        request = FetchOffsets(
            group_id=self.group.group_id,
            partitions=partitions,
            member_id=member_id,
            member_epoch=epoch,
            require_stable=True,
        )

        async def fetch() -> object | None:
            answer = await self._coordinator.ask(lambda services: services.groups.submit(request))
            if isinstance(answer, list | tuple):
                return next((one.error for one in answer if one.error is not None), answer)
            return answer

        try:
            found: Any = await self.insist(fetch)
        except NO_MEMBER:
            self._lose_all()
            return
        one: CommittedOffset
        for one in found:
            offset = Offset(0) if one.offset == NO_OFFSET else one.offset
            self.group.found(one.topic_partition, offset, least=least[one.topic_partition])
            self.positions[one.topic_partition] = offset

    def _as_reader(self) -> tuple[str | None, int]:
        """Return the member id and epoch with which it asks for committed offsets."""
        return self._id, self.epoch

    # --- Commits ---

    def _commit_rejected(self, error: object) -> None:
        del error
        self._lose_all()

    def _commit_of(self, partition: TopicPartition, offset: Offset) -> CommitOffsets:
        self.group.commits(partition, offset)
        return CommitOffsets(
            group_id=self.group.group_id,
            member_id=self._id,
            generation_or_member_epoch=self.epoch,
            offsets=[OffsetToCommit(topic_partition=partition, offset=offset)],
        )

    def _has_committed(self, request: CommitOffsets) -> None:
        (one,) = request.offsets
        self.group.has_committed(one.topic_partition, one.offset)
        self.positions[one.topic_partition] = one.offset


class Processor(Member):
    """A member that writes a record for each that it reads, and commits both in one transaction."""

    def __init__(
        self,
        *where: Any,  # noqa: ANN401 -- passed through
        transactional_id: str,
        output: Sequence[TopicPartition],
        history: History,
        second: bool,
        **arguments: Any,  # noqa: ANN401
    ) -> None:
        """Write to ``output``."""
        super().__init__(*where, **arguments)
        self._output = output
        self._producer = TransactionalProducer(self, transactional_id, history, second=second)

    async def live(self) -> None:
        try:
            await self._producer.begin()
        except FencedError:
            return
        await super().live()

    async def _work(self, partition: TopicPartition) -> None:
        leader = self.leader_of(partition)
        if leader is None:
            self.ask_metadata()
            return
        request = Fetch(partition, self.positions[partition], read_committed=True)
        fetched = await self.ask(leader, request)
        if not isinstance(fetched, Fetched):
            assert not isinstance(fetched, Deleted), fetched
            self.ask_metadata()
            return
        read = [each for each in values_in(fetched) if each[0] >= self.positions[partition]]
        if not read:
            self.positions[partition] = max(self.positions[partition], fetched.next_offset)
            return
        transaction = Transaction(
            {self.world.random.choice(self._output): [self._producer.new_value() for _ in read]},
            processes=[(partition, offset) for offset, _ in read],
        )
        commit = self._commit_of(partition, fetched.next_offset)
        if await self._producer.write(transaction, group=commit):
            self._has_committed(commit)
        else:
            # What was read is read again, by this member or by another.
            await self._find_positions([partition])
