"""Converts move goals and their progress to and from messages, for the server and the client."""

from __future__ import annotations

from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from ottla.model.moves import (
    AT_ONCE_DEFAULT,
    GoalProgress,
    MoveGoal,
    MoveGoalKind,
    MoveProgress,
    MovesDescription,
)
from ottla.v1 import cluster_pb2 as pb


def goal_message(goal: MoveGoal) -> pb.MoveGoal:
    """Return the message for a goal."""
    return pb.MoveGoal(
        kind=goal.kind.name,
        brokers=goal.brokers,
        topic=goal.topic,
        replication_factor=goal.replication_factor,
        at_once=goal.at_once,
        absent_brokers=goal.absent_brokers,
        has_started=goal.has_started,
    )


def goal_in(message: pb.MoveGoal) -> MoveGoal:
    """Return the goal in a message; raises :exc:`InvalidRequestError` for an unknown kind."""
    try:
        kind = MoveGoalKind(message.kind)
    except ValueError:
        kinds = ", ".join(each.name for each in MoveGoalKind)
        raise InvalidRequestError(
            f"unknown kind of move goal {message.kind}; specify one of {kinds}"
        ) from None
    return MoveGoal(
        kind,
        brokers=tuple(message.brokers),
        topic=message.topic,
        replication_factor=message.replication_factor,
        at_once=message.at_once or AT_ONCE_DEFAULT,
        absent_brokers=tuple(message.absent_brokers),
        has_started=message.has_started,
    )


def moves_message(description: MovesDescription) -> pb.DescribeMovesResponse:
    """Return the message for a description."""
    message = pb.DescribeMovesResponse(metadata_offset=description.metadata_offset)
    for each in description.goals:
        message.goals.add(
            goal=goal_message(each.goal),
            waiting_partitions=each.waiting_partitions,
            problem=each.problem,
        )
    for move in description.moves:
        message.moves.add(
            topic=move.topic_partition.topic,
            partition=move.topic_partition.partition,
            replicas_before=move.replicas_before,
            replicas=move.replicas,
            copied_bytes=move.copied_bytes,
            total_bytes=move.total_bytes,
            problem=move.problem,
        )
    return message


def moves_in(message: pb.DescribeMovesResponse) -> MovesDescription:
    """Return the description in a message."""
    return MovesDescription(
        goals=tuple(
            GoalProgress(
                goal=goal_in(each.goal),
                waiting_partitions=(
                    each.waiting_partitions if each.HasField("waiting_partitions") else None
                ),
                problem=each.problem,
            )
            for each in message.goals
        ),
        moves=tuple(
            MoveProgress(
                topic_partition=TopicPartition(move.topic, move.partition),
                replicas_before=tuple(move.replicas_before),
                replicas=tuple(move.replicas),
                copied_bytes=move.copied_bytes,
                total_bytes=move.total_bytes,
                problem=move.problem,
            )
            for move in message.moves
        ),
        metadata_offset=message.metadata_offset,
    )
