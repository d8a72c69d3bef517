"""Erasures: which records the cluster has been told to remove, and what still holds them.

An erasure is a predicate in the metadata. Everything that stores records applies it
(:mod:`ottla.common.erasing.filter`), and keeps all other records at their offsets. It stays in the
metadata when it is done, because an old replica may return, or a backup may be restored.
"""

from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from ottla.model.erasure_requests import HolderKind
from ottla.model.ids import TopicId

DIGEST_BYTES: Final = 12
IDENTITY_DIGEST_BYTES: Final = 8
SALT_BYTES: Final = 16

PARTITIONS_PER_ERASURE_MAX: Final = 20_000
"""With this limit and that of its keys, an erasure fits into one entry of the metadata log."""

ERASURES_MAX: Final = 100_000
"""The erasures that a cluster keeps: 25 a day for ten years."""

REPEATS_MAX: Final = 1_000
"""How often one erasure can be repeated in derived topics."""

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
    DERIVED = 3
    """The topic may have records that Ottla has derived from those of the named topics."""
    SOURCE = 4
    """The erasure repeats one that names the topic. It does not apply to the topic itself."""
    JOB_ERRORS = 5
    """The topic has the state of share groups, with errors that may quote their jobs."""


_NAMED_KINDS: Final = (ReachKind.NAMED, ReachKind.SOURCE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The keys, or the values of one field, that an erasure selects in a topic."""

    field: str = ""
    """The field's path; empty for keys."""
    digests: bytes = b""
    """What :func:`ottla.common.erasing.digests.digests_of` returns; empty for any record."""
    identity_digests: bytes = b""
    """Those of the keys' identities that differ from the keys, by which a loader finds rows."""

    @property
    def count(self) -> int:
        """How many keys or values it has."""
        return len(self.digests) // DIGEST_BYTES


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
    unclean_epoch: int = -1
    """The partition's at the request, by which a restore knows whether offsets were reused."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicReach:
    """The partitions of one topic to which an erasure applies."""

    topic_id: TopicId
    name: str
    partitions: tuple[PartitionReach, ...]
    kind: ReachKind = ReachKind.NAMED
    is_compacted: bool = False
    """Whether a range leaves tombstones, so that no older value of a key becomes current."""
    restore_source: str = ""
    """The topic's setting ``restore.source`` at the request."""
    source_exists: bool = False
    """Whether a topic from which it was restored still existed then."""
    selection: Selection | None = field(default=None, repr=False)
    """``None`` for the erasure's common keys. A topic is listed once for each of its selections."""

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
    identity_digests: bytes = field(default=b"", repr=False)
    """The common keys, for the topics without a selection; use :meth:`selection_of`."""
    covers_namesakes: bool = False
    """Whether the request had no offsets, so that it means the same in an earlier topic of the same
    name. Ottla 0.8.0 did not record that."""
    has_offsets: bool = False
    """Whether the request had offsets. An erasure of 0.8.0 has neither this nor the above."""
    parent_id: str = ""
    """The erasure that this one repeats, for records that were derived after its request."""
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
        """How many different keys it erases."""
        selections = {self.selection_of(topic) for topic in self.named_topics}
        return sum(each.count for each in selections if not each.field)

    @property
    def has_fields(self) -> bool:
        """Whether it selects by a field in any topic."""
        return any(topic.selection and topic.selection.field for topic in self.topics)

    @property
    def has_ranges(self) -> bool:
        """Whether it selects by offsets and times alone in any topic."""
        return not all(self.selection_of(topic).digests for topic in self.named_topics)

    @property
    def has_times(self) -> bool:
        """Whether it erases only the records of a range of times."""
        return self.from_ms is not None or self.until_ms is not None

    @property
    def named_topics(self) -> list[TopicReach]:
        """The topics that the request named."""
        return [topic for topic in self.topics if topic.kind in _NAMED_KINDS]

    @property
    def size_bytes(self) -> int:
        """About how much memory it takes."""
        entries = sum(1 + len(topic.partitions) for topic in self.topics) + len(self.readers)
        selections = {self.selection_of(topic) for topic in self.named_topics}
        digest_bytes = sum(len(each.digests) + len(each.identity_digests) for each in selections)
        source_bytes = sum(len(topic.restore_source) for topic in self.topics)
        return digest_bytes + source_bytes + entries * _PARTITION_BYTES

    def selection_of(self, topic: TopicReach) -> Selection:
        """Return the keys or values that it selects in one of its named topics."""
        return topic.selection or Selection(
            digests=self.key_digests, identity_digests=self.identity_digests
        )

    def seems_to_have_no_offsets(self, topic: TopicReach) -> bool:
        """Return whether it is of 0.8.0, and reaches a topic as a request of keys alone does."""
        return (
            not (self.covers_namesakes or self.has_offsets)
            and bool(self.key_digests)
            and all(
                it.partition == n and not it.start_offset for n, it in enumerate(topic.partitions)
            )
        )

    def reaches(self, topic_id: TopicId, partition: int) -> list[tuple[TopicReach, PartitionReach]]:
        """Return where it applies to a partition. A named topic may have dead letters, too."""
        return [
            (topic, reach)
            for topic in self.topics
            if topic.topic_id == topic_id
            and topic.kind is not ReachKind.SOURCE
            and (reach := topic.of(partition)) is not None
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
