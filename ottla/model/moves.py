"""Replica moves: the goals that the controller works towards, and their progress."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from ottla.model.administration import PlannedMove
from ottla.model.ids import TopicPartition

AT_ONCE_DEFAULT: Final = 4
"""Enough to keep a disk and a network busy while one move ends and the next begins."""


class MoveGoalKind(IntEnum):
    """Why replicas move. Goals are planned in this order."""

    REPLICATION_FACTOR = 1
    """Every partition of one topic gets exactly ``replication_factor`` replicas."""
    GROW = 2
    """Every partition of the cluster gets at least ``replication_factor`` replicas."""
    DRAIN = 3
    """One broker gives up all its replicas."""
    REBALANCE = 4
    """Replicas and preferred leaders are evened out: per topic, then by bytes, then in total."""
    FILL = 5
    """One broker gets its share of the replicas. A new broker gets this goal automatically."""


@dataclass(frozen=True, slots=True)
class MoveGoal:
    """A placement of replicas that the controller reaches a few partitions at a time."""

    kind: MoveGoalKind
    brokers: tuple[int, ...] = ()
    """The broker to drain or fill. A rebalance makes only moves from or to these, if any."""

    topic: str = ""
    replication_factor: int = 0
    at_once: int = AT_ONCE_DEFAULT
    """The maximum number of partitions that one broker sends or receives at a time."""

    absent_brokers: tuple[int, ...] = ()
    """Set by the controller: the brokers that were down when the goal was requested. They get no
    replicas until they return. Moves to any other broker wait while it is down."""

    has_started: bool = False
    """Set by the controller when it starts to fill a broker, which is throttled from then on."""

    @property
    def broker_id(self) -> int | None:
        """The broker that is drained or filled; ``None`` for other kinds."""
        return self.brokers[0] if self.kind in {MoveGoalKind.DRAIN, MoveGoalKind.FILL} else None

    @property
    def key(self) -> tuple[int, int, str]:
        """Identifies and orders goals: a goal replaces an earlier one with the same key."""
        return self.kind, self.broker_id or 0, self.topic

    def __str__(self) -> str:
        match self.kind:
            case MoveGoalKind.REPLICATION_FACTOR:
                return f"replication factor {self.replication_factor} for topic {self.topic}"
            case MoveGoalKind.GROW:
                return f"replication factor {self.replication_factor} for all topics"
            case MoveGoalKind.REBALANCE:
                return "rebalance"
            case MoveGoalKind.DRAIN | MoveGoalKind.FILL:
                return f"{self.kind.name.lower()} broker {self.broker_id}"


@dataclass(frozen=True, slots=True, kw_only=True)
class GoalProgress:
    """A goal that is not reached yet."""

    goal: MoveGoal
    waiting_partitions: int | None
    """The planned moves that have not started; ``None`` until the goal is planned."""

    problem: str = ""
    """Why moves cannot start; empty if they can."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MoveProgress:
    """A reassignment in progress."""

    topic_partition: TopicPartition
    replicas_before: tuple[int, ...]
    replicas: tuple[int, ...]
    copied_bytes: int = 0
    total_bytes: int = 0
    """The bytes that all new replicas need together; 0 until they are measured."""

    problem: str = ""
    """Why it makes no progress; empty if it does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MovesDescription:
    """The goals and the reassignments in progress, as the controller sees them."""

    goals: tuple[GoalProgress, ...]
    moves: tuple[MoveProgress, ...]
    metadata_offset: int
    """Position in the metadata log that this reflects; larger is newer."""


def added_replicas(move: PlannedMove | MoveProgress) -> tuple[int, ...]:
    """Return the brokers that get a replica."""
    return tuple(b for b in move.replicas if b not in move.replicas_before)


def removed_replicas(move: PlannedMove | MoveProgress) -> tuple[int, ...]:
    """Return the brokers that lose their replica."""
    return tuple(b for b in move.replicas_before if b not in move.replicas)
