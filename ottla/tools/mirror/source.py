"""What a mirror reads from its source. Nothing here changes the source."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol
from uuid import UUID

from msgspec import Struct

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.common.record.compression import Buffer
from ottla.model.errors import Result
from ottla.model.ids import TopicPartition


class Place(NamedTuple):
    """A partition under one leader. A request for it fails once the topic or the leader changes."""

    partition: TopicPartition
    topic_id: UUID
    leader: int
    """The broker id of the leader; negative if there is none."""
    leader_epoch: int


class SourceTopic(Struct, frozen=True):
    """A topic, with its partitions in order."""

    name: str
    topic_id: UUID
    places: Sequence[Place]


class SourceCluster(Struct, frozen=True):
    """The topics that the user may describe, without the brokers' own."""

    cluster_id: str
    topics: Mapping[str, SourceTopic]
    scheduled: Sequence[Place] = ()
    """The partitions in which another Ottla keeps its scheduled records."""


class SourceSetting(Struct, frozen=True):
    """The value that a setting has for a topic."""

    key: str
    value: str
    is_default: bool


class Bounds(Struct, frozen=True):
    """The offsets of a log."""

    start: int
    stable_end: int
    """The last stable offset, where the oldest open transaction begins."""
    end: int
    """The high watermark."""


class Aborted(NamedTuple):
    """An aborted transaction."""

    first_offset: int
    producer_id: int


class Fetched(Struct, frozen=True):
    """One partition's response to a ``read_committed`` fetch."""

    content: Buffer
    """Batches. The first may begin before the offset, and the last may be incomplete."""
    aborted: Sequence[Aborted]
    bounds: Bounds


class ShareProgress(Struct, frozen=True):
    """How far a share group has come in one partition."""

    start: int
    """All records before this offset are finished."""
    unfinished: int | None
    """The number of unfinished records; ``None`` if the source cannot tell."""


ShareState = Mapping[TopicPartition, ShareProgress]


class Source(Protocol):
    """A cluster. Each method makes one attempt, and raises only :exc:`OttlaError`."""

    @property
    def address(self) -> str:
        """The source's address without secrets, such as ``kafka://old:9092``."""

    async def describe(self) -> SourceCluster:
        """Return the current topics and leaders."""

    async def settings(self, topics: Sequence[str]) -> Mapping[str, Result[list[SourceSetting]]]:
        """Return all settings of each topic."""

    async def sizes(self) -> Mapping[TopicPartition, int]:
        """Return the bytes of each partition's largest replica."""

    async def bounds(self, places: Sequence[Place]) -> Mapping[Place, Result[Bounds]]:
        """Return the offsets of each log."""

    async def epoch_ends(self, epochs: Mapping[Place, int]) -> Mapping[Place, Result[int]]:
        """Return where each leader epoch ends in the leader's log; negative if that is unknown."""

    async def fetch(
        self, offsets: Mapping[Place, int], *, size_bytes: int, partition_bytes: int
    ) -> Mapping[Place, Result[Fetched]]:
        """Read partitions of one leader, in their order. Wait a moment if there is little."""

    async def groups(self) -> Mapping[str, bool]:
        """Return all consumer groups, and whether each has members."""

    async def topics_read_by(self, group: str) -> set[str] | None:
        """Return the topics of a listed group's members; ``None`` if the source cannot tell."""

    async def share_groups(self) -> Mapping[str, ShareState | None]:
        """Return the share groups that :meth:`groups` saw, with their state if that is known."""

    async def offsets(
        self, group: str, *, is_stable: bool
    ) -> Mapping[TopicPartition, OffsetAndMetadata]:
        """Return a group's commits, without leader epochs.

        With ``is_stable``, fail while a transaction is about to change one. A failure that
        concerns only some topics is a :exc:`~ottla.tools.mirror.errors.PartialOffsetsError`.
        """
