"""Records what the clients of one simulation wrote and read, for the final checks.

Values are unique, so a value identifies its record: ``producer:number``.
"""

from dataclasses import dataclass, field
from zlib import crc32

from ottla.model.ids import Offset, TopicPartition
from simulation.checks.transactions import Transaction, Transactions
from simulation.world import Violation


@dataclass(slots=True)
class PartitionHistory:
    """One partition, as its clients know it."""

    acknowledged: dict[bytes, Offset] = field(default_factory=dict)
    """Values that were acknowledged with ``acks=all``, and their offsets."""
    acknowledged_by_leader: dict[bytes, Offset] = field(default_factory=dict)
    """Values of producers that asked the leader only: these may be lost."""
    in_doubt: set[bytes] = field(default_factory=set)
    """Values of transactions whose end was not acknowledged."""
    perhaps_twice: set[bytes] = field(default_factory=set)
    """Values sent again under another producer id, after the first one's fate was unknown."""
    seen: dict[Offset, bytes] = field(default_factory=dict)
    """What consumers read."""
    skipped_to: Offset = Offset(0)  # noqa: RUF009 -- a NewType of int
    """What lies below was deleted before a consumer got there; another leader may still have it."""


class History:
    """Everything that clients of one world did and saw."""

    def __init__(self) -> None:
        """Begin with nothing."""
        self.partitions: dict[TopicPartition, PartitionHistory] = {}
        self.transactions = Transactions()
        self.digest = 0
        self._separate: list[History] = []

    def separate(self) -> History:
        """Return a history for a client that checks its own records; here they are only counted."""
        self._separate.append(history := History())
        return history

    def of(self, topic_partition: TopicPartition) -> PartitionHistory:
        """Return the history of a partition."""
        return self.partitions.setdefault(topic_partition, PartitionHistory())

    @property
    def acknowledged(self) -> int:
        """How many records were acknowledged by all."""
        own = sum(len(partition.acknowledged) for partition in self.partitions.values())
        return own + sum(each.acknowledged for each in self._separate)

    def acknowledge(
        self, topic_partition: TopicPartition, value: bytes, offset: Offset, *, by_all: bool
    ) -> None:
        """Note that a record was acknowledged at ``offset``."""
        partition = self.of(topic_partition)
        target = partition.acknowledged if by_all else partition.acknowledged_by_leader
        target[value] = offset
        self.digest = crc32(b"%d %b" % (offset, value), self.digest)

    def in_doubt(self, transaction: Transaction) -> None:
        """Note that a producer asks to commit a transaction: it may be there from now on."""
        for topic_partition, values in transaction.values.items():
            self.of(topic_partition).in_doubt.update(values)

    def committed(self, transaction: Transaction) -> None:
        """Note that a producer got the answer that its transaction is committed."""
        for topic_partition, values in transaction.values.items():
            self.of(topic_partition).in_doubt.difference_update(values)
            for value in values:
                offset = transaction.offsets[value]
                self.acknowledge(topic_partition, value, offset, by_all=True)

    def read(self, topic_partition: TopicPartition, offset: Offset, value: bytes) -> None:
        """Note that a consumer read a value, and hold it against what others read there."""
        seen = self.of(topic_partition).seen
        known = seen.setdefault(offset, value)
        if known != value:
            raise Violation(
                "ConsistentOffsets",
                f"{topic_partition} has {value!r} at {offset}, and a consumer read {known!r} there",
            )
        self.transactions.read(topic_partition, offset, value)
        self.digest = crc32(value, self.digest)
