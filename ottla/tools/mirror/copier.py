"""Moves batches from the source's leaders to the copies.

A *lane* fetches some partitions of one leader, and queues what it gets as requests. It fetches
again while those are being appended, until more than one response's worth of them waits. The lanes
share :data:`FETCH_BYTES_TOTAL`, so memory depends on neither the backlog nor the partitions.

If the source has deleted records beyond the copy's end, empty batches fill those offsets. The
copy's start is then moved past them *before* any later record is appended, so that no consumer
passes from the old records to the new ones without a report of what it has missed.

The copier recovers from nothing. After any failure it drops the partition's :class:`Cursor` with
all that is queued, and :mod:`ottla.tools.mirror.following` starts a new one at the copy's end.
"""

import asyncio
import math
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final
from uuid import UUID

from ottla.common.record.batch import RecordBatch
from ottla.model.errors import OttlaError, Result
from ottla.model.ids import TopicPartition
from ottla.model.limits import KIB, MIB
from ottla.tools.backup.batches import runs
from ottla.tools.backup.restore_topic import send_in_order
from ottla.tools.mirror.batches import continuation
from ottla.tools.mirror.errors import MirrorError
from ottla.tools.mirror.origin import Stop
from ottla.tools.mirror.source import Bounds, Fetched, Place, Source
from ottla.tools.mirror.target import Append, Target, append_of

FETCH_BYTES_TOTAL: Final = 12 * MIB
"""The total size of one response from each lane. With the queued requests, about five times this is
in memory.
"""

FETCH_BYTES_MAX: Final = 8 * MIB
FETCH_BYTES_MIN: Final = 256 * KIB

LANES_TOTAL: Final = 16
LANES_PER_LEADER_MAX: Final = 8
"""A leader gets several lanes, because Kafka's socket buffer limits a connection to 100 KB per
round trip.
"""

PARTITION_BYTES_MIN: Final = 1 * MIB
"""The lowest limit on a partition's bytes in one response. Each partition is appended in its own
request, and large requests are cheaper.
"""

APPENDS_AT_ONCE: Final = 64


class Cursor:
    """One partition that is being copied from one leader."""

    def __init__(self, place: Place, copy_id: UUID, copied_end: int, bounds: Bounds) -> None:
        self.place: Final = place
        self.copy_id: Final = copy_id
        self.bounds = bounds
        """The bounds of the source's partition, from the last response."""
        self.queued_end = copied_end
        self.copied_end = copied_end
        self.offset = max(copied_end, bounds.start)
        """The offset of the next fetch."""
        self.was_empty: Final = copied_end == 0
        self.is_overtaken = bounds.start >= max(1, copied_end)
        """Whether the source has none of the copy's offsets, and the gap is yet to be queued."""
        self.new_start = 0
        """If not 0, nothing is appended from this offset on until the copy starts there."""
        self.complete_ms = 0
        """When the last fetch was sent that reached the source's stable end."""
        self.thinned_ms = 0
        """When the last response arrived from which compaction had removed records."""
        self.queue: deque[tuple[Append, int]] = deque()
        """Requests, each with its end offset."""
        self.queued_bytes = 0
        """The bytes of the queued requests, including those that are being sent."""
        self.writer: asyncio.Task[None] | None = None

    @property
    def lag(self) -> int:
        """Offsets that the source has and the copy lacks, also those behind an open transaction."""
        return max(0, self.bounds.end - max(self.copied_end, self.bounds.start))

    def add(self, batches: Sequence[RecordBatch]) -> None:
        """Queue the requests that append some batches."""
        for run in runs(batches):
            append = append_of(self.place.partition, self.copy_id, run, source_end=self.bounds.end)
            self.queue.append((append, run[-1].header.next_offset))
            self.queued_bytes += len(append.body)


class _Lane:
    def __init__(self) -> None:
        self.cursors: dict[Cursor, None] = {}
        """The lane's cursors, in the order of the next request."""
        self.has_room = asyncio.Event()


class Copier:
    """Moves batches from the source's leaders to the copies. Its tasks run in ``tasks``."""

    def __init__(
        self,
        source: Source,
        target: Target,
        tasks: asyncio.TaskGroup,
        *,
        on_failure: Callable[[Cursor, OttlaError | Stop], None],
        needs_warning: Callable[[Cursor], bool],
        advance: Callable[[int, int], None],
    ) -> None:
        self._source = source
        self._target = target
        self._tasks = tasks
        self._wall_ms = target.connections.wall_ms
        self._on_failure = on_failure
        self._needs_warning = needs_warning
        self._advance = advance
        self.cursors: Final[dict[TopicPartition, Cursor]] = {}
        self._lanes: dict[tuple[int, int], _Lane] = {}
        """The lanes by leader and number. Each has a task, which removes it when it is empty."""
        self._lane_of: dict[Cursor, _Lane] = {}
        self._appending = asyncio.Semaphore(APPENDS_AT_ONCE)

    def start(self, cursors: Iterable[Cursor]) -> None:
        """Copy more partitions."""
        by_leader: dict[int, list[Cursor]] = defaultdict(list)
        for cursor in cursors:
            assert cursor.place.partition not in self.cursors, cursor.place
            self.cursors[cursor.place.partition] = cursor
            by_leader[cursor.place.leader].append(cursor)
        leaders = {*by_leader, *(leader for leader, _ in self._lanes)}
        for leader, its_cursors in by_leader.items():
            count = min(LANES_PER_LEADER_MAX, math.ceil(LANES_TOTAL / len(leaders)))
            keys = [(leader, number) for number in range(count)]
            for cursor in its_cursors:
                key = min(keys, key=self._cursor_count)
                if key not in self._lanes:
                    self._lanes[key] = _Lane()
                    self._tasks.create_task(self._run_lane(key))
                self._lane_of[cursor] = self._lanes[key]
                self._lanes[key].cursors[cursor] = None

    def _cursor_count(self, key: tuple[int, int]) -> int:
        return len(self._lanes[key].cursors) if key in self._lanes else 0

    def drop(self, cursor: Cursor) -> None:
        """Stop copying a partition, and discard what is queued."""
        lane = self._lane_of.pop(cursor)
        del lane.cursors[cursor], self.cursors[cursor.place.partition]
        lane.has_room.set()
        cursor.queue.clear()
        if cursor.writer is not None:
            cursor.writer.cancel()

    def _fail(self, cursor: Cursor, cause: OttlaError | Stop) -> None:
        if cursor in self._lane_of:
            self.drop(cursor)
            self._on_failure(cursor, cause)

    # --- Reading ---

    async def _run_lane(self, key: tuple[int, int]) -> None:
        lane = self._lanes[key]
        while lane.cursors:
            share = FETCH_BYTES_TOTAL // len(self._lanes)
            size_bytes = max(FETCH_BYTES_MIN, min(FETCH_BYTES_MAX, share))
            if sum(each.queued_bytes for each in lane.cursors) > size_bytes:
                lane.has_room.clear()
                await lane.has_room.wait()
            else:
                await self._fetch(lane, size_bytes)
        del self._lanes[key]

    async def _fetch(self, lane: _Lane, size_bytes: int) -> None:
        cursors, sent_ms = list(lane.cursors), self._wall_ms()
        behind = sum(each.offset < each.bounds.stable_end for each in cursors)
        responses: Mapping[Place, Result[Fetched]]
        try:
            responses = await self._source.fetch(
                {each.place: each.offset for each in cursors},
                size_bytes=size_bytes,
                partition_bytes=max(PARTITION_BYTES_MIN, size_bytes // max(1, behind)),
            )
        except OttlaError as error:
            responses = {each.place: error for each in cursors}
        for cursor in cursors:
            fetched = responses.get(cursor.place)
            if isinstance(fetched, OttlaError):
                self._fail(cursor, fetched)
            elif fetched is not None and cursor in lane.cursors:
                if fetched.content:  # It goes last, so that every partition gets its turn.
                    lane.cursors[cursor] = lane.cursors.pop(cursor)
                self._queue(cursor, fetched)
                # The time of sending, because the source had no more than this at least until then.
                if cursor.offset >= fetched.bounds.stable_end:
                    cursor.complete_ms = sent_ms

    def _queue(self, cursor: Cursor, fetched: Fetched) -> None:
        cursor.bounds = fetched.bounds
        # If the two differ, the copy still has to advance to the source's start.
        if not fetched.content and cursor.queued_end == cursor.offset:
            return
        try:
            found = continuation(fetched, copied_end=cursor.queued_end, offset=cursor.offset)
        except OttlaError as error:
            self._fail(cursor, error)
            return
        if isinstance(found, Stop):
            self._fail(cursor, found)
            return
        # An empty or emptied copy has no old values that a removed tombstone should have deleted.
        if found.is_thinned and cursor.queued_end and not cursor.is_overtaken:
            cursor.thinned_ms = self._wall_ms()
            # Once these batches are appended, no other mirror can tell what they lack.
            if self._needs_warning(cursor):
                self._fail(cursor, MirrorError("a warning about its tombstones is being stored"))
                return
        cursor.queued_end, cursor.offset = found.end, max(found.end, cursor.offset)
        batches = found.batches
        if cursor.is_overtaken and batches:
            cursor.is_overtaken, cursor.new_start = False, found.deleted_end
            count = sum(each.header.base_offset < found.deleted_end for each in batches)
            cursor.add(batches[:count])
            batches = batches[count:]
        cursor.add(batches)
        if cursor.queue and cursor.writer is None:
            cursor.writer = self._tasks.create_task(self._write(cursor))

    # --- Writing ---

    async def _write(self, cursor: Cursor) -> None:
        async def take() -> tuple[Append, int] | None:
            if not cursor.queue or 0 < cursor.new_start < cursor.queue[0][1]:
                return None
            return cursor.queue.popleft()

        async def send(queued: tuple[Append, int]) -> None:
            append, end = queued
            async with self._appending:
                await self._target.send(append)
            cursor.copied_end = max(cursor.copied_end, end)  # Responses may overtake each other.
            cursor.queued_bytes -= len(append.body)
            if lane := self._lane_of.get(cursor):
                lane.has_room.set()
            self._advance(append.records, len(append.body))

        try:
            while cursor.queue:
                await send_in_order(take, send)
                if 0 < cursor.new_start <= cursor.copied_end:
                    await self._move_start(cursor)
        except OttlaError as error:
            self._fail(cursor, error)
        cursor.writer = None

    async def _move_start(self, cursor: Cursor) -> None:
        try:
            await self._target.admin.delete_records({cursor.place.partition: cursor.new_start})
        except OttlaError as error:
            # A new copy hides no hole, so a refusal need not stop it. The mirror's user may lack
            # the right.
            if error.retriable or not cursor.was_empty:
                raise
        cursor.new_start = 0
