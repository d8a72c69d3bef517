"""Which topics a restored topic has its records from, as its setting ``restore.source`` says.

A restore keeps offsets. So up to the offsets where the restore ended, the new topic has the same
records as its *source*, and as every source of that one. An erasure keeps the setting of its topic,
which tells a later restore what the erased offsets mean in a backup of another topic.

The value has one word for each source, oldest first: ``CLUSTER/TOPIC_ID/NAME:END,END``, with an
end offset for each partition. The word ``unknown`` stands for sources that were not recorded.
"""

from collections.abc import Mapping, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple, Self
from uuid import UUID

from msgspec import Struct

from ottla.common.config.topic_settings import INT64_MAX, RESTORE_SOURCE

SOURCES_MAX: Final = 8
"""Each erasure of the topic stores them all."""

INTERIM_PREFIX: Final = "restore-"
"""An interim topic does not begin with its topic's name, which patterns of consumers may match."""

_UNKNOWN: Final = "unknown"


def interim_name(recreated_id: str) -> str:
    """Return the topic in which a restore keeps the records of a recreated one that it replaces."""
    return INTERIM_PREFIX + recreated_id


class Source(NamedTuple):
    """A topic. A restored cluster has the same topic ids, but continues them with other records."""

    cluster_id: str
    topic_id: UUID
    name: str


class Lineage(Struct, frozen=True):
    """The sources of one topic."""

    ends: Mapping[Source, Sequence[int]]
    """By partition: below these offsets, the topic has the records of that source."""
    is_complete: bool = True

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read the setting. A malformed word counts as an unknown source."""
        ends, is_complete = {}, True
        for word in text.split():
            source, _, offsets = word.rpartition(":")
            try:
                cluster_id, topic_id, name = source.split("/")
                ends[Source(cluster_id, UUID(topic_id), name)] = tuple(map(int, offsets.split(",")))
            except ValueError:
                is_complete = False
        return cls(ends, is_complete)

    def text(self) -> str:
        """Return the setting, without the oldest sources if there are too many."""
        words = [
            f"{'/'.join(map(str, source))}:{','.join(map(str, ends))}"
            for source, ends in self.ends.items()
        ]
        kept = words[-SOURCES_MAX:]
        while len(" ".join([_UNKNOWN, *kept])) > RESTORE_SOURCE.characters_max:
            del kept[0]
        return " ".join(kept if self.is_complete and kept == words else [_UNKNOWN, *kept])

    def of_restored(self, source: Source, ends: Sequence[int]) -> Lineage:
        """Return the lineage of a topic that is restored from ``source``, which has this one."""
        earlier = {
            each: tuple(map(min, its, ends, strict=False)) for each, its in self.ends.items()
        }
        return Lineage({**earlier, source: tuple(ends)}, self.is_complete)

    def including(self, topic: Source, partition_count: int) -> Lineage:
        """Return it with the topic itself as the last source."""
        return Lineage({**self.ends, topic: (INT64_MAX,) * partition_count}, self.is_complete)

    @property
    def topic_ids(self) -> set[UUID]:
        """The ids of the sources."""
        return {each.topic_id for each in self.ends}

    @property
    def names(self) -> set[str]:
        """The names of the sources."""
        return {each.name for each in self.ends}

    def shared_ends(self, other: Lineage) -> list[int]:
        """Return the offsets below which both have the same records; none without a relation."""
        common = self.ends.keys() & other.ends.keys()
        shared = (map(min, self.ends[each], other.ends[each], strict=False) for each in common)
        return [max(ends) for ends in zip_longest(*shared, fillvalue=0)]
