"""The calls that a subscription makes to leaders, coordinators and other subscriptions' brokers.

Each is a message of the same name in ``subscription_relay.proto``, which has the same fields. Calls
have the rights of a broker. Those that wait do so at their target, so that an idle subscription
causes no traffic between brokers. Requests by key reach their leaders in the same way.
"""

from typing import Final, NamedTuple, Protocol

from msgspec import Struct

from ottla.cluster.api.keys import HistoryRange, KeyPartition
from ottla.common.record.records import Record
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.share_delivery import Acknowledgement, AcquiredRange

CALL_TIMEOUT_MS: Final = 10_000
"""For a response, in addition to a call's own wait. A commit takes five seconds at most."""

CALL_WAIT_MAX_MS: Final = 300_000
"""A call that waits for a change returns after about this time, and is repeated."""


class Call[Reply_co](Struct, frozen=True):
    """A request, by the type of its reply."""

    @property
    def wait_ms(self) -> int:
        """How long the target may wait on purpose."""
        return 0


class Link(Protocol):
    """A session with one broker. What calls have opened there lasts until it ends."""

    @property
    def has_ended(self) -> bool:
        """Whether the session is over, and with it the locks that it held."""

    async def call[T](self, call: Call[T]) -> T:
        """Return the reply; raise the target's error, or a retriable one if the link has ended."""


class Done(Struct, frozen=True):
    """The reply of a call without a result."""


# --- To leaders ---


class PartitionRead(Struct, frozen=True):
    """Batches from ``offset`` on. None if ``next_offset`` is ``offset``."""

    offset: int
    next_offset: int
    end_offset: int
    batches: bytes = b""


class ReadPartition(Call[PartitionRead], frozen=True):
    """Read committed batches; the offset may be ``EARLIEST_OFFSET``."""

    topic_partition: TopicPartition
    topic_id: TopicId
    offset: int
    read_committed: bool
    max_bytes: int
    first_batch_bytes_max: int
    """If the first batch is larger, the reply has only the end offset."""
    waits: bool

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS if self.waits else 0


class Offsets(Struct, frozen=True):
    """One for each partition of the call; -1: there is none."""

    offsets: tuple[int, ...]


class FindOffset(Call[Offsets], frozen=True):
    """Find the first record at or after a time, or else the end."""

    topic_partition: TopicPartition
    timestamp_ms: int | None
    read_committed: bool
    ended_epoch: int | None = None
    """Instead, find where this leader epoch ended."""


class OpenShare(Call[Done], frozen=True):
    """Open a member's share session on this link, or replace its partitions."""

    group_id: str
    member_id: str
    topic: str
    topic_id: TopicId
    partitions: tuple[int, ...]
    starts_at_latest: bool
    read_committed: bool
    metadata_offset: int = 0
    """A leader whose metadata is older may lack the group's settings."""


class AcquiredPart(Struct, frozen=True):
    """The locked records of one partition, or the error that removed it from the session."""

    partition: int
    batches: bytes
    ranges: tuple[AcquiredRange, ...]
    error: OttlaError | None


class Acquired(Struct, frozen=True):
    """The reply to :class:`Acquire`."""

    parts: tuple[AcquiredPart, ...]
    lock_duration_ms: int


class Acquire(Call[Acquired], frozen=True):
    """Lock records for a member."""

    member_id: str
    max_records: int
    waits: bool

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS if self.waits else 0


class SettledPart(Struct, frozen=True):
    """The outcomes of one partition's records, in ascending order."""

    partition: int
    outcomes: tuple[Acknowledgement, ...]


class Unsettled(Struct, frozen=True):
    """The partitions in which some outcomes were not stored."""

    partitions: tuple[int, ...]


class Settle(Call[Unsettled], frozen=True):
    """Acknowledge locked records; the reply comes when the outcomes are stored."""

    member_id: str
    parts: tuple[SettledPart, ...]


class CloseShare(Call[Done], frozen=True):
    """Release the records that a member still holds."""

    member_id: str
    counts_as_attempt: bool


# --- To coordinators ---


class Member(Struct, frozen=True):
    """A subscription as its group knows it."""

    group_id: str
    member_id: str
    epoch: int
    """Or the generation of a classic group; 0 before it has joined."""
    topic: str
    topic_id: TopicId
    client_id: str
    client_host: str
    rebalance_timeout_ms: int


class Assigned(Struct, frozen=True):
    """A member's place in its group."""

    member_id: str
    epoch: int
    partitions: tuple[int, ...] = ()
    led_topics: tuple[str, ...] = ()
    """For the leader of a classic group: the topics that it has assigned."""
    led_partition_count: int = 0


class Reconcile(Call[Assigned], frozen=True):
    """Send a full heartbeat of the consumer protocol."""

    member: Member
    owned: tuple[int, ...]


class AwaitChange(Call[Done], frozen=True):
    """Keep a member of the consumer protocol alive until its assignment may have changed."""

    member: Member

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS


class JoinClassic(Call[Assigned], frozen=True):
    """Join and sync. Without a member id, the reply only has a new one, and epoch 0."""

    member: Member

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS


class StayClassic(Call[Done], frozen=True):
    """Send the heartbeats of a classic member; one that must rejoin gets the group's error."""

    member: Member
    led_topics: tuple[str, ...]
    led_partition_count: int
    is_revoking: bool
    """The member knows of the rebalance, and is not ready to rejoin yet."""

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS


class StayShared(Call[Assigned], frozen=True):
    """Join a share group (epoch 0), or send its heartbeats for a while."""

    member: Member

    @property
    def wait_ms(self) -> int:
        return 2 * CALL_WAIT_MAX_MS if self.member.epoch else 0


class Leave(Call[Done], frozen=True):
    """Leave a group of any type."""

    member: Member
    is_shared: bool


class FetchCommitted(Call[Offsets], frozen=True):
    """Read committed offsets that no open transaction is changing."""

    member: Member
    partitions: tuple[int, ...]


class Commit(Call[Done], frozen=True):
    """Commit one offset for each partition."""

    member: Member
    partitions: tuple[int, ...]
    offsets: tuple[int, ...]
    log_epochs: tuple[int, ...] = ()
    """The leader epochs in which the offsets were valid; -1 or empty: unknown."""


# --- To the broker that holds a subscription ---


class RelayedHeader(NamedTuple):
    """A header of a record."""

    key: str
    value: bytes | None


class RelayedRecord(NamedTuple):
    """A :class:`~ottla.common.record.records.Record`."""

    offset: int
    timestamp_ms: int
    key: bytes | None
    value: bytes | None
    headers: tuple[RelayedHeader, ...]


class RelayedPart(Struct, frozen=True):
    """A :class:`~ottla.cluster.api.subscribe.DeliveredRecords`."""

    partition: int
    records: tuple[RelayedRecord, ...]
    delivery_count: int


class Polled(Struct, frozen=True):
    """A delivery. Without a position, the subscription has ended."""

    position: str = ""
    first_number: int = 0
    parts: tuple[RelayedPart, ...] = ()


class Poll(Call[Polled], frozen=True):
    """Continue a subscription for a client that is connected to another broker."""

    principal: str
    host: str
    topic: str
    group_id: str
    is_queue: bool
    position: str
    max_wait_ms: int
    max_records: int
    max_bytes: int
    idle_timeout_ms: int

    @property
    def wait_ms(self) -> int:
        return self.max_wait_ms


class Expired(Struct, frozen=True):
    """The acknowledgements that came too late."""

    ack_ids: tuple[str, ...]


class Acknowledge(Call[Expired], frozen=True):
    """Apply and store a client's acknowledgements."""

    principal: str
    host: str
    accept: tuple[str, ...]
    retry: tuple[str, ...]
    reject: tuple[str, ...]
    retry_after_ms: int | None
    reason: str
    give_back: tuple[str, ...]


class Unsubscribe(Call[Done], frozen=True):
    """End a client's subscription."""

    principal: str
    host: str
    subscription_id: str


# --- To the leaders of keys: the methods of ``KeyLeader`` ---


class KeyRecords(Struct, frozen=True):
    """Last records and absent keys, or a page of one key's history."""

    records: tuple[Record, ...]
    absent: tuple[bytes, ...] = ()
    has_more: bool = False


class GetKeys(Call[KeyRecords], frozen=True):
    """Read the last record of each key."""

    at: KeyPartition
    keys: tuple[bytes, ...]
    max_bytes: int


class AwaitKeys(Call[KeyRecords], frozen=True):
    """Read the keys that have changed since their offsets."""

    at: KeyPartition
    keys: tuple[bytes, ...]
    offsets: tuple[int, ...]
    max_bytes: int
    max_wait_ms: int

    @property
    def wait_ms(self) -> int:
        return self.max_wait_ms


class GetHistory(Call[KeyRecords], frozen=True):
    """Read a page of one key's records."""

    at: KeyPartition
    wanted: HistoryRange
    max_bytes: int


class ListedKeys(Struct, frozen=True):
    """Current keys of a partition, and the digest from which more may follow."""

    keys: tuple[bytes, ...]
    end: bytes | None = None


class ListKeys(Call[ListedKeys], frozen=True):
    """List keys from a digest on."""

    at: KeyPartition
    start: bytes
    limit: int
    max_bytes: int
    work_ms: int


class AppendOutcome(Struct, frozen=True):
    """The offset of the batch, or else the current one of the conflicting key."""

    offset: int
    is_repeat: bool = False
    conflicting_key: bytes | None = None


class AppendIf(Call[AppendOutcome], frozen=True):
    """Append a publisher's batch if the keys have these offsets."""

    at: KeyPartition
    batch: bytes
    keys: tuple[bytes, ...]
    offsets: tuple[int, ...]
