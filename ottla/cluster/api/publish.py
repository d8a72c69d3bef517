"""The interface for publishing plain records at any broker; see ``PubSub.Publish``.

It is implemented in :mod:`ottla.cluster.serving.publish`. The caller is
:data:`~ottla.cluster.api.access.CALLER`, whose ACLs and quotas apply as they do to a produce
request. A request succeeds or fails as a whole, but a failed one may be committed in part.
"""

import asyncio
from collections.abc import Collection, Iterable
from typing import Final, Protocol

from msgspec import Struct

from ottla.common.record.builder import Headers
from ottla.common.schemas.codec.framing import Part

PUBLISH_RECORDS_MAX: Final = 10_000
"""Records in one request. This bounds the work per request, and keeps a response under 200 kB."""

PUBLISH_HEADERS_MAX: Final = 1_000
"""Headers of one record, which is encoded in one piece: a few milliseconds."""


class RecordToPublish(Struct, frozen=True, gc=False):
    """One record; without ``timestamp_ms``, it gets the broker's time."""

    key: bytes | None = None
    value: bytes | None = None
    headers: Headers = ()
    timestamp_ms: int | None = None


class Schedule(Struct, frozen=True, kw_only=True):
    """When records are delivered. ``Schedule`` in ``pubsub.proto`` explains the fields."""

    delay_ms: int | None = None
    not_before_ms: int | None = None
    cancels: bool = False
    id: bytes = b""


class Publication(Struct, frozen=True):
    """One request. ``PublishRequest`` in ``proto/ottla/v1/pubsub.proto`` explains the fields."""

    topic: str
    records: Iterable[RecordToPublish]
    """Iterated once, within the service's share of the event loop. So pass a generator if decoding
    takes time; an :exc:`OttlaError` that it raises fails the request before anything is appended.
    """
    publisher: str = ""
    sequence: int = 0
    timeout_ms: int = 0
    partition: int | None = None
    partition_count: int = 0
    json_parts: Collection[Part] = ()
    """What is encoded if the topic has a schema for it, unless it names a schema already."""
    schedule: Schedule | None = None


class Published(Struct, frozen=True):
    """Where the records of one request are committed."""

    positions: list[tuple[int, int]]
    """The partition and offset of each record, in the order of the request, unless scheduled."""
    partition_count: int
    """How many partitions the topic has now."""
    is_repeat: bool = False
    """Whether an earlier attempt of this numbered request had appended some of the records."""


class PublishStream(Protocol):
    """Requests that are appended in order. After one has failed, no later record overtakes it."""

    async def submit(self, publication: Publication) -> asyncio.Future[Published]:
        """Queue a request, and return its commit as a future. Call it for one request at a time.

        It waits while too much is unacknowledged. It raises, or the future fails, with the errors
        of :meth:`PublishService.publish`.
        """

    def close(self) -> None:
        """Withdraw the records that were not sent to a leader yet."""


class PublishService(Protocol):
    """Chooses partitions, forwards to their leaders, and retries through a failover."""

    async def publish(self, publication: Publication) -> Published:
        """Append the records, and return when all are committed.

        Raises:
            InvalidRequestError: no records, too many, or a field out of range.
            TopicAuthorizationError: the caller may not write to the topic.
            UnknownTopicOrPartitionError: there is no such topic or partition.
            OutOfOrderSequenceError: the number is too old, or was used for other records.
            ThrottlingQuotaExceededError: too much is queued; nothing was appended.
            RequestTimedOutError: not committed in time; the records may still be committed.
            OttlaError: any error with which a leader rejects records.
        """

    async def value_bytes_max(self, topic: str, *, may_create: bool) -> int | None:
        """Return a size above which the topic rejects every value, or ``None`` if none is known.

        Raises as :meth:`publish` does for the topic. With ``may_create``, it creates it likewise.
        """

    def open_stream(self) -> PublishStream:
        """Begin an ordered sequence of requests."""
