"""The interfaces for topics with ``key.index=true``: reads by key, and conditional appends.

:class:`KeysService` is what any broker offers to :data:`~ottla.cluster.api.access.CALLER`. It calls
the :class:`KeyLeader` of each partition. Every key is linearizable on its own; a read of several
keys is not a snapshot. Both are implemented in :mod:`ottla.cluster.serving.keys`.
"""

from collections.abc import Mapping, Sequence
from typing import Protocol

from msgspec import Struct, field

from ottla.cluster.api.publish import RecordToPublish
from ottla.common.record.records import Record
from ottla.common.runtime.response_memory import Reservation
from ottla.model.ids import LeaderEpoch, TopicId, TopicPartition
from ottla.model.keys import HISTORY_RECORDS_DEFAULT


class HistoryRange(Struct, frozen=True):
    """The records of one key between two offsets, which are both excluded."""

    key: bytes
    after: int | None = None
    before: int | None = None
    newest_first: bool = False
    limit: int = HISTORY_RECORDS_DEFAULT


# --- At any broker ---


class KeyTopic(Struct, frozen=True):
    """What every request specifies."""

    name: str
    incarnation: str = ""
    """That of the response from which the request's offsets come; empty: it is not checked."""
    timeout_ms: int = 0
    """How long the broker retries, apart from a wait for a change; 0 means 30 seconds."""
    reservation: Reservation | None = None
    """Empty. A read makes it hold the memory of its records, and the caller releases it."""


class KeyState(Struct, frozen=True):
    """A key and its last record, which is ``None`` if the key is absent."""

    key: bytes
    partition: int
    record: Record | None


class KeyStates(Struct, frozen=True):
    """The result of a read or a wait."""

    incarnation: str
    states: list[KeyState]


class KeyHistory(Struct, frozen=True):
    """One page of a key's records, including deletions. The next begins beyond its last offset."""

    incarnation: str
    partition: int
    records: Sequence[Record]
    has_more: bool


class KeyPage(Struct, frozen=True):
    """Some of a topic's current keys, or even none although more follow."""

    keys: list[bytes]
    cursor: str
    """For the next page; empty after the last."""


class KeyAppend(Struct, frozen=True):
    """Records of one partition, which are appended together if all conditions hold."""

    records: Sequence[RecordToPublish]
    conditions: Mapping[bytes, int] = field(default_factory=dict)
    """The offset that each key must have, or ``ABSENT``. A key need not be among the records."""
    publisher: str = ""
    sequence: int = 0
    """As in a ``Publication``. Without them, only the broker's own retries are recognized."""


class KeyAppended(Struct, frozen=True):
    """Where the records of an append are committed."""

    incarnation: str
    partition: int
    first_offset: int
    last_offset: int
    is_repeat: bool = False


class KeysService(Protocol):
    """Applies rights, quotas and limits, and calls the leaders through a failover.

    Every method raises:

    * :exc:`InvalidRequestError`: a field is out of range.
    * :exc:`TopicAuthorizationError`: reads need the right to read, appends the right to write, and
      conditions both.
    * :exc:`UnknownTopicOrPartitionError`: there is no such topic.
    * :exc:`PolicyViolationError`: the topic has no index, or is compacted and so has no history.
    * :exc:`TopicReplacedError`: the topic has another incarnation.
    * :exc:`RetriableError`: the partition was unavailable until the timeout; nothing was written.
    """

    async def get(self, topic: KeyTopic, keys: Sequence[bytes]) -> KeyStates:
        """Return each distinct key's state, in order; a full response omits some, but not all."""

    async def wait(self, topic: KeyTopic, after: Mapping[bytes, int], wait_ms: int) -> KeyStates:
        """Like :meth:`get`, for the keys that have changed; none if ``wait_ms`` passes first."""

    async def history(self, topic: KeyTopic, wanted: HistoryRange) -> KeyHistory:
        """Return one page."""

    async def list_keys(self, topic: KeyTopic, cursor: str, limit: int) -> KeyPage:
        """Return the first page, or the one that the previous page's ``cursor`` stands for.

        A key that exists throughout a listing is in exactly one page, and no key is in two.
        """

    async def append(self, topic: KeyTopic, append: KeyAppend) -> KeyAppended:
        """Return when the records are committed.

        Raises:
            ConflictError: a condition does not hold.
            OutcomeUnknownError: the only error after which this call may have written, or still
                may.
        """


# --- At a partition's leader ---


class KeyPartition(Struct, frozen=True):
    """One leadership of a partition. A broker with another one rejects the call."""

    topic_partition: TopicPartition
    topic_id: TopicId
    leader_epoch: LeaderEpoch
    timeout_ms: int
    """For the index, commits, transactions and confirmation. The error then names the cause."""


class KeyLeader(Protocol):
    """The indexed partitions that this broker leads. It checks no rights; calls may be cancelled.

    A result takes no further record once it has ``max_bytes``, or has taken half of its time, but
    always takes the first. Calls fail with a retriable error as soon as the leadership ends.
    """

    async def get(
        self, at: KeyPartition, keys: Sequence[bytes], *, max_bytes: int
    ) -> Mapping[bytes, Record | None]:
        """Return the last record of each key, or ``None`` if it is absent."""

    async def wait(
        self, at: KeyPartition, after: Mapping[bytes, int], *, wait_ms: int, max_bytes: int
    ) -> Mapping[bytes, Record | None]:
        """Like :meth:`get`, for the keys that have changed; empty if none has after ``wait_ms``."""

    async def history(
        self, at: KeyPartition, wanted: HistoryRange, *, max_bytes: int
    ) -> tuple[Sequence[Record], bool]:
        """Return one page, and whether more may follow; if so, the page is not empty."""

    async def list_keys(
        self, at: KeyPartition, start: bytes, *, limit: int, max_bytes: int, work_ms: int
    ) -> tuple[Sequence[bytes], bytes | None]:
        """Return the keys found in about ``work_ms`` from a digest on, and the next digest."""

    async def append(
        self, at: KeyPartition, batch: bytes, conditions: Mapping[bytes, int]
    ) -> tuple[int, bool]:
        """Commit a publisher's batch; return its base offset, and whether it was a repeat.

        Raises:
            ConflictError: the batch is not in the log, and a condition does not hold.
            RequestTimedOutError: for every transient failure between the append and its commit,
                also the end of the leadership. After any other error, this call appended nothing.
            OutOfOrderSequenceError: the number was used, but the repeat cannot be confirmed.
        """
