"""Keeps the tombstones of a compacted topic until its groups have read them.

A group that has read a value and misses its tombstone keeps the deleted value for ever. So by
default a tombstone waits for the slowest group, though not for one that was abandoned. A
``delete.retention.ms`` that somebody has chosen applies as it is.
"""

from collections.abc import Iterable
from typing import Final

from ottla.cluster.coordination.coordinator.unread import AskCoordinator, unread_in_cluster
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.image import ClusterImage
from ottla.model.topic_names import CONSUMER_OFFSETS, INTERNAL_TOPICS
from ottla.storage.log_config import INT64_MAX, CompactionConfig

TOMBSTONE_WAIT_MS: Final = 35 * 86_400_000
"""How long after its arrival a tombstone waits for a group: enough for a monthly job."""

UNREAD_INTERVAL_MS: Final = 600_000
"""Between two requests to all coordinators. A group that starts in between has never seen the
values of the tombstones that are due, because compaction removed those a day earlier."""

_DEFAULT_RETENTION_MS: Final = CompactionConfig().delete_retention_ms


class UnreadTombstones:
    """Knows from where on the partitions that this broker leads must keep their tombstones."""

    def __init__(self, ask: AskCoordinator) -> None:
        self._ask = ask
        self._needed_from: dict[Partition, int] = {}
        self._due_ms: int | None = None

    def needed_from(self, hosted: Partition, image: ClusterImage) -> int:
        """Return the offset of the first tombstone that may be unread."""
        return self._needed_from.get(hosted, 0) if _waits(hosted, image) else INT64_MAX

    async def refresh(
        self, partitions: Iterable[Partition], image: ClusterImage, *, now_ms: int, expiry_ms: int
    ) -> None:
        """Ask the coordinators, if that is due. Takes a few seconds if one does not respond."""
        if self._due_ms is not None and now_ms < self._due_ms:
            return
        led = [
            each
            for each in partitions
            if each.is_leader and each.log.segment_count > 1 and _waits(each, image)
        ]
        self._due_ms = now_ms + UNREAD_INTERVAL_MS if led else None
        topics = sorted({each.topic_partition.topic for each in led})
        has_groups = topics and CONSUMER_OFFSETS in image.topics
        unread = await unread_in_cluster(topics, image, self._ask) if has_groups else {}
        self._needed_from = {
            each: max(
                0 if unread is None else unread.get(each.topic_partition, INT64_MAX),
                each.log.arrivals.end_before(expiry_ms - TOMBSTONE_WAIT_MS, start_offset=0),
            )
            for each in led
        }


def _waits(hosted: Partition, image: ClusterImage) -> bool:
    compaction, topic = hosted.log.config.compaction, image.topics.get(hosted.topic_partition.topic)
    return (
        compaction is not None
        and compaction.delete_retention_ms == _DEFAULT_RETENTION_MS
        and topic is not None
        and topic.name not in INTERNAL_TOPICS
        and "delete.retention.ms" not in topic.configs
    )
