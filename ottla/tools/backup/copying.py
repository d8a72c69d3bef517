"""Copies one partition into a backup, and reuses the chunks that still equal the log.

A chunk of the previous backup is reused if all of this holds; otherwise its offsets are fetched:

* The log still has the last batch of that backup. If not, it was truncated by an unclean election,
  or restored, and may differ anywhere.
* The chunk lies within the log. So the new backup lacks what retention or a deletion has removed.
* The log has as many bytes in its offsets, and was never compacted; or else as many records. So the
  new backup lacks what compaction has removed, and cannot keep a value whose tombstone it missed.
  This does not depend on the topic's settings, which may have been different in between.
* It does not begin where the previous backup began or had a gap, unless the log now starts there.
  Such a chunk may lack the first records of a batch, which is then copied whole.
* Its file exists, has the right size, and is not marked as damaged.

No copy has records of the erasures in its cut's metadata, even if the log still has them. So after
an erasure, the chunks in its reach are read once, and those with a match are stored again.

A copy from an earlier round of the same backup is instead *extended*: all its chunks stay, and only
the later offsets are fetched. A log then loses nothing that the backup needs, unless it loses its
newest records.

A copy is *of the cut* if it has the records that the cut counted, and one at each other offset that
was fetched. A reused chunk is older than the cut, and so is what superseded its missing records.
A mirror appends offsets that are empty from the beginning, so empty offsets are accepted if the
leader of the cut says that it has not compacted them.

Records that the leader cannot read come from the previous backup, unless the log is compacted or
has had an unclean election since; the next backup compares them again. The rest become gaps.
"""

import asyncio
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.common.erasing.decoding import ContentDecoder
from ottla.common.erasing.filter import Eraser
from ottla.model.erasures import Erasure
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import TopicId, TopicPartition
from ottla.model.image import PartitionImage
from ottla.model.limits import FETCH_RESPONSE_BYTES_MAX
from ottla.model.registry import Registry
from ottla.storage.chunks.batches import batches_in
from ottla.storage.chunks.chunk import Chunk, LastBatch
from ottla.storage.chunks.writer import ChunkWriter, identity_of
from ottla.tools.backup.chunks import BackupFiles
from ottla.tools.backup.cut import Counted
from ottla.tools.backup.errors import BackupError, DamagedBackupError
from ottla.tools.backup.leaders import Leaders
from ottla.tools.backup.log_erasures import OfLog
from ottla.tools.backup.maintenance import Advance
from ottla.tools.backup.manifest import Gap, PartitionBackup
from ottla.tools.backup.reading import LogReader, Patience, UnreadableError

SMALL_CHUNK_RATIO: Final = 1 / 8
"""The fraction of a full chunk below which a chunk is small. Small chunks at the end are copied
again with the new records, so that chunks do not multiply."""


class Wanted(Struct, frozen=True, kw_only=True):
    """One partition to copy."""

    partition: TopicPartition
    image: PartitionImage
    is_compacted: bool
    offsets: range
    previous: PartitionBackup | None
    counted: Counted | None
    topic_id: TopicId
    erasures: OfLog
    registry: Registry


class Copied(NamedTuple):
    """The copy of one partition."""

    backup: PartitionBackup
    is_of_cut: bool
    unconfirmed: str
    """Why records of the previous backup could not be compared with the log, if so."""


class PartitionCopier:
    """Makes one copy of one partition."""

    def __init__(
        self,
        wanted: Wanted,
        files: BackupFiles,
        leaders: Leaders,
        patience: Patience,
        advance: Advance,
    ) -> None:
        archive = wanted.image.archive
        self._wanted = wanted
        self._files = files
        self._log = LogReader(
            leaders, patience, wanted.partition, archive.end_offset if archive else 0
        )
        self._advance = advance
        self._new_from = wanted.counted.end_offset if wanted.counted else wanted.offsets.start
        self._chunks: list[Chunk] = []
        self._gaps: list[Gap] = []
        self._last_batch: LastBatch | None = None
        self._substitutes: list[Chunk] = []
        """The chunks of the previous backup that may replace unreadable records."""
        self._unconfirmed = ""
        self._old_records = 0
        self._may_lack_new_records = False

    async def copy(self) -> Copied:
        """Copy; raises :exc:`OffsetOutOfRangeError` if the log no longer has all the offsets."""
        offsets, counted = self._wanted.offsets, self._wanted.counted
        self._chunks = await self._reusable()
        self._old_records = sum(chunk.records for chunk in self._chunks)
        for missing in list(_uncovered(offsets, self._chunks)):
            await self._copy_range(missing)
        has_old_records = not counted or counted.records == self._old_records
        has_all = has_old_records and not self._may_lack_new_records
        return Copied(self._backup(offsets), has_all or bool(self._gaps), self._unconfirmed)

    async def extend(self) -> Copied:
        """Add the later offsets to the previous copy; raises like :meth:`copy`."""
        previous, stop = self._wanted.previous, self._wanted.offsets.stop
        assert previous is not None
        self._chunks, self._last_batch = list(previous.chunks), previous.last_batch
        self._new_from = previous.end_offset
        await self._copy_range(range(previous.end_offset, stop))
        backup = self._backup(range(previous.start_offset, stop))
        return Copied(backup, not self._may_lack_new_records, self._unconfirmed)

    async def carry_over(self, reason: str) -> PartitionBackup:
        """Return what the previous backup has of a partition that is unavailable."""
        image, previous = self._wanted.image, self._wanted.previous
        start = end = max(image.deleted_before, image.archive.start_offset if image.archive else 0)
        if previous is not None and _has_same_history(previous, image):
            start = max(start, previous.start_offset)
            end = max(start, previous.known_end_offset)
            self._last_batch = previous.last_batch
            for chunk in await self._stored(previous, start):
                await self._substitute(chunk, max(start, chunk.start_offset))
        for missing in list(_uncovered(range(start, end), self._chunks)):
            self._add_gap(missing.start, missing.stop, reason)
        self._add_gap(end, None, reason)
        return self._backup(range(start, end + 1))

    def _backup(self, offsets: range) -> PartitionBackup:
        return PartitionBackup(
            start_offset=offsets.start,
            end_offset=offsets.stop,
            chunks=tuple(sorted(self._chunks, key=lambda chunk: chunk.start_offset)),
            last_batch=self._last_batch,
            gaps=tuple(self._gaps),
            leader_epoch=self._wanted.image.leader_epoch,
            erasures_applied=self._wanted.erasures.total,
        )

    def _eraser(self, erasures: Sequence[Erasure]) -> Eraser:
        log = self._wanted.topic_id, self._wanted.partition.partition
        return Eraser(erasures, *log, ContentDecoder(self._wanted.registry))

    # --- Reusing ---

    async def _stored(self, previous: PartitionBackup, start_offset: int) -> list[Chunk]:
        """Return the chunks that exist, without the records that were erased since."""
        has = self._files.attempt.has
        chunks = [c for c in previous.chunks if c.end_offset > start_offset and has(c.file)]
        if not (eraser := self._eraser(self._wanted.erasures.since(previous.erasures_applied))):
            return chunks
        erased = [await self._files.run(partial(self._erased, eraser, each)) for each in chunks]
        return list(filter(None, erased))

    def _erased(self, eraser: Eraser, chunk: Chunk) -> Chunk | None:
        start, end = chunk.start_offset, chunk.end_offset
        if not eraser.may_match(start, end, max_timestamp_ms=chunk.max_timestamp_ms):
            return chunk
        self._files.wait_for_puts()  # it may be of an earlier round
        try:
            content = self._files.attempt.store.read(chunk.file)
        except DamagedBackupError:
            return None
        if (kept := eraser.apply_to_all(content)) is content:
            return chunk
        writer = ChunkWriter(self._files, range(start, end))
        writer.add(memoryview(kept), end)
        return writer.chunks[0]

    async def _reusable(self) -> list[Chunk]:
        wanted = self._wanted
        previous, offsets = wanted.previous, wanted.offsets
        end_offset = wanted.counted.end_offset if wanted.counted else offsets.stop
        if previous is None or previous.known_end_offset > end_offset:
            return []
        stored = await self._stored(previous, offsets.start)
        if not stored or not await self._has_last_batch(previous):
            return []
        self._last_batch = previous.last_batch
        self._substitutes = [] if wanted.is_compacted else stored
        maybe_inside_batch = {previous.start_offset, *(gap.end_offset for gap in previous.gaps)}
        maybe_inside_batch.discard(offsets.start)
        chunks = [
            chunk
            for chunk in stored
            if chunk.start_offset >= offsets.start and chunk.start_offset not in maybe_inside_batch
        ]
        small_bytes = SMALL_CHUNK_RATIO * self._files.chunk_bytes
        while (
            chunks
            and previous.known_end_offset < offsets.stop
            and chunks[-1].file.size_bytes < small_bytes
        ):
            del chunks[-1]
        try:
            return await self._unchanged(chunks) if chunks else []
        except UnreadableError as error:
            if wanted.is_compacted:
                return []
            self._unconfirmed = str(error)
            return chunks

    async def _unchanged(self, chunks: list[Chunk]) -> list[Chunk]:
        """Return those of some ascending chunks that equal the log; usually with one request."""
        offsets = range(chunks[0].start_offset, chunks[-1].end_offset)
        size_bytes = await self._log.uncompacted_bytes(offsets)
        if size_bytes == sum(chunk.file.size_bytes for chunk in chunks):
            return chunks
        if size_bytes is not None and (half := len(chunks) // 2):
            return await self._unchanged(chunks[:half]) + await self._unchanged(chunks[half:])
        records = self._log.records
        return [
            c for c in chunks if await records(range(c.start_offset, c.end_offset)) == c.records
        ]

    async def _has_last_batch(self, previous: PartitionBackup) -> bool:
        wanted, last = self._wanted, previous.last_batch
        if last is None or last.last_offset < wanted.offsets.start:
            return False
        try:
            content, _ = await self._log.fetch(last.last_offset, max_bytes=1)
        except UnreadableError as error:
            if not _has_same_history(previous, wanted.image):
                return False
            self._unconfirmed = str(error)
            return True
        return identity_of(next(batches_in(content)).header) == last

    # --- Fetching ---

    async def _copy_range(self, offsets: range) -> None:
        offset = offsets.start
        while offset < offsets.stop:
            offset = await self._copy_some(range(offset, offsets.stop))

    async def _copy_some(self, offsets: range) -> int:
        """Copy up to the first unreadable records, and pass them; return the offset after that."""
        eraser = self._eraser(self._wanted.erasures.for_fetching(offsets.start))
        writer = ChunkWriter(self._files, offsets, new_from=self._new_from, eraser=eraser)
        offset, reason = await self._fetch_into(writer, offsets)
        self._chunks += writer.chunks
        self._old_records += writer.old_records
        new_offsets = range(max(self._new_from, offsets.start), offset)
        if len(new_offsets) > writer.new_records and not await self._is_untouched(new_offsets):
            self._may_lack_new_records = True
        known = filter(None, (writer.last_batch, self._last_batch))
        self._last_batch = max(known, key=lambda each: each.last_offset, default=None)
        if offset == offsets.stop:
            return offset
        return await self._pass_unreadable(range(offset, offsets.stop), reason)

    async def _is_untouched(self, offsets: range) -> bool:
        try:
            return await self._log.is_untouched(offsets, self._wanted.image.leader_epoch)
        except UnreadableError:
            return False

    async def _fetch_into(self, writer: ChunkWriter, offsets: range) -> tuple[int, str]:
        """Fetch the next response while the previous one is written; return how far, and why."""
        fetch = partial(self._log.fetch, max_bytes=FETCH_RESPONSE_BYTES_MAX)
        offset = offsets.start
        fetching = asyncio.create_task(fetch(offset))
        try:
            while offset < offsets.stop:
                content, offset = await fetching
                if offset < offsets.stop:
                    fetching = asyncio.create_task(fetch(offset))
                self._advance(*await self._files.run(partial(writer.add, content, offset)))
        except UnreadableError as error:
            await self._files.run(partial(writer.end_early, offset))
            return offset, str(error)
        except CorruptMessageError as error:
            raise BackupError(
                f"{self._wanted.partition}: {error}, so it was damaged on its way from the broker; "
                "check the network and the memory of both machines, and retry"
            ) from error
        finally:
            fetching.cancel()
            await asyncio.gather(fetching, return_exceptions=True)
        return offsets.stop, ""

    # --- Unreadable records ---

    async def _pass_unreadable(self, offsets: range, reason: str) -> int:
        start, stop = offsets.start, offsets.stop
        for chunk in self._substitutes:
            if start < chunk.start_offset:
                stop = min(stop, chunk.start_offset)
            elif start < chunk.end_offset and await self._substitute(chunk, start):
                self._unconfirmed = reason
                return chunk.end_offset
        stop = await self._log.next_readable(range(start, stop))
        self._add_gap(start, stop, reason)
        return stop

    async def _substitute(self, chunk: Chunk, start_offset: int) -> bool:
        """Take a chunk of the previous backup from an offset on; return whether that worked."""

        def trimmed() -> Chunk:
            self._files.wait_for_puts()  # it may be of an earlier round
            writer = ChunkWriter(self._files, range(start_offset, chunk.end_offset))
            writer.add(self._files.attempt.store.read(chunk.file), chunk.end_offset)
            return writer.chunks[0]

        try:
            part = chunk if start_offset == chunk.start_offset else await self._files.run(trimmed)
        except DamagedBackupError:
            return False
        self._chunks.append(part)
        self._old_records += part.records
        return True

    def _add_gap(self, start_offset: int, end_offset: int | None, reason: str) -> None:
        file = self._files.attempt.absent_file()
        gap = Gap(file=file, start_offset=start_offset, end_offset=end_offset, reason=reason)
        self._gaps.append(gap)
        self._chunks.append(gap.chunk())


def _has_same_history(previous: PartitionBackup, image: PartitionImage) -> bool:
    """Whether the metadata shows no truncation of the log since the previous backup."""
    epoch, last = previous.leader_epoch, previous.last_batch
    if epoch < 0 and last is not None:
        epoch = last.leader_epoch
    return image.unclean_epoch <= epoch <= image.leader_epoch


def _uncovered(offsets: range, chunks: Sequence[Chunk]) -> Iterator[range]:
    position = offsets.start
    for chunk in chunks:
        if position < chunk.start_offset:
            yield range(position, chunk.start_offset)
        position = chunk.end_offset
    if position < offsets.stop:
        yield range(position, offsets.stop)
