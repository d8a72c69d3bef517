"""Lookups in a whole partition: in its archive below the local log start, and in its log above.

The log is searched first, on a reader thread. If its start has moved meanwhile, the search may have
missed records that are now only in the archive, so it is repeated.
"""

import asyncio
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.errors import OffsetNotAvailableError, OttlaError, RequestTimedOutError
from ottla.model.ids import NO_TIMESTAMP_MS, Offset
from ottla.storage.log.counting import uncompacted_bytes
from ottla.storage.log.leader_epochs import EpochStart, LeaderEpochs
from ottla.storage.segment.damage import DamagedLogError
from ottla.storage.segment.time_lookup import FoundRecord

ARCHIVE_LOOKUP_MAX_MS: Final = 10_000
"""How long a lookup waits for the store: less than the request timeouts of clients."""

ARCHIVE_COUNT_MAX_MS: Final = 1_000
"""The same for a count, which then becomes an upper bound."""

_ATTEMPTS_MAX: Final = 5


class Counted(NamedTuple):
    """The records in a range of offsets."""

    records: int
    first: FoundRecord | None
    """Its timestamp is -1 if the archive did not respond in time."""
    is_exact: bool


def leader_epochs(partition: Partition) -> LeaderEpochs:
    """Return the leader epochs that wrote a partition, archived ones included."""
    local = partition.log.leader_epochs
    if partition.archive is None:
        return local
    end_offset = partition.local_start_offset
    older = (EpochStart(*it) for it in partition.archive.epochs if it.start_offset < end_offset)
    return LeaderEpochs((*older, *local.entries))


async def count_archived(partition: Partition, offsets: range, *, must_read: bool) -> Counted:
    """Count archived records. Unless it ``must_read``, a store that fails gives an upper bound."""
    records, is_exact = len(offsets), False
    first: FoundRecord | None = FoundRecord(offsets.start, NO_TIMESTAMP_MS, -1)
    with suppress(TimeoutError, *(() if must_read else (OttlaError,))):
        async with asyncio.timeout(ARCHIVE_COUNT_MAX_MS / 1000):
            records, is_exact = await partition.archive_reader.count(partition, offsets), True
            first = await partition.archive_reader.first(partition, offsets) if records else None
    return Counted(records, first if records else None, is_exact)


class Lookups:
    """The lookups in one partition, below ``end_offset``. Errors of the store are raised."""

    def __init__(self, partition: Partition, end_offset: Offset, readers: Executor) -> None:
        self._partition = partition
        self._log = partition.log
        self._end_offset = end_offset
        self._readers = readers

    async def at_or_after(self, timestamp_ms: int) -> FoundRecord | None:
        """Find the first record that is not before ``timestamp_ms``."""
        partition, end = self._partition, self._end_offset
        older, found = await self._local(
            0,
            lambda start: self._log.offset_for_timestamp(
                timestamp_ms, start_offset=start, end_offset=end
            ),
        )
        if not older:
            return found
        search = partition.archive_reader.first_at_or_after(partition, older, timestamp_ms)
        return await self._archived(search) or found

    async def first_from(self, offset: int) -> FoundRecord | None:
        """Find the first record at or after ``offset``."""
        partition, end = self._partition, self._end_offset
        older, found = await self._local(
            offset, lambda start: self._log.first_record_from(start, end_offset=end)
        )
        if not older:
            return found
        return await self._archived(partition.archive_reader.first(partition, older)) or found

    async def latest(self) -> FoundRecord | None:
        """Find the first record with the largest timestamp."""
        partition, end = self._partition, self._end_offset
        older, found = await self._local(
            0, lambda start: self._log.record_with_max_timestamp(start_offset=start, end_offset=end)
        )
        if not older:
            return found
        from_ms = 0 if found is None else found.timestamp_ms
        search = partition.archive_reader.latest(partition, older, from_ms=from_ms)
        return await self._archived(search) or found

    async def size_bytes(self, offset: int) -> int | None:
        """Return the size of the batches from ``offset``; ``None`` if the log was compacted."""
        partition = self._partition
        older, size_bytes = await self._local(
            offset, lambda start: uncompacted_bytes(self._log, range(start, self._end_offset))
        )
        if not older or size_bytes is None:
            return size_bytes
        measuring = partition.archive_reader.size_bytes(partition, older)
        return size_bytes + await self._archived(measuring)

    async def count(
        self,
        offset: int,
        *,
        with_aborted: bool,
        without_open: bool,
        exactly: bool,
        has_time: Callable[[], bool],
    ) -> Counted:
        """Count the records from ``offset``; see :mod:`ottla.storage.log.counting`."""
        log, end = self._log, self._end_offset
        if offset >= end:  # Most groups have no lag in most partitions.
            return Counted(0, None, is_exact=True)
        stable_offset = log.last_stable_offset(self._partition.served_high_watermark)
        left_open = log.producer_states.open_transactions() if without_open else ()

        def count(start: Offset) -> Counted:
            records, first_offset, is_exact = log.count_records(
                range(start, end),
                stable_offset=stable_offset,
                with_aborted=with_aborted,
                left_open=left_open,
                may_sample=not exactly,
                has_time=has_time,
            )
            first = None
            if first_offset is not None:
                first = log.first_record_from(Offset(first_offset), end_offset=end)
            return Counted(records, first, is_exact) if first else Counted(0, None, is_exact=True)

        older, local = await self._local(offset, count)
        if not older:
            return local
        archived = await count_archived(self._partition, older, must_read=exactly)
        return Counted(
            archived.records + local.records,
            archived.first or local.first,
            archived.is_exact and local.is_exact,
        )

    async def _local[T](self, offset: int, look_up: Callable[[Offset], T]) -> tuple[range, T]:
        """Search the log from ``offset``; also return the offsets that only the archive has."""
        partition, loop = self._partition, asyncio.get_running_loop()
        for _ in range(_ATTEMPTS_MAX):
            start, local_start = max(offset, partition.start_offset), partition.local_start_offset
            first = Offset(max(start, local_start))
            searching = loop.run_in_executor(self._readers, look_up, first)
            try:
                found = await partition.directory.unless_stalled(searching)
            except DamagedLogError as error:
                partition.damage_found(error)
                raise
            if partition.archive is None:
                return range(0), found
            if partition.local_start_offset == local_start:
                return range(start, min(local_start, self._end_offset)), found
        raise OffsetNotAvailableError(
            f"the local log start of {partition.topic_partition} moved during each of "
            f"{_ATTEMPTS_MAX} lookups; retry"
        )

    async def _archived[T](self, look_up: Awaitable[T]) -> T:
        try:
            async with asyncio.timeout(ARCHIVE_LOOKUP_MAX_MS / 1000):
                return await look_up
        except TimeoutError:
            raise RequestTimedOutError(
                f"the archive of {self._partition.topic_partition} was not read within "
                f"{ARCHIVE_LOOKUP_MAX_MS} ms; the download continues, so retry"
            ) from None
