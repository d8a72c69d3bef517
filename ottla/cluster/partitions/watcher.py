"""What a partition's leader and its followers' streams know of each other."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from msgspec import Struct, field

from ottla.cluster.partitions.pending import Pending
from ottla.replication.leader import FollowerFetched, PartitionLeader, RoundAcknowledged
from ottla.storage.segment.tail import HeldBatches


class Watcher(Protocol):
    """One partition in one follower's stream."""

    @property
    def changes(self) -> Pending[Any]:
        """For new records outside rounds, a new log start offset, and the end of the leadership."""

    @property
    def updates(self) -> Pending[Any]:
        """For a new high watermark, which is less urgent."""

    @property
    def fetch(self) -> FollowerFetched:
        """What the follower has acknowledged, which the leader may not have been told yet."""

    @property
    def is_removed(self) -> bool:
        """Whether the stream no longer replicates the partition."""

    def join(self, part: RoundPart) -> None:
        """Send ``part`` with its round if that is possible, and its records otherwise."""


class RoundPart(Struct, eq=False):
    """The batches of one partition in one round, until its followers have responded."""

    leader: PartitionLeader
    step: Callable[[PartitionLeader, RoundAcknowledged, int], None]
    """Steps the leader, unless it has resigned."""
    header: bytes
    batches: HeldBatches
    watchers: list[Watcher] = field(default_factory=list)
    """Those that were sent the part."""
    missing: int = 0
    """How many of them have not responded."""

    def report(self, now_ms: int) -> None:
        """Tell the leader which followers have acknowledged the part."""
        end_offset = self.batches.next_offset
        fetches = [
            watcher.fetch
            for watcher in self.watchers
            if watcher.fetch.fetch_offset >= end_offset and not watcher.is_removed
        ]
        self.step(self.leader, RoundAcknowledged(fetches), now_ms)
