"""The state that all partitions of one data directory share, whether leaders or followers."""

from msgspec import Struct

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.log_starts import LogStarts
from ottla.cluster.replicas.partitions.readers import Readers
from ottla.cluster.replicas.rounds.commit_waiters import CommitWaiters
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.purgatory import Purgatory
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition


class Waiters(Struct, frozen=True):
    """Requests that wait for the watermarks of this broker's partitions."""

    commits: CommitWaiters
    """Producers: woken when everything below their threshold is committed."""
    reads: Readers
    """Consumers: woken when one of their partitions changes."""
    deletions: Purgatory[TopicPartition]
    """Deletions of records: woken when the low watermark reaches their threshold."""

    @classmethod
    def none_yet(cls, clock: Clock) -> Waiters:
        """Return waiters with no requests."""
        return cls(CommitWaiters(clock), Readers(clock), Purgatory(clock))

    def fail_all_of(self, topic_partition: TopicPartition, reason: OttlaError) -> None:
        """Fail the requests that wait for a partition that is no longer led here."""
        self.commits.fail(topic_partition, reason)
        self.deletions.fail(topic_partition, reason)
        self.reads.changed(topic_partition)

    def fail_writers(self, reason: OttlaError) -> None:
        """Fail all requests that wait for a sync, because the disk is stalled."""
        self.commits.fail_all(reason)
        self.deletions.fail_all(reason)


class SharedParts(Struct, frozen=True, kw_only=True):
    """The parts that every role needs."""

    directory: DataDirectory
    rounds: Rounds
    log_starts: LogStarts
    waiters: Waiters
    clock: Clock
