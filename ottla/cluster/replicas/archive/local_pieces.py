"""Reads archived batches that a replica still has on its disk, to replace a lost chunk."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import Executor

from ottla.cluster.replicas.archive.cutting import READ_BYTES, aborted_in
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import RecordBatch
from ottla.model.archive_repair import Piece
from ottla.model.errors import CorruptMessageError, OffsetOutOfRangeError, StorageError
from ottla.model.ids import Offset
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.pieces import piece_of
from ottla.storage.compaction.aborted import AbortedTransactions


async def local_piece(
    partition: Partition, offsets: range, bytes_max: int, readers: Executor
) -> Piece | None:
    """Return a piece from the first of ``offsets`` that this replica has, if it has any."""
    log, archive = partition.log, partition.archive
    if archive is None:
        return None
    stable_offset = log.last_stable_offset(partition.high_watermark)
    start = Offset(max(offsets.start, archive.start_offset, log.log_start_offset))
    end = Offset(min(offsets.stop, archive.end_offset, stable_offset))

    def batches() -> Iterator[RecordBatch]:
        aborted, offset = AbortedTransactions(aborted_in(log, range(start, end))), start
        while offset < end:
            read = log.read(offset, max_bytes=READ_BYTES, end_offset=end)
            if read is None or read.next_offset <= offset:
                raise OffsetOutOfRangeError(f"the log has no batch at offset {offset}")
            yield from (each for each in batches_in(read.records) if not aborted.has(each.header))
            offset = Offset(read.next_offset)

    if start >= end:
        return None
    try:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(
            readers, piece_of, batches(), range(start, end), bytes_max
        )
    except OffsetOutOfRangeError, CorruptMessageError, StorageError:
        return None  # deleted meanwhile, or damaged too
