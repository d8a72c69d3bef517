"""The group and transaction workload of a simulation: its topics, clients and final checks.

Some clients transfer amounts between the partitions of a topic, in transactions. A group processes
their committed records one by one, and writes its results in transactions too. Another group only
commits offsets. Further clients update and delete the keys of a compacted topic, in transactions.
All of these clients are killed, hang, leave and come back.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from ottla.model.ids import Offset, TopicPartition
from simulation.checks.history import History
from simulation.machines.network import Network
from simulation.workloads.clients.applications import Application
from simulation.workloads.clients.classic_members import ClassicMember, ClassicProcessor
from simulation.workloads.clients.members import Group, Member, Processor
from simulation.workloads.clients.producers_consumers import SimulatedConsumer
from simulation.workloads.clients.transactional_producer import Transfers
from simulation.workloads.clients.values import Updates
from simulation.world import World

TRANSFERS: Final = "transfers"
PROCESSED: Final = "processed"
ACCOUNTS: Final = "accounts"

PAUSE_MAX_MS: Final = (50, 400)
OPEN_MAX_MS: Final = (0, 100, 600)
"""How long a producer of transfers may wait between two batches of a transaction."""


class Position(NamedTuple):
    """How far a member has read its partition."""

    name: str
    partition: TopicPartition
    position: Offset


@dataclass(frozen=True, slots=True, kw_only=True)
class Site:
    """Where the clients are."""

    world: World
    network: Network
    brokers: list[int]
    numbers: Iterator[int]
    history: History
    updates: Updates
    second_version: float
    """How likely the producers of a workload use the second version of transactions."""
    safe_producers: float
    """How likely a producer of transfers is never killed, so that it keeps its epoch for long."""
    classic_members: float
    """How likely each start of a group's member uses the classic protocol."""

    def group(self, group_id: str, partitions: Sequence[TopicPartition]) -> Group:
        """Return a new group."""
        return Group(group_id, partitions, is_mixed=self.classic_members > 0)

    def starts_classic(self) -> bool:
        """Draw whether a member uses the classic protocol."""
        return self.classic_members > 0 and self.world.chance(self.classic_members)


class GroupWorkload:
    """A group and its members."""

    def __init__(self, group: Group, members: Sequence[Application], *, reads: bool) -> None:
        """Let ``members`` be the members of ``group``; ``reads``: they read what is there."""
        self._group = group
        self._applications = members
        self._reads = reads

    def start(self) -> None:
        """Let the first members join."""
        for application in self._applications:
            application.start()

    def heal(self) -> None:
        """Let all members live."""
        for application in self._applications:
            application.heal()

    def close(self) -> None:
        """Leave nothing behind that runs."""
        for application in self._applications:
            application.close()

    def _members(self) -> list[Member]:
        return [
            client
            for application in self._applications
            for client in application.clients
            if isinstance(client, Member) and not client.has_ended
        ]

    def missing(self) -> str | None:
        """Say what is not yet as it has to be: each partition is assigned to one member."""
        members = self._members()
        owned = sorted(partition for member in members for partition in member.positions)
        epochs = {member.epoch for member in members}
        if owned != sorted(self._group.partitions) or len(epochs) != 1:
            return f"members of {self._group.group_id} have {owned} in epochs {epochs}"
        return None

    def positions(self) -> list[Position]:
        """Return how far each partition has been read."""
        if not self._reads:
            return []
        return [
            Position(member.name, partition, position)
            for member in self._members()
            for partition, position in member.positions.items()
        ]


def committing_group(
    where: Site, group_id: str, partitions: Sequence[TopicPartition]
) -> GroupWorkload:
    """Make a group whose members commit offsets."""
    world = where.world
    group = where.group(group_id, partitions)

    def member() -> Member:
        kind = ClassicMember if where.starts_classic() else Member
        return kind(
            world,
            where.network,
            next(where.numbers),
            where.brokers,
            group=group,
            pause_max_ms=world.between(*PAUSE_MAX_MS),
        )

    members = [Application(world, member) for _ in range(world.between(1, 3))]
    return GroupWorkload(group, members, reads=False)


class TransactionWorkload:
    """Transactions over several partitions, their readers, and perhaps a group that processes."""

    def __init__(
        self,
        where: Site,
        *,
        transfers: Sequence[TopicPartition],
        processed: Sequence[TopicPartition] = (),
    ) -> None:
        """Write to ``transfers``, and from there to ``processed``, if there are any."""
        self._where = where
        world = where.world
        self._second = world.chance(where.second_version)
        self._transfers = [
            Application(
                world,
                partial(self._transferring, transfers, number),
                is_safe=world.chance(where.safe_producers),
            )
            for number in range(2)
        ]
        self.groups: list[GroupWorkload] = []
        if processed:
            group = where.group("processors", transfers)
            members = [
                Application(world, partial(self._processing, group, processed, number))
                for number in range(2)
            ]
            self.groups.append(GroupWorkload(group, members, reads=True))
        self.consumers = [
            SimulatedConsumer(
                world,
                where.network,
                next(where.numbers),
                where.brokers,
                partition=partition,
                pause_max_ms=world.between(*PAUSE_MAX_MS),
                history=where.history,
                read_committed=True,
                without_aborted=world.chance(1 / 2),
            )
            for partition in (*transfers, *processed)
        ]

    def _transferring(self, partitions: Sequence[TopicPartition], number: int) -> Transfers:
        where, topic = self._where, partitions[0].topic
        return Transfers(
            where.world,
            where.network,
            next(where.numbers),
            where.brokers,
            transactional_id=f"{topic}{number}",
            partitions=partitions,
            pause_max_ms=where.world.between(*PAUSE_MAX_MS),
            history=where.history,
            second=self._second,
            updates=where.updates if topic == ACCOUNTS else None,
            open_max_ms=where.world.random.choice(OPEN_MAX_MS),
        )

    def _processing(self, group: Group, output: Sequence[TopicPartition], number: int) -> Processor:
        where = self._where
        kind = ClassicProcessor if where.starts_classic() else Processor
        return kind(
            where.world,
            where.network,
            next(where.numbers),
            where.brokers,
            group=group,
            pause_max_ms=where.world.between(*PAUSE_MAX_MS),
            transactional_id=f"processor{number}",
            output=output,
            history=where.history,
            second=self._second,
        )

    def start(self) -> None:
        """Let transfers begin; the group and the consumers are started as all others."""
        for application in self._transfers:
            application.start()

    def end(self) -> None:
        """Begin no more transfers, and let what there is be processed."""
        for application in self._transfers:
            application.heal()
            application.end()

    def close(self) -> None:
        """Leave nothing behind that runs."""
        for application in self._transfers:
            application.close()

    def missing(self) -> str | None:
        """Say what is still to be done."""
        if not all(application.has_ended for application in self._transfers):
            return "a transaction has not ended"
        return None
