"""Fills the tail of keys from the log, when a request needs it.

No way of writing can bypass the tail, producers pay nothing for it, and a new leader builds it like
any other. What is too long to scan, or may have been compacted or erased, is left to the
index.
"""

import asyncio
from collections.abc import Callable, Generator, Sequence
from functools import partial
from itertools import chain
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.replication.confirmations import leadership_ended
from ottla.cluster.serving.keys.index import KeyIndex
from ottla.cluster.serving.keys.index_scan import as_one
from ottla.cluster.serving.keys.records import RecordReader
from ottla.cluster.serving.keys.tail import KeyTail
from ottla.cluster.serving.keys.waiting import KeyWaiters
from ottla.common.record.batch import CODEC_MASK, BatchHeader, RecordBatch, iterate_batches
from ottla.common.runtime.decoding import INLINE_BYTES_MAX
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.scheduler import Work, give_way
from ottla.model.replacing import replace
from ottla.storage.keys.entries import STEP_RECORDS, scan_batch

RESCANNED_RECORDS_MAX: Final = 100
"""Indexed records that are scanned again, because skipping them wakes every waiting request."""


class TailScan:
    """The tail of one partition in one leader epoch."""

    def __init__(
        self,
        partition: Partition,
        index: KeyIndex,
        reader: RecordReader,
        records_max: Callable[[], int],
    ) -> None:
        """Keep about ``records_max()`` records."""
        self.tail: Final = KeyTail()
        self.waiters: Final = KeyWaiters()
        self._partition = partition
        self._leader = partition.leader
        self._index = index
        self._reader = reader
        self._records_max = records_max
        self._erased_segments = partition.log.erased_segments
        self._scanned: asyncio.Event | None = None
        """Exists while a request scans. A lock would then let the others continue one by one."""

    async def catch_up(self) -> None:
        """Extend the tail to where the log ends at this call."""
        partition, end_offset = self._partition, self._partition.log.log_end_offset
        while partition.leadership is self._leader and (
            self.tail.end_offset < end_offset
            or self._erased_segments != partition.log.erased_segments
        ):
            if self._scanned is not None:
                await self._scanned.wait()
                continue
            self._scanned = scanned = asyncio.Event()
            try:
                if not self._skip():
                    await self._reader.read(
                        partition, self.tail.end_offset, INLINE_BYTES_MAX, self._add
                    )
            finally:
                self._scanned = None
                scanned.set()
        if partition.leadership is not self._leader:
            raise leadership_ended(partition)

    def appended(self, batches: Sequence[RecordBatch], base_offset: int) -> None:
        """Add small batches that continue the tail, which spares the next request a read."""
        if base_offset != self.tail.end_offset or self._scanned is not None:
            return
        if any(each.header.attributes & CODEC_MASK for each in batches):
            return
        batch = as_one(batches)
        if batch.view.nbytes <= INLINE_BYTES_MAX and batch.header.record_count <= STEP_RECORDS:
            header = replace(batch.header, base_offset=base_offset)
            self._extend(header, [*chain(*scan_batch(header, bytes(batch.records)))])
            self._drop_before(header.next_offset - self._records_max())

    def _skip(self) -> bool:
        """Bound the tail, and return whether its end has moved past records that it lacks."""
        partition, indexed = self._partition, self._index.end_offset
        log, end_offset = partition.log, self.tail.end_offset
        offset = max(partition.start_offset, log.log_end_offset - self._records_max())
        if indexed > end_offset + (RESCANNED_RECORDS_MAX if self.waiters or self.tail else 0):
            offset = max(offset, indexed)
        if partition.settings.is_compacted and end_offset < log.closed_end_offset:
            # A tombstone may be gone from there, for a value that the tail has.
            stable = max(indexed, log.last_stable_offset(partition.high_watermark))
            offset = max(offset, min(log.closed_end_offset, stable))
        if self._erased_segments != log.erased_segments:
            self._erased_segments = log.erased_segments
            offset = max(offset, log.closed_end_offset)
        self._drop_before(min(offset, log.log_end_offset))
        return self.tail.end_offset > end_offset

    def _drop_before(self, offset: int) -> None:
        if offset > self.tail.end_offset:
            self.waiters.wake_all()
        self.tail.drop_before(offset)

    async def _add(self, batches: Buffer) -> None:
        if self._partition.leadership is not self._leader or self._skip():  # The read may be slow.
            return
        for number, batch in enumerate(iterate_batches(batches)):
            if number:  # not as bulk work, because all requests of the partition wait for it
                await give_way(Work.WRITE)
            header = batch.header
            if header.record_count > self._records_max():
                self._drop_before(header.next_offset)
                continue
            positions = []
            if not header.is_control:
                positions = await self._reader.decode(batch, partial(_scanning, header))
            self._extend(header, positions)

    def _extend(self, header: BatchHeader, positions: list[tuple[bytes, int]]) -> None:
        self.tail.add(
            positions, end_offset=header.next_offset, is_transactional=header.is_transactional
        )
        if self.waiters:
            self.waiters.wake(digest for digest, _ in positions)


def _scanning(
    header: BatchHeader, records: bytes
) -> Generator[None, None, list[tuple[bytes, int]]]:
    positions: list[tuple[bytes, int]] = []
    for some in scan_batch(header, records):
        positions += some
        if len(positions) < header.record_count:
            yield
    return positions
