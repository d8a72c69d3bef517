"""Reads the next stable records of a log for its key index, as bulk work."""

import asyncio
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Executor
from functools import partial
from itertools import starmap
from typing import Final

from msgspec import Struct

from ottla.common.record.batch import (
    BASE_BYTES,
    CODEC_MASK,
    HEADER_BYTES,
    LOG_APPEND_TIME_BIT,
    RecordBatch,
    iterate_batches,
)
from ottla.common.record.records import record_bytes
from ottla.common.record.rewriting import has_removal_mark
from ottla.common.runtime.decoding import INLINE_BYTES_MAX, decode_on_thread
from ottla.common.runtime.scheduler import give_way
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import Offset
from ottla.model.limits import KIB
from ottla.model.replacing import replace
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.rules import Aborted
from ottla.storage.keys.entries import STEP_RECORDS, pack, scan_batch
from ottla.storage.log.log import PartitionLog

READ_BYTES: Final = 256 * KIB
"""Of one log, before the next has its turn."""


class Scanned(Struct, kw_only=True):
    """What consecutive batches contain."""

    entries: list[bytes]
    end_offset: Offset
    size_bytes: int = 0
    has_removal_mark: bool = False
    """Whether compaction has removed a tombstone or a marker from them."""


async def scan_log(
    log: PartitionLog, start: Offset, end: Offset, *, entries_max: int, readers: Executor
) -> Scanned:
    """Scan whole batches until they have ``entries_max``; raises the errors of reading a log."""
    read = partial(log.read, start, max_bytes=READ_BYTES, end_offset=end)
    result = read(cached_only=True)
    if result is None:
        result = await asyncio.get_running_loop().run_in_executor(readers, read)
        assert result is not None, "a read that may wait does not give up"
    aborted: AbortedTransactions | None = None
    scanned = Scanned(entries=[], end_offset=Offset(result.next_offset))
    for batch in _joined(iterate_batches(result.records), min(entries_max, STEP_RECORDS)):
        await give_way()
        header = batch.header
        if len(scanned.entries) >= entries_max:
            scanned.end_offset = Offset(header.base_offset)
            break
        scanned.size_bytes += header.size_bytes
        scanned.has_removal_mark |= has_removal_mark(header)
        if aborted is None and header.is_transactional:
            aborted = await _aborted(log, start, scanned.end_offset, readers)
        if header.is_control or (aborted is not None and aborted.has(header)):
            continue
        for pairs in scan_batch(header, await _decompressed(batch, readers)):
            scanned.entries += starmap(pack, pairs)
            await give_way()
    return scanned


def _joined(batches: Iterable[RecordBatch], records_max: int) -> Iterator[RecordBatch]:
    """Yield the batches, with consecutive small ones as one, which costs less to scan."""
    group: list[RecordBatch] = []
    count = 0
    for batch in batches:
        header = batch.header
        is_plain = (
            not header.attributes & ~LOG_APPEND_TIME_BIT
            and header.record_count == header.last_offset_delta + 1
        )
        if group and not (
            is_plain
            and header.base_offset == group[0].header.base_offset + count
            and count + header.record_count <= records_max
        ):
            yield as_one(group)
            group, count = [], 0
        if is_plain:
            group.append(batch)
            count += header.record_count
        else:
            yield batch
    if group:
        yield as_one(group)


def as_one(batches: Sequence[RecordBatch]) -> RecordBatch:
    """Join uncompressed batches without gaps. Only its records' keys and positions are valid."""
    first, *others = batches
    if not others:
        return first
    count = sum([each.header.record_count for each in batches])
    content = b"".join([first.view, *[each.view[HEADER_BYTES:] for each in others]])
    header = replace(
        first.header,
        batch_length=len(content) - BASE_BYTES,
        record_count=count,
        last_offset_delta=count - 1,
    )
    return RecordBatch(header, memoryview(content))


async def _aborted(
    log: PartitionLog, start: Offset, end: Offset, readers: Executor
) -> AbortedTransactions:
    found = log.cached_aborted_transactions(start_offset=start, end_offset=end)
    if found is None:
        found = await asyncio.get_running_loop().run_in_executor(
            readers, partial(log.aborted_transactions, start_offset=start, end_offset=end)
        )
    return AbortedTransactions(
        Aborted(
            producer_id=each.producer_id,
            first_offset=each.first_offset,
            last_offset=each.last_offset,
        )
        for each in found
    )


async def _decompressed(batch: RecordBatch, readers: Executor) -> bytes:
    if not batch.header.attributes & CODEC_MASK:
        return record_bytes(batch)
    try:
        return record_bytes(batch, decompressed_bytes_max=INLINE_BYTES_MAX)
    except CorruptMessageError:  # or merely larger
        return await decode_on_thread(partial(record_bytes, batch), readers)
