"""Finds the coordinator: the leader of a partition of the coordinator's topic."""

from typing import Any

from ottla.cluster.coordination.coordinator.shard import HeldLease
from ottla.cluster.coordination.coordinator.shards import CoordinatorShards
from ottla.model.errors import CoordinatorNotAvailableError
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage


def find_coordinator(
    partition: TopicPartition,
    image: ClusterImage,
    *,
    shards: CoordinatorShards[Any],
    lease: HeldLease,
    coordinated: str,
) -> BrokerId:
    """Return who leads ``partition``, to which ``coordinated`` belongs.

    Raises :exc:`CoordinatorNotAvailableError`: no broker does, or this broker is not sure that it
    is still the one.
    """
    part = image.partition(partition)
    if part is None or part.leader == NO_BROKER:
        raise CoordinatorNotAvailableError(
            f"{partition}, which stores this {coordinated}, has no leader; retry"
        )
    # During an interruption, the client's next request waits for the lease.
    if shards.leads(partition.partition) and not (lease.is_held or lease.is_interrupted):
        raise CoordinatorNotAvailableError(
            "this broker has lost contact with the controller and may no longer coordinate the "
            f"{coordinated}; ask another broker, or retry later"
        )
    return part.leader
