"""Writes the files of one backup. Fetching, writing and syncing overlap.

One thread checks and writes the fetched batches, and a few others sync the finished files.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from itertools import count
from typing import Final, TypeVar

from ottla.backup.batches import batches_in, commit_time_ms, only_offsets
from ottla.backup.errors import BackupError, using_files
from ottla.backup.manifest import Chunk, LastBatch, StoredFile
from ottla.backup.store import BackupStore
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.record.batch import BatchHeader, RecordBatch, crc_matches
from ottla.record.checksum import crc32c
from ottla.runtime.files import Buffer, File

SYNCS_AT_ONCE: Final = 4
"""Files that are being synced; writing waits when there are more."""

T = TypeVar("T")


class NewFile:
    """A file that is being written."""

    def __init__(self, name: str, file: File) -> None:
        self.name: Final = name
        self.file: Final = file
        self.crc32c = 0

    def append(self, buffers: Sequence[Buffer]) -> None:
        """Write at the end, and update the checksum."""
        self.file.append(buffers)
        for buffer in buffers:
            self.crc32c = crc32c(buffer, self.crc32c)


class BackupFiles:
    """The new files of one backup. Only :meth:`run` and :meth:`close` are called from outside."""

    def __init__(self, store: BackupStore, number: int) -> None:
        self.chunk_bytes: Final = store.chunk_bytes
        self._store = store
        self._number = number
        self._serials = count()
        self._writer = store.threads(1, "ottla-backup")
        self._syncers = store.threads(SYNCS_AT_ONCE, "ottla-backup-sync")
        self._syncs: deque[tuple[NewFile, Future[None]]] = deque()
        self._open: set[NewFile] = set()

    async def run(self, work: Callable[[], T]) -> T:
        """Run ``work`` on the writing thread, where it may call the methods below."""
        with using_files(self._store.directory):
            return await asyncio.wrap_future(self._writer.submit(work))

    def create(self, suffix: str) -> NewFile:
        """Begin a file."""
        name, path = self._store.new_file(self._number, next(self._serials), suffix)
        new = NewFile(name, self._store.file_system.open(path, create=True))
        self._open.add(new)
        return new

    def finish(self, new: NewFile) -> StoredFile:
        """End a file. It is durable after :meth:`wait_for_syncs`."""
        self.wait_for_syncs(leave=SYNCS_AT_ONCE - 1)
        self._syncs.append((new, self._syncers.submit(new.file.sync)))
        return StoredFile(name=new.name, size_bytes=new.file.size, crc32c=new.crc32c)

    def discard(self, new: NewFile) -> None:
        """Close a file."""
        self._open.remove(new)
        new.file.close()

    def wait_for_syncs(self, *, leave: int = 0) -> None:
        """Return when all finished files, except the last ``leave``, are durable."""
        while len(self._syncs) > leave:
            new, sync = self._syncs.popleft()
            sync.result()
            self.discard(new)

    def close(self) -> None:
        """Wait until no thread writes any more, and close all files."""
        self._writer.shutdown(cancel_futures=True)
        self._syncers.shutdown(cancel_futures=True)
        for new in list(self._open):
            self.discard(new)


def identity_of(header: BatchHeader) -> LastBatch:
    """Return what identifies a batch in its log."""
    return LastBatch(header.last_offset, header.partition_leader_epoch, header.crc)


class ChunkWriter:
    """Writes one range of a partition's offsets as chunks. Used on the writing thread."""

    def __init__(self, files: BackupFiles, offsets: range, *, new_from: int) -> None:
        """Records at and after offset ``new_from`` are counted separately."""
        self.chunks: list[Chunk] = []
        self.last_batch: LastBatch | None = None
        self.old_records = 0
        """Records before ``new_from``, without markers."""
        self.new_records = 0
        """Records from ``new_from`` on, with markers."""
        self._files = files
        self._offsets = offsets
        self._new_from = new_from
        self._file: NewFile | None = None
        self._begin_chunk(offsets.start)

    def _begin_chunk(self, start_offset: int) -> None:
        self._start_offset = start_offset
        self._records = 0
        self._max_timestamp_ms = NO_TIMESTAMP_MS
        self._has_transactions = False
        self._first_commit_ms: int | None = None

    def add(self, content: memoryview, next_offset: int) -> tuple[int, int]:
        """Store the batches of one response; return how many records and bytes were stored."""
        records_before = self._records
        buffers = self._kept(content)
        file = self._file = self._file or self._files.create("log")
        if buffers:
            file.append(buffers)
        stored = self._records - records_before, sum(map(len, buffers))
        if next_offset >= self._offsets.stop or file.file.size >= self._files.chunk_bytes:
            self._end_chunk(file, min(next_offset, self._offsets.stop))
        return stored

    def abandon(self) -> None:
        """Give up the unfinished chunk."""
        if self._file is not None:
            self._files.discard(self._file)
            self._file = None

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
                raise BackupError(
                    f"the batch at offset {header.base_offset} was damaged on its way from the "
                    "broker; check the network and the memory of both machines, and retry"
                )
            end = position + batch.view.nbytes
            if header.record_count and header.base_offset >= self._offsets.start:
                self._count(batch)
            else:
                kept.append(view[start:position])
                start = end
                # Records before the log start offset were deleted.
                if header.record_count and (rest := only_offsets(batch, self._offsets)):
                    self._count(rest)
                    kept.append(rest.view)
            position, last = end, header if header.record_count else last
        if last is not None:
            self.last_batch = identity_of(last)
        return [buffer for buffer in (*kept, view[start:position]) if buffer]

    def _count(self, batch: RecordBatch) -> None:
        header = batch.header
        records = header.record_count
        self._max_timestamp_ms = max(self._max_timestamp_ms, header.max_timestamp)
        if header.base_offset >= self._new_from:
            self.new_records += records
        if header.is_transactional:
            self._has_transactions = True
        if not header.is_control:
            self._records += records
            self.old_records += records if header.base_offset < self._new_from else 0
        elif (at_ms := commit_time_ms(batch)) is not None:
            self._first_commit_ms = min(at_ms, self._first_commit_ms or at_ms)

    def _end_chunk(self, file: NewFile, end_offset: int) -> None:
        self._file = None
        self.chunks.append(
            Chunk(
                file=self._files.finish(file),
                start_offset=self._start_offset,
                end_offset=end_offset,
                records=self._records,
                max_timestamp_ms=self._max_timestamp_ms,
                has_transactions=self._has_transactions,
                first_commit_ms=self._first_commit_ms,
            )
        )
        self._begin_chunk(end_offset)
