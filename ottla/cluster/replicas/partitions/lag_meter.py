"""Measures how far offsets are behind the ends of this broker's logs, in records and in seconds.

The log counts the records (:mod:`ottla.storage.log.counting`), and the seconds are the age of the
first one. Both are read in one thread for a bounded time, and cached. A lag that was not counted in
time is reported as a number of offsets.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.cluster.replicas.partitions.lookups import count_archived, leader_epochs
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.cache import ExpiringCache
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import shield
from ottla.common.runtime.scheduler import paced
from ottla.model.ages import age_seconds
from ottla.model.errors import OttlaError
from ottla.model.ids import LeaderEpoch, Offset, TopicId
from ottla.model.limits import GROUP_LAG_SERIES_MAX, LAG_READING_MAX_MS
from ottla.model.log_history import first_divergence, history_up_to, leader_history
from ottla.storage.log.counting import RecordCount
from ottla.storage.log.log import PartitionLog

LAG_READING_TIMEOUT_MS: Final = 1_000
"""How long a scrape waits for timestamps to be read, behind other scrapes or a slow disk."""


class Position(NamedTuple):
    """An offset in a partition."""

    topic_id: TopicId
    partition: int
    offset: int
    log_epoch: LeaderEpoch | None = None
    """Asks the leader whether its log is still that of this epoch, up to the offset."""


class Lag(NamedTuple):
    """The committed records at and after a position."""

    records: int
    seconds: int | None
    """The lag in seconds; ``None`` if the first record could not be read in time."""
    valid_offset: int | None = None
    """The position's offset, or the earlier one where the log differs. Only a position with a log
    epoch has it."""
    offsets: range | None = None
    """The offsets from the log's start to its last stable offset. They are added last."""

    @property
    def start_offset(self) -> int:
        """The log's start; 0 if that is unknown."""
        return 0 if self.offsets is None else self.offsets.start


_Record = tuple[Position, int]
"""A record, with its log's truncation count: a truncation may reuse the offset."""

_Range = tuple[_Record, Offset, Offset]
"""A range of offsets, with the high watermark and the last stable offset."""


class _Backlog(NamedTuple):
    first: _Record
    end_offset: Offset
    stable_offset: Offset
    log: PartitionLog
    partition: Partition
    archived: range
    """The offsets before ``first`` that only the archive has."""

    @property
    def offsets(self) -> range:
        return range(self.first[0].offset, self.end_offset)

    @property
    def key(self) -> _Range:
        return self.first, self.end_offset, self.stable_offset

    def record_at(self, offset: int) -> _Record:
        position, truncations = self.first
        return position._replace(offset=offset), truncations


class _Read(NamedTuple):
    counts: dict[_Range, RecordCount]
    written_ms: dict[_Record, int]


class LagMeter:
    """Measures the lag of consumer positions in this broker's partitions, on request."""

    def __init__(self, find: Callable[[TopicId, int], Partition | None], clock: Clock) -> None:
        """``find`` returns a partition of this broker."""
        self._find = find
        self._clock = clock
        self._counts: ExpiringCache[_Range, RecordCount] = ExpiringCache(
            GROUP_LAG_SERIES_MAX, clock
        )
        self._written_ms: ExpiringCache[_Record, int] = ExpiringCache(GROUP_LAG_SERIES_MAX, clock)
        self._undated: ExpiringCache[_Record, bool] = ExpiringCache(GROUP_LAG_SERIES_MAX, clock)
        self._reading: asyncio.Future[_Read] | None = None

    async def measure(self, positions: Sequence[Position]) -> dict[Position, Lag]:
        """Return the lags of the positions whose partitions are on this broker."""
        backlogs = {
            each: found
            async for each in paced(positions)
            if (found := self._backlog(each)) is not None
        }
        read = _Read({}, {})
        if unknown := [each async for each in paced(backlogs.values()) if not self._knows(each)]:
            with suppress(TimeoutError):
                async with asyncio.timeout(LAG_READING_TIMEOUT_MS / 1000):
                    read = await self._read_in_turn(unknown)
        lags = {position: self._lag(each, read) async for position, each in paced(backlogs.items())}
        if older := [each async for each, backlog in paced(backlogs.items()) if backlog.archived]:
            added = (self._with_archived(backlogs[each], lags[each]) for each in older)
            lags.update(zip(older, await asyncio.gather(*added), strict=True))
        async for position, each in paced(backlogs.items()):
            offsets = range(each.partition.start_offset, each.stable_offset)
            lags[position] = lags[position]._replace(offsets=offsets)
        for position in [each for each in lags if each.log_epoch is not None]:
            lags[position] = lags[position]._replace(valid_offset=self._valid_offset(position))
        async for each in paced(unknown):
            self._remember(each, read)
        return lags

    async def _with_archived(self, backlog: _Backlog, local: Lag) -> Lag:
        records, first, _ = await count_archived(
            backlog.partition, backlog.archived, must_read=False
        )
        if first is None:
            return local
        seconds = age_seconds(first.timestamp_ms, now_ms=self._clock.wall_ms())
        return Lag(local.records + records, None if first.timestamp_ms < 0 else seconds)

    def _valid_offset(self, position: Position) -> int | None:
        partition = self._find(position.topic_id, position.partition)
        if partition is None or partition.leadership is None or position.log_epoch is None:
            return None
        log, leader_epoch = partition.log, partition.leadership.leader_epoch
        history = leader_history(leader_epochs(partition).entries, leader_epoch, log.log_end_offset)
        return min(position.offset, first_divergence(history_up_to(position.log_epoch), history))

    def _backlog(self, position: Position) -> _Backlog | None:
        partition = self._find(position.topic_id, position.partition)
        if partition is None or partition.is_truncating:
            return None
        log, end_offset = partition.log, partition.high_watermark
        # Records that retention has deleted do not count.
        archived = range(max(position.offset, partition.start_offset), partition.local_start_offset)
        first = position._replace(offset=max(archived.start, archived.stop))
        stable_offset = log.last_stable_offset(end_offset)
        return _Backlog(
            (first, log.invalidations), end_offset, stable_offset, log, partition, archived
        )

    def _knows(self, backlog: _Backlog) -> bool:
        if not backlog.offsets:
            return True
        count = self._counts.get(backlog.key)
        return count is not None and (
            count.first_offset is None
            or self._written_ms.get(backlog.record_at(count.first_offset)) is not None
        )

    def _lag(self, backlog: _Backlog, read: _Read) -> Lag:
        """Return a lag from ``read`` and the caches."""
        offsets = backlog.offsets
        if not offsets:
            return Lag(0, 0)
        count = read.counts.get(backlog.key) or self._counts.get(backlog.key)
        if count is None:
            count = RecordCount(len(offsets), offsets.start, is_exact=False)
        if count.first_offset is None:
            return Lag(0, 0)
        first = backlog.record_at(count.first_offset)
        written_ms = read.written_ms.get(first, self._written_ms.get(first))
        if written_ms is None:
            return Lag(count.records, None)
        return Lag(count.records, age_seconds(written_ms, now_ms=self._clock.wall_ms()))

    def _remember(self, backlog: _Backlog, read: _Read) -> None:
        """Compaction can lower a count, and remove its first record, while the offsets stay."""
        count, is_compacted = read.counts.get(backlog.key), bool(backlog.log.config.compaction)
        if count is not None and count.is_exact and not (count.records and is_compacted):
            self._counts.put(backlog.key, count)
        offset = backlog.offsets.start if count is None else count.first_offset
        if offset is None:
            return
        first = backlog.record_at(offset)
        if first not in read.written_ms:
            if self._written_ms.get(first) is None:
                self._undated.put(backlog.first, value=True)
            return
        self._undated.discard(backlog.first)
        if not is_compacted:
            self._written_ms.put(first, read.written_ms[first])

    async def _read_in_turn(self, backlogs: Sequence[_Backlog]) -> _Read:
        """A stalled disk blocks one thread, however many callers time out."""
        while self._reading is not None and not self._reading.done():
            await asyncio.wait((self._reading,))
        self._reading = asyncio.get_running_loop().run_in_executor(None, self._read, backlogs)
        return await shield(self._reading)

    def _read(self, backlogs: Sequence[_Backlog]) -> _Read:
        """Count the smallest lags first, which markers distort most; date the largest first.

        A position that was not dated the last time comes before those: its group has not moved, and
        may be stuck with a small lag.
        """
        read = _Read({}, {})
        ordered = sorted(backlogs, key=lambda each: len(each.offsets))
        has_time = self._timer()
        for each in ordered:
            # The log was deleted meanwhile, or the group's next fetch gets the error.
            with suppress(OttlaError):
                read.counts[each.key] = self._counts.get(each.key) or each.log.count_records(
                    each.offsets, stable_offset=each.stable_offset, has_time=has_time
                )
            if not has_time():
                break
        ordered.sort(key=lambda each: bool(self._undated.get(each.first)))
        has_time = self._timer()
        for each in reversed(ordered):
            count = read.counts.get(each.key)
            offset = each.offsets.start if count is None else count.first_offset
            if offset is None or self._written_ms.get(each.record_at(offset)) is not None:
                continue
            with suppress(OttlaError):
                record = each.log.first_record_from(Offset(offset), end_offset=each.end_offset)
                if record is None:
                    read.counts[each.key] = RecordCount(0, None)
                else:
                    read.written_ms[each.record_at(offset)] = record.timestamp_ms
            if not has_time():
                break
        return read

    def _timer(self) -> Callable[[], bool]:
        """Return a test that passes for half of the time that a scrape may read."""
        deadline_ms = self._clock.now_ms() + LAG_READING_MAX_MS // 2
        return lambda: self._clock.now_ms() < deadline_ms
