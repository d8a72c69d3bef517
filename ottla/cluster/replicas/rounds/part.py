"""One partition in one round: its batches, and the replicas that have yet to make them durable.

The leader's state machine only notes the part's end when the round begins, and again when the
journal has it. Neither can commit anything while followers are awaited. It is stepped once, when
the journal and the last follower have responded.
"""

from collections.abc import Iterable
from typing import Any, Protocol

from msgspec import Struct, field

from ottla.cluster.replicas.rounds.pending import Pending
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.replication.leader import FollowerFetched, PartitionLeader, RoundAcknowledged
from ottla.storage.segment.tail import HeldBatches


class SendProgress(Protocol):
    """One partition in one follower's stream; ``replication`` has the class of this name."""

    handle: int
    generation: int
    leadership: PartitionLeader | None
    sent_high_watermark: Offset
    updates: Pending[Any]
    """The queue for a new high watermark, which is less urgent than :attr:`changes`."""

    @property
    def changes(self) -> Pending[Any]:
        """The queue for new records outside rounds, a new log start, and the leadership's end."""

    @property
    def fetch(self) -> FollowerFetched:
        """What the follower has acknowledged, which the leader may not have been told yet."""

    @property
    def is_removed(self) -> bool:
        """Whether the stream no longer replicates the partition."""

    def join(self, part: RoundPart) -> bool:
        """Send ``part`` with its round if that is possible, and its records otherwise."""


class Partition(Protocol):
    """The owner of a log; ``partitions`` has the class of this name."""

    @property
    def leadership(self) -> PartitionLeader | None:
        """The leader's state, while this broker leads."""

    @property
    def followers(self) -> Iterable[SendProgress]:
        """The partition in the streams of its followers."""

    def replicate(self) -> None:
        """Offer all appended records to the followers, outside a round."""

    def journaled(self, leader: PartitionLeader, durable_end_offset: Offset) -> None:
        """Record that the journal has a part, without a step."""

    def commit(self, leader: PartitionLeader, acknowledged: RoundAcknowledged, now_ms: int) -> None:
        """Step ``leader``, unless it has resigned, and wake those who wait for its commits."""

    def flushed(self, durable_end_offset: Offset) -> None:
        """Record that the log is durable up to this offset."""

    def flush_failed(self, error: StorageError) -> None:
        """Record that the disk failed, or is full."""

    def apply_journaled(self) -> None:
        """Append what only the journal has of the log."""


class RoundPart(Struct, eq=False):
    """The batches of one partition in one round, until its replicas have responded."""

    partition: Partition
    leader: PartitionLeader
    header: bytes
    batches: HeldBatches
    missing: int = 0
    """How many replicas have not responded: followers, and the journal if it writes this part."""
    followers: list[SendProgress] = field(default_factory=list)
    """The followers that were sent the part."""
    responded_at_ms: int = 0

    def offer(self) -> None:
        """Let the followers' streams take the part."""
        self.leader.note_appended(self.batches.next_offset)
        for progress in self.partition.followers:
            if progress.join(self):
                self.followers.append(progress)
                self.missing += 1

    def responded(self, now_ms: int = 0) -> None:
        """Record that one replica has made the part durable, or never will."""
        self.responded_at_ms = now_ms or self.responded_at_ms
        self.missing -= 1
        if not self.missing:
            self.report(self.responded_at_ms)

    def report(self, now_ms: int) -> None:
        """Tell the leader which followers have acknowledged the part."""
        end_offset = self.batches.next_offset
        fetches = [
            progress.fetch
            for progress in self.followers
            if progress.fetch.fetch_offset >= end_offset and not progress.is_removed
        ]
        self.partition.commit(self.leader, RoundAcknowledged(fetches), now_ms)
