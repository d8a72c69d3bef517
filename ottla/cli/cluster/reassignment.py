"""The plan that a command shows for a move goal, and the outcome that it reports afterwards.

The controller makes its own plan with the same planner. It can differ from the one shown if brokers
or topics change meanwhile.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from ottla.controller.disk_usage import Disks, partition_sizes
from ottla.controller.move_goals import accepted_goal
from ottla.controller.move_watch import moves_in_progress
from ottla.controller.mover import affects
from ottla.controller.rebalancing import plan_moves
from ottla.model.administration import PlannedMove
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.moves import MoveGoal, added_replicas


@dataclass(frozen=True, slots=True)
class BrokerLoad:
    """What a broker has before a plan runs, and after."""

    broker_id: int
    replicas_before: int
    replicas: int
    leaders_before: int
    leaders: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Plan:
    """The moves that reach a goal, and what they change."""

    goal: MoveGoal
    image: ClusterImage
    """The cluster before the moves."""
    moves: Sequence[PlannedMove]
    under_way: Sequence[PlannedMove]
    """The reassignments in progress that the goal waits for."""
    sizes: Mapping[TopicPartition, int]
    """In bytes, as far as they are known."""

    def bytes_to_copy(self, move: PlannedMove) -> int | None:
        """Return what a move copies; ``None`` if the partition's size is unknown."""
        copies = len(added_replicas(move))
        size = self.sizes.get(move.topic_partition)
        return 0 if not copies else None if size is None else copies * size

    @property
    def loads(self) -> list[BrokerLoad]:
        """The brokers by id. Afterwards the first replica leads each partition that has moved."""
        targets = {move.topic_partition: move.replicas for move in self.moves}
        before: Counter[int] = Counter()
        after: Counter[int] = Counter()
        led_before: Counter[int] = Counter()
        led: Counter[int] = Counter()
        for topic in self.image.topics.values():
            for number, part in enumerate(topic.partitions):
                target = targets.get(TopicPartition(topic.name, number))
                before.update(part.replicas)
                after.update(part.target_replicas if target is None else target)
                led_before[part.leader] += 1
                led[part.leader if target is None else target[0]] += 1
        return [
            BrokerLoad(each, before[each], after[each], led_before[each], led[each])
            for each in sorted(self.image.brokers)
        ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The result of a command's moves."""

    image: ClusterImage
    """The cluster afterwards."""
    moved: Sequence[TopicPartition]
    not_moved: Sequence[TopicPartition]


def plan_for(goal: MoveGoal, image: ClusterImage, disks: Disks) -> Plan:
    """Return the plan for a goal; raises the errors with which the controller would reject it."""
    goal = accepted_goal(image, goal)
    return Plan(
        goal=goal,
        image=image,
        moves=plan_moves(image, {goal: ()}, disks)[goal],
        under_way=[move for move in moves_in_progress(image).values() if affects(move, goal)],
        sizes=partition_sizes(disks),
    )


def outcome_of_moves(moves: Iterable[PlannedMove], after: ClusterImage) -> Outcome:
    """Return which partitions have exactly the replicas of their moves."""
    has_moved = {
        move.topic_partition: (partition := after.partition(move.topic_partition)) is not None
        and not partition.is_reassigning
        and partition.replicas == move.replicas
        for move in moves
    }
    return Outcome(
        image=after,
        moved=[name for name, moved in has_moved.items() if moved],
        not_moved=[name for name, moved in has_moved.items() if not moved],
    )


def outcome_of_plan(plan: Plan, after: ClusterImage, disks: Disks) -> Outcome:
    """Return which partitions have moved, and which the goal would still have to move."""
    originals = {move.topic_partition: move.replicas_before for move in plan.under_way}
    moved = [
        name
        for topic in plan.image.topics.values()
        for number, before in enumerate(topic.partitions)
        if (now := after.partition(name := TopicPartition(topic.name, number))) is not None
        and not now.is_reassigning
        and now.replicas != originals.get(name, before.replicas)
    ]
    unchanged = {move.topic_partition for move in (*plan.moves, *plan.under_way)} - set(moved)
    # The controller may have reached the goal by moving other partitions.
    is_reached = not plan_moves(after, {plan.goal: moved}, disks)[plan.goal]
    not_moved = [
        name
        for name in sorted(unchanged)
        if not is_reached or (now := after.partition(name)) is None or now.is_reassigning
    ]
    return Outcome(image=after, moved=sorted(moved), not_moved=not_moved)
