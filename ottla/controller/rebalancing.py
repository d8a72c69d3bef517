"""Plans the replica moves that reach move goals. Pure functions.

Moving a replica copies all of its records, so a plan moves as few as it can. A *rebalance* has
these reasons for a move, in order:

1. *Draining*: a draining broker must give up all its replicas.
2. *Racks*: a partition's replicas are in fewer racks, or on fewer machines, than they could be
   (:mod:`ottla.controller.placement` defines racks).
3. *Replicas* are uneven, by the measures of :mod:`ottla.controller.balancing`. Such a move never
   reduces a partition's spread over racks and machines.
4. *Preferred leaders* are uneven, by the same measures. This is fixed by reordering replicas, which
   copies no data.

All moves prefer brokers that are close to the partition's other replicas. If a rebalance or a fill
would still leave leaders with many followers, it first *regroups* the partitions into the sets that
new topics get (:mod:`ottla.controller.regrouping`), although that may copy more.

The other goals even out only what they move, and the leaders of those topics:

* A *drain* has the first reason. Internal topics lose a replica if the cluster becomes too small
  for them.
* A change of the *replication factor* adds the replicas that spread a partition best, or removes
  those that are least useful.
* *Filling* has the third reason, but only new brokers receive replicas. They are planned together,
  or the first would take replicas that the others then take from it.

Draining brokers receive no replicas, and nor do those that have been down since a goal was
requested. Replicas on a fenced broker stay: it will probably return, and otherwise it is drained
first. A partition that is being reassigned, or that an earlier goal moves, is counted by its target
and left alone.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.controller.balancing import Holdings, Transfer, even_out, weights_of
from ottla.controller.disk_usage import Disks, partition_sizes
from ottla.controller.elections import available_brokers
from ottla.controller.placement import Racks
from ottla.controller.regrouping import Regrouping, follower_count, is_scattered
from ottla.controller.rings import rings_of
from ottla.model.administration import PlannedMove
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.moves import MoveGoal, MoveGoalKind, added_replicas, removed_replicas
from ottla.model.topic_names import INTERNAL_TOPICS

REGROUPED_SHARE_MAX: Final = 0.8
"""Regrouping is worth its copies if leaders keep at most this share of their followers."""


def plan_rebalancing(image: ClusterImage, disks: Disks) -> list[PlannedMove]:
    """Return the moves of a rebalance among the serving brokers, sorted by partition."""
    absent = image.brokers.keys() - available_brokers(image).healthy
    goal = MoveGoal(MoveGoalKind.REBALANCE, absent_brokers=tuple(absent))
    return plan_moves(image, {goal: ()}, disks)[goal]


def plan_moves(
    image: ClusterImage, goals: Mapping[MoveGoal, Collection[TopicPartition]], disks: Disks
) -> dict[MoveGoal, list[PlannedMove]]:
    """Return the moves for each goal, which leaves the partitions listed with it alone."""
    plan: dict[MoveGoal, list[PlannedMove]] = {}
    targets: dict[TopicPartition, tuple[int, ...]] = {}
    fills = {goal: set(names) for goal, names in goals.items() if goal.kind is MoveGoalKind.FILL}
    for goal, left_alone in goals.items():
        if goal not in fills:
            begin = partial(_Plan, image, goal, disks, targets=targets, left_alone=left_alone)
            plan[goal] = _better_plan(begin, _Plan.reach).moves()
            targets |= {move.topic_partition: move.replicas for move in plan[goal]}
    if fills:
        # A partition that only some of the goals leave alone can still go to the other brokers.
        common = set.intersection(*fills.values())
        begin = partial(_Plan, image, next(iter(fills)), disks, targets=targets, left_alone=common)
        plan |= _by_goal(_better_plan(begin, lambda each: each.fill(fills)).moves(), fills)
    return plan


def _better_plan(begin: Callable[..., _Plan], complete: Callable[[_Plan], None]) -> _Plan:
    """Return the plan with the fewest copies, unless regrouping saves many followers."""
    complete(plain := begin(regroups=False))
    if not plain.is_worth_regrouping:
        return plain
    complete(regrouped := begin(regroups=True))
    followers_max = REGROUPED_SHARE_MAX * follower_count(plain.layout)
    return regrouped if follower_count(regrouped.layout) <= followers_max else plain


def _by_goal(
    moves: Iterable[PlannedMove], fills: Mapping[MoveGoal, Collection[TopicPartition]]
) -> dict[MoveGoal, list[PlannedMove]]:
    plan: dict[MoveGoal, list[PlannedMove]] = {goal: [] for goal in fills}
    for move in moves:
        possible = [goal for goal in fills if move.topic_partition not in fills[goal]]
        # A move belongs to the goal of a broker that it fills. A mere reordering goes to any.
        plan[max(possible, key=lambda g: g.broker_id in added_replicas(move))].append(move)
    return plan


class _Partition(Struct):
    name: TopicPartition
    before: PartitionImage
    replicas: list[BrokerId]
    size_bytes: int
    fixed: bool
    """Whether this plan must leave the partition unchanged."""

    @property
    def is_changed(self) -> bool:
        return not self.fixed and tuple(self.replicas) != self.before.replicas

    def is_new_on(self, broker: BrokerId) -> bool:
        """Return whether a replica on that broker has to be copied."""
        return broker not in self.before.replicas or broker in self.before.adding_replicas


class _Replicas:
    """The replicas as planned so far, and what they need of racks and disks."""

    def __init__(
        self, image: ClusterImage, goal: MoveGoal, disks: Disks, leaving: Collection[BrokerId]
    ) -> None:
        self._goal = goal
        self._disks = disks
        self._incoming_bytes: Counter[BrokerId] = Counter()
        self.racks = Racks(image.brokers.values())
        self.rings = rings_of(
            each for each in image.brokers.values() if each.broker_id not in leaving
        )
        self.sizes = partition_sizes(disks)
        self.partitions: dict[TopicPartition, _Partition] = {}
        self.holdings = Holdings(weights_of(self.sizes))

    def add(self, partition: _Partition, broker: BrokerId, place: int) -> None:
        partition.replicas.insert(place, broker)
        self.holdings.add(partition.name, broker)
        if partition.is_new_on(broker):
            self._incoming_bytes[broker] += partition.size_bytes

    def remove(self, partition: _Partition, broker: BrokerId) -> None:
        partition.replicas.remove(broker)
        self.holdings.remove(partition.name, broker)
        if partition.is_new_on(broker):
            self._incoming_bytes[broker] -= partition.size_bytes

    def move(self, partition: _Partition, donor: BrokerId, receiver: BrokerId) -> None:
        self.add(partition, receiver, partition.replicas.index(donor))
        self.remove(partition, donor)

    def replace(self, partition: _Partition, brokers: Iterable[BrokerId]) -> None:
        for broker in tuple(partition.replicas):
            self.remove(partition, broker)
        for place, broker in enumerate(brokers):
            self.add(partition, broker, place)

    def distance(self, partition: _Partition, donor: BrokerId | None, receiver: BrokerId) -> int:
        return self.rings.distance(receiver, set(partition.replicas) - {donor, receiver})

    def has_space(self, partition: _Partition, receiver: BrokerId) -> bool:
        """A disk that was not measured is measured again before a move starts."""
        disk = self._disks.get(receiver)
        if disk is None or not partition.size_bytes or not partition.is_new_on(receiver):
            return True
        return disk.has_space(self._incoming_bytes[receiver] + partition.size_bytes, self._goal)


class _ReplicaTransfers(Struct):
    """The :class:`~ottla.controller.balancing.Transfers` that move replicas between brokers."""

    replicas: _Replicas
    is_for_goal: Callable[[Transfer], bool]

    def allows(self, transfer: Transfer) -> bool:
        name, donor, receiver = transfer
        partition = self.replicas.partitions[name]
        return (
            not partition.fixed
            and self.is_for_goal(transfer)
            and self.replicas.racks.allow(partition.replicas, donor, receiver)
            and self.replicas.has_space(partition, receiver)
        )

    def cost(self, transfer: Transfer) -> int:
        """The copies that it adds to the plan. Redirecting a planned copy adds none."""
        partition = self.replicas.partitions[transfer.name]
        return partition.is_new_on(transfer.receiver) - partition.is_new_on(transfer.donor)

    def distance(self, transfer: Transfer) -> int:
        name, donor, receiver = transfer
        return self.replicas.distance(self.replicas.partitions[name], donor, receiver)

    def perform(self, transfer: Transfer) -> None:
        name, donor, receiver = transfer
        self.replicas.move(self.replicas.partitions[name], donor, receiver)


class _LeaderTransfers(Struct):
    """The :class:`~ottla.controller.balancing.Transfers` that move leadership between replicas."""

    partitions: Mapping[TopicPartition, _Partition]
    topics: Collection[str]
    led: Holdings

    def allows(self, transfer: Transfer) -> bool:
        partition = self.partitions[transfer.name]
        return (
            transfer.receiver in partition.replicas
            and not partition.fixed
            and transfer.name.topic in self.topics
        )

    def cost(self, transfer: Transfer) -> int:
        """Best is to keep the present leader, and next to reorder a partition that moves anyway."""
        partition = self.partitions[transfer.name]
        return -1 if transfer.receiver == partition.before.replicas[0] else not partition.is_changed

    def distance(self, transfer: Transfer) -> int:
        del transfer  # the replicas stay where they are
        return 0

    def perform(self, transfer: Transfer) -> None:
        name, donor, receiver = transfer
        replicas = self.partitions[name].replicas
        place = replicas.index(receiver)
        replicas[0], replicas[place] = receiver, donor
        self.led.remove(name, donor)
        self.led.add(name, receiver)


class _Plan:
    def __init__(
        self,
        image: ClusterImage,
        goal: MoveGoal,
        disks: Disks,
        *,
        targets: Mapping[TopicPartition, tuple[int, ...]],
        left_alone: Collection[TopicPartition],
        regroups: bool,
    ) -> None:
        self._regroups = regroups
        self._image = image
        self._goal = goal
        self._serving = available_brokers(image).healthy
        self._draining = {b.broker_id for b in image.brokers.values() if b.draining}
        if goal.kind is MoveGoalKind.DRAIN:
            self._draining.update(map(BrokerId, goal.brokers))
        absent = set(goal.absent_brokers) - self._serving
        self._receivers = sorted(image.brokers.keys() - self._draining - absent)
        self._replicas = replicas = _Replicas(image, goal, disks, self._draining)
        for topic in sorted(image.topics):
            for number, before in enumerate(image.topics[topic].partitions):
                name = TopicPartition(topic, number)
                fixed = before.is_reassigning or name in targets or name in left_alone
                partition = _Partition(name, before, [], replicas.sizes.get(name, 0), fixed)
                replicas.partitions[name] = partition
                for place, replica in enumerate(targets.get(name, before.target_replicas)):
                    replicas.add(partition, BrokerId(replica), place)
        # Largest first, so that the small ones can fill the gaps.
        self._movable = sorted(
            (partition for partition in replicas.partitions.values() if not partition.fixed),
            key=lambda partition: -replicas.holdings.weights[partition.name],
        )

    @property
    def layout(self) -> list[list[BrokerId]]:
        """The replicas of all partitions, as planned so far."""
        return [partition.replicas for partition in self._replicas.partitions.values()]

    @property
    def is_worth_regrouping(self) -> bool:
        """Whether the replicas are scattered, the goal may change that, and all brokers serve."""
        goal, staying = self._goal, self._image.brokers.keys() - self._draining
        is_for_all = goal.kind is MoveGoalKind.REBALANCE and not goal.brokers
        return (
            (is_for_all or goal.kind is MoveGoalKind.FILL)
            and staying <= self._serving
            and is_scattered(self.layout, self._image.brokers.values())
        )

    # --- Goals ---

    def reach(self) -> None:
        """Plan the moves of any goal but filling."""
        goal = self._goal
        if goal.kind is MoveGoalKind.REBALANCE:
            self._rebalance()
        elif goal.kind is MoveGoalKind.DRAIN:
            self._drain()
        else:
            self._change_replication_factor()

    def _drain(self) -> None:
        brokers = self._goal.brokers
        others = [each for each in self._movable if set(brokers).isdisjoint(each.replicas)]
        self._empty(self._movable, brokers)
        # Other drains are foreseen, or each broker of a server would be spread over all the rest.
        self._empty(others, self._draining)
        self._drop_internal_replicas(BrokerId(brokers[0]))
        self._even_out_replicas(self._redirects_a_copy)
        for partition in others:
            if partition.is_changed:
                self._replicas.replace(partition, partition.before.replicas)
        self._even_out_leaders(self._changed_topics())

    def _change_replication_factor(self) -> None:
        goal = self._goal
        if goal.kind is MoveGoalKind.GROW:
            # A topic with a goal of its own gets that goal's replication factor instead.
            own = {other.topic for other in self._image.move_goals}
            for partition in self._movable:
                if partition.name.topic not in own:
                    self._add_replicas(partition)
        else:
            for partition in self._movable:
                if partition.name.topic == goal.topic:
                    self._add_replicas(partition)
                    self._remove_replicas(partition)
        self._even_out_replicas(self._redirects_a_copy)
        # One topic keeps its leaders, unless the first broker would then coordinate everything.
        if goal.kind is MoveGoalKind.GROW or goal.topic in INTERNAL_TOPICS:
            self._even_out_leaders(self._changed_topics())

    def _rebalance(self) -> None:
        self._empty(self._movable, self._draining)
        self._spread_over_racks()
        self._regroup(lambda _: True)
        self._even_out_replicas(lambda _: True)
        self._even_out_leaders(self._image.topics)

    def fill(self, goals: Mapping[MoveGoal, Collection[TopicPartition]]) -> None:
        """Plan the moves that fill brokers; see :func:`plan_moves`."""
        left_alone = {goal.broker_id: names for goal, names in goals.items()}

        def fills_or_reverts(transfer: Transfer) -> bool:
            name, _, receiver = transfer
            if not self._replicas.partitions[name].is_new_on(receiver):
                return True
            return receiver in left_alone and name not in left_alone[receiver]

        self._regroup(fills_or_reverts)
        self._even_out_replicas(fills_or_reverts)
        self._even_out_leaders(self._changed_topics())

    def moves(self) -> list[PlannedMove]:
        """Return what was planned. A rebalance that lists brokers has only their moves."""
        moves = [
            PlannedMove(
                topic_partition=partition.name,
                replicas_before=partition.before.replicas,
                replicas=tuple(partition.replicas),
            )
            for partition in self._replicas.partitions.values()
            if partition.is_changed
        ]
        listed = set(self._goal.brokers)
        if self._goal.kind is not MoveGoalKind.REBALANCE or not listed:
            return moves
        return [each for each in moves if listed & {*added_replicas(each), *removed_replicas(each)}]

    # --- Moves that must be made ---

    def _empty(self, partitions: Iterable[_Partition], brokers: Collection[int]) -> None:
        for partition in partitions:
            for replica in tuple(partition.replicas):
                if replica in brokers:
                    best = self._best_receiver(partition, replica)
                    if best is not None:
                        self._replicas.move(partition, replica, best)

    def _spread_over_racks(self) -> None:
        racks, holdings = self._replicas.racks, self._replicas.holdings
        for partition in self._movable:
            topic, replicas = partition.name.topic, partition.replicas
            for replica in sorted(replicas, key=lambda r: holdings.load(topic, r), reverse=True):
                before = racks.crowding(replicas)
                if before == (0, 0):
                    break
                best = self._best_receiver(partition, replica)
                if best is not None and racks.crowding_with(replicas, replica, best) < before:
                    self._replicas.move(partition, replica, best)

    def _add_replicas(self, partition: _Partition) -> None:
        while len(partition.replicas) < self._goal.replication_factor:
            best = self._best_receiver(partition, None)
            if best is None:
                return
            self._replicas.add(partition, best, len(partition.replicas))

    def _remove_replicas(self, partition: _Partition) -> None:
        # The least useful goes first: out of sync, draining, leaving the others best spread, not
        # the preferred leader, and on the fullest broker, in that order.
        def usefulness(replica: BrokerId) -> tuple[object, ...]:
            *load, _ = self._replicas.holdings.load(partition.name.topic, replica)
            return (
                replica in partition.before.in_sync_replicas,
                replica not in self._draining,
                self._replicas.racks.crowding(r for r in partition.replicas if r != replica),
                replica == partition.replicas[0],
                [-amount for amount in load],
            )

        while len(partition.replicas) > self._goal.replication_factor:
            self._replicas.remove(partition, min(partition.replicas, key=usefulness))

    def _drop_internal_replicas(self, broker: BrokerId) -> None:
        """Remove the replicas of a broker that only internal topics keep from leaving."""
        others = self._image.brokers.keys() - self._draining
        if others and all(t in INTERNAL_TOPICS for t in self._replicas.holdings.topics(broker)):
            for partition in self._movable:
                if broker in partition.replicas and others.issubset(partition.replicas):
                    self._replicas.remove(partition, broker)

    def _best_receiver(self, partition: _Partition, replica: BrokerId | None) -> BrokerId | None:
        """Return the best broker to replace ``replica``, or to be an additional one."""
        replicas = self._replicas
        return min(
            (broker for broker in self._receivers if broker not in partition.replicas),
            key=lambda broker: (
                not replicas.has_space(partition, broker),
                replicas.racks.crowding_with(partition.replicas, replica, broker),
                broker not in self._serving,
                replicas.distance(partition, replica, broker),
                replicas.holdings.load(partition.name.topic, broker),
            ),
            default=None,
        )

    # --- Moves that even out ---

    def _regroup(self, is_for_goal: Callable[[Transfer], bool]) -> None:
        if not self._regroups:
            return
        replicas = self._replicas

        def may_take(name: TopicPartition, brokers: Collection[BrokerId]) -> bool:
            partition = replicas.partitions[name]
            if partition.fixed:
                return set(brokers) == set(partition.replicas)
            return replicas.racks.crowding(brokers) <= replicas.racks.crowding(
                partition.replicas
            ) and all(
                is_for_goal(Transfer(name, each, each)) and replicas.has_space(partition, each)
                for each in brokers
            )

        layout = {name: partition.replicas for name, partition in replicas.partitions.items()}
        regrouping = Regrouping(self._image.brokers.values(), replicas.holdings, may_take)
        for name, brokers in regrouping.moves(layout):
            if not (partition := replicas.partitions[name]).fixed:
                replicas.replace(partition, brokers)

    def _redirects_a_copy(self, transfer: Transfer) -> bool:
        name, donor, receiver = transfer
        return self._replicas.partitions[name].is_new_on(donor) and receiver in self._serving

    def _even_out_replicas(self, is_for_goal: Callable[[Transfer], bool]) -> None:
        transfers = _ReplicaTransfers(self._replicas, is_for_goal)
        even_out(self._replicas.holdings, self._receivers, transfers)

    def _changed_topics(self) -> set[str]:
        return {partition.name.topic for partition in self._movable if partition.is_changed}

    def _even_out_leaders(self, topics: Collection[str]) -> None:
        partitions = self._replicas.partitions
        led = Holdings(self._replicas.holdings.weights)
        for name, partition in partitions.items():
            led.add(name, partition.replicas[0])
        even_out(led, self._receivers, _LeaderTransfers(partitions, topics, led))
