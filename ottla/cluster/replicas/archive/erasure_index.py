"""Finds the erasures of a partition without reading all that the cluster has ever had."""

from __future__ import annotations

import sys
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.cutting import PartitionErasures
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.model.erasures import Erasure
from ottla.model.ids import TopicId
from ottla.model.replacing import replace


class Reaching(NamedTuple):
    """An erasure that reaches a partition."""

    number: int
    """How many erasures the cluster had before it."""
    end_offset: int
    erasure: Erasure


def end_of(reaching: Iterable[Reaching]) -> int:
    """Return the offset from which none of them erases a record."""
    return max((each.end_offset for each in reaching), default=0)


def erasures_in(partition: ArchivedPartition, reaching: Iterable[Reaching]) -> PartitionErasures:
    """Return them in the form that a job has."""
    erasures = tuple(each.erasure for each in reaching)
    return PartitionErasures(erasures, partition.topic_id, partition.topic_partition.partition)


def in_all_epochs(erasure: Erasure) -> Erasure:
    """Return an erasure for a mirror's copy, whose offsets have the same records in any epoch."""
    topics = (
        replace(it, partitions=tuple(replace(p, leader_epoch=sys.maxsize) for p in it.partitions))
        for it in erasure.topics
    )
    return replace(erasure, topics=tuple(topics))


class ErasureIndex:
    """The erasures of the latest image, by partition. They are only ever appended."""

    def __init__(self, metadata: MetadataCache) -> None:
        self._metadata = metadata
        self._count = 0
        self._reaching: dict[tuple[TopicId, int], list[Reaching]] = {}

    def after(self, partition: ArchivedPartition, count: int) -> Sequence[Reaching]:
        """Return those of a partition, except the cluster's first ``count``."""
        self._update()
        reaching = self._reaching.get((partition.topic_id, partition.topic_partition.partition), [])
        return reaching[bisect_left(reaching, count, key=lambda each: each.number) :]

    def of(self, partition: ArchivedPartition, *, from_offset: int = 0) -> PartitionErasures | None:
        """Return those that reach beyond an offset of a partition, if there are any."""
        reaching = [each for each in self.after(partition, 0) if each.end_offset > from_offset]
        return erasures_in(partition, reaching) if reaching else None

    def _update(self) -> None:
        for erasure in self._metadata.image.erasures[self._count :]:
            ends: dict[tuple[TopicId, int], int] = {}
            for topic in erasure.topics:
                for reach in topic.partitions:
                    if reach.start_offset < reach.end_offset:
                        log = topic.topic_id, reach.partition
                        ends[log] = max(reach.end_offset, ends.get(log, 0))
            for log, end_offset in ends.items():
                reaching = Reaching(self._count, end_offset, erasure)
                self._reaching.setdefault(log, []).append(reaching)
            self._count += 1
