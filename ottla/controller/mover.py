"""Reaches the move goals by starting a few planned reassignments at a time. A state machine.

Only the goals are in the metadata log. The plan is in memory, so a new controller plans again. So
does this one when goals or brokers change, and when a goal has no moves left: the goal is reached
if that plan has nothing for it. One step is::

    observe(image) ─► goals_to_plan ─► planned(plan) ─► to_measure ─► step(disks) ─► begun(moves)

* A move copies all records of a partition to each new replica, so a broker sends (as the leader) or
  receives at most ``at_once`` partitions at a time. A move that copies nothing starts at once.
* A move starts only if its receivers are up and have the free space for it, besides what they are
  still receiving. Otherwise it waits, and the goal reports why.
* A goal moves a partition at most once. So it ends, and does not undo an operator's cancellation.
* No goal comes from a broker's absence, because a restart would then copy its whole disk.
* Filling gives way to everything else. It starts when all new brokers have served for a while and
  nothing moves, and pauses while a partition lacks a replica or another goal is pending.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.common.config.brokers.fill_settings import FILL_ENABLE, FillConfig, fill_config
from ottla.controller.disk_usage import Disks
from ottla.controller.elections import available_brokers
from ottla.controller.move_watch import MoveWatch, moves_in_progress, replica_size, why_not_copying
from ottla.controller.requests import AdvanceMoves
from ottla.model.administration import PlannedMove
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.moves import (
    GoalProgress,
    MoveGoal,
    MoveGoalKind,
    MoveProgress,
    MovesDescription,
    added_replicas,
)
from ottla.model.replica_health import is_under_replicated
from ottla.model.wording import as_size, duration

HELD_MS: Final = 5_000
"""How long a move that could not start lets others go first, before its disks are measured again.
"""

UNSEEN_MAX_MS: Final = 5_000
"""How long an image may lack a move that has begun; the command line reads from any broker. After
that, the move counts as cancelled."""


class Step(Struct, frozen=True, kw_only=True):
    """The effects of one step."""

    advance: AdvanceMoves | None
    """The request to the controller, if anything is to change."""
    elections: Sequence[TopicPartition]
    """Partitions that have moved, and are not led by their preferred leader."""
    stalled: Sequence[MoveProgress]
    """Moves that have just been found to make no progress."""


class _Waiting(Struct):
    move: PlannedMove
    goal: MoveGoal
    problem: str = ""
    held_until_ms: int = 0


class _Begun(NamedTuple):
    move: PlannedMove
    expected_until_ms: int
    """Until then, an image without the move may just be too old."""


class Mover:
    """See the module. Times are milliseconds of a clock that never goes back."""

    def __init__(self, broker_configs: Mapping[str, str]) -> None:
        """``broker_configs`` are the static settings of the controller's broker."""
        self._configured = broker_configs
        self.reset()

    def reset(self) -> None:
        """Forget everything; another controller may have worked since."""
        self._image = ClusterImage(cluster_id="")
        self._watch = MoveWatch()
        self._in_progress: dict[TopicPartition, PlannedMove] = {}
        self._begun: dict[TopicPartition, _Begun] = {}
        self._waiting: dict[TopicPartition, _Waiting] = {}
        self._due: list[_Waiting] = []
        self._moved: dict[MoveGoal, set[TopicPartition]] = {}
        self._paused: dict[MoveGoal, str] = {}
        self._serving_since_ms: dict[BrokerId, int] = {}
        self._planned: tuple[MoveGoal, ...] = ()
        self._reached: tuple[MoveGoal, ...] = ()
        self._elections: list[TopicPartition] = []

    @property
    def is_idle(self) -> bool:
        """Whether only a change of the image can lead to another step."""
        return not (self._in_progress or self._begun) and all(
            goal.kind is MoveGoalKind.FILL and not self._fill_config(goal).is_enabled
            for goal in self._image.move_goals
        )

    # --- One step ---

    def observe(self, image: ClusterImage, now_ms: int) -> None:
        """Begin a step with the current image."""
        if _receivers(image) != _receivers(self._image):
            self._planned = ()
        self._image, self._reached = image, ()
        self._serving_since_ms = {
            broker_id: self._serving_since_ms.get(broker_id, now_ms)
            for broker_id in available_brokers(image).healthy
        }
        self._in_progress = moves_in_progress(image)
        self._watch.observe(self._in_progress, now_ms)
        self._follow_begun(now_ms)
        self._moved = {goal: self._moved.get(goal, set()) for goal in image.move_goals}
        fills = [goal for goal in image.move_goals if goal.kind is MoveGoalKind.FILL]
        reasons = {goal: self._why_not_filling(goal, now_ms) for goal in fills}
        self._paused = {goal: reason for goal, reason in reasons.items() if reason}
        if self._planned != self._active_goals():
            self._planned = ()
        self._waiting = {
            name: waiting
            for name, waiting in self._waiting.items()
            if self._planned
            and name not in self._in_progress
            and (partition := image.partition(name)) is not None
            and partition.replicas == waiting.move.replicas_before
        }

    def goals_to_plan(self) -> Mapping[MoveGoal, Collection[TopicPartition]]:
        """Return the goals, each with the partitions that it must leave alone, if a plan is due."""
        goals = self._active_goals()
        if goals == self._planned and all(map(self._has_pending_moves, goals)):
            return {}
        return {goal: {*self._moved[goal], *self._begun} for goal in goals}

    def planned(self, plan: Mapping[MoveGoal, Sequence[PlannedMove]], disks: Disks) -> None:
        """Take the plan for :meth:`goals_to_plan`, and the measurement that it was made with."""
        silent = sorted(self._serving_since_ms.keys() - disks.keys())
        if silent and any(goal.kind is MoveGoalKind.FILL for goal in plan):
            # The shares would be wrong.
            self._paused |= dict.fromkeys(plan, _no_measurement(silent[0]))
            self._planned, self._waiting = (), {}
            return
        self._planned = tuple(plan)
        self._waiting = {
            move.topic_partition: _Waiting(move, goal)
            for goal, moves in plan.items()
            for move in moves
        }
        self._reached = tuple(goal for goal in plan if not self._has_pending_moves(goal))

    def to_measure(self, now_ms: int) -> list[TopicPartition]:
        """Choose the next moves; return the partitions whose replicas :meth:`step` needs."""
        busy: Counter[int] = Counter()
        for move in self._pending():
            if not why_not_copying(self._image, move):
                busy.update(self._busy_brokers(move))
        self._due = []
        for waiting in self._waiting.values():
            if waiting.held_until_ms > now_ms:
                continue
            waiting.problem = why_not_copying(self._image, waiting.move)
            brokers = self._busy_brokers(waiting.move)
            if not waiting.problem and all(busy[b] < waiting.goal.at_once for b in brokers):
                busy.update(brokers)
                self._due.append(waiting)
                if len(self._due) == PARTITIONS_PER_REQUEST_MAX:
                    break
        copies = [each.move.topic_partition for each in self._due if added_replicas(each.move)]
        if copies or self._watch.is_measurement_due(now_ms):
            return [*copies, *self._in_progress]
        return []

    def step(self, disks: Disks | None, now_ms: int) -> Step:
        """End the step; ``disks`` is ``None`` if there was nothing to measure."""
        stalled = [] if disks is None else self._watch.measured(self._image, disks, now_ms)
        moves = self._with_space(disks or {}, now_ms)
        started = tuple(
            goal
            for goal in self._image.move_goals
            if goal.kind is MoveGoalKind.FILL and not goal.has_started and goal not in self._paused
        )
        advance = None
        if moves or started or self._reached:
            advance = AdvanceMoves(
                goals=self._image.move_goals, moves=moves, started=started, reached=self._reached
            )
        elections, self._elections = self._elections, []
        return Step(advance=advance, elections=elections, stalled=stalled)

    def begun(self, moves: Iterable[PlannedMove], now_ms: int) -> None:
        """Note that the controller has decided on the moves of this step; none is tried again."""
        for move in moves:
            name = move.topic_partition
            self._moved[self._waiting.pop(name).goal].add(name)
            self._begun[name] = _Begun(move, now_ms + UNSEEN_MAX_MS)

    # --- For operators ---

    def describe(self, image: ClusterImage) -> MovesDescription:
        """Describe the goals and moves of ``image``, which may be newer than the last step's."""
        counts = Counter(waiting.goal for waiting in self._waiting.values())
        problems = {w.goal: w.problem for w in reversed(self._waiting.values()) if w.problem}
        moves = islice(moves_in_progress(image).values(), PARTITIONS_PER_REQUEST_MAX)
        return MovesDescription(
            goals=tuple(
                GoalProgress(
                    goal=goal,
                    waiting_partitions=counts[goal] if goal in self._planned else None,
                    problem=self._paused.get(goal) or problems.get(goal, ""),
                )
                for goal in image.move_goals
            ),
            moves=tuple(self._watch.describe(image, move) for move in moves),
            metadata_offset=image.metadata_offset,
        )

    # --- Goals ---

    def _active_goals(self) -> tuple[MoveGoal, ...]:
        return tuple(
            goal
            for goal in self._image.move_goals
            if goal.kind is not MoveGoalKind.FILL or (goal.has_started and goal not in self._paused)
        )

    def _has_pending_moves(self, goal: MoveGoal) -> bool:
        """Return whether the goal has moves left, or depends on the outcome of others."""
        return any(affects(move, goal) for move in self._pending()) or any(
            waiting.goal == goal or affects(waiting.move, goal)
            for waiting in self._waiting.values()
        )

    def _fill_config(self, goal: MoveGoal) -> FillConfig:
        broker_id = BrokerId(goal.brokers[0])
        return fill_config(self._image.settings_of_broker(broker_id, self._configured))

    def _why_not_filling(self, goal: MoveGoal, now_ms: int) -> str:
        image = self._image
        if not self._fill_config(goal).is_enabled:
            return f"{FILL_ENABLE} is false"
        if goal.broker_id not in self._serving_since_ms:
            return f"broker {goal.broker_id} is not serving"
        if not goal.has_started and (reason := self._why_too_early(now_ms)):
            return reason
        is_requested = any(other.kind is not MoveGoalKind.FILL for other in image.move_goals)
        is_filling = any(other.has_started for other in image.move_goals)
        if is_requested or (self._in_progress and not is_filling):
            return "other moves are in progress"
        for topic in image.topics.values():
            if any(p.leader == NO_BROKER or is_under_replicated(p) for p in topic.partitions):
                return "some partitions are under-replicated or offline"
        return ""

    def _why_too_early(self, now_ms: int) -> str:
        """Brokers that join together start together, so that no replica is copied twice."""
        for goal in self._image.move_goals:
            if goal.kind is MoveGoalKind.FILL and not goal.has_started:
                config = self._fill_config(goal)
                since_ms = self._serving_since_ms.get(BrokerId(goal.brokers[0]))
                if (
                    config.is_enabled
                    and since_ms is not None
                    and now_ms - since_ms < config.delay_ms
                ):
                    delay = duration(config.delay_ms)
                    return f"broker {goal.broker_id} has served for less than {delay}"
        return ""

    # --- Moves ---

    def _follow_begun(self, now_ms: int) -> None:
        """Follow the goals' moves to their end, also those that an earlier controller began."""
        for name, move in self._in_progress.items():
            if name in self._begun or any(affects(move, goal) for goal in self._image.move_goals):
                self._begun[name] = _Begun(move, now_ms)
        for name, (move, expected_until_ms) in list(self._begun.items()):
            partition = self._image.partition(name)
            if name in self._in_progress:
                continue
            if partition is not None and partition.replicas == move.replicas:
                if partition.leader != move.replicas[0]:
                    self._elections.append(name)
            elif partition is not None and now_ms < expected_until_ms:
                continue
            del self._begun[name]

    def _pending(self) -> Collection[PlannedMove]:
        """Return the moves that have begun, whether or not the image has them yet."""
        return ({name: b.move for name, b in self._begun.items()} | self._in_progress).values()

    def _busy_brokers(self, move: PlannedMove) -> tuple[int, ...]:
        """Return the brokers that receive a partition, and the one that sends it."""
        added = added_replicas(move)
        return (*added, self._leader(move)) if added else ()

    def _leader(self, move: PlannedMove) -> BrokerId:
        partition = self._image.partition(move.topic_partition)
        assert partition is not None, move
        return partition.leader

    def _with_space(self, disks: Disks, now_ms: int) -> tuple[PlannedMove, ...]:
        """Return the due moves that fit on their receivers' disks, and hold the others back."""
        incoming: Counter[int] = Counter()

        def expect(move: PlannedMove) -> None:
            size_bytes = replica_size(disks, self._leader(move), move.topic_partition).size_bytes
            for broker_id in added_replicas(move):
                copied_bytes = replica_size(disks, broker_id, move.topic_partition).size_bytes
                incoming[broker_id] += max(0, size_bytes - copied_bytes)

        for move in self._pending():
            expect(move)
        moves = []
        for waiting in self._due:
            waiting.problem = self._why_no_space(waiting, disks, incoming)
            if waiting.problem:
                waiting.held_until_ms = now_ms + HELD_MS
            else:
                expect(waiting.move)
                moves.append(waiting.move)
        return tuple(moves)

    def _why_no_space(self, waiting: _Waiting, disks: Disks, incoming: Mapping[int, int]) -> str:
        move, goal = waiting.move, waiting.goal
        for broker_id in self._busy_brokers(move):
            if broker_id not in disks:
                return _no_measurement(broker_id)
        size_bytes = replica_size(disks, self._leader(move), move.topic_partition).size_bytes
        for broker_id in added_replicas(move):
            disk = disks[BrokerId(broker_id)]
            if size_bytes and not disk.has_space(incoming[broker_id] + size_bytes, goal):
                spare_bytes = max(0, disk.spare_bytes(goal) - incoming[broker_id])
                return (
                    f"broker {broker_id} has too little free space: {move.topic_partition} needs "
                    f"{as_size(size_bytes)}, and {as_size(spare_bytes)} can be used"
                )
        return ""


def affects(move: PlannedMove | MoveProgress, goal: MoveGoal) -> bool:
    """Return whether the outcome of a move decides if a goal is reached."""
    if goal.kind is MoveGoalKind.DRAIN:
        return goal.broker_id in (*move.replicas_before, *move.replicas)
    if goal.kind is MoveGoalKind.REPLICATION_FACTOR:
        return move.topic_partition.topic == goal.topic
    return goal.kind is not MoveGoalKind.FILL or goal.has_started


def _receivers(image: ClusterImage) -> dict[BrokerId, bool]:
    """Return the brokers that are not draining, and whether each is serving."""
    serving = available_brokers(image).healthy
    return {each: each in serving for each, broker in image.brokers.items() if not broker.draining}


def _no_measurement(broker_id: int) -> str:
    return f"broker {broker_id} does not report its disk usage"
