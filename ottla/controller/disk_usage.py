"""Measurements of brokers' disks and replicas, and the rule for free space when replicas move."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.limits import FOLLOW_CREDIT_BYTES
from ottla.model.moves import MoveGoal, MoveGoalKind

KEPT_FREE_SHARE: Final = 0.1
"""Filling a broker leaves this share of its disk free, for the partitions to grow."""

KEPT_FREE_ON_REQUEST_MAX_BYTES: Final = 1 << 30
"""An operator's request may use more of a large disk, for example to drain a failing broker."""

_COPIED_BYTES: Final = FOLLOW_CREDIT_BYTES
"""The most that a new replica appends at once."""


class ReplicaSize(NamedTuple):
    """The size of one replica."""

    size_bytes: int
    end_offset: int


class DiskUsage(Struct, frozen=True, kw_only=True):
    """One broker's disk, and all or some of its replicas."""

    usable_bytes: int
    total_bytes: int
    """Negative if the file system does not report its size."""
    replicas: Mapping[TopicPartition, ReplicaSize]
    withheld_bytes: int = 0
    """Free space that the broker does not let new replicas use, such as its reserve."""

    @property
    def is_exhausted(self) -> bool:
        """Whether the broker has paused its new replicas, or is about to."""
        return self.total_bytes >= 0 and self.usable_bytes - self.withheld_bytes < _COPIED_BYTES

    def has_space(self, size_bytes: int, goal: MoveGoal) -> bool:
        """Return whether the disk can take ``size_bytes`` more for a goal."""
        return not size_bytes or self.total_bytes < 0 or size_bytes <= self.spare_bytes(goal)

    def spare_bytes(self, goal: MoveGoal) -> int:
        """Return the free space that a goal may use."""
        kept_bytes = int(self.total_bytes * KEPT_FREE_SHARE)
        if goal.kind is not MoveGoalKind.FILL:
            kept_bytes = min(kept_bytes, KEPT_FREE_ON_REQUEST_MAX_BYTES)
        return max(0, self.usable_bytes - max(kept_bytes, self.withheld_bytes))


type Disks = Mapping[BrokerId, DiskUsage]
"""A broker that did not respond is missing."""


def partition_sizes(disks: Disks) -> dict[TopicPartition, int]:
    """Return the size in bytes of each partition's largest replica."""
    largest: dict[TopicPartition, int] = {}
    for disk in disks.values():
        for name, replica in disk.replicas.items():
            largest[name] = max(replica.size_bytes, largest.get(name, 0))
    return largest
