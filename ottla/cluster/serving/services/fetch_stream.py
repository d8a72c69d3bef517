"""A continuous read: batches flow as soon as they are committed, as far as credit allows.

Each partition of the stream has a *cursor*, which is in one of two places:

* *ready*, a queue: something may be readable at its offset, or its partition has failed;
* *idle*: everything committed was read. It returns to the queue when its partition changes
  (:mod:`ottla.cluster.replicas.partitions.readers`).

A response takes from cursors in turn until it is full or credit is used up; a cursor that has more
goes to the end of the queue, so that a busy partition cannot starve the others. Waking costs
nothing for partitions where nothing happens, however many the stream has.

Credit is counted in bytes of batches. A response begins while credit is positive, and its first
batch is sent even if it exceeds the remaining credit; the debt carries over. So a reader that
grants little credit is slow, but never stuck.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Sequence

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.services import FetchFailed, FetchLimits, PartitionFetched, PartitionToFetch
from ottla.cluster.replicas.partitions.readers import Readers, Watchlist
from ottla.cluster.replicas.reads.reading import ConsumerReader, Cursor
from ottla.cluster.serving.services.fetch_minimum import is_enough, is_held_back
from ottla.cluster.serving.services.fetch_pace import Pace
from ottla.common.runtime.clock import Clock
from ottla.model.errors import InvalidRequestError, OttlaError, ThrottlingQuotaExceededError
from ottla.model.ids import TopicPartition
from ottla.model.limits import (
    FETCH_CREDIT_BYTES_MAX,
    FETCH_WAIT_MAX_MS,
    PARTITIONS_PER_REQUEST_MAX,
)
from ottla.model.topic_names import check_topic_name_length

Fetched = PartitionFetched | FetchFailed


class BrokerFetchStream:
    """One stream; see :class:`ottla.cluster.api.services.FetchStream`. Read by one task."""

    def __init__(
        self,
        reader: ConsumerReader,
        limits: FetchLimits,
        *,
        reads: Readers,
        clock: Clock,
        gate: Gate,
    ) -> None:
        """The caller releases the reservation after each response, before it asks for the next."""
        self._reservation = limits.reservation
        self._reader = reader
        self._reads = reads
        self._limits = limits
        self._watchlist: Watchlist[Cursor] = Watchlist(reads)
        self._clock = clock
        self._gate = gate
        self._cursors: dict[TopicPartition, Cursor] = {}
        self._ready: deque[Cursor] = deque()
        self._credit_bytes = 0
        self._credit_has_ended = False
        self._closed = False
        self._is_urgent = False
        """Whether the response that is being filled has a failure, or no room for a batch."""

    def __repr__(self) -> str:
        return (
            f"<BrokerFetchStream {len(self._ready)} of {len(self._cursors)} partitions ready, "
            f"credit {self._credit_bytes}{', closed' if self._closed else ''}>"
        )

    # --- Steering ---

    def add(self, partitions: Sequence[PartitionToFetch]) -> None:
        """Read these too, or from another offset.

        Raises:
            InvalidRequestError: too many in all, one named twice, a size below 0; nothing changed.
            InvalidTopicError: a name is too long; nothing changed.
            ThrottlingQuotaExceededError: all streams together have too many; nothing changed.
        """
        if self._closed:
            return
        named = [requested.topic_partition for requested in partitions]
        check_partitions(named)
        for topic, _ in named:
            check_topic_name_length(topic)
        new_count = sum(each not in self._cursors for each in named)
        if len(self._cursors) + new_count > PARTITIONS_PER_REQUEST_MAX:
            raise InvalidRequestError(
                f"a stream can read at most {PARTITIONS_PER_REQUEST_MAX} partitions; open another "
                "stream"
            )
        if (rejection := self._reads.stream_rejection(new_count)) is not None:
            raise rejection
        cursors = [Cursor(requested, self._watchlist) for requested in partitions]
        self.remove(named)
        self._reads.stream_partitions += len(cursors)
        for cursor in cursors:
            self._cursors[cursor.topic_partition] = cursor
            self._watchlist.due[cursor] = None

    def remove(self, partitions: Sequence[TopicPartition]) -> None:
        """Stop reading these; unknown ones are ignored."""
        for topic_partition in partitions:
            cursor = self._cursors.get(topic_partition)
            if cursor is not None:
                self._drop(cursor)
        self._watchlist.wake()

    def grant(self, credit_bytes: int) -> None:
        """Allow that many more bytes.

        The total is capped, not rejected: a client that grants the size of each response returns
        a little more than it was charged, and would reach any limit in the end.

        Raises:
            InvalidRequestError: it is below 0, or more than a stream may have.
        """
        if not 0 <= credit_bytes <= FETCH_CREDIT_BYTES_MAX:
            raise InvalidRequestError(
                f"cannot add {credit_bytes} bytes of credit; grant 0 to {FETCH_CREDIT_BYTES_MAX}"
            )
        self._credit_bytes = min(self._credit_bytes + credit_bytes, FETCH_CREDIT_BYTES_MAX)
        self._watchlist.wake()

    def end_of_credit(self) -> None:
        """No more is granted: :meth:`responses` ends when what there is has been used up."""
        self._credit_has_ended = True
        self._watchlist.wake()

    def close(self) -> None:
        """Stop; :meth:`responses` ends."""
        self._closed = True
        self.remove(list(self._cursors))

    # --- Reading ---

    @property
    def _is_used_up(self) -> bool:
        return self._credit_has_ended and self._credit_bytes <= 0

    async def responses(self) -> AsyncIterator[list[Fetched]]:
        """Yield what each response carries, until :meth:`close`.

        Raises:
            BrokerNotAvailableError: the broker stops.
            ThrottlingQuotaExceededError: too many requests are waiting, or no memory became free.
        """
        stopping = asyncio.ensure_future(self._gate.wait_closing())
        stopping.add_done_callback(lambda _: self._watchlist.wake())
        try:
            while not self._closed:
                collected = await self._collect()
                if self._gate.is_closing or stopping.done():  # a suspension may be over by now
                    raise self._gate.refusal()
                if collected:
                    yield collected
                elif self._is_used_up:
                    break
        finally:
            stopping.cancel()
            self.close()

    async def _collect(self) -> list[Fetched]:
        """Fill one response: at once with what there is, or for a while if that was asked for."""
        collected: list[Fetched] = []
        size_bytes = 0
        deadline_ms: int | None = None
        self._is_urgent = False
        while not (self._closed or self._gate.is_closing or self._is_used_up):
            size_bytes += await self._fill(collected, size_bytes)
            if collected:
                if deadline_ms is None:
                    deadline_ms = self._clock.now_ms() + self._limits.max_wait_ms
                is_urgent = self._is_urgent or self._credit_bytes <= 0
                if is_enough(self._limits, size_bytes, is_urgent=is_urgent):
                    break
                if self._clock.now_ms() >= deadline_ms:
                    break
            await self._wait_change(deadline_ms)
        return collected

    async def _wait_change(self, deadline_ms: int | None) -> None:
        if deadline_ms is None:
            deadline_ms = self._clock.now_ms() + FETCH_WAIT_MAX_MS
        # Each idle cursor counts as a waiting request, which bounds the memory of all streams.
        idle = max(0, len(self._cursors) - len(self._ready))
        await self._watchlist.wait(deadline_ms=deadline_ms, weight=idle)

    async def _fill(self, collected: list[Fetched], size_bytes: int) -> int:
        """Read once from each ready cursor, in turn; return how many bytes that gave."""
        if self._credit_bytes <= 0:
            self._watchlist.is_woken = False  # Its watches stay due, and cost nothing meanwhile.
            return 0
        before, ready, pace = size_bytes, self._ready, Pace()
        self._queue_due()
        for _ in range(len(ready)):
            if self._credit_bytes <= 0 or size_bytes >= self._limits.max_bytes:
                break
            cursor = ready.popleft()
            cursor.is_ready = False
            if (pause := pace.before(cursor, size_bytes)) is not None:
                await pause
            fetched = None if cursor.is_removed else await self._read(cursor, size_bytes)
            if fetched is None:
                if self._reservation is not None and not size_bytes:
                    self._reservation.release()
            elif isinstance(fetched, FetchFailed):
                collected.append(fetched)
                self._is_urgent = True
            else:
                if fetched.records:
                    collected.append(fetched)
                    size_bytes += len(fetched.records)
                if not self._move(cursor, fetched):
                    break
        return size_bytes - before

    def _queue_due(self) -> None:
        for cursor in self._watchlist.take():
            if not cursor.is_ready:
                cursor.is_ready = True
                self._ready.append(cursor)

    def _move(self, cursor: Cursor, fetched: PartitionFetched) -> bool:
        """Move the cursor past a read and pay for it; return whether the response has room left."""
        self._credit_bytes -= len(fetched.records)
        # Also without records: there may have been records of aborted transactions only.
        cursor.offset = fetched.next_offset
        end = fetched.last_stable_offset if cursor.read_committed else fetched.high_watermark
        cursor.end_offset = end
        if end <= cursor.offset or fetched.is_downloading:
            return True
        cursor.is_ready = True
        if is_held_back(fetched):
            self._ready.appendleft(cursor)  # It comes first next time.
            self._is_urgent = True
            return False
        self._ready.append(cursor)
        self._watchlist.is_woken = True
        return True

    async def _read(self, cursor: Cursor, size_bytes: int) -> Fetched | None:
        """Read for a response of ``size_bytes``; ``None`` if the cursor was removed meanwhile."""
        if (refusal := cursor.requested.refusal) is not None:
            self._drop(cursor)
            return FetchFailed(cursor.topic_partition, refusal)
        try:
            read = self._reader.read(
                cursor.requested,
                cursor.offset,
                min(cursor.max_bytes, self._limits.max_bytes - size_bytes, self._credit_bytes),
                minimum_one=size_bytes == 0,
                reservation=self._reservation,
                shares=cursor.has_company,
            )
            fetched = read if isinstance(read, PartitionFetched) else await read
        except ThrottlingQuotaExceededError:
            raise
        except OttlaError as error:
            if cursor.is_removed:
                return None
            self._drop(cursor)
            return FetchFailed(cursor.topic_partition, error)
        return None if cursor.is_removed else fetched

    def _drop(self, cursor: Cursor) -> None:
        cursor.is_removed = True
        del self._cursors[cursor.topic_partition]
        self._reads.stream_partitions -= 1
        self._watchlist.remove((cursor,))
