"""Plans the replica moves that reach move goals. Pure functions.

Moving a replica copies all of its records, so a plan moves as few as it can. A *rebalance* has
these reasons for a move, in order:

1. *Draining*: a draining broker must give up all its replicas.
2. *Racks*: a partition's replicas are in fewer racks, or on fewer machines, than they could be
   (:mod:`ottla.controller.placement` defines racks).
3. *Replicas*: a broker has at least two more replicas than another broker that could take one of
   them. Such a move never reduces a partition's spread over racks and machines.
4. *Leaders*: a broker is the preferred leader of at least two more partitions than another. This is
   fixed by reordering replicas, which copies no data.

A *drain* has only the first reason; internal topics lose a replica if the cluster becomes too small
for them. A change of the *replication factor* adds the replicas that spread a partition best, or
removes those that are least useful. *Filling* moves replicas only to one broker, largest first,
until it has its share of the bytes or no more free space.

Draining brokers receive no replicas, and nor do those that have been down since a goal was
requested. Replicas on a fenced broker stay: it will probably return, and otherwise it is drained
first. A partition that is being reassigned, or that an earlier goal moves, is counted by its target
and left alone.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping
from itertools import product
from typing import Final

from msgspec import Struct

from ottla.controller.disk_usage import Disks, partition_sizes
from ottla.controller.elections import available_brokers
from ottla.controller.placement import Machine, machine_of
from ottla.controller.requests import Reassignment
from ottla.model.administration import PlannedMove
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.limits import MIB
from ottla.model.moves import MoveGoal, MoveGoalKind, added_replicas, removed_replicas
from ottla.model.topic_names import INTERNAL_TOPICS

SMALL_PARTITION_BYTES: Final = MIB
"""Filling spreads partitions up to this size by number: their bytes say nothing about their load.
"""


def plan_rebalancing(image: ClusterImage) -> tuple[Reassignment, ...]:
    """Return the moves of a rebalance among the serving brokers, sorted by partition.

    Takes some 100 ms for 1,000 partitions of which most have to move.
    """
    absent = image.brokers.keys() - available_brokers(image).healthy
    goal = MoveGoal(MoveGoalKind.REBALANCE, absent_brokers=tuple(absent))
    return tuple(
        Reassignment(
            topic_partition=move.topic_partition, replicas=tuple(map(BrokerId, move.replicas))
        )
        for move in plan_moves(image, {goal: ()}, {})[goal]
    )


def plan_moves(
    image: ClusterImage, goals: Mapping[MoveGoal, Collection[TopicPartition]], disks: Disks
) -> dict[MoveGoal, list[PlannedMove]]:
    """Return the moves for each goal, which leaves the partitions listed with it alone."""
    plan: dict[MoveGoal, list[PlannedMove]] = {}
    targets: dict[TopicPartition, tuple[int, ...]] = {}
    for goal, left_alone in goals.items():
        moves = _Plan(image, goal, disks, targets=targets, left_alone=left_alone).moves()
        if goal.kind is MoveGoalKind.REBALANCE and goal.brokers:
            wanted = set(goal.brokers)
            moves = [m for m in moves if wanted & {*added_replicas(m), *removed_replicas(m)}]
        targets |= {move.topic_partition: move.replicas for move in moves}
        plan[goal] = moves
    return plan


class _Partition(Struct):
    name: TopicPartition
    before: PartitionImage
    replicas: list[BrokerId]
    size_bytes: int
    fixed: bool
    """This plan must not change it."""

    @property
    def is_changed(self) -> bool:
        return not self.fixed and tuple(self.replicas) != self.before.replicas


class _Plan:
    def __init__(
        self,
        image: ClusterImage,
        goal: MoveGoal,
        disks: Disks,
        *,
        targets: Mapping[TopicPartition, tuple[int, ...]],
        left_alone: Collection[TopicPartition],
    ) -> None:
        self._image = image
        self._goal = goal
        self._disks = disks
        self._machines: Mapping[BrokerId, Machine] = {
            broker.broker_id: machine_of(broker) for broker in image.brokers.values()
        }
        self._serving = available_brokers(image).healthy
        self._draining = {b.broker_id for b in image.brokers.values() if b.draining}
        if goal.kind is MoveGoalKind.DRAIN:
            self._draining.update(map(BrokerId, goal.brokers))
        absent = set(goal.absent_brokers) - self._serving
        self._receivers = sorted(image.brokers.keys() - self._draining - absent)
        self._partitions: list[_Partition] = []
        self._on: dict[BrokerId, dict[TopicPartition, _Partition]] = {
            broker_id: {} for broker_id in image.brokers
        }
        self._incoming_bytes: Counter[BrokerId] = Counter()
        sizes = partition_sizes(disks)
        for topic in sorted(image.topics):
            for number, before in enumerate(image.topics[topic].partitions):
                name = TopicPartition(topic, number)
                fixed = before.is_reassigning or name in targets or name in left_alone
                partition = _Partition(name, before, [], sizes.get(name, 0), fixed)
                self._partitions.append(partition)
                for replica in targets.get(name, before.target_replicas):
                    self._add(partition, BrokerId(replica))

    def moves(self) -> list[PlannedMove]:
        goal = self._goal
        match goal.kind:
            case MoveGoalKind.REBALANCE:
                self.empty(self._draining)
                self.spread_over_racks()
                self.even_out_replicas()
                self.even_out_leaders()
            case MoveGoalKind.REPLICATION_FACTOR:
                self.change_replication_factor(goal.topic)
            case MoveGoalKind.GROW:
                own = {other.topic for other in self._image.move_goals}
                for partition in self._partitions:
                    if partition.name.topic not in own:
                        self.add_replicas(partition)
                self.choose_leaders()
            case MoveGoalKind.DRAIN:
                self.empty(goal.brokers)
                self.drop_internal_replicas(BrokerId(goal.brokers[0]))
                self.choose_leaders()
            case MoveGoalKind.FILL:
                self.fill(BrokerId(goal.brokers[0]))
                self.choose_leaders()
        return [
            PlannedMove(
                topic_partition=partition.name,
                replicas_before=partition.before.replicas,
                replicas=tuple(partition.replicas),
            )
            for partition in self._partitions
            if partition.is_changed
        ]

    # --- Rebalancing ---

    def empty(self, brokers: Collection[int]) -> None:
        for partition in self._partitions:
            for replica in tuple(partition.replicas):
                if replica in brokers:
                    self._move_to_best(partition, replica)

    def spread_over_racks(self) -> None:
        for partition in self._partitions:
            for replica in tuple(partition.replicas):
                before = self._crowding(partition.replicas)
                if before == (0, 0):
                    break
                best = self._best_receiver(partition, replica)
                if best is not None and self._crowding_with(partition, replica, best) < before:
                    self._move(partition, replica, best)

    def even_out_replicas(self) -> None:
        while any(self._move_one(donor) for donor in self._by_load(reverse=True)):
            pass

    def even_out_leaders(self) -> None:
        led: dict[BrokerId, list[_Partition]] = {broker: [] for broker in self._receivers}
        for partition in self._partitions:
            if partition.replicas[0] in led:
                led[partition.replicas[0]].append(partition)
        while any(_hand_over(led, donor) for donor in sorted(led, key=lambda b: (-len(led[b]), b))):
            pass

    # --- Other goals ---

    def change_replication_factor(self, topic: str) -> None:
        for partition in self._partitions:
            if partition.name.topic == topic:
                self.add_replicas(partition)
                self.remove_replicas(partition)
        if topic in INTERNAL_TOPICS:  # or the first broker would coordinate everything
            self.choose_leaders()

    def add_replicas(self, partition: _Partition) -> None:
        while len(partition.replicas) < self._goal.replication_factor:
            best = self._best_receiver(partition, None)
            if best is None:
                return
            self._add(partition, best)

    def remove_replicas(self, partition: _Partition) -> None:
        def usefulness(replica: BrokerId) -> tuple[object, ...]:
            return (
                replica in partition.before.in_sync_replicas,
                replica not in self._draining,
                self._crowding(r for r in partition.replicas if r != replica),
                replica == partition.replicas[0],
                -len(self._on[replica]),
            )

        while not partition.fixed and len(partition.replicas) > self._goal.replication_factor:
            least = min(partition.replicas, key=usefulness)
            partition.replicas.remove(least)
            del self._on[least][partition.name]

    def drop_internal_replicas(self, broker: BrokerId) -> None:
        """Remove the replicas of a broker that only internal topics keep from leaving."""
        left = self._on.get(broker, {})
        others = self._image.brokers.keys() - self._draining
        if others and all(name.topic in INTERNAL_TOPICS for name in left):
            for partition in tuple(left.values()):
                if not partition.fixed and others.issubset(partition.replicas):
                    partition.replicas.remove(broker)
                    del left[partition.name]

    def fill(self, receiver: BrokerId) -> None:
        if receiver not in self._receivers:
            return
        large = [p for p in self._partitions if p.size_bytes > SMALL_PARTITION_BYTES]
        small = [p for p in self._partitions if p.size_bytes <= SMALL_PARTITION_BYTES]
        self._give_share(receiver, [(partition.size_bytes, partition) for partition in large])
        self._give_share(receiver, [(1, partition) for partition in small])

    def _give_share(self, receiver: BrokerId, weighted: list[tuple[int, _Partition]]) -> None:
        """Move replicas to ``receiver`` until it has its share of the weight."""
        load: Counter[BrokerId] = Counter()
        for weight, partition in weighted:
            load.update(dict.fromkeys(partition.replicas, weight))
        share = load.total() / len(self._receivers)
        filled = {goal.broker_id for goal in self._image.move_goals}

        def order(entry: tuple[int, _Partition]) -> tuple[int, float]:
            # Among equals, every topic contributes in proportion.
            topic, number = entry[1].name
            return -entry[0], (number + 0.5) / len(self._image.topics[topic].partitions)

        # First from brokers above their share. Racks may leave only others to take from.
        for donor_min, (weight, partition) in product((share, 0), sorted(weighted, key=order)):
            if load[receiver] + weight / 2 > share:
                continue
            donors = [
                replica
                for replica in partition.replicas
                if load[replica] > max(donor_min, load[receiver] + weight)
                and replica not in filled
                and self._fits(partition, replica, receiver)
            ]
            if donors:
                donor = max(donors, key=load.__getitem__)
                self._move(partition, donor, receiver)
                load.update({donor: -weight, receiver: weight})

    def choose_leaders(self) -> None:
        """Give each changed partition the leader that leads least of its topic, and overall."""
        led: Counter[BrokerId] = Counter()
        led_in_topic: Counter[tuple[str, BrokerId]] = Counter()
        for partition in sorted(self._partitions, key=lambda each: each.is_changed):
            topic, replicas = partition.name.topic, partition.replicas
            if partition.is_changed:
                *_, place = min(
                    (r not in self._receivers, led_in_topic[topic, r], led[r], place)
                    for place, r in enumerate(replicas)
                )
                replicas.insert(0, replicas.pop(place))
            led[replicas[0]] += 1
            led_in_topic[topic, replicas[0]] += 1

    # --- Moves ---

    def _by_load(self, *, reverse: bool) -> list[BrokerId]:
        sign = -1 if reverse else 1
        return sorted(self._receivers, key=lambda b: (sign * len(self._on[b]), b))

    def _move_one(self, donor: BrokerId) -> bool:
        """Move one replica from ``donor`` to the emptiest broker that can take one of its."""
        for receiver in self._by_load(reverse=False):
            if len(self._on[donor]) - len(self._on[receiver]) < _WORTH_A_MOVE:
                return False
            # Rather a follower: moving a leader also moves its clients.
            for leads in (False, True):
                for partition in self._on[donor].values():
                    if (partition.replicas[0] == donor) is leads and self._fits(
                        partition, donor, receiver
                    ):
                        self._move(partition, donor, receiver)
                        return True
        return False

    def _fits(self, partition: _Partition, replica: BrokerId, receiver: BrokerId) -> bool:
        if partition.fixed or receiver in partition.replicas:
            return False
        if not self._has_space(partition, receiver):
            return False
        crowding = self._crowding_with(partition, replica, receiver)
        return crowding <= self._crowding(partition.replicas)

    def _move_to_best(self, partition: _Partition, replica: BrokerId) -> None:
        best = self._best_receiver(partition, replica)
        if best is not None:
            self._move(partition, replica, best)

    def _best_receiver(self, partition: _Partition, replica: BrokerId | None) -> BrokerId | None:
        """Return the best broker to replace ``replica``, or to be an additional one."""
        if partition.fixed:
            return None
        return min(
            (broker for broker in self._receivers if broker not in partition.replicas),
            key=lambda b: (
                not self._has_space(partition, b),
                self._crowding_with(partition, replica, b),
                b not in self._serving,
                len(self._on[b]),
                b,
            ),
            default=None,
        )

    def _has_space(self, partition: _Partition, receiver: BrokerId) -> bool:
        """A disk that was not measured is measured again before a move starts."""
        disk = self._disks.get(receiver)
        if disk is None or not partition.size_bytes:
            return True
        return disk.has_space(self._incoming_bytes[receiver] + partition.size_bytes, self._goal)

    def _add(self, partition: _Partition, receiver: BrokerId) -> None:
        partition.replicas.append(receiver)
        self._place(partition, receiver)

    def _move(self, partition: _Partition, replica: BrokerId, receiver: BrokerId) -> None:
        partition.replicas[partition.replicas.index(replica)] = receiver
        del self._on[replica][partition.name]
        self._place(partition, receiver)

    def _place(self, partition: _Partition, receiver: BrokerId) -> None:
        self._on[receiver][partition.name] = partition
        before = partition.before
        if receiver not in before.replicas or receiver in before.adding_replicas:
            self._incoming_bytes[receiver] += partition.size_bytes

    # --- Racks ---

    def _crowding_with(
        self, partition: _Partition, replica: BrokerId | None, receiver: BrokerId
    ) -> tuple[int, int]:
        return self._crowding((receiver, *(r for r in partition.replicas if r != replica)))

    def _crowding(self, replicas: Iterable[BrokerId]) -> tuple[int, int]:
        """Return how many pairs of replicas share a machine, and how many a rack."""
        machines = Counter(self._machines[replica] for replica in replicas)
        racks: Counter[str] = Counter()
        for (rack, _), count in machines.items():
            racks[rack] += count
        return _pairs(machines.values()), _pairs(racks.values())


_WORTH_A_MOVE = 2
"""With a difference of one, the move would only exchange who has more."""


def _pairs(counts: Iterable[int]) -> int:
    return sum(count * (count - 1) // 2 for count in counts)


def _hand_over(led: dict[BrokerId, list[_Partition]], donor: BrokerId) -> bool:
    """Have a broker with two leaders less lead one more, and ``donor`` one less.

    The partitions of ``donor`` may have no replica there; then it leads one of a broker in
    between, and that one leads one of ``donor``'s: the shortest way is taken.
    """
    came_by: dict[BrokerId, _Partition] = {}
    waiting = deque([donor])
    while waiting:
        leader = waiting.popleft()
        if len(led[donor]) - len(led[leader]) >= _WORTH_A_MOVE:
            while leader != donor:
                partition = came_by[leader]
                former = partition.replicas[0]
                place = partition.replicas.index(leader)
                partition.replicas[0], partition.replicas[place] = leader, former
                led[former].remove(partition)
                led[leader].append(partition)
                leader = former
            return True
        for partition in led[leader]:
            for replica in () if partition.fixed else partition.replicas[1:]:
                if replica in led and replica != donor and replica not in came_by:
                    came_by[replica] = partition
                    waiting.append(replica)
    return False
