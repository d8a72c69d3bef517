"""What the archive needs to know of the partition that an object belongs to."""

from typing import Protocol

from ottla.cluster.api.erasure_index import PartitionKey
from ottla.model.ids import TopicId, TopicPartition


class ArchivedPartition(Protocol):
    """Identifies a partition."""

    @property
    def topic_id(self) -> TopicId: ...

    @property
    def topic_partition(self) -> TopicPartition: ...


def key_of(partition: ArchivedPartition) -> PartitionKey:
    """Return what identifies a partition in a dictionary."""
    return partition.topic_id, partition.topic_partition.partition
