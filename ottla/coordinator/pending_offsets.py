"""Offsets that were committed in transactions which have not ended.

They take effect when their transaction is committed, and never if it is aborted. Until then they
are in the log as records of the producer's transaction, so that the next coordinator finds them.

The later of two commits for a partition wins, whichever of them was in a transaction. A transaction
may end long after its offsets were written. So a commit or deletion in the meantime also replaces
the pending offset, and is written again as a record of that transaction::

    commit 5 in transaction A     ┌ 5 is pending
    commit 9                      │ 9 counts; 9 is pending in A
    A is committed                └ 9 counts

So the log's order alone determines the current offset, and a record of the current state may be
rewritten at any time.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from msgspec import Struct, field

from ottla.coordinator.effects import GroupRecord
from ottla.coordinator.records import StoredOffset, offset_record, offset_tombstone
from ottla.coordinator.requests import PendingOffset
from ottla.model.ids import ProducerId, TopicId, TopicPartition
from ottla.model.multimap import MultiMap
from ottla.model.replacing import replace
from ottla.model.transactions import ProducerIdentity

Place = tuple[str, TopicPartition]
"""A group, and a partition for which it commits."""


class EndedOffset(NamedTuple):
    """An offset of a transaction that has ended."""

    group_id: str
    topic_partition: TopicPartition
    stored: StoredOffset
    older: tuple[ProducerId, ...]
    """Who else has an older one pending for the same."""


class _Transaction(Struct):
    producer: ProducerIdentity
    offsets: dict[Place, StoredOffset] = field(default_factory=dict)


class PendingOffsets:
    """The pending offsets of one shard; ``len`` counts them."""

    def __init__(self) -> None:
        """Begin with none."""
        self._transactions: dict[ProducerId, _Transaction] = {}
        self._writers: dict[Place, dict[ProducerId, None]] = {}
        """The producers that have an offset pending, the latest last."""
        self._by_group: MultiMap[str, TopicPartition] = MultiMap()
        self._by_topic: MultiMap[str, Place] = MultiMap()
        self._groups: Counter[str] = Counter()
        self._count = 0

    def __len__(self) -> int:
        return self._count

    @property
    def group_ids(self) -> Iterable[str]:
        """The groups that have any."""
        return self._groups.keys()

    def has_group(self, group_id: str) -> bool:
        """Return whether a group has any."""
        return group_id in self._groups

    def has(self, group_id: str, topic_partition: TopicPartition) -> bool:
        """Return whether a transaction may change what a group has committed for a partition."""
        return (group_id, topic_partition) in self._writers

    def oldest(self, group_id: str, topic_partition: TopicPartition) -> PendingOffset | None:
        """Return the first of the offsets that are pending for a partition."""
        place = group_id, topic_partition
        for producer_id in self._writers.get(place, ()):
            stored = self._transactions[producer_id].offsets[place]
            return PendingOffset(producer_id, stored.commit_timestamp_ms)
        return None

    def of_group(self, group_id: str) -> list[TopicPartition]:
        """Return the partitions for which a group has any."""
        return self._by_group.of([group_id])

    def of_topics(self, deleted: Mapping[str, Iterable[TopicId]]) -> list[Place]:
        """Return those of deleted topics, given by name."""
        return [
            place
            for place in self._by_topic.of(deleted)
            for producer_id in self._writers[place]
            if self._transactions[producer_id].offsets[place].topic_id
            in (None, *deleted[place[1].topic])
        ]

    # --- What happens to them ---

    def put(
        self,
        producer: ProducerIdentity,
        group_id: str,
        topic_partition: TopicPartition,
        stored: StoredOffset,
    ) -> None:
        """Take note of a commit in a producer's transaction."""
        place = group_id, topic_partition
        self._remove(producer.producer_id, place)
        transaction = self._transactions.setdefault(producer.producer_id, _Transaction(producer))
        transaction.producer = producer
        transaction.offsets[place] = stored
        self._writers.setdefault(place, {})[producer.producer_id] = None
        self._by_group.add(group_id, topic_partition)
        self._by_topic.add(topic_partition.topic, place)
        self._groups[group_id] += 1
        self._count += 1

    def replace(
        self,
        group_id: str,
        topic_partition: TopicPartition,
        stored: StoredOffset | None,
        *,
        of: Iterable[ProducerId] | None = None,
    ) -> list[GroupRecord]:
        """Let what was committed just now, or deleted, take the place of what is pending.

        ``of`` names the producers whose offsets are older; ``None``: all. Returns what the log must
        say of it.
        """
        place = group_id, topic_partition
        writers = self._writers.get(place)
        if writers is None:
            return []
        plain = (
            offset_tombstone(group_id, topic_partition)
            if stored is None
            else offset_record(group_id, topic_partition, stored)
        )
        records = []
        for producer_id in list(writers if of is None else of):
            transaction = self._transactions[producer_id]
            records.append(replace(plain, producer=transaction.producer))
            if stored is None:
                self._remove(producer_id, place)
            else:
                transaction.offsets[place] = stored
        return records

    def forget(
        self, producer_id: ProducerId, group_id: str, topic_partition: TopicPartition
    ) -> None:
        """Take note that an offset was deleted while it was pending."""
        self._remove(producer_id, (group_id, topic_partition))

    def end(self, producer_id: ProducerId) -> list[EndedOffset]:
        """Forget a producer's transaction, and return what was pending in it."""
        transaction = self._transactions.get(producer_id)
        if transaction is None:
            return []
        ended = []
        for place, stored in list(transaction.offsets.items()):
            writers = list(self._writers[place])
            older = tuple(writers[: writers.index(producer_id)])
            ended.append(EndedOffset(*place, stored, older))
            self._remove(producer_id, place)
        return ended

    def _remove(self, producer_id: ProducerId, place: Place) -> None:
        transaction = self._transactions.get(producer_id)
        if transaction is None or transaction.offsets.pop(place, None) is None:
            return
        if not transaction.offsets:
            del self._transactions[producer_id]
        writers = self._writers[place]
        del writers[producer_id]
        group_id, topic_partition = place
        if not writers:
            del self._writers[place]
            self._by_group.discard(group_id, topic_partition)
            self._by_topic.discard(topic_partition.topic, place)
        self._groups[group_id] -= 1
        if not self._groups[group_id]:
            del self._groups[group_id]
        self._count -= 1
