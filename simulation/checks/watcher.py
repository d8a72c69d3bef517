"""Receives the events that simulated brokers report to the checks while they run.

An event is reported where it originates, not where another component receives it: an
acknowledgement is reported when the leader decides to send it.
"""

from collections.abc import Callable, Collection, Sequence
from typing import Final, Protocol, cast

from ottla.common.record.batch import RecordBatch
from ottla.controller.raft.consensus import RoleChanged
from ottla.model.ids import BrokerId, LeaderEpoch, MetadataOffset, Offset, TopicPartition
from ottla.model.image import ClusterImage
from ottla.replication.leader import PartitionLeader
from ottla.storage.journal.entries import Part
from ottla.storage.log.log import PartitionLog

REUSED_NAME: Final = "recreated"
"""The watcher knows logs by name, so it does not watch this topic, which is created repeatedly."""


class Watcher(Protocol):
    """Gets every fact that an invariant is about."""

    def raft_role(self, broker: BrokerId, change: RoleChanged) -> None:
        """The role of a node of the quorum has changed."""

    def metadata_applied(
        self, broker: BrokerId, index: MetadataOffset, entry: bytes, image: ClusterImage
    ) -> None:
        """A node applied an entry of the metadata log; ``image`` is what it made."""

    def log_opened(
        self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog
    ) -> None:
        """A broker has a log, new or recovered."""

    def leads(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader: PartitionLeader,
        log: PartitionLog,
    ) -> None:
        """A broker begins to lead."""

    def leader_stepped(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader: PartitionLeader,
        log: PartitionLog,
    ) -> None:
        """A leader took an input, and its effects are about to be performed."""

    def proposed(self, topic_partition: TopicPartition, members: Collection[BrokerId]) -> None:
        """A leader asks the controller for this in-sync set."""

    def dropped(self, broker: BrokerId, topic_partition: TopicPartition) -> None:
        """A broker gives a log up: the partition is replicated elsewhere."""

    def appended(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        batches: Sequence[RecordBatch],
    ) -> None:
        """A follower appended what its leader sent in ``leader_epoch``."""

    def produced(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        base_offset: Offset,
        batch: RecordBatch,
    ) -> None:
        """A leader appended a new batch at ``base_offset``."""

    def truncating(
        self, broker: BrokerId, log: PartitionLog, offset: Offset, followed: LeaderEpoch | None
    ) -> None:
        """A replica is about to truncate its log, as a follower or as the next leader."""

    def diverged(
        self, broker: BrokerId, log: PartitionLog, offset: Offset, followed: LeaderEpoch
    ) -> None:
        """A truncation is about to remove the end of a follower's log."""

    def kept(self, broker: BrokerId, topic_partition: TopicPartition, *, is_reported: bool) -> None:
        """A replica has saved what it cuts off, and reports it if it may have been acknowledged."""

    def truncated(
        self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog
    ) -> None:
        """A replica has truncated its log."""

    def durable(self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog) -> None:
        """A log is safe on disk up to here."""

    def journaled(self, broker: BrokerId, topic_partition: TopicPartition, part: Part) -> None:
        """A follower's journal has a part of a round, which its log does not have yet."""

    def settled(self, broker: BrokerId, topic_partition: TopicPartition, log: PartitionLog) -> None:
        """A follower has stopped following, and its log must have all that it acknowledged."""

    def acknowledging(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        end_offset: Offset,
    ) -> None:
        """A leader is about to answer a producer that asked for all."""

    def acknowledging_alone(self, topic_partition: TopicPartition, end_offset: Offset) -> None:
        """The only replica is about to answer a producer with ``acks=1``."""

    def rebuilding(self, broker: BrokerId, topic_partition: TopicPartition) -> None:
        """A follower is about to empty its log, because it missed a tombstone or a marker."""

    def expiring(self, log: PartitionLog, log_start_offset: Offset) -> bool:
        """Retention is about to delete from a replica; return whether clients lose the records."""

    def deletion_acknowledged(
        self, name: TopicPartition, offset: Offset, epoch: LeaderEpoch
    ) -> None:
        """The leader of ``epoch`` has told a client that nothing before ``offset`` is left."""

    def out_of_range(self, name: TopicPartition, offset: Offset, start_offset: Offset) -> None:
        """A consumer is told that ``offset`` is not in a partition that begins at that start."""

    def expired(self, topic_partition: TopicPartition, log_start_offset: Offset) -> None:
        """Retention has deleted what a replica had below ``log_start_offset``."""

    def verified(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        log: PartitionLog,
        batches: Sequence[RecordBatch],
    ) -> None:
        """A broker has read all ``batches`` of a log, and found no damage."""

    def deleted(self, topic_partition: TopicPartition, low_watermark: Offset) -> None:
        """A leader is about to acknowledge the deletion of everything below ``low_watermark``."""

    def showing(
        self,
        broker: BrokerId,
        topic_partition: TopicPartition,
        leader_epoch: LeaderEpoch,
        high_watermark: Offset,
    ) -> None:
        """A leader shows its high watermark to a reader."""


def passive_watcher(**handlers: Callable[..., None]) -> Watcher:
    """Return a watcher that checks nothing, and ignores all events except those named."""

    class Passive:
        def __getattr__(self, event: str) -> Callable[..., None]:
            return handlers.get(event, lambda *_, **__: None)

    assert all(hasattr(Watcher, event) for event in handlers), handlers
    return cast("Watcher", Passive())
