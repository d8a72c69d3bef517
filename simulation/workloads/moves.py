"""An operator who drains a broker, raises replication factors, rebalances and fills, during faults.

The other workloads check that no record is lost while replicas move. This one checks that the
controllers reach every goal that one of them accepted while all brokers were up.

In some seeds all brokers but one are draining at first, so the internal topics are created with too
few replicas. They must get the others without a request.

``GoalsAreReached``: a drain or a replication factor that a controller accepted is complete, and
internal topics have their replicas.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from ottla.common.config.brokers.fill_settings import FILL_DELAY, FILL_RATE
from ottla.controller.requests import (
    AlterBrokerConfigs,
    ConfigChanges,
    NewTopic,
    Request,
    SetDraining,
    StartMoves,
)
from ottla.model.administration import ConfigChange
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.topic_names import INTERNAL_TOPICS
from simulation.workloads.service_workload import Plan
from simulation.workloads.workload import Site
from simulation.world import Violation

PAUSE_MS: Final = (100, 1_500)
REPLICAS: Final = 3
"""Of five brokers, one is drained; the others can still hold this many."""


class MoveWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()

    def __init__(self, plan: Plan) -> None:
        self._plan = plan
        self._drained = plan.world.random.choice(plan.machines).id
        self._promised: set[MoveGoal] = set()
        self._is_active = False
        changes = (ConfigChange(FILL_DELAY, "300"), ConfigChange(FILL_RATE, "20000"))
        self._withheld: list[BrokerId] = []
        if plan.world.chance(1 / 2):
            self._withheld = [each.id for each in plan.machines if each.id != self._drained]
        self.requests: list[Request] = [
            AlterBrokerConfigs(brokers=(ConfigChanges(name="", changes=changes),)),
            *(SetDraining(broker_id=each, draining=True) for each in self._withheld),
        ]

    def start(self, site: Site) -> None:
        """Request goals at random times."""
        del site
        self._is_active = True
        self._plan.world.after(self._plan.world.between(*PAUSE_MS), "operator", self._undrain)

    def _undrain(self) -> None:
        world, brokers = self._plan.world, self._plan.invariants.image.brokers
        self._withheld = [each for each in self._withheld if brokers[each].draining]
        if not self._withheld:
            self._request()
            return
        process = world.random.choice(self._plan.machines).process
        if process is not None and process.started:
            for each in world.random.sample(self._withheld, min(2, len(self._withheld))):
                world.note("operator", f"undrains broker {each}")
                process.submit(SetDraining(broker_id=each, draining=False), lambda _: None)
        world.after(world.between(*PAUSE_MS), "operator", self._undrain)

    def _request(self) -> None:
        if not self._is_active:
            return
        world = self._plan.world
        process = world.random.choice(self._plan.machines).process
        if process is not None and process.started:
            goal = self._draw_goal()
            world.note("operator", f"requests: {goal}")
            process.submit(StartMoves(goal=goal), partial(self._answered, goal))
        world.after(world.between(*PAUSE_MS), "operator", self._request)

    def _draw_goal(self) -> MoveGoal:
        random, at_once = self._plan.world.random, self._plan.world.between(1, 2)
        goal = partial(MoveGoal, at_once=at_once)
        topic = random.choice(self._plan.topics).name
        return random.choice(
            (
                goal(MoveGoalKind.DRAIN, brokers=(self._drained,)),
                goal(MoveGoalKind.REPLICATION_FACTOR, topic=topic, replication_factor=REPLICAS),
                goal(MoveGoalKind.REBALANCE),
                goal(MoveGoalKind.FILL, brokers=(random.choice(self._plan.machines).id,)),
            )
        )

    def _answered(self, goal: MoveGoal, _: object) -> None:
        """Note a goal that is stored as requested, and so without absent brokers."""
        if goal in self._plan.invariants.image.move_goals:
            self._promised.add(goal)

    def end(self) -> None:
        """Request no more goals."""
        self._is_active = False

    def missing(self) -> str | None:
        """Name a goal that is not reached."""
        if self._withheld:
            return f"brokers {self._withheld} are draining"
        return next((f"pending: {goal}" for goal in self._plan.invariants.image.move_goals), None)

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Raise a violation if a goal has ended without being reached."""
        del values
        for name, topic in self._plan.invariants.image.topics.items():
            for replicas in (partition.replicas for partition in topic.partitions):
                if name in INTERNAL_TOPICS and len(replicas) != REPLICAS:
                    raise Violation("GoalsAreReached", f"{name} has the replicas {replicas}")
        for goal in sorted(self._promised, key=lambda goal: goal.key):
            for topic in self._plan.invariants.image.topics.values():
                for replicas in (partition.replicas for partition in topic.partitions):
                    is_left = goal.kind is MoveGoalKind.DRAIN and goal.broker_id in replicas
                    if is_left or (goal.topic == topic.name and len(replicas) != REPLICAS):
                        raise Violation("GoalsAreReached", f"{goal}: {topic.name} has {replicas}")

    def close(self) -> None:
        """Have no clients to stop."""
