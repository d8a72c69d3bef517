"""A downloaded chunk, on the local disk or in memory, that is read like a log's closed segment.

Offsets whose batches were left out get gap batches, so readers pass them as they pass those of
compaction. The indexes are built in memory at their first use; a sequential reader needs none.
Nothing is synced, because a copy does not outlive its process.

All methods may wait for the disk, and raise :exc:`OSError`, or :exc:`StorageError` for damage.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from ottla.common.record.batch import BatchHeader, read_header
from ottla.common.runtime.files import Buffer, File, FileSystem
from ottla.model.archive import ArchiveEntry
from ottla.model.limits import KIB
from ottla.storage.chunks.batches import batches_in, contiguous
from ottla.storage.log.counting import count_batches
from ottla.storage.log.lookups import latest_record
from ottla.storage.segment import time_lookup
from ottla.storage.segment.entry_file import WouldWaitError
from ottla.storage.segment.reader import LogRead, SegmentReader, read_segment, trusting_index_first
from ottla.storage.segment.segment import Segment
from ottla.storage.segment.tail import SegmentFile
from ottla.storage.segment.time_lookup import FoundRecord

_INDEX_INTERVAL_BYTES: Final = 16 * KIB


class _Unwritten(SegmentFile):
    """An empty file that reads as ``content``."""

    def __init__(self, file: File, content: Buffer) -> None:
        super().__init__(file)
        self._content = memoryview(content)

    @property
    def size(self) -> int:
        return len(self._content)

    def read_at(self, position: int, size: int) -> bytes:
        return bytes(self._content[position : position + size])  # a view would keep it all

    read_cached = read_direct = read_at


class ChunkCopy:
    """One chunk, in a directory of its own. Any number of threads may read it."""

    def __init__(
        self,
        chunk: ArchiveEntry,
        content: Buffer,
        directory: Path,
        file_system: FileSystem,
        *,
        is_in_memory: bool,
    ) -> None:
        """Store the verified ``content`` of a chunk."""
        offsets = range(chunk.start_offset, chunk.end_offset)
        if chunk.records != len(offsets):
            content = b"".join(batch.view for batch in contiguous(batches_in(content), offsets))
        self._file_system = file_system
        file_system.make_directory(directory)
        self._segment = segment = Segment(
            directory,
            read_header(content).base_offset,
            file_system=file_system,
            index_interval_bytes=_INDEX_INTERVAL_BYTES,
            created_ms=0,
        )
        try:
            if is_in_memory:
                segment.log = _Unwritten(segment.log, content)
            else:
                segment.log.append([content])
        except OSError:
            self.remove()
            raise
        segment.adopt(chunk.end_offset)

    def close(self) -> None:
        """Close its file, which must have no readers."""
        self._segment.close()

    def remove(self) -> None:
        """Close and delete it."""
        self.close()
        self._file_system.remove(self._segment.directory)

    def read(
        self,
        offset: int,
        *,
        max_bytes: int,
        end_offset: int,
        minimum_one: bool,
        cached_only: bool = False,
    ) -> LogRead | None:
        """As :meth:`ottla.storage.log.log.PartitionLog.read`."""
        try:
            return read_segment(
                self._segment,
                offset,
                max_bytes=max_bytes,
                end_offset=end_offset,
                minimum_one=minimum_one,
                cached_only=cached_only,
                closed=True,
            )
        except WouldWaitError:
            return None

    def first_at_or_after(self, offsets: range, timestamp_ms: int) -> FoundRecord | None:
        """Find the first record at ``offsets`` that is not before ``timestamp_ms``."""
        return time_lookup.first_at_or_after(
            self._segment,
            timestamp_ms,
            start_offset=offsets.start,
            end_offset=offsets.stop,
            closed=True,
        )

    def first(self, offsets: range) -> FoundRecord | None:
        """Find the first record at ``offsets``; its timestamp is exact to a second."""
        return time_lookup.first_from(
            self._segment, start_offset=offsets.start, end_offset=offsets.stop, closed=True
        )

    def latest(self, offsets: range) -> FoundRecord | None:
        """Find the record at ``offsets`` with the largest timestamp; the first if several."""
        return latest_record([self._segment], offsets)

    def count(self, offsets: range) -> int:
        """Count the records at ``offsets``."""
        batches = self._headers(offsets)
        return count_batches(self._segment, batches, offsets.start, offsets.stop).records

    def size_bytes(self, offsets: range) -> int:
        """Return the size of the batches from the one at the first offset to that at the end."""
        return sum(
            header.size_bytes
            for _, header in self._headers(offsets)
            if header.record_count and header.next_offset <= offsets.stop
        )

    def _headers(self, offsets: range) -> list[tuple[int, BatchHeader]]:
        def walk(reader: SegmentReader) -> Iterator[tuple[int, BatchHeader]]:
            for position, header in reader.headers_from(offsets.start):
                if header.base_offset >= offsets.stop:
                    return
                if header.next_offset > offsets.start:
                    yield position, header

        return trusting_index_first(self._segment, lambda it: list(walk(it)), closed=True)
