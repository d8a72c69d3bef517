"""Reads move goals and their progress from messages, for the server and the client."""

from ottla.common.grpc.mapping import value_of
from ottla.model.errors import InvalidRequestError
from ottla.model.moves import (
    AT_ONCE_DEFAULT,
    GoalProgress,
    MoveGoal,
    MoveGoalKind,
    MovesDescription,
)
from ottla.v1 import cluster_pb2 as pb


def goal_in(message: pb.MoveGoal) -> MoveGoal:
    """Return the goal in a message; raises :exc:`InvalidRequestError` for an unknown kind."""
    try:
        return value_of(MoveGoal, message, at_once=message.at_once or AT_ONCE_DEFAULT)
    except ValueError:
        kinds = ", ".join(each.name for each in MoveGoalKind)
        raise InvalidRequestError(
            f"unknown kind of move goal {message.kind}; specify one of {kinds}"
        ) from None


def moves_in(message: pb.DescribeMovesResponse) -> MovesDescription:
    """Return the description in a message."""
    goals = tuple(value_of(GoalProgress, each, goal=goal_in(each.goal)) for each in message.goals)
    return value_of(MovesDescription, message, goals=goals)
