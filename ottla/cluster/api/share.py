"""The delivery of a share group's records by the leaders of their partitions.

Kafka's ShareFetch and ShareAcknowledge, and gRPC's Consume, all use a :class:`ShareSession`. Errors
follow the conventions of :mod:`ottla.cluster.api.services`.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from typing import Protocol

from msgspec import Struct

from ottla.common.runtime.files import Buffer
from ottla.common.runtime.response_memory import Reservation
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.share_delivery import Acknowledgement, AcquiredRange


class PartitionToShare(Struct, frozen=True):
    """A partition that a session reads."""

    topic_partition: TopicPartition
    topic_id: TopicId | None = None
    """If given, the topic must be this one, and not a later one of the same name."""


class PartitionToAcknowledge(Struct, frozen=True):
    """Acknowledgements in ascending order, without overlap."""

    topic_partition: TopicPartition
    ranges: Sequence[Acknowledgement]
    refusal: OttlaError | None = None
    """Why none of them may be applied; it is this partition's result."""
    is_atomic: bool = False
    """Apply none unless the session holds all records. Kafka's protocol needs that, because it has
    one error code for all of them."""
    may_linger: bool = False
    """They may be stored a little later, together with others."""


class PartitionAcknowledged(Struct, frozen=True):
    """The outcome of a partition's acknowledgements."""

    topic_partition: TopicPartition
    error: OttlaError | None = None
    """``None``: all ranges are replicated. After ``InvalidRecordStateError``, all but
    :attr:`rejected` are, unless they were atomic. After any other error, the records may be
    delivered again."""
    rejected: Sequence[AcquiredRange] = ()
    """The records that the session does not hold."""


class PartitionAcquired(Struct, frozen=True):
    """Records that are now locked for the session, or the error that ended a partition."""

    topic_partition: TopicPartition
    records: Buffer = b""
    """Batches, which may also contain records that were not acquired."""
    acquired: Sequence[AcquiredRange] = ()
    """In ascending order."""
    error: OttlaError | None = None
    """Reported once: the session has dropped the partition, and lost its locks there."""


class AcquireLimits(Struct, frozen=True, kw_only=True):
    """How much one call of :meth:`ShareSession.acquire` takes, and how long it waits."""

    max_wait_ms: int
    max_records: int
    max_bytes: int
    """The first batch is delivered even if it is larger."""
    is_strict: bool = True
    """If false, ``max_records`` may be exceeded up to the end of a batch, unless the group has
    ``share.acquire.strict``."""


class ShareSession(Protocol):
    """One member's partitions and locks on this broker.

    One :meth:`acquire` runs at a time; the other methods may be called meanwhile.
    """

    @property
    def lock_duration_ms(self) -> int:
        """The group's ``share.record.lock.duration.ms``."""

    @property
    def delivery_count_limit(self) -> int:
        """The group's ``share.delivery.count.limit``."""

    def update(
        self, added: Sequence[PartitionToShare], removed: Sequence[TopicPartition] = ()
    ) -> None:
        """Start to read ``added``, then stop reading ``removed``, whose locks are kept.

        Raises:
            InvalidRequestError: the session would have too many partitions.
            ShareSessionLimitReachedError: the broker has no memory even for a partition's error.
        """

    def count_inactive(self, count: int) -> None:
        """Count this many unreadable partitions, which the caller keeps, as part of the session.

        Raises :exc:`ShareSessionLimitReachedError` if the broker has no memory for the increase.
        """

    def drop(self, topic_partition: TopicPartition, error: OttlaError) -> None:
        """Give back a partition's records, and report ``error`` in the next :meth:`acquire`."""

    def limit_records_held(self, records_max: int) -> None:
        """Acquire only while the session holds fewer records; at first there is no such limit."""

    def extend_locks(self, grace_ms: int) -> None:
        """Let this session's locks expire this much later, if the group allows renewing them."""

    def acknowledge(
        self, partitions: Sequence[PartitionToAcknowledge]
    ) -> asyncio.Future[list[PartitionAcknowledged]]:
        """Apply acknowledgements now; the future completes when they are replicated, or time out.

        Cancelling the future does not undo them. Those that reclaim records, and all after them,
        wait until the partition's state is loaded.

        Raises:
            InvalidRequestError: too many partitions.
            GroupAuthorizationError: the caller may not read the group any more.
        """

    async def acquire(
        self,
        limits: AcquireLimits,
        *,
        reservation: Reservation | None = None,
        waited: Callable[[float], None] = ...,
    ) -> list[PartitionAcquired]:
        """Wait for records and lock them; empty after the wait, or if the session is closed.

        ``reservation`` must be empty, and the caller releases it. ``waited`` is called with the
        seconds of each wait for records.

        Raises:
            ThrottlingQuotaExceededError: too many requests are waiting, or no memory became free.
            GroupAuthorizationError: the caller may not read the group any more.
        """

    def close(self, *, counts_as_attempt: bool = True, is_expected_back: bool = False) -> None:
        """Release the records that the session holds. Harmless a second time.

        A server that ends a session for its own reasons passes ``counts_as_attempt=False``. With
        ``is_expected_back``, delivery waits for the member as after a change of leader.
        """


class DeliveryDescription(Struct, frozen=True, kw_only=True):
    """The unfinished records of a group in one partition; see ``DescribeDeliveryResponse``."""

    start_offset: int
    waiting: int
    locked: int = 0
    retrying: int = 0
    archiving: int = 0
    archiving_error: str = ""
    dead: int = 0
    oldest_timestamp_ms: int = -1
    blocked: int = 0
    end_offset: int | None = None


class DeliveryService(Protocol):
    """Delivers the records of the partitions that this broker leads to share groups."""

    def check_group(self, group_id: str) -> None:
        """Raise what :meth:`open_session` would raise because of the group."""

    def open_session(
        self, group_id: str, member_id: str, *, defaults: Mapping[str, str] | None = None
    ) -> ShareSession:
        """Open a session without partitions; the caller must close it.

        ``defaults`` are canonical group settings that apply where the group has none of its own.
        All members share one state, so they apply to the whole group while it is active here.

        Raises:
            InvalidGroupIdError, InvalidRequestError: an id is empty or too long.
            ShareSessionLimitReachedError: the broker has too many sessions.
            GroupAuthorizationError: the caller may not read the group.
        """

    async def describe(
        self, group_id: str, partitions: Sequence[TopicPartition]
    ) -> list[Result[DeliveryDescription]]:
        """Count the unfinished records of each partition, without starting the group there.

        Raises as :meth:`open_session` does, and :exc:`InvalidRequestError` for too many partitions.
        """
