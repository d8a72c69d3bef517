"""The one definition of an under-replicated partition, for metrics, commands and the console."""

from collections.abc import Collection, Sequence
from typing import Protocol

from ottla.model.ids import NO_BROKER


class Replicated(Protocol):
    """A partition, as a broker or a client knows it."""

    @property
    def leader(self) -> int: ...
    @property
    def replicas(self) -> Sequence[int]: ...
    @property
    def adding_replicas(self) -> Sequence[int]: ...
    @property
    def in_sync_replicas(self) -> Sequence[int]: ...


def required_replicas(partition: Replicated) -> frozenset[int]:
    """Return the replicas that should be in sync: all except those that a reassignment adds."""
    return frozenset(partition.replicas).difference(partition.adding_replicas)


def lagging_replicas(required: frozenset[int], in_sync: Collection[int]) -> list[int]:
    """Return the required replicas that are not in sync, sorted."""
    return sorted(required.difference(in_sync))


def is_under_replicated(partition: Replicated) -> bool:
    """Return whether a required replica is out of sync. An offline partition does not count."""
    if partition.in_sync_replicas == partition.replicas:
        return False
    return partition.leader != NO_BROKER and bool(
        lagging_replicas(required_replicas(partition), partition.in_sync_replicas)
    )
