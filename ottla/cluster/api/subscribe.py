"""The interface for subscribing to plain records at any broker; see ``PubSub.Subscribe``.

It is implemented in :mod:`ottla.cluster.serving.subscribe`. The caller is
:data:`~ottla.cluster.api.access.CALLER`, whose ACLs and quotas apply as they do to a fetch. A
server with a stream uses :meth:`SubscribeService.subscribe`. One with single requests uses
:meth:`~SubscribeService.poll` and :meth:`~SubscribeService.acknowledge`, at any broker.

Positions and acknowledgement ids are opaque text that is safe in a URL.
"""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from enum import Enum
from typing import TYPE_CHECKING, Any, Final, Protocol

from msgspec import Struct

from ottla.common.record.packed import PackedRecords
from ottla.common.record.subscription_ids import (
    GroupPosition,
    ack_id_of,
    decode_position,
    encode_epochs,
    join_offsets,
    parse_group_position,
)
from ottla.common.record.varint import encode
from ottla.model.errors import InvalidRequestError
from ottla.model.limits import MIB

if TYPE_CHECKING:
    from ottla.common.runtime.response_memory import Reservation

DELIVERY_RECORDS_MAX: Final = 500
"""Records in one delivery, unless its receiver asks for more: their JSON takes a millisecond."""

DELIVERY_BYTES_MAX: Final = 1 * MIB
"""Bytes of records in one delivery, unless its only record is larger."""

ACK_IDS_MAX: Final = 10_000
"""Acknowledgement ids in one request, which take some milliseconds to apply."""

POLL_WAIT_MAX_MS: Final = 60_000
"""The longest wait of one poll; proxies end idle requests at about that time."""


class Start(Enum):
    """The ends of a topic."""

    EARLIEST = "earliest"
    LATEST = "latest"


class FromTime(Struct, frozen=True):
    """In each partition, the first record at or after this time, or else the end."""

    timestamp_ms: int


class FromOffsets(Struct, frozen=True):
    """Offsets by partition; other partitions start at their earliest record. Not with a group."""

    offsets: Mapping[int, int]


class SubscribeRequest(Struct, frozen=True, kw_only=True):
    """What to read. ``SubscribeRequest`` in ``pubsub.proto`` explains the fields and defaults."""

    topic: str
    group: str = ""
    queue: bool = False
    start: Start | FromTime | FromOffsets = Start.EARLIEST
    position: str = ""
    """Of the last delivery or record that the client received; empty: none."""
    read_uncommitted: bool = False
    max_unacknowledged: int = 0
    ack_timeout_ms: int = 0
    client_id: str = ""


class DeliveredRecords(Struct, frozen=True, gc=False):
    """Records of one partition, in the order of their offsets."""

    partition: int
    records: PackedRecords
    delivery_count: int = 0
    """In a queue, 1 for the first attempt; otherwise 0."""


class Delivery(Struct, frozen=True, kw_only=True):
    """One response. A subscription numbers the records that it delivers consecutively."""

    parts: Sequence[DeliveredRecords] = ()
    position: str
    """After the last record. Any broker continues from it."""
    subscription_id: str = ""
    """Empty without a group, where nothing is acknowledged."""
    first_number: int = 0
    expired_ack_ids: Sequence[str] = ()
    """Those given to :meth:`Subscription.acknowledge` that came too late to count."""
    stored_ack_ids: Sequence[str] = ()
    """Those given with :attr:`Acknowledgements.confirms` whose outcomes are stored."""
    encodings: dict[Hashable, Any] | None = None
    """Set if other subscriptions may get this very delivery; see
    :mod:`ottla.common.runtime.sharing`."""

    @property
    def record_count(self) -> int:
        """The number of records in all parts."""
        return sum(len(part.records) for part in self.parts)

    @property
    def ack_id(self) -> str:
        """Acknowledges all records of this delivery; empty without a group or without records."""
        count = self.record_count
        if not (count and self.subscription_id):
            return ""
        return ack_id_of(self.subscription_id, self.first_number, self.first_number + count)

    def ack_ids(self) -> list[str]:
        """Return the id of each record, in the order of :attr:`parts`; empty without a group."""
        if not self.subscription_id:
            return [""] * self.record_count
        prefix, first = f"{self.subscription_id}.", self.first_number
        return [f"{prefix}{number}" for number in range(first, first + self.record_count)]

    def positions(self) -> Iterator[str]:
        """Yield the position after each record; without a group, each costs work per partition."""
        if parse_group_position(self.position) is not None:
            for count in range(1, self.record_count + 1):
                yield str(GroupPosition(self.subscription_id, self.first_number + count))
            return
        topic_tag, offsets, leader_epochs = decode_position(self.position)
        for part in reversed(self.parts):
            offsets[part.partition] = part.records.offset_at(0)
        varints, epochs = list(map(encode, offsets)), encode_epochs(leader_epochs)
        for part in self.parts:
            for offset in part.records.list_offsets():
                varints[part.partition] = encode(offset + 1)
                yield join_offsets(topic_tag, varints, epochs)


class Acknowledgements(Struct, frozen=True, kw_only=True):
    """Acknowledgement ids by outcome. Only a queue can retry, reject and give back."""

    accept: Sequence[str] = ()
    retry: Sequence[str] = ()
    reject: Sequence[str] = ()
    give_back: Sequence[str] = ()
    retry_after_ms: int | None = None
    """Replaces the group's back-off."""
    reason: str = ""
    """For dead letters."""
    confirms: bool = False
    """Whether a later delivery must report each id as stored or expired."""


def check_ack_id_count(count: int) -> None:
    """Raise :exc:`InvalidRequestError` if a request has too many acknowledgement ids."""
    if count > ACK_IDS_MAX:
        raise InvalidRequestError(
            f"the request has {count} acknowledgement ids; send at most {ACK_IDS_MAX} at a time"
        )


class Subscription(Protocol):
    """An open subscription. Its owner must call :meth:`close`."""

    async def receive(
        self,
        *,
        max_records: int = DELIVERY_RECORDS_MAX,
        max_bytes: int = DELIVERY_BYTES_MAX,
        reservation: Reservation | None = None,
    ) -> Delivery:
        """Wait for the next delivery. One call runs at a time; cancelling it loses nothing.

        The first delivery comes at once, and has a position but no records. Encode a delivery
        before the next ``await``, so that this counts towards the subscriptions' share of the event
        loop. ``reservation`` must be empty; release it when the client has taken the response.

        Raises what ended the subscription:
            BrokerNotAvailableError: the broker stops or is isolated; subscribe again.
            TopicAuthorizationError, GroupAuthorizationError: the rights were revoked.
            UnknownTopicOrPartitionError: the topic was deleted.
            OffsetOutOfRangeError: without a group, the next record was deleted.
            RequestTimedOutError: a record was not acknowledged in time.
            OttlaError: a record cannot be decoded, or the coordinator rejects the member.
        """

    def acknowledge(self, acknowledgements: Acknowledgements) -> None:
        """Apply acknowledgements, and store them in the background.

        Raises :exc:`InvalidRequestError`, having applied none: an id is malformed or was never
        delivered, there is no group, or the outcome needs a queue.
        """

    async def finish(self) -> None:
        """Store the acknowledgements, give back the other jobs, and leave; raises if that fails."""

    def close(self) -> None:
        """End in the background. Unlike with :meth:`finish`, unfinished jobs use an attempt."""


class SubscribeService(Protocol):
    """Reads from the leaders, and is a group's member on the client's behalf."""

    async def subscribe(self, request: SubscribeRequest) -> Subscription:
        """Open a subscription. With a group, it replaces the one that issued ``request.position``.

        Raises as :meth:`Subscription.receive` does, and:
            InvalidRequestError: the fields conflict or are out of range, or a position is invalid.
            ThrottlingQuotaExceededError: the broker has too many subscriptions.
        """

    async def poll(
        self,
        request: SubscribeRequest,
        *,
        max_wait_ms: int,
        max_records: int = 0,
        max_bytes: int = DELIVERY_BYTES_MAX,
        idle_timeout_ms: int = 0,
        reservation: Reservation | None = None,
    ) -> Delivery:
        """Return one delivery, which has no records if none came in time; 0 means the default.

        The client passes its position to the next poll, at any broker. With a group, that continues
        the same subscription, or opens a new one if it has ended. Unacknowledged records after the
        position are delivered again, so a lost response loses nothing. A subscription ends after
        ``idle_timeout_ms`` (30,000) without a poll or an acknowledgement.

        Raises as :meth:`subscribe` does.
        """

    async def acknowledge(self, acknowledgements: Acknowledgements) -> Sequence[str]:
        """Apply acknowledgements at the brokers that hold their subscriptions, and store them.

        Returns the ids that came too late to count; their records may be delivered again.

        Raises as :meth:`Subscription.acknowledge` does, and:
            GroupAuthorizationError: the subscription is another user's.
            RetriableError: the outcome is unknown; repeating the request is harmless.
        """

    async def unsubscribe(self, position: str) -> None:
        """End the group subscription that issued a position, if it still exists.

        Raises as :meth:`acknowledge` does.
        """
