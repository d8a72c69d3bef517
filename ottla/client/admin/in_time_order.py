"""Reads the committed records of several partitions as one sequence, the oldest first.

Each partition keeps its order, whatever its timestamps. They decide only between partitions, which
matters for a key that has records in several: after partitions were added, or with two hashes.
"""

from collections.abc import AsyncGenerator, Mapping
from heapq import heappop, heappush
from typing import Final

from ottla.client.admin.pieces import PIECE_BYTES_MAX, read_pieces
from ottla.client.admin.session import session_of
from ottla.client.admin.topics import TopicAdmin
from ottla.client.backoff import Retries
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.model.errors import ConcurrentTransactionsError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB

PIECES_BYTES_MAX: Final = 32 * MIB
"""All partitions share this, but each holds at least one batch."""


async def in_time_order(
    admin: TopicAdmin, ranges: Mapping[TopicPartition, range]
) -> AsyncGenerator[tuple[TopicPartition, Record]]:
    """Yield the records at these offsets; raise if an open transaction keeps some unreadable."""
    bytes_max = min(PIECE_BYTES_MAX, PIECES_BYTES_MAX // max(1, len(ranges)))
    readers = {each: _records(admin, each, offsets, bytes_max) for each, offsets in ranges.items()}
    heads: list[tuple[int, TopicPartition, Record]] = []

    async def advance(partition: TopicPartition) -> None:
        if (record := await anext(readers[partition], None)) is not None:
            heappush(heads, (record.timestamp_ms, partition, record))

    try:
        for partition in readers:
            await advance(partition)
        while heads:
            _, partition, record = heappop(heads)
            yield partition, record
            await advance(partition)
    finally:
        for reader in readers.values():
            await reader.aclose()


async def _records(
    admin: TopicAdmin, partition: TopicPartition, offsets: range, bytes_max: int
) -> AsyncGenerator[Record]:
    session, offset, retries = session_of(admin), offsets.start, None
    while offset < offsets.stop:
        pieces = await read_pieces(admin, {partition: offset}, committed=True, bytes_max=bytes_max)
        piece = pieces[partition]
        for batch in piece.batches:
            for record in () if batch.header.is_control else iterate_records(batch):
                if offset <= record.offset < offsets.stop:
                    yield record
        if piece.next_offset > offset:
            offset, retries = piece.next_offset, None
            continue
        retries = retries or Retries(session.connections, session.settings.request_timeout_ms)
        await retries.wait_or_raise(
            ConcurrentTransactionsError(
                f"{partition} cannot be read beyond offset {offset}, where a transaction is open; "
                "retry when it has been committed or aborted"
            )
        )
