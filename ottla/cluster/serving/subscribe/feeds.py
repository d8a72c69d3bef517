"""Reads partitions from their leaders, once for all subscriptions of this broker.

A *feed* is one partition at one isolation level. Subscriptions that need the same offset share one
read, so any number of idle ones cost one waiting call per partition. Decoded chunks stay in a cache
for a few seconds, within one budget for the broker. A subscription holds no records of its own: a
slow one finds its chunk evicted, and reads it again.

At the end of a log, or while a leader is unknown, a read *waits*, and brings only a few records or
the new end. Otherwise it is a *bulk* read, of which each leader serves a few at a time.

A waiting read takes its turns among the deliveries. While a crowd of subscriptions is being served,
records therefore collect into one chunk, and the crowd stays at one position and shares a response.
"""

import asyncio
from bisect import bisect_right, insort
from collections import deque
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

from ottla.cluster.serving.subscribe.calls import PartitionRead, ReadPartition
from ottla.cluster.serving.subscribe.decoding import Chunk, Decoder
from ottla.cluster.serving.subscribe.peers import Peers, new_backoff, timed
from ottla.common.record.subscription_ids import EARLIEST_OFFSET
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.scheduler import Work, scheduled
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId, TopicId, TopicPartition
from ottla.model.limits import CHUNK_KEPT_MS, KIB, MIB, REQUEST_BYTES_MAX

WAITING_READ_BYTES: Final = 8 * KIB
"""Small, because the waiting reads of thousands of partitions may all return at once."""

BULK_READ_BYTES: Final = 512 * KIB
"""Some thousand small records, which is a full response."""

BULK_BATCH_BYTES_MAX: Final = 2 * MIB
"""Larger batches are read one at a time."""

BULK_READS_PER_LEADER_MAX: Final = 8
"""Bulk reads in flight or being decoded; twice a leader's threads for reads from disk."""

_CHUNK_OVERHEAD_BYTES: Final = 500
_OFFSET: Final = attrgetter("offset")


class FeedId(NamedTuple):
    """A partition of one incarnation of a topic, at one isolation level."""

    topic_partition: TopicPartition
    topic_id: TopicId
    read_committed: bool


class Waiter(Protocol):
    """A subscription's position in a feed."""

    def read_ended(self, result: Chunk | OttlaError | None) -> None:
        """Take the result of a read; ``None``: it found no records, so look at the feed again."""


class Feed:
    """What this broker knows of one partition."""

    __slots__ = ("chunks", "end_offset", "id", "reads", "users")

    def __init__(self, feed_id: FeedId) -> None:
        self.id: Final = feed_id
        self.end_offset = EARLIEST_OFFSET
        """As of the last read; below all offsets while it is unknown."""
        self.chunks: Final[list[Chunk]] = []
        self.reads: Final[dict[int, tuple[asyncio.Task[None], dict[Waiter, None]]]] = {}
        self.users = 0

    def cached(self, offset: int) -> Chunk | None:
        """Return a chunk that covers an offset."""
        index = bisect_right(self.chunks, offset, key=_OFFSET) - 1
        return (
            self.chunks[index] if index >= 0 and offset < self.chunks[index].next_offset else None
        )

    def needs_bulk_read(self, offset: int) -> bool:
        """Return whether records are known to follow an offset."""
        return EARLIEST_OFFSET < offset < self.end_offset


class Feeds:
    """One for a broker."""

    def __init__(
        self, peers: Peers, decoder: Decoder, tasks: TaskSupervisor, clock: Clock, *, bytes_max: int
    ) -> None:
        """Cache at most ``bytes_max`` of decoded records, or one chunk."""
        self.cached_bytes = 0
        self._peers = peers
        self._decoder = decoder
        self._tasks = tasks
        self._clock = clock
        self._bytes_max = bytes_max
        self._feeds: dict[FeedId, Feed] = {}
        self._cached: deque[tuple[int, Feed, Chunk]] = deque()
        """When each chunk expires, the oldest first."""
        self._expiry = DeadlineTimer(clock, self._evict)
        self._bulk_reads: dict[BrokerId, asyncio.Semaphore] = {}
        self._large_read = asyncio.Lock()

    def open(self, feed_id: FeedId) -> Feed:
        """Return a feed; the caller must :meth:`close` it."""
        feed = self._feeds.get(feed_id)
        if feed is None:
            feed = self._feeds[feed_id] = Feed(feed_id)
        feed.users += 1
        return feed

    def close(self, feed: Feed) -> None:
        """Stop using a feed."""
        feed.users -= 1
        if not feed.users:
            del self._feeds[feed.id]

    def request(self, feed: Feed, offset: int, waiter: Waiter) -> None:
        """Start or join a read; the waiter gets its result unless it is withdrawn."""
        if offset not in feed.reads:
            feed.reads[offset] = self._tasks.run("subscription read", self._read(feed, offset)), {}
        feed.reads[offset][1][waiter] = None

    def withdraw(self, feed: Feed, offset: int, waiter: Waiter) -> None:
        """Leave a read; the last waiter cancels it."""
        task, waiters = feed.reads.get(offset, (None, {}))
        waiters.pop(waiter, None)
        if task is not None and not waiters:
            del feed.reads[offset]
            task.cancel()

    async def _read(self, feed: Feed, offset: int) -> None:
        result: Chunk | OttlaError | None
        try:
            if feed.needs_bulk_read(offset):
                result = await scheduled(self._read_bulk(feed, offset), Work.BULK)
            else:
                result = await scheduled(self._read_waiting(feed, offset), Work.READ)
        except OttlaError as error:
            result = error.with_traceback(None)
        if isinstance(result, Chunk):
            if result.next_offset == offset:
                result = None
            else:
                self._cache(feed, result)
        waiters = feed.reads[offset][1]
        while waiters:  # One of them may withdraw others.
            waiter = next(iter(waiters))
            del waiters[waiter]
            if not waiters:
                del feed.reads[offset]
            waiter.read_ended(result)

    async def _read_waiting(self, feed: Feed, offset: int) -> Chunk:
        """Retry for as long as a subscription waits: a partition may be offline for any time."""
        backoff = new_backoff()
        while True:
            try:
                leader = self._peers.leader_of(feed.id.topic_partition)
                read = await self._call(leader, feed, offset, WAITING_READ_BYTES)
            except OttlaError as error:
                if not error.retriable or self._peers.is_archive_failure(
                    error, feed.id.topic_partition, offset
                ):
                    raise
            else:
                return await self._decoded(feed, read)
            await backoff.pause()

    async def _read_bulk(self, feed: Feed, offset: int) -> Chunk | None:
        try:
            leader = self._peers.leader_of(feed.id.topic_partition)
            if leader not in self._bulk_reads:
                self._bulk_reads[leader] = asyncio.Semaphore(BULK_READS_PER_LEADER_MAX)
            async with self._bulk_reads[leader]:
                read = await self._call(leader, feed, offset, BULK_BATCH_BYTES_MAX)
                if not read.next_offset == offset < read.end_offset:
                    return await self._decoded(feed, read)
            async with self._large_read:
                read = await self._call(leader, feed, offset, REQUEST_BYTES_MAX)
                return await self._decoded(feed, read)
        except OttlaError as error:
            if not error.retriable:
                raise
        feed.end_offset = EARLIEST_OFFSET
        await new_backoff().pause()
        return None

    async def _call(
        self, leader: BrokerId, feed: Feed, offset: int, batch_bytes_max: int
    ) -> PartitionRead:
        call = ReadPartition(
            feed.id.topic_partition,
            feed.id.topic_id,
            offset,
            feed.id.read_committed,
            max_bytes=min(batch_bytes_max, BULK_READ_BYTES),
            first_batch_bytes_max=batch_bytes_max,
            waits=batch_bytes_max == WAITING_READ_BYTES,
        )
        read = await timed(self._peers.link_to(leader), call)
        feed.end_offset = read.end_offset
        return read

    async def _decoded(self, feed: Feed, read: PartitionRead) -> Chunk:
        return await self._decoder.decode(
            feed.id.topic_partition, read.batches, read.offset, read.next_offset
        )

    def _cache(self, feed: Feed, chunk: Chunk) -> None:
        if chunk.next_offset > chunk.offset:
            insort(feed.chunks, chunk, key=_OFFSET)
            self._cached.append((self._clock.now_ms() + CHUNK_KEPT_MS, feed, chunk))
            self.cached_bytes += chunk.records.size_bytes() + _CHUNK_OVERHEAD_BYTES
            self._evict()

    def _evict(self) -> None:
        cached, now_ms = self._cached, self._clock.now_ms()
        while cached and (
            cached[0][0] <= now_ms or (self.cached_bytes > self._bytes_max and len(cached) > 1)
        ):
            _, feed, chunk = cached.popleft()
            feed.chunks.remove(chunk)
            self.cached_bytes -= chunk.records.size_bytes() + _CHUNK_OVERHEAD_BYTES
        if cached:
            self._expiry.ring_by(cached[0][0] + CHUNK_KEPT_MS // 10)
