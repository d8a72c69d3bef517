"""The interface that the shell expects of a shard's state machine; see :mod:`ottla.coordinator`.

Every ``now_ms`` is the time of a :class:`ShardClock`, which never jumps during a machine's life.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Protocol

from ottla.coordinator.effects import Effects, GroupRecord, Token
from ottla.coordinator.requests import GroupListing, GroupRequest, GroupSummary, ListGroups
from ottla.coordinator.stored_time import ClockReading
from ottla.model.errors import OttlaError
from ottla.model.ids import ProducerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.missed_records import Loss
from ottla.model.transactions import ProducerIdentity


class ShardMachine(Protocol):
    """What one partition of a coordinator's topic says."""

    def image_changed(self, image: ClusterImage, now_ms: int) -> Effects:
        """Take note of the topics there are: first of all, and whenever they change.

        Nothing follows from it before :meth:`loaded`.
        """

    def replay(self, key: bytes, value: bytes | None) -> None:
        """Take a record of the log, in order, before anything is requested."""

    def loaded(self, now_ms: int) -> Effects:
        """Take note that the log has been read; timers start again."""

    def cancel(self, token: Token) -> None:
        """Take note that this answer is not waited for any more; the next tick acts on it."""

    def clock_read(self, reading: ClockReading, now_ms: int) -> None:
        """Take note of the wall clock, which timestamps follow; the next tick acts on it."""

    def deadline_ms(self) -> int | None:
        """When :meth:`tick` has something to do."""

    def tick(self, now_ms: int) -> Effects:
        """Do what is due."""

    def resign(self, error: OttlaError) -> Effects:
        """Answer all waiting requests with ``error``; nothing else is asked after that."""

    def live_records(self) -> Iterator[GroupRecord]:
        """Yield all that the log must say, each as it is then; requests may come in between."""


class GroupMachine(ShardMachine, Protocol):
    """The groups of one partition of ``__consumer_offsets``."""

    def replay_pending(self, producer: ProducerIdentity, key: bytes, value: bytes | None) -> None:
        """Take a record of a transaction that is open at the end of the log."""

    def end_transaction(self, producer_id: ProducerId, *, commit: bool, now_ms: int) -> Effects:
        """Let what was committed in a transaction count, or forget it, by its marker."""

    def request(self, token: Token, request: GroupRequest[Any], now_ms: int) -> Effects:
        """Take a request; its answer is in these effects or in later ones."""

    def list_groups(self, which: ListGroups) -> Sequence[GroupListing]:
        """List groups."""

    def has_updates(self, group_id: str, member_id: str) -> bool:
        """Whether the next heartbeat of a consumer group's member would return something new."""

    @property
    def committed_count(self) -> int:
        """How many offsets are committed."""

    @property
    def has_had_share_state(self) -> bool:
        """Whether the log may have errors of jobs."""

    def summaries(self) -> list[GroupSummary]:
        """Return what metrics show of each group."""

    def committed_offsets(self, group_id: str) -> Iterator[tuple[TopicPartition, int]]:
        """Yield all that a group has committed; ask nothing in between."""

    def committed_offset(self, group_id: str, topic_partition: TopicPartition) -> int | None:
        """Return what a group has committed for the present topic of that name."""

    def losses(self, group_id: str, now_ms: int) -> dict[TopicPartition, Loss]:
        """Return what is remembered of the records that a group has missed."""


class ShardClock:
    """Wall time that neither jumps nor goes back: as it was once, and what has passed since."""

    __slots__ = ("_began_ms", "_wall_ms")

    def __init__(self, *, wall_ms: int, now_ms: int) -> None:
        """Begin at ``wall_ms``, which is at the monotonic ``now_ms``."""
        self._wall_ms = wall_ms
        self._began_ms = now_ms

    def at(self, now_ms: int) -> int:
        """Return the time at the monotonic ``now_ms``."""
        return self._wall_ms + now_ms - self._began_ms
