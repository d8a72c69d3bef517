"""Completes a read of many small batches, which storage cuts short to keep each step brief."""

from collections.abc import Awaitable, Callable

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.scheduler import Work, turn
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.segment.reader import LogRead


async def completed(
    partition: Partition,
    first: LogRead,
    read_on: Callable[[Offset, int], Awaitable[LogRead | None]],
    *,
    max_bytes: int,
    cuts: int,
) -> LogRead:
    """Add to ``first`` what ``read_on(offset, max_bytes)`` returns, in one bulk turn each.

    ``cuts`` is the log's count of truncations before ``first`` was read. Another truncation, the
    loss of the partition or an error ends the result early; the consumer's next read reports why.
    """
    reads, room_bytes = [first], max_bytes - first.size_bytes
    while room_bytes > 0:
        await turn(Work.BULK)
        has_role = partition.is_leader or partition.is_follower
        if not has_role or partition.is_truncating or partition.log.cuts != cuts:
            break
        last = reads[-1]
        try:
            # Little more than last time, because what is not verified was read in vain.
            read = await read_on(
                Offset(last.next_offset), min(room_bytes, last.size_bytes * 5 // 4)
            )
        except OttlaError:
            break
        if read is None or not read.records or read.base_offset != last.next_offset:
            break
        reads.append(read)
        room_bytes -= read.size_bytes
    return replace(
        first,
        records=b"".join([each.records for each in reads]),
        next_offset=reads[-1].next_offset,
        has_empty_batches=any(each.has_empty_batches for each in reads),
        leader_epoch=None,
        is_cut_short=False,
    )
