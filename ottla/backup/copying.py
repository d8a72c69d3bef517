"""Copies one partition into a backup, and reuses the chunks that still equal the log.

A chunk of the previous backup is reused if all of this holds; otherwise its offsets are fetched:

* The log still has the last batch of that backup. If not, it was truncated by an unclean election,
  or restored, and may differ anywhere.
* The chunk lies within the log. So the new backup lacks what retention or a deletion has removed.
* The log has as many bytes in its offsets, and was never compacted; or else as many records. So the
  new backup lacks what compaction has removed, and cannot keep a value whose tombstone it missed.
  This does not depend on the topic's settings, which may have been different in between.
* Its file exists, and has the right size.

A copy is *complete* if it has the records that the cut counted, and one at each other offset that
was fetched. A reused chunk is older than the cut, and so is what superseded its missing records.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.backup.chunks import BackupFiles
from ottla.backup.cut import Counted
from ottla.backup.errors import BackupError
from ottla.backup.leaders import Leaders
from ottla.backup.maintenance import Advance
from ottla.backup.manifest import PartitionBackup
from ottla.client.addresses import Address
from ottla.client.rpc import error_from_message
from ottla.grpc_common.fields import take_field
from ottla.model.errors import CorruptMessageError, OffsetNotAvailableError
from ottla.model.ids import TopicPartition
from ottla.model.limits import FETCH_RESPONSE_BYTES_MAX
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.chunk import Chunk
from ottla.storage.chunks.writer import ChunkWriter, identity_of
from ottla.v1 import log_pb2

SMALL_CHUNK_RATIO: Final = 1 / 8
"""Of a full chunk. A smaller last one is copied again with the new records, so that chunks do not
multiply."""

ARCHIVE_WAIT_MS: Final = 2_000
"""How long one fetch waits for records that its broker has to download."""

_PARTITIONS_FIELD: Final = log_pb2.FetchResponse.PARTITIONS_FIELD_NUMBER
_BATCHES_FIELD: Final = log_pb2.PartitionFetched.BATCHES_FIELD_NUMBER


class Wanted(Struct, frozen=True, kw_only=True):
    """One partition to copy."""

    partition: TopicPartition
    offsets: range
    previous: PartitionBackup | None
    counted: Counted | None


class Copied(NamedTuple):
    """The copy of one partition."""

    backup: PartitionBackup
    is_complete: bool


class PartitionCopier:
    """Copies the partitions of one backup."""

    def __init__(self, files: BackupFiles, leaders: Leaders, advance: Advance) -> None:
        self._files = files
        self._leaders = leaders
        self._advance = advance

    async def copy(self, wanted: Wanted) -> Copied:
        """Copy; raises :exc:`OffsetOutOfRangeError` if the log no longer has all the offsets."""
        offsets, counted = wanted.offsets, wanted.counted
        chunks = await self._reusable(wanted)
        last_batch = wanted.previous.last_batch if wanted.previous and chunks else None
        new_from = counted.end_offset if counted else offsets.start
        old_records, gaps = sum(chunk.records for chunk in chunks), 0
        for missing in list(_uncovered(offsets, chunks)):
            writer = ChunkWriter(self._files, missing, new_from=new_from)
            await self._copy_range(wanted.partition, missing, writer)
            chunks += writer.chunks
            old_records += writer.old_records
            gaps += len(range(max(new_from, missing.start), missing.stop)) - writer.new_records
            if missing.stop == offsets.stop:
                last_batch = writer.last_batch or last_batch
        backup = PartitionBackup(
            start_offset=offsets.start,
            end_offset=offsets.stop,
            chunks=tuple(sorted(chunks, key=lambda chunk: chunk.start_offset)),
            last_batch=last_batch,
        )
        return Copied(backup, not gaps and (counted is None or counted.records == old_records))

    async def _reusable(self, wanted: Wanted) -> list[Chunk]:
        previous, offsets = wanted.previous, wanted.offsets
        end_offset = wanted.counted.end_offset if wanted.counted else offsets.stop
        if previous is None or previous.end_offset > end_offset:
            return []
        chunks = [chunk for chunk in previous.chunks if chunk.start_offset >= offsets.start]
        small_bytes = SMALL_CHUNK_RATIO * self._files.chunk_bytes
        if (
            chunks
            and previous.end_offset < offsets.stop
            and chunks[-1].file.size_bytes < small_bytes
        ):
            del chunks[-1]
        if not chunks or not await self._has_last_batch(wanted, previous):
            return []
        chunks = await self._unchanged(wanted.partition, chunks)
        return [chunk for chunk in chunks if self._files.attempt.has(chunk.file)]

    async def _unchanged(self, partition: TopicPartition, chunks: list[Chunk]) -> list[Chunk]:
        """Return those of some consecutive chunks that equal the log; usually with one request."""
        offsets = range(chunks[0].start_offset, chunks[-1].end_offset)
        size_bytes = await self._leaders.uncompacted_bytes(partition, offsets)
        if size_bytes == sum(chunk.file.size_bytes for chunk in chunks):
            return chunks
        if size_bytes is not None and (half := len(chunks) // 2):
            first = await self._unchanged(partition, chunks[:half])
            return first + await self._unchanged(partition, chunks[half:])
        records = partial(self._leaders.records, partition)
        return [
            c for c in chunks if await records(range(c.start_offset, c.end_offset)) == c.records
        ]

    async def _has_last_batch(self, wanted: Wanted, previous: PartitionBackup) -> bool:
        last = previous.last_batch
        if last is None or last.last_offset < wanted.offsets.start:
            return False
        content, _ = await self._fetch(wanted.partition, last.last_offset, max_bytes=1)
        return identity_of(next(batches_in(content)).header) == last

    async def _copy_range(
        self, partition: TopicPartition, offsets: range, writer: ChunkWriter
    ) -> None:
        """Fetch the next response while the previous one is written."""
        fetch = partial(self._fetch, partition, max_bytes=FETCH_RESPONSE_BYTES_MAX)
        fetching = asyncio.create_task(fetch(offsets.start))
        try:
            while True:
                content, next_offset = await fetching
                if next_offset < offsets.stop:
                    fetching = asyncio.create_task(fetch(next_offset))
                self._advance(*await self._files.run(partial(writer.add, content, next_offset)))
                if next_offset >= offsets.stop:
                    return
        except CorruptMessageError as error:
            raise BackupError(
                f"{partition}: {error}, so it was damaged on its way from the broker; check the "
                "network and the memory of both machines, and retry"
            ) from error
        finally:
            fetching.cancel()
            await asyncio.gather(fetching, return_exceptions=True)

    async def _fetch(
        self, partition: TopicPartition, offset: int, *, max_bytes: int
    ) -> tuple[memoryview, int]:
        """Return at least one batch, from a committed offset, and the offset after the batches."""
        requested = log_pb2.FetchPartition(
            topic=partition.topic, partition=partition.partition, offset=offset, max_bytes=max_bytes
        )
        request = log_pb2.FetchRequest(
            partitions=[requested], max_bytes=max_bytes, max_wait_ms=ARCHIVE_WAIT_MS
        )

        async def fetch_at(address: Address) -> tuple[memoryview, int]:
            session = self._leaders.session
            response = await session.call_at(address, lambda b: b.fetch_serialized, request)
            _, only = take_field(memoryview(response), _PARTITIONS_FIELD)
            fields, batches = take_field(only, _BATCHES_FIELD)
            found = log_pb2.PartitionFetched.FromString(fields)
            if found.error.code:
                raise error_from_message(found.error)
            if found.next_offset <= offset < found.high_watermark:
                raise OffsetNotAvailableError(
                    f"offset {offset} of {partition} is still being downloaded from the archive; "
                    "check its store, and retry the backup"
                )
            if found.next_offset <= offset:
                raise OffsetNotAvailableError(
                    f"{partition} ends at offset {found.high_watermark}, but had a record at "
                    f"offset {offset} when the backup began; retry the backup"
                )
            return batches, found.next_offset

        return await self._leaders.call(partition, fetch_at)


def _uncovered(offsets: range, chunks: Sequence[Chunk]) -> Iterator[range]:
    position = offsets.start
    for chunk in chunks:
        if position < chunk.start_offset:
            yield range(position, chunk.start_offset)
        position = chunk.end_offset
    if position < offsets.stop:
        yield range(position, offsets.stop)
