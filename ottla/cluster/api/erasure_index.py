"""Finds the erasures of a partition without reading all that the cluster has ever had."""

from bisect import bisect_left
from collections.abc import Iterable, KeysView, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.runtime.scheduler import paced
from ottla.model.erasures import Erasure, PartitionReach, ReachKind
from ottla.model.ids import TopicId
from ottla.model.registry import EMPTY_REGISTRY

PartitionKey = tuple[TopicId, int]
"""Identifies a partition, even if its topic is created again."""

_NUMBER: Final = attrgetter("number")


class Reach(NamedTuple):
    """One erasure in one partition."""

    number: int
    """How many erasures the cluster had before it."""
    erasure: Erasure
    offsets: PartitionReach


def end_of(reaches: Iterable[Reach]) -> int:
    """Return the offset from which none of them erases a record."""
    return max((each.offsets.end_offset for each in reaches), default=0)


class ErasureIndex:
    """The erasures of the latest image, by partition. Each method first adds the new ones."""

    def __init__(self, erasures: Sequence[Erasure]) -> None:
        self.erasures = erasures
        """Replace it with those of each new image. Erasures are only ever appended."""
        self.registry = EMPTY_REGISTRY
        """Likewise. Erasures that select by a field need its schemas."""
        self._count = 0
        self._repeats: dict[str, list[Erasure]] = {}
        self._numbers: dict[str, int] = {}
        self._reaches: dict[PartitionKey, list[Reach]] = {}
        self._end_offsets: dict[PartitionKey, list[int]] = {}
        """For each of the reaches, the highest end among it and the earlier ones."""

    async def catch_up(self) -> None:
        """Add the new erasures in slices, so that no other method has many to add."""
        async for number in paced(range(self._count, len(self.erasures))):
            self._add_before(number + 1)

    def number_of(self, erasure_id: str) -> int:
        """Return how many erasures the cluster had before one; -1 if it is unknown."""
        self._add_before(len(self.erasures))
        return self._numbers.get(erasure_id, -1)

    def repeats_of(self, erasure_id: str) -> Sequence[Erasure]:
        """Return the erasures that repeat one in derived topics."""
        self._add_before(len(self.erasures))
        return self._repeats.get(erasure_id, ())

    def partitions(self) -> KeysView[PartitionKey]:
        """Return all that an erasure reaches."""
        self._add_before(len(self.erasures))
        return self._reaches.keys()

    def end_offset(self, key: PartitionKey, *, count: int | None = None) -> int:
        """Return the offset from which no erasure applies, or none of the first ``count``."""
        reaches = self.of(key)
        found = len(reaches) if count is None else bisect_left(reaches, count, key=_NUMBER)
        return self._end_offsets[key][found - 1] if found else 0

    def of(self, key: PartitionKey, *, first: int = 0) -> Sequence[Reach]:
        """Return the erasures of a partition from number ``first`` on, oldest first."""
        self._add_before(len(self.erasures))
        reaches = self._reaches.get(key, [])
        if not first:
            return reaches
        return reaches[bisect_left(reaches, first, key=_NUMBER) :]

    def covering(self, key: PartitionKey, *, first: int = 0, from_offset: int = 0) -> list[Reach]:
        """Like :meth:`of`, but only those that cover some offset from ``from_offset`` on."""
        if from_offset >= self.end_offset(key):
            return []
        return [
            each
            for each in self.of(key, first=first)
            if max(from_offset, each.offsets.start_offset) < each.offsets.end_offset
        ]

    def to_apply(
        self, key: PartitionKey, *, first: int = 0, from_offset: int = 0
    ) -> PartitionErasures:
        """Return the result of :meth:`covering` in the form that filters batches."""
        reaches = self.covering(key, first=first, from_offset=from_offset)
        by_number = {each.number: each.erasure for each in reaches}
        return PartitionErasures.of(by_number.values(), *key, self.registry)

    def _add_before(self, count: int) -> None:
        while (number := self._count) < count:
            erasure = self.erasures[number]
            self._numbers[erasure.erasure_id] = number
            if erasure.parent_id:
                self._repeats.setdefault(erasure.parent_id, []).append(erasure)
            for topic in erasure.topics:
                for each in () if topic.kind is ReachKind.SOURCE else topic.partitions:
                    key = topic.topic_id, each.partition
                    self._reaches.setdefault(key, []).append(Reach(number, erasure, each))
                    ends = self._end_offsets.setdefault(key, [])
                    ends.append(max(each.end_offset, ends[-1]) if ends else each.end_offset)
            self._count += 1
