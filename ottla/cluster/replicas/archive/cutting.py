"""Cuts closed segments into chunks, and uploads them. It blocks, so a broker has a process for it.

Every batch is verified, and must follow the previous one. Batches of aborted transactions are left
out, so the archive needs no transaction index. So are erased records, which a segment may still
have. The same process replaces the chunks that were uploaded before an erasure.
"""

import asyncio
from bisect import bisect_left
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from ottla.cluster.replicas.archive.survey import Survey
from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.record.batch import HEADER_BYTES, BatchHeader, read_header, sound_prefix
from ottla.common.runtime.files import Buffer, FileSystem
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.objects import ObjectStore
from ottla.model.archive import ArchiveEntry
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import Offset
from ottla.model.limits import MIB
from ottla.storage.chunks.batches import first_record_ms
from ottla.storage.chunks.chunk import Chunk, StoredFile
from ottla.storage.chunks.names import ObjectNames
from ottla.storage.chunks.writer import ChunkWriter, NewFile
from ottla.storage.compaction.aborted import AbortedTransactions
from ottla.storage.compaction.rules import Aborted, SegmentToCompact
from ottla.storage.format import LOG_SUFFIX, segment_file

if TYPE_CHECKING:
    from ottla.storage.log.log import PartitionLog

CHUNK_BYTES: Final = 8 * MIB
"""A reader downloads a whole chunk for its first record; smaller ones would cost more requests."""

READ_BYTES: Final = 1 * MIB
"""Read at a time; a chunk may exceed its size by this much, or by one batch."""

PUTS_AT_ONCE: Final = 4
"""One connection to a cloud's store carries less than 100 MB/s."""


class UploadJob(Struct, frozen=True, kw_only=True, tag=True):
    """The offsets from ``start_offset`` to the end of the last segment."""

    log_directory: str
    segments: tuple[SegmentToCompact, ...]
    start_offset: int
    aborted: tuple[Aborted, ...]
    directory: str
    """Of the partition in the store."""
    version: int
    leader_epoch: int
    unique: str
    arrivals_ms: tuple[int, ...]
    """For each of the segments, when its last record had arrived."""
    chunk_bytes: int = CHUNK_BYTES
    erasures: PartitionErasures | None = None


class ErasureJob(Struct, frozen=True, kw_only=True, tag=True):
    """Chunks to read, and to store again under a new name if they have erased records."""

    chunks: tuple[ArchiveEntry, ...]
    erasures: PartitionErasures
    directory: str
    version: int
    leader_epoch: int
    unique: str


Job = UploadJob | ErasureJob


def aborted_in(log: PartitionLog, offsets: range) -> tuple[Aborted, ...]:
    """Return the aborted transactions that have batches at ``offsets``; waits for the disk."""
    start, end = Offset(offsets.start), Offset(offsets.stop)
    return tuple(
        Aborted(
            producer_id=it.producer_id, first_offset=it.first_offset, last_offset=it.last_offset
        )
        for it in log.aborted_transactions(start_offset=start, end_offset=end)
    )


def arrivals_of(log: PartitionLog, segments: Sequence[SegmentToCompact]) -> tuple[int, ...]:
    """Return when the last record of each segment had arrived; waits for the disk."""
    holders = (log.segments.from_offset(each.next_offset - 1)[0] for each in segments)
    return tuple(map(log.arrivals.of_segment, holders))


class GatheredChunks:
    """See :class:`~ottla.storage.chunks.writer.ChunkFiles`."""

    def __init__(self, chunk_bytes: int = CHUNK_BYTES) -> None:
        self.chunk_bytes = chunk_bytes
        self._finished: deque[NewFile] = deque()

    def finish(self, new: NewFile) -> StoredFile:
        self._finished.append(new)
        return StoredFile(name="", size_bytes=new.size_bytes, crc32c=new.crc32c)

    def take(
        self, writer: ChunkWriter, names: ObjectNames, *, arrived_ms: int
    ) -> Iterator[tuple[ArchiveEntry, list[Buffer]]]:
        """Yield the entries and contents of the chunks that ``writer`` has finished."""
        while self._finished:
            chunk, buffers = writer.chunks.pop(0), self._finished.popleft().buffers
            yield _entry(chunk, buffers, names, arrived_ms), buffers


def _entry(
    chunk: Chunk, buffers: Sequence[Buffer], names: ObjectNames, arrived_ms: int
) -> ArchiveEntry:
    first = read_header(buffers[0]) if buffers else None
    return ArchiveEntry(
        name=names.next_chunk(chunk.start_offset, arrived_ms),
        size_bytes=chunk.file.size_bytes,
        crc32c=chunk.file.crc32c,
        height=0,
        start_offset=chunk.start_offset,
        end_offset=chunk.end_offset,
        records=chunk.records,
        chunk_bytes=chunk.file.size_bytes,
        max_timestamp_ms=chunk.max_timestamp_ms,
        first_record_ms=first_record_ms(first, chunk.start_offset),
        newest_ms=arrived_ms,
    )


def upload(
    job: Job,
    *,
    file_system: FileSystem,
    store: ObjectStore,
    has_read: Callable[[int], None] = lambda _size_bytes: None,
) -> AsyncGenerator[ArchiveEntry]:
    """Yield the entries of the stored chunks, in order; for an erasure, also the unchanged ones.

    Raises:
        StoreError: the store failed.
        OSError: a segment cannot be read; it may have been deleted.
        OttlaError: a segment is damaged, or was truncated.
    """
    if isinstance(job, ErasureJob):
        return _erase(job, store, has_read)
    return _upload(job, file_system, store, has_read)


async def _erase(
    job: ErasureJob, store: ObjectStore, has_read: Callable[[int], None]
) -> AsyncGenerator[ArchiveEntry]:
    names, eraser = ObjectNames(job.version, job.leader_epoch, job.unique), job.erasures.eraser()
    survey, gathered = Survey(store, job.directory, has_read=has_read), GatheredChunks()
    for chunk in job.chunks:
        content = await survey.read(chunk)
        if (kept := eraser.apply_to_all(content)) is content:
            yield chunk
            continue
        writer = ChunkWriter(gathered, chunk.offsets)
        writer.add(memoryview(kept), chunk.end_offset)
        for entry, buffers in gathered.take(writer, names, arrived_ms=chunk.newest_ms):
            await store.put(f"{job.directory}/{entry.name}", buffers)
            yield entry


async def _upload(
    job: UploadJob, file_system: FileSystem, store: ObjectStore, has_read: Callable[[int], None]
) -> AsyncGenerator[ArchiveEntry]:
    aborted = AbortedTransactions(job.aborted)

    def leaves_out(header: BatchHeader) -> bool:
        return header.next_offset <= job.start_offset or aborted.has(header)

    names = ObjectNames(job.version, job.leader_epoch, job.unique)
    gathered = GatheredChunks(job.chunk_bytes)
    offsets = range(job.start_offset, job.segments[-1].next_offset)
    eraser = None if job.erasures is None else job.erasures.eraser()
    writer = ChunkWriter(gathered, offsets, leaves_out=leaves_out, eraser=eraser)
    ends = [segment.next_offset for segment in job.segments]
    puts: deque[tuple[ArchiveEntry, asyncio.Future[None]]] = deque()
    try:
        for content, next_offset in _read(job, file_system):
            has_read(len(content))
            if next_offset > job.start_offset:
                writer.add(content, next_offset)
            arrived_ms = job.arrivals_ms[bisect_left(ends, next_offset)]
            for entry, buffers in gathered.take(writer, names, arrived_ms=arrived_ms):
                put = asyncio.ensure_future(store.put(f"{job.directory}/{entry.name}", buffers))
                puts.append((entry, may_go_unretrieved(put)))
            await asyncio.sleep(0)
            is_last = next_offset == offsets.stop
            while puts and (is_last or len(puts) >= PUTS_AT_ONCE or puts[0][1].done()):
                await puts[0][1]
                yield puts.popleft()[0]
    finally:
        for _, unfinished in puts:
            unfinished.cancel()


def _read(job: UploadJob, file_system: FileSystem) -> Iterator[tuple[memoryview, int]]:
    """Yield runs of verified batches, each with the offset after it."""
    read_bytes = max(HEADER_BYTES, min(READ_BYTES, job.chunk_bytes))
    for segment in job.segments:
        path = segment_file(Path(job.log_directory), segment.base_offset, LOG_SUFFIX)
        position, offset = 0, segment.base_offset
        with closing(file_system.open(path)) as file:
            while offset < segment.next_offset:
                content = file.read_at(position, read_bytes)
                if len(content) >= HEADER_BYTES and (
                    len(content) < (size_bytes := read_header(content).size_bytes) <= file.size
                ):
                    content = file.read_at(position, size_bytes)
                sound = sound_prefix(
                    content,
                    base_offset=offset,
                    end_offset=segment.next_offset,
                    batches_max=len(content),
                )
                if not sound.count:
                    raise CorruptMessageError(f"{path} has no valid batch at offset {offset}")
                position, offset = position + sound.size_bytes, sound.next_offset
                yield memoryview(content)[: sound.size_bytes], offset
