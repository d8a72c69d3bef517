"""Decisions about move goals, which are stored in the metadata log and so outlive a controller.

An operator requests and cancels goals. A broker that joins a cluster with topics gets the goal to
be filled, and :mod:`ottla.controller.internal_topics` adds goals for those topics.
:mod:`ottla.controller.mover` works towards the goals, and reports each of its steps with
:class:`~ottla.controller.requests.AdvanceMoves`.

A goal also ends with its subject: when the topic is deleted, the broker is unregistered, or the
broker starts or stops draining (:mod:`ottla.controller.state`).
"""

from ottla.controller import records
from ottla.controller.configs import alter_topic_configs
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import available_brokers
from ottla.controller.internal_topics import raised_min_insync
from ottla.controller.reassignments import reassign
from ottla.controller.requests import (
    AdvanceMoves,
    AlterTopicConfigs,
    PartitionResult,
    Reassign,
    Reassignment,
    StartMoves,
)
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules
from ottla.model.errors import (
    BrokerIdNotRegisteredError,
    InvalidReplicationFactorError,
    InvalidRequestError,
    InvalidUpdateVersionError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.limits import PARTITIONS_PER_REQUEST_MAX
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.replacing import replace
from ottla.model.wording import counted


def accepted_goal(image: ClusterImage, goal: MoveGoal) -> MoveGoal:
    """Return a requested goal as it is stored; raises the errors of :class:`StartMoves`."""
    _check_fields(goal)
    for broker_id in goal.brokers:
        if broker_id not in image.brokers:
            known = ", ".join(map(str, sorted(image.brokers)))
            raise BrokerIdNotRegisteredError(
                f"broker {broker_id} does not exist; the brokers are {known}"
            )
    available = available_brokers(image)
    # These goals may be out of reach without a demoted broker, so they wait until it is reinstated.
    is_needed = goal.kind is MoveGoalKind.DRAIN or goal.replication_factor
    serving = available.electable if is_needed else available.healthy
    if goal.replication_factor:
        _check_replication_factor(image, goal, serving)
    return replace(
        goal,
        brokers=tuple(sorted(set(goal.brokers))),
        at_once=min(goal.at_once, PARTITIONS_PER_REQUEST_MAX),
        absent_brokers=tuple(sorted(image.brokers.keys() - serving)),
        has_started=False,
    )


def start_moves(state: MetadataState, request: StartMoves) -> Decision[None]:
    """Decide to work towards a goal."""
    image = state.image
    goal = accepted_goal(image, request.goal)
    if goal in image.move_goals:
        return decided(state, None)
    steps: list[Step] = []
    if goal.kind is MoveGoalKind.REBALANCE:
        # It gives new brokers their share, too, and without their throttle.
        steps += [
            (records.move_goal_changed(other, removed=True),)
            for other in image.move_goals
            if other.kind is MoveGoalKind.FILL
            and (not goal.brokers or other.broker_id in goal.brokers)
        ]
    last: Step = (records.move_goal_changed(goal),)
    if goal.kind is MoveGoalKind.DRAIN:
        last = (records.broker_draining_changed(BrokerId(goal.brokers[0]), draining=True), *last)
    return decided(state, None, *steps, last)


def cancel_moves(state: MetadataState) -> Decision[None]:
    """Decide to give up all goals."""
    steps = [(records.move_goal_changed(goal, removed=True),) for goal in state.image.move_goals]
    return decided(state, None, *steps)


def advance_moves(
    state: MetadataState, request: AdvanceMoves, *, rules: ElectionRules
) -> Decision[tuple[PartitionResult, ...]]:
    """Decide on one step of the mover, unless an operator has changed its premises."""
    image = state.image
    is_current = request.goals == image.move_goals and all(
        (partition := image.partition(move.topic_partition)) is not None
        and partition.replicas == move.replicas_before
        and not partition.is_reassigning
        for move in request.moves
    )
    if not is_current:
        raise InvalidUpdateVersionError("the goals or replicas have changed; plan the moves again")
    wanted = tuple(
        Reassignment(
            topic_partition=move.topic_partition, replicas=tuple(map(BrokerId, move.replicas))
        )
        for move in request.moves
    )
    begun = reassign(state, Reassign(partitions=wanted), rules=rules)
    raised = AlterTopicConfigs(topics=tuple(raised_min_insync(image, request.reached, rules)))
    return decided(
        state,
        begun.response,
        *begun.steps,
        # A topic whose goal is reached has no moves in this step.
        *alter_topic_configs(state, raised, rules=rules).steps,
        *((records.move_goal_changed(replace(g, has_started=True)),) for g in request.started),
        *((records.move_goal_changed(goal, removed=True),) for goal in request.reached),
    )


def goals_of_new_broker(image: ClusterImage, broker_id: BrokerId) -> Step:
    """Return the records for a broker that registers for the first time."""
    if not image.topics:
        return ()
    return (records.move_goal_changed(MoveGoal(MoveGoalKind.FILL, brokers=(broker_id,))),)


def _check_fields(goal: MoveGoal) -> None:
    kind = goal.kind
    has_factor = kind in {MoveGoalKind.REPLICATION_FACTOR, MoveGoalKind.GROW}
    brokers = 0 if has_factor else 1
    problems = {
        f"an at_once of at least 1, not {goal.at_once}": goal.at_once < 1,
        f"{counted(brokers, 'broker')}, not {len(goal.brokers)}": (
            kind is not MoveGoalKind.REBALANCE and len(goal.brokers) != brokers
        ),
        f"a replication factor of at least 1, not {goal.replication_factor}": (
            has_factor and goal.replication_factor < 1
        ),
        "no replication factor": not has_factor and goal.replication_factor != 0,
        "no topic": kind is not MoveGoalKind.REPLICATION_FACTOR and bool(goal.topic),
    }
    for needed, is_wrong in problems.items():
        if is_wrong:
            raise InvalidRequestError(f"a move goal of kind {kind.name} takes {needed}")


def _check_replication_factor(
    image: ClusterImage, goal: MoveGoal, serving: frozenset[BrokerId]
) -> None:
    topics = list(image.topics.values())
    if goal.kind is MoveGoalKind.REPLICATION_FACTOR:
        if goal.topic not in image.topics:
            raise UnknownTopicOrPartitionError(f"topic {goal.topic[:100]!r} does not exist")
        topics = [image.topics[goal.topic]]
    receivers = {each for each in serving if not image.brokers[each].draining}
    possible = min(
        (len(receivers.union(p.target_replicas)) for topic in topics for p in topic.partitions),
        default=len(receivers),
    )
    if goal.replication_factor > possible:
        raise InvalidReplicationFactorError(
            f"a replication factor of {goal.replication_factor} needs as many brokers, but only "
            f"{possible} can hold the replicas (brokers that are down or draining get no new "
            "ones); start more brokers or use fewer replicas"
        )
