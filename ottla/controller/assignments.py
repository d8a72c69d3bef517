"""Validates the replica assignments that users specify for new partitions.

All partitions need the same number of replicas, on distinct registered brokers, at least one of
which can lead. A draining broker gets no new replicas, even if it is specified.
"""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet

from ottla.controller.requests import Assignment
from ottla.model.errors import InvalidReplicaAssignmentError, InvalidRequestError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage


def replicas_of_new_topic(
    image: ClusterImage,
    assignments: Sequence[Assignment],
    *,
    numbers_given: bool,
    electable: AbstractSet[BrokerId],
) -> list[tuple[BrokerId, ...]]:
    """Return the replicas of each partition, as they were chosen for a new topic.

    ``numbers_given``: the request says besides how many partitions or replicas there are to be.

    Raises:
        InvalidRequestError: it does so.
        InvalidReplicaAssignmentError: the choice cannot be.
    """
    if numbers_given:
        raise InvalidRequestError(
            "the request has both a replica assignment and a number of partitions or replicas; "
            "specify only one of them (use -1 for an omitted number)"
        )
    by_partition = dict(assignments)
    if len(by_partition) != len(assignments):
        raise InvalidReplicaAssignmentError("a partition is listed twice; specify it once")
    numbers = sorted(by_partition)
    if numbers != list(range(len(numbers))):
        raise InvalidReplicaAssignmentError(
            f"the assignment has partitions {numbers[:20]}; they must be consecutive and start at 0"
        )
    chosen = [by_partition[number] for number in numbers]
    check_replicas(image, chosen, first=0, replication_factor=len(chosen[0]), electable=electable)
    return chosen


def check_replicas(
    image: ClusterImage,
    chosen: Sequence[tuple[BrokerId, ...]],
    *,
    first: int,
    replication_factor: int,
    electable: AbstractSet[BrokerId],
) -> None:
    """Raise :exc:`InvalidReplicaAssignmentError` unless partitions may have these replicas.

    They are numbered from ``first`` on.
    """
    for number, replicas in enumerate(chosen, first):
        reason = _why_not(image, replicas, replication_factor, electable)
        if reason:
            raise InvalidReplicaAssignmentError(
                f"{list(replicas)[:20]} is not a valid replica list for partition {number}: "
                f"{reason}"
            )


def _why_not(  # noqa: PLR0911 - one a rule
    image: ClusterImage,
    replicas: tuple[BrokerId, ...],
    replication_factor: int,
    electable: AbstractSet[BrokerId],
) -> str:
    if not replicas:
        return "specify at least one broker"
    if len(set(replicas)) != len(replicas):
        return "a broker is listed twice"
    if len(replicas) != replication_factor:
        return (
            f"the topic's other partitions have {replication_factor} replicas; specify the same "
            "number"
        )
    unknown = [replica for replica in replicas if replica not in image.brokers]
    if unknown:
        return f"broker {unknown[0]} is not registered"
    draining = [replica for replica in replicas if image.brokers[replica].draining]
    if draining:
        return f"broker {draining[0]} is draining and gets no new replicas"
    if electable.isdisjoint(replicas):
        return "none of these brokers can lead now; include one that is running"
    return ""
