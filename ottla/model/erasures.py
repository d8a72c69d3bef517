"""Erasures: which records the cluster has been told to remove, and what still holds them.

An erasure is a predicate in the metadata. Everything that stores records applies it
(:mod:`ottla.erasing.filter`), and keeps all other records at their offsets. It stays in the
metadata when it is done, because an old replica may return, or a backup may be restored.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from ottla.model.erasure_requests import HolderKind
from ottla.model.ids import TopicId

DIGEST_BYTES: Final = 12
SALT_BYTES: Final = 16

PARTITIONS_PER_ERASURE_MAX: Final = 20_000
"""With this limit and that of its keys, an erasure fits into one entry of the metadata log."""

ERASURES_MAX: Final = 100_000
"""The erasures that a cluster keeps: 25 a day for ten years."""

ERASURE_BYTES_MAX: Final = 128 * 1024 * 1024
"""The memory of all erasures together, as :attr:`Erasure.size_bytes` estimates it."""

REACH_AGE_MAX_MS: Final = 10_000
"""How long after asking the leaders for their log ends an erasure can be recorded. They hold dead
letters and scheduled records meanwhile."""

_PARTITION_BYTES: Final = 100


class ReachKind(Enum):
    """Why an erasure applies to a topic."""

    NAMED = 0
    """The request names the topic."""
    DEAD_LETTERS = 1
    """The topic may have dead letters of the named topics."""
    SCHEDULED = 2
    """The topic has the records that are scheduled for the named topics."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionReach:
    """The offsets of one partition to which an erasure applies."""

    partition: int
    leader_epoch: int
    """The epoch of the leader that stated ``end_offset``. Batches of later epochs are never erased,
    because they may have taken the offsets of truncated ones."""
    end_offset: int
    """Exclusive: the leader's log end offset, or the end of the requested range if it is lower."""
    start_offset: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicReach:
    """The partitions of one topic to which an erasure applies."""

    topic_id: TopicId
    name: str
    partitions: tuple[PartitionReach, ...]
    kind: ReachKind = ReachKind.NAMED
    is_compacted: bool = False
    """Whether a range leaves tombstones, so that no older value of a key becomes current."""

    def of(self, partition: int) -> PartitionReach | None:
        """Return the reach in one partition, if it has any."""
        reaches = self.partitions
        if 0 <= partition < len(reaches) and reaches[partition].partition == partition:
            return reaches[partition]
        return next((each for each in reaches if each.partition == partition), None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Erasure:
    """One request. It erases the records in its reach that meet all of its conditions."""

    erasure_id: str
    topics: tuple[TopicReach, ...]
    requested_at_ms: int = 0
    user: str = ""
    salt: bytes = b""
    key_digests: bytes = field(default=b"", repr=False)
    """What :func:`ottla.erasing.filter.key_digests` returns; empty for records of any key."""
    from_ms: int | None = None
    until_ms: int | None = None
    """The range of timestamps, whose end is exclusive; ``None`` leaves that side open."""
    records: int | None = None
    """How many records the requester found; ``None`` if it did not count them."""
    readers: tuple[str, ...] = ()
    """The groups that had read some of them, as the requester found."""
    knows_readers: bool = False

    @property
    def key_count(self) -> int:
        """How many keys it erases; 0 if it erases a range."""
        return len(self.key_digests) // DIGEST_BYTES

    @property
    def has_times(self) -> bool:
        """Whether it erases only the records of a range of times."""
        return self.from_ms is not None or self.until_ms is not None

    @property
    def named_topics(self) -> list[TopicReach]:
        """The topics that the request named."""
        return [topic for topic in self.topics if topic.kind is ReachKind.NAMED]

    @property
    def size_bytes(self) -> int:
        """About how much memory it takes."""
        entries = sum(1 + len(topic.partitions) for topic in self.topics) + len(self.readers)
        return len(self.key_digests) + entries * _PARTITION_BYTES

    def reaches(self, topic_id: TopicId, partition: int) -> list[tuple[TopicReach, PartitionReach]]:
        """Return where it applies to a partition. A named topic may have dead letters, too."""
        return [
            (topic, reach)
            for topic in self.topics
            if topic.topic_id == topic_id and (reach := topic.of(partition)) is not None
        ]


@dataclass(frozen=True, slots=True, kw_only=True)
class Holding:
    """A place that may still have records of an erasure."""

    erasure_id: str
    place: HolderKind
    topic: str = ""
    partition: int = -1
    """With ``topic``, the partition; -1 for a place that all partitions share."""
    reason: str = ""
    """What the erasure waits for there, if it is not just its turn."""
