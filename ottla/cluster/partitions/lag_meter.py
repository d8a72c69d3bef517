"""How far offsets are behind the ends of this broker's logs, in records and in seconds.

Records are a difference of offsets. Seconds are the age of the first record at the offset, which is
read from the log: in one thread, the largest lags first, and for a bounded time. What was read is
remembered, so a group that stands still costs one read, and one that has read everything none.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple, TypeVar

from ottla.cluster.partitions.partition import Partition
from ottla.model.ages import age_seconds
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicId
from ottla.model.limits import (
    GROUP_LAG_SERIES_MAX,
    LAG_READING_MAX_MS,
    LAG_READING_TIMEOUT_MS,
    LAGS_AT_ONCE_MAX,
)
from ottla.runtime.clock import Clock
from ottla.storage.log.log import PartitionLog

T = TypeVar("T")


async def paced(items: Iterable[T]) -> AsyncIterator[T]:
    """Yield the items, and let the event loop serve requests in between."""
    for count, item in enumerate(items, 1):
        yield item
        if count % LAGS_AT_ONCE_MAX == 0:
            await asyncio.sleep(0)


class Position(NamedTuple):
    """An offset in a partition."""

    topic_id: TopicId
    partition: int
    offset: int


class Lag(NamedTuple):
    """What is committed at and after a position."""

    records: int
    seconds: int | None
    """``None``: the first record could not be read in time."""


_Record = tuple[Position, int]
"""With the number of truncations of its log, after which another record may have the offset."""


class _Backlog(NamedTuple):
    first: _Record
    log: PartitionLog
    start_offset: Offset
    end_offset: Offset

    @property
    def records(self) -> int:
        return max(0, self.end_offset - self.start_offset)


class LagMeter:
    """See the module. Does nothing unless it is asked."""

    def __init__(self, find: Callable[[TopicId, int], Partition | None], clock: Clock) -> None:
        """``find`` returns a partition of this broker."""
        self._find = find
        self._clock = clock
        self._written_ms: OrderedDict[_Record, int] = OrderedDict()
        self._reading: asyncio.Future[dict[_Record, int | None]] | None = None

    async def measure(self, positions: Sequence[Position]) -> dict[Position, Lag]:
        """Return the lags of those positions whose partitions are here."""
        backlogs = {
            each: found
            async for each in paced(positions)
            if (found := self._backlog(each)) is not None
        }
        written_ms = await self._times_written([each for each in backlogs.values() if each.records])
        now_ms = self._clock.wall_ms()

        def seconds(backlog: _Backlog) -> int | None:
            if backlog.first in written_ms:
                return age_seconds(written_ms[backlog.first], now_ms=now_ms)
            return None if backlog.records else 0

        return {
            position: Lag(each.records, seconds(each))
            async for position, each in paced(backlogs.items())
        }

    def _backlog(self, position: Position) -> _Backlog | None:
        partition = self._find(position.topic_id, position.partition)
        if partition is None or partition.is_truncating:
            return None
        log = partition.log
        # Records that retention has taken away do not count.
        start_offset = Offset(max(position.offset, log.log_start_offset))
        first = Position(position.topic_id, position.partition, start_offset)
        return _Backlog((first, log.cuts), log, start_offset, partition.high_watermark)

    async def _times_written(self, backlogs: Sequence[_Backlog]) -> dict[_Record, int | None]:
        """Return the timestamps of first records; ``None``: only markers of transactions follow."""
        remembered = self._written_ms
        found: dict[_Record, int | None] = {
            each.first: remembered[each.first]
            async for each in paced(backlogs)
            if each.first in remembered
        }
        if unknown := [each for each in backlogs if each.first not in found]:
            with suppress(TimeoutError):
                async with asyncio.timeout(LAG_READING_TIMEOUT_MS / 1000):
                    found |= await self._read_in_turn(unknown)
        async for record, written_ms in paced(found.items()):
            if written_ms is not None:
                remembered[record] = written_ms
                remembered.move_to_end(record)
        while len(remembered) > GROUP_LAG_SERIES_MAX:
            remembered.popitem(last=False)
        return found

    async def _read_in_turn(self, backlogs: Sequence[_Backlog]) -> dict[_Record, int | None]:
        """A disk that hangs keeps one thread, however many callers give up on it."""
        while self._reading is not None and not self._reading.done():
            await asyncio.wait((self._reading,))
        self._reading = asyncio.get_running_loop().run_in_executor(None, self._read, backlogs)
        return await asyncio.shield(self._reading)

    def _read(self, backlogs: Sequence[_Backlog]) -> dict[_Record, int | None]:
        found: dict[_Record, int | None] = {}
        deadline_ms = self._clock.now_ms() + LAG_READING_MAX_MS
        for each in sorted(backlogs, key=lambda each: -each.records):
            # It was deleted meanwhile, or the group's next fetch gets the error.
            with suppress(OttlaError):
                record = each.log.first_record_from(each.start_offset, end_offset=each.end_offset)
                found[each.first] = None if record is None else record.timestamp_ms
            if self._clock.now_ms() >= deadline_ms:
                break
        return found
