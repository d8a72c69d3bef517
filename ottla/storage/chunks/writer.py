"""Cuts a range of a partition's batches into chunks, and checks every batch on the way."""

from collections.abc import Callable, Sequence
from typing import Final, Protocol

from ottla.common.erasing.filter import Eraser
from ottla.common.record.batch import BatchHeader, RecordBatch, crc_matches
from ottla.common.record.checksum import crc32c
from ottla.common.runtime.files import Buffer
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.chunks.batches import batches_in, commit_time_ms, only_offsets
from ottla.storage.chunks.chunk import Chunk, LastBatch, StoredFile


class NewFile:
    """A file that is gathered in memory, and then stored whole."""

    def __init__(self, suffix: str) -> None:
        self.suffix: Final = suffix
        self.buffers: list[Buffer] = []
        self.size_bytes = 0
        self.crc32c = 0

    def append(self, buffers: Sequence[Buffer]) -> None:
        """Add at the end, and update the checksum."""
        self.buffers += buffers
        for buffer in buffers:
            self.size_bytes += len(buffer)
            self.crc32c = crc32c(buffer, self.crc32c)


class ChunkFiles(Protocol):
    """Where chunks are written."""

    @property
    def chunk_bytes(self) -> int:
        """A chunk ends once it has this size."""

    def finish(self, new: NewFile) -> StoredFile:
        """Take a complete file."""


def identity_of(header: BatchHeader) -> LastBatch:
    """Return what identifies a batch in its log."""
    return LastBatch(header.last_offset, header.partition_leader_epoch, header.crc)


class ChunkWriter:
    """Writes one range of a partition's offsets as chunks."""

    def __init__(
        self,
        files: ChunkFiles,
        offsets: range,
        *,
        new_from: int = 0,
        leaves_out: Callable[[BatchHeader], bool] = lambda _header: False,
        eraser: Eraser | None = None,
    ) -> None:
        """Records at and after offset ``new_from`` are counted separately, erased or not."""
        self.chunks: list[Chunk] = []
        self.last_batch: LastBatch | None = None
        self.old_records = 0
        """Records before ``new_from``, without markers."""
        self.new_records = 0
        """Records from ``new_from`` on, with markers."""
        self._files = files
        self._offsets = offsets
        self._new_from = new_from
        self._leaves_out = leaves_out
        self._eraser = eraser or None
        self._begin_chunk(offsets.start)

    def _begin_chunk(self, start_offset: int) -> None:
        self._file = NewFile("log")
        self._start_offset = start_offset
        self._records = 0
        self._max_timestamp_ms = NO_TIMESTAMP_MS
        self._has_transactions = False
        self._first_commit_ms: int | None = None

    def add(self, content: memoryview, next_offset: int) -> tuple[int, int]:
        """Store the batches before ``next_offset``; return how many records and bytes were stored.

        Raises:
            CorruptMessageError: a batch is damaged.
        """
        records_before = self._records
        buffers = self._kept(content)
        self._file.append(buffers)
        stored = self._records - records_before, sum(map(len, buffers))
        if next_offset >= self._offsets.stop or self._file.size_bytes >= self._files.chunk_bytes:
            self._end_chunk(min(next_offset, self._offsets.stop))
        return stored

    def end_early(self, end_offset: int) -> None:
        """Store what was added, which ends at ``end_offset``."""
        if self._start_offset < end_offset:
            self._end_chunk(end_offset)

    def _kept(self, view: memoryview) -> list[Buffer]:
        """Check and count the batches, and return the bytes of those to store."""
        kept: list[Buffer] = []
        start = position = 0
        last: BatchHeader | None = None
        for batch in batches_in(view):
            header = batch.header
            if header.base_offset >= self._offsets.stop:
                break
            if not crc_matches(batch):
                raise CorruptMessageError(
                    f"the batch at offset {header.base_offset} does not match its checksum"
                )
            end = position + batch.view.nbytes
            if (stored := self._stored(batch)) is not batch:
                kept += (view[start:position], b"" if stored is None else stored.view)
                start = end
            position, last = end, header if header.record_count else last
        if last is not None:
            self.last_batch = identity_of(last)
        return [buffer for buffer in (*kept, view[start:position]) if buffer]

    def _stored(self, batch: RecordBatch) -> RecordBatch | None:
        """Count and return what is stored of a batch."""
        header = batch.header
        if not header.record_count or self._leaves_out(header):
            return None
        if header.base_offset < self._offsets.start:  # Records before the log start were deleted.
            if (rest := only_offsets(batch, self._offsets)) is None:
                return None
            batch, header = rest, rest.header
        if header.base_offset >= self._new_from:
            self.new_records += header.record_count
        elif not header.is_control:
            self.old_records += header.record_count
        if self._eraser is not None:
            batch = self._eraser.apply(batch)
            if not batch.header.record_count:
                return None
        self._count(batch)
        return batch

    def _count(self, batch: RecordBatch) -> None:
        header = batch.header
        self._max_timestamp_ms = max(self._max_timestamp_ms, header.max_timestamp)
        if header.is_transactional:
            self._has_transactions = True
        if not header.is_control:
            self._records += header.record_count
        elif (at_ms := commit_time_ms(batch)) is not None:
            self._first_commit_ms = min(at_ms, self._first_commit_ms or at_ms)

    def _end_chunk(self, end_offset: int) -> None:
        self.chunks.append(
            Chunk(
                file=self._files.finish(self._file),
                start_offset=self._start_offset,
                end_offset=end_offset,
                records=self._records,
                max_timestamp_ms=self._max_timestamp_ms,
                has_transactions=self._has_transactions,
                first_commit_ms=self._first_commit_ms,
            )
        )
        self._begin_chunk(end_offset)
