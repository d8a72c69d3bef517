"""One subscription's positions in the feeds of its partitions.

A cursor is in one of three places. It is *due* if its feed may have a chunk for it, *queued* if it
needs a bulk read and too many are ahead, and otherwise waits for a read. Only due cursors are
looked at, and they take turns, so idle partitions cost nothing and busy ones starve no other.
"""

import weakref
from collections.abc import Iterator
from typing import Final, Protocol

from ottla.cluster.api.subscribe import DeliveredRecords
from ottla.cluster.serving.subscribe.decoding import Chunk
from ottla.cluster.serving.subscribe.feeds import Feed, FeedId, Feeds
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicId, TopicPartition

READ_AHEAD_CHUNKS_MAX: Final = 4
"""Bulk reads of one subscription that are in flight or not delivered yet."""

DUE_CURSORS_PER_DELIVERY_MAX: Final = 100
"""Partitions in one response, and so chunks that a subscription keeps from being freed."""


class ReaderOwner(Protocol):
    """The subscription that a reader works for."""

    is_receiving: bool

    def wake(self) -> None:
        """Note that records may be available."""

    def moved(self, partition: int, next_offset: int) -> None:
        """Note a partition's next offset."""

    def read_failed(self, partition: int, offset: int, error: OttlaError) -> None:
        """Handle a final error; the partition is not read until it is sought again."""


class _Cursor:
    __slots__ = ("feed", "is_new", "offset", "partition", "reader")

    def __init__(self, reader: TopicReader, feed: Feed, partition: int, offset: int) -> None:
        self.reader = reader
        self.feed = feed
        self.partition = partition
        self.offset = offset
        self.is_new = True
        """Its first read bypasses the cache, so that the leader checks the offset."""

    def read_ended(self, result: Chunk | OttlaError | None) -> None:
        self.reader.read_ended(self, result)


class TopicReader:
    """Reads some partitions of one topic."""

    def __init__(
        self, feeds: Feeds, owner: ReaderOwner, topic: str, topic_id: TopicId, *, committed: bool
    ) -> None:
        self._feeds = feeds
        self._owner: ReaderOwner = weakref.proxy(owner)
        """It calls :meth:`clear` before it goes, and a strong reference would be a cycle."""
        self._topic = topic
        self._topic_id = topic_id
        self._committed = committed
        self._cursors: dict[int, _Cursor] = {}
        self._due: dict[_Cursor, None] = {}
        self._queued: dict[_Cursor, None] = {}
        self._ahead: set[_Cursor] = set()
        self._held: dict[_Cursor, Chunk] = {}
        """Only during a ``receive``, so that eviction cannot keep it from making progress."""

    @property
    def has_backlog(self) -> bool:
        """Whether records are known to follow the offset of some partition."""
        return any(each.feed.needs_bulk_read(each.offset) for each in self._cursors.values())

    def seek(self, partition: int, offset: int) -> None:
        """Read a partition from an offset."""
        feed_id = FeedId(TopicPartition(self._topic, partition), self._topic_id, self._committed)
        cursor = _Cursor(self, self._feeds.open(feed_id), partition, offset)
        self.remove(partition)
        self._cursors[partition] = cursor
        self._due[cursor] = None
        self._owner.wake()

    def remove(self, partition: int) -> None:
        """Stop reading a partition, if it is read."""
        cursor = self._cursors.pop(partition, None)
        if cursor is not None:
            self._due.pop(cursor, None)
            self._queued.pop(cursor, None)
            self._finish_chunk(cursor)
            self._feeds.withdraw(cursor.feed, cursor.offset, cursor)
            self._feeds.close(cursor.feed)
            self._owner.wake()

    def clear(self) -> None:
        """Stop reading all partitions."""
        for partition in list(self._cursors):
            self.remove(partition)

    def has_company(self, partition: int) -> bool:
        """Return whether other subscriptions use the feed of a partition that is read."""
        return self._cursors[partition].feed.users > 1

    def let_go(self) -> None:
        """Leave all chunks to the cache."""
        self._held.clear()

    def next_bytes(self) -> int:
        """Start the reads that are needed; return the next record's size, or 0 if there is none."""
        sizes = (chunk.records.bytes_between(at, at + 1) for _, chunk, at in self._ready())
        size_bytes = next(sizes, 0)
        while self._queued and len(self._ahead) < READ_AHEAD_CHUNKS_MAX:
            cursor = next(iter(self._queued))
            del self._queued[cursor]
            if cursor.feed.needs_bulk_read(cursor.offset):
                self._ahead.add(cursor)
            self._feeds.request(cursor.feed, cursor.offset, cursor)
        return size_bytes

    def take(self, *, max_records: int, max_bytes: int) -> tuple[list[DeliveredRecords], int]:
        """Return the next records within both limits, and their size."""
        parts: list[DeliveredRecords] = []
        size_bytes = 0
        for cursor, chunk, first in self._ready():
            records = chunk.records
            end = records.end_within(
                first, max_records=max_records, max_bytes=max_bytes - size_bytes
            )
            if end == first:
                break
            parts.append(DeliveredRecords(cursor.partition, records.part(first, end)))
            size_bytes += records.bytes_between(first, end)
            max_records -= end - first
            if end == len(records):
                self._finish_chunk(cursor)
                self._move(cursor, chunk.next_offset)
            else:
                self._move(cursor, records.offset_at(end))
            del self._due[cursor]
            self._due[cursor] = None
            if not max_records or len(parts) == DUE_CURSORS_PER_DELIVERY_MAX:
                break
        return parts, size_bytes

    def read_ended(self, cursor: _Cursor, result: Chunk | OttlaError | None) -> None:
        """Take the result of a cursor's read."""
        if isinstance(result, OttlaError):
            self._finish_chunk(cursor)
            self._owner.read_failed(cursor.partition, cursor.offset, result)
            return
        cursor.is_new = False
        if result is not None:
            if result.offset > cursor.offset:
                self._move(cursor, result.offset)
            if self._owner.is_receiving and len(self._held) < DUE_CURSORS_PER_DELIVERY_MAX:
                self._held[cursor] = result
        self._due[cursor] = None
        self._owner.wake()

    def _ready(self) -> Iterator[tuple[_Cursor, Chunk, int]]:
        """Yield the due cursors that have a record, with its index; the others stop being due.

        Before it continues, the caller must move the cursor to the end of the due ones.
        """
        while self._due:
            cursor = next(iter(self._due))
            feed, offset = cursor.feed, cursor.offset
            chunk = self._held.get(cursor) or (None if cursor.is_new else feed.cached(offset))
            if chunk is not None and (index := chunk.records.index_of(offset)) < len(chunk.records):
                if self._owner.is_receiving:
                    self._held[cursor] = chunk
                yield cursor, chunk, index
                continue
            self._finish_chunk(cursor)
            if chunk is not None and chunk.next_offset > offset:
                self._move(cursor, chunk.next_offset)  # past markers and aborted records
                continue
            del self._due[cursor]
            if feed.needs_bulk_read(offset):
                self._queued[cursor] = None
            else:
                self._feeds.request(feed, offset, cursor)

    def _finish_chunk(self, cursor: _Cursor) -> None:
        self._held.pop(cursor, None)
        self._ahead.discard(cursor)

    def _move(self, cursor: _Cursor, offset: int) -> None:
        cursor.offset = offset
        self._owner.moved(cursor.partition, offset)
