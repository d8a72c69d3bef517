"""Whether the offsets that a producer has announced for its transaction have reached their group.

A producer first tells the transaction coordinator about the group, and then sends the offsets to
the group coordinator. The group coordinator asks the transaction coordinator whether the group is
part of the transaction, which is how this module knows. It asks once per transaction, so later
offsets count as arrived while the group has the same leader.

Nothing is stored on disk, and an entry is kept only while it can still be queried.
"""

from collections.abc import Callable, Collection
from weakref import WeakValueDictionary

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.model.ids import LeaderEpoch, TopicPartition


class _Announcement:
    __slots__ = ("__weakref__", "arrived_in", "is_over", "partition")

    def __init__(self, partition: TopicPartition) -> None:
        self.partition = partition
        self.arrived_in: LeaderEpoch | None = None
        self.is_over = False


class AnnouncedOffsets:
    """The latest announcement of each transactional id that this broker coordinates."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata
        self._latest: WeakValueDictionary[str, _Announcement] = WeakValueDictionary()

    def announced(self, transactional_id: str, partition: TopicPartition) -> Callable[[], bool]:
        """Note offsets for a group's partition; return what tells if they are still missing."""
        latest = self._latest.get(transactional_id)
        if latest is None or latest.partition != partition:
            self.ended(transactional_id)
            latest = self._latest[transactional_id] = _Announcement(partition)
        return lambda: not latest.is_over and latest.arrived_in != self._leader_epoch(partition)

    def verified(self, transactional_id: str, partitions: Collection[TopicPartition]) -> None:
        """Note that the leader of these partitions has received something of the transaction."""
        latest = self._latest.get(transactional_id)
        if latest is not None and latest.partition in partitions:
            latest.arrived_in = self._leader_epoch(latest.partition)

    def ended(self, transactional_id: str) -> None:
        """Note that the producer has gone on, and waits for nothing."""
        latest = self._latest.pop(transactional_id, None)
        if latest is not None:
            latest.is_over = True

    def _leader_epoch(self, partition: TopicPartition) -> LeaderEpoch | None:
        found = self._metadata.image.partition(partition)
        return None if found is None else found.leader_epoch
