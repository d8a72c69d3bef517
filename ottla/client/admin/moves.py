"""Replica moves that the controller carries out: drains, rebalances and replication factors."""

from ottla.client.admin.session import SessionOwner
from ottla.common.grpc.mapping import message_of
from ottla.common.grpc.moves import moves_in
from ottla.model.moves import MoveGoal, MoveGoalKind, MovesDescription
from ottla.v1 import cluster_pb2


class MovesAdmin(SessionOwner):
    """The methods of :class:`ottla.client.Admin` for move goals."""

    async def start_moves(self, goal: MoveGoal) -> None:
        """Have the controller move replicas towards a goal, a few partitions at a time.

        Returns when the goal is stored; it is reached when :meth:`describe_moves` no longer lists
        it. Errors: BrokerIdNotRegisteredError, UnknownTopicOrPartitionError,
        InvalidReplicationFactorError, InvalidRequestError, UnsupportedVersionError.
        """
        await self._usable().call_any(
            lambda broker: broker.cluster.StartMoves,
            cluster_pb2.StartMovesRequest(goal=message_of(cluster_pb2.MoveGoal, goal)),
        )

    async def set_replication_factor(self, topic: str, replication_factor: int) -> None:
        """Start adding or removing replicas of a topic; see :meth:`start_moves`."""
        kind = MoveGoalKind.REPLICATION_FACTOR
        await self.start_moves(MoveGoal(kind, topic=topic, replication_factor=replication_factor))

    async def describe_moves(self) -> MovesDescription:
        """Return the goals that are not reached yet, and all reassignments in progress."""
        answer = await self._usable().call_any(
            lambda broker: broker.cluster.DescribeMoves, cluster_pb2.DescribeMovesRequest()
        )
        return moves_in(answer)

    async def cancel_moves(self) -> None:
        """Give up all goals. Reassignments in progress finish, unless you cancel them, too."""
        await self._usable().call_any(
            lambda broker: broker.cluster.CancelMoves, cluster_pb2.CancelMovesRequest()
        )
