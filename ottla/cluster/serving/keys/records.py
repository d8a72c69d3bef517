"""Reads single records from a leader's log, and the batches for its tail of keys.

Small batches in memory or in the page cache are read on the event loop. Others are read and
decompressed on threads, a few at a time, and searched in slices.
"""

import asyncio
import math
from bisect import bisect_left
from collections.abc import Awaitable, Callable, Generator, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import size_upper_bound
from ottla.common.record.reader import picking_records
from ottla.common.record.records import Record, record_bytes
from ottla.common.runtime.decoding import INLINE_BYTES_MAX, decode_on_thread
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.scheduler import give_way, in_slices
from ottla.model.errors import CorruptMessageError, OffsetOutOfRangeError
from ottla.model.ids import Offset
from ottla.model.limits import KIB
from ottla.storage.segment.damage import DamagedLogError

SMALL_BATCH_BYTES: Final = 1 * KIB
"""The first read for one record. A larger one would verify many batches in vain."""


class RecordReader:
    """Reads the logs of one broker. Callers bound the time, and check the leadership afterwards."""

    def __init__(self, threads: Executor) -> None:
        self._threads = threads
        self._large_reads = asyncio.Semaphore(memory_budget().decompressions)
        self._decompressions = asyncio.Semaphore(memory_budget().decompressions)

    async def records_at(
        self,
        partition: Partition,
        offsets: Sequence[int],
        *,
        max_bytes: int,
        time_s: float = math.inf,
    ) -> list[Record] | None:
        """Return the records at rising or falling ``offsets``, until they have ``max_bytes``.

        After ``time_s``, no further batch is read; the first always is.
        ``None``: compaction or retention has removed one of them.
        """
        pick, now_s = partial(self._pick, sorted(offsets)), asyncio.get_running_loop().time
        end_s = now_s() + time_s
        records: list[Record] = []
        picked: dict[int, Record] = {}
        for offset in offsets:
            if records:
                await give_way()
            if offset not in picked:
                if records and now_s() >= end_s:
                    break
                picked = await self.read(partition, offset, SMALL_BATCH_BYTES, pick) or {}
            if (record := picked.get(offset)) is None:
                return None
            records.append(record)
            max_bytes -= size_upper_bound(record.key, record.value, record.headers)
            if max_bytes <= 0:
                break
        return records

    async def _pick(self, offsets: Sequence[int], batches: Buffer) -> dict[int, Record]:
        batch = RecordBatch.at(batches)
        header = batch.header
        first, end = (
            bisect_left(offsets, header.base_offset),
            bisect_left(offsets, header.next_offset),
        )
        return await self.decode(batch, partial(picking_records, header, offsets[first:end]))

    async def read[T](
        self,
        partition: Partition,
        offset: int,
        max_bytes: int,
        use: Callable[[Buffer], Awaitable[T]],
    ) -> T | None:
        """Pass at least the batch with ``offset`` to ``use``; ``None`` if it was deleted."""
        log, leader = partition.log, partition.leader
        read = partial(log.read, Offset(offset), max_bytes=max_bytes, end_offset=log.log_end_offset)
        try:
            found = read(minimum_one=False, cached_only=True)
            if found is not None and 0 < found.oversized_bytes <= INLINE_BYTES_MAX:
                found = read(cached_only=True)
            if found is not None and found.records:
                return await use(found.records)
            async with self._large_reads:
                found = await asyncio.get_running_loop().run_in_executor(self._threads, read)
                return await use(found.records) if found is not None and found.records else None
        except OffsetOutOfRangeError:
            return None
        except DamagedLogError as error:
            if partition.leadership is leader:  # Otherwise it may have met a truncation.
                partition.damage_found(error)
            raise

    async def decode[T](
        self, batch: RecordBatch, steps: Callable[[bytes], Generator[None, None, T]]
    ) -> T:
        """Return the result of ``steps`` for the decompressed records of ``batch``."""
        try:
            records = record_bytes(batch, decompressed_bytes_max=INLINE_BYTES_MAX)
        except CorruptMessageError:
            pass  # It is larger, or the thread finds the same error.
        else:
            return await in_slices(steps(records))
        async with self._decompressions:
            records = await decode_on_thread(partial(record_bytes, batch), self._threads)
            return await in_slices(steps(records))
