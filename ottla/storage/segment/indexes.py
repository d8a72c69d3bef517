"""The two sparse indexes of a segment, which are updated together.

Every ``index.interval.bytes`` of log, the next batch gets an entry in the offset index, and also
one in the time index if the largest timestamp has grown. The number of bytes and the largest
timestamp since the last entry are not stored; they are recomputed from the batches after that
entry.
"""

from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

from ottla.common.record.batch import (
    HEADER_BYTES,
    BatchHeader,
    RecordBatch,
    crc_matches,
    read_header,
)
from ottla.common.runtime.files import File, FileSystem
from ottla.model.errors import CorruptMessageError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.format import OFFSET_ENTRY, TIME_ENTRY
from ottla.storage.segment.batch_scan import read_bytes, walk_headers
from ottla.storage.segment.damage import UnreadableError
from ottla.storage.segment.entry_file import TAIL_ENTRIES
from ottla.storage.segment.offset_index import OffsetIndex, OffsetPosition
from ottla.storage.segment.time_index import TimeIndex, TimestampOffset

NO_LARGEST: Final = TimestampOffset(NO_TIMESTAMP_MS, -1)

_BATCHES_COMPARED: Final = 64
"""The number of batches that are compared with the end of a time index, at each of two places. By
default, that covers all batches between two entries.
"""


class SegmentIndexes:
    """The offset index and the time index of the segment at ``base_offset``."""

    __slots__ = (
        "_bytes_since_entry",
        "_largest",
        "_noted_since_spill",
        "base_offset",
        "interval_bytes",
        "is_spill_due",
        "offset",
        "roomy_within",
        "time",
        "unverified",
    )

    def __init__(
        self,
        directory: Path,
        base_offset: int,
        *,
        file_system: FileSystem,
        interval_bytes: int,
        name_suffix: str = "",
    ) -> None:
        """Take the files as they are; ``interval_bytes`` of log lie between two entries.

        ``name_suffix`` is added to their names while they are not part of a log.
        """
        self.base_offset = base_offset
        self.interval_bytes = interval_bytes
        self.offset = OffsetIndex(
            directory, base_offset, file_system=file_system, name_suffix=name_suffix
        )
        self.time = TimeIndex(
            directory, base_offset, file_system=file_system, name_suffix=name_suffix
        )
        self._largest: TimestampOffset | None = None
        self._bytes_since_entry = 0
        self._noted_since_spill = 0
        self.is_spill_due = False
        """Whether so many entries wait in memory that :meth:`spill_if_due` writes them."""
        self.roomy_within = -1
        """A limit for which :meth:`is_full` is known to be false; each entry resets it."""
        self.unverified = range(0)
        """The positions of batches that a time index from the disk may have lost."""

    @property
    def paths(self) -> tuple[Path, Path]:
        """Where the two files are."""
        return self.offset.entries.path, self.time.entries.path

    def largest(self) -> TimestampOffset:
        """Return the largest timestamp in the segment, and the offset that ends its batch.

        For a closed segment that is the last entry of the time index, read once.
        """
        if self._largest is None:
            self._largest = self.time.last() or NO_LARGEST
        return self._largest

    def is_full(self, bytes_max: int) -> bool:
        """Whether another entry would make one of the files larger than ``bytes_max``.

        The time index keeps room for the entry that closing the segment adds.
        """
        is_full = (
            self.offset.entries.size_bytes > bytes_max - OFFSET_ENTRY.size
            or self.time.entries.size_bytes > bytes_max - 2 * TIME_ENTRY.size
        )
        self.roomy_within = -1 if is_full else bytes_max
        return is_full

    def unsound(self, log: File, *, size_bytes: int) -> str | None:
        """Say what is wrong with an index of a log of ``size_bytes``; ``None`` if nothing shows.

        Looks at the sizes, at the last entries and at the batches that these name. The cost does
        not grow with the index, so damage inside it does not show; the user of an entry checks it
        against the batch that it names.
        """
        try:
            reason = self.offset.unsound(log_bytes=size_bytes) or self.time.unsound()
            return reason or self._disagreement(log, size_bytes)
        except CorruptMessageError as error:
            return str(error)
        except UnreadableError as error:
            # A bad sector in the log does not overrule the index, which leads readers past it.
            return str(error) if error.damage.path in self.paths else None

    def last_time_position(self) -> int:
        """Return an indexed position at or before the batch of the time index's last entry."""
        last = self.time.last()
        before = None if last is None else self.offset.at_or_before(last.offset)
        return 0 if before is None else before.position

    def has_lost_entries(self, log: File, *, bytes_max: int) -> bool:
        """Compare some ``bytes_max`` of :attr:`unverified` with the time index.

        A truncated time index looks like that of a segment whose later batches are all older. Only
        their headers tell the difference. Damaged batches do not overrule the index.
        """
        start, end = self.unverified.start, self.unverified.stop
        largest_ms, rest = (self.time.last() or NO_LARGEST).timestamp_ms, end
        with suppress(CorruptMessageError, UnreadableError):
            for position, header in walk_headers(log, position=start, end=end):
                if position - start >= bytes_max:
                    rest = position
                    break
                if header.newest_record_ms > largest_ms and crc_matches(
                    RecordBatch.at(read_bytes(log, position, header.size_bytes))
                ):
                    return True
        self.unverified = range(rest, end)
        return False

    # --- Writing --------------------------------------------------------------------

    def note(self, last_offset: int, size_bytes: int, max_timestamp_ms: int, position: int) -> None:
        """Take note of the batch at ``position``, the next one of the log."""
        largest = self._largest or self.largest()
        if max_timestamp_ms > largest.timestamp_ms:
            self._largest = largest = TimestampOffset(max_timestamp_ms, last_offset)
        if self._bytes_since_entry > self.interval_bytes:
            self.offset.append(last_offset, position)
            self.time.append_if_later(largest)
            self._noted_since_spill += 1  # in neither index more than so many wait
            self.is_spill_due = self._noted_since_spill >= TAIL_ENTRIES
            self.roomy_within = -1
            self._bytes_since_entry = 0
        self._bytes_since_entry += size_bytes

    def spill_if_due(self) -> None:
        """Write the entries that wait in memory if there are many. :exc:`OSError`: they stay."""
        if self.is_spill_due:
            self.offset.entries.spill()
            self.time.entries.spill()
            self._noted_since_spill, self.is_spill_due = 0, False

    def finish(self) -> None:
        """Write everything: the segment is not appended to from here on. Does not sync."""
        self.time.append_if_later(self.largest())
        self.roomy_within = -1
        for entries in (self.offset.entries, self.time.entries):
            entries.create()
            entries.spill()

    @property
    def has_unwritten(self) -> bool:
        """Whether entries wait in memory, as those of a rebuilt index do."""
        return self.offset.entries.has_unwritten or self.time.entries.has_unwritten

    def sync(self) -> None:
        """Return once what was written survives a crash."""
        self.offset.entries.sync()
        self.time.entries.sync()

    def truncate_to(self, end_offset: int) -> None:
        """Forget every batch that does not end before ``end_offset``; then catch up is due."""
        self.offset.truncate_to(end_offset)
        self.time.truncate_to(end_offset)
        self._largest = None

    def discard(self) -> None:
        """Forget everything, without touching the files until the next write."""
        self.offset.entries.discard()
        self.time.discard()
        self._largest = NO_LARGEST
        self._bytes_since_entry = 0
        self.unverified = range(0)

    def close(self) -> None:
        """Give the descriptors back."""
        self.offset.entries.close()
        self.time.entries.close()

    # --- Reading the log -------------------------------------------------------------

    def catch_up(self, log: File, *, size_bytes: int) -> int:
        """Walk the batches from the last entry to the end; return the offset after the last one.

        Raises:
            CorruptMessageError: the last entry does not point at the batch that it names, or what
                follows is not a sequence of whole batches up to ``size_bytes``.
        """
        entry = self.offset.last()
        position = 0 if entry is None else entry.position
        next_offset = self.base_offset
        largest = self.time.last() or NO_LARGEST
        self._bytes_since_entry = size_bytes - position
        for at, header in walk_headers(log, position=position, end=size_bytes):
            if entry is not None and at == position:
                check_entry(entry, header, log)
            if header.newest_record_ms > largest.timestamp_ms:
                largest = TimestampOffset(header.newest_record_ms, header.last_offset)
            next_offset = header.next_offset
        self._largest = largest
        return next_offset

    def rebuild(self, log: File, *, size_bytes: int) -> None:
        """Rebuild all entries from the headers of the log.

        Raises:
            CorruptMessageError: the log is not a sequence of whole batches up to ``size_bytes``.
        """
        self.discard()
        for position, header in walk_headers(log, position=0, end=size_bytes):
            if position == 0 and header.base_offset != self.base_offset:
                raise CorruptMessageError(
                    f"{log.path} begins with offset {header.base_offset}, not {self.base_offset}"
                )
            self.note(header.last_offset, header.size_bytes, header.newest_record_ms, position)

    # --- Inside -----------------------------------------------------------------------

    def _disagreement(self, log: File, size_bytes: int) -> str | None:
        """Say what the last entries, or the lack of any, have wrong about the log."""
        entry, largest = self.offset.last(), self.time.last()
        self.unverified = range(self.last_time_position(), size_bytes)
        if entry is not None:
            check_entry(entry, read_header(read_bytes(log, entry.position, HEADER_BYTES)), log)
        elif self._entry_is_due(log, size_bytes):
            return "the offset index has no entries"
        if largest is not None:
            if self._has_later_batch(log, size_bytes, largest, entry):
                return "the end of the time index is missing"
            return self._largest_is_wrong(log, size_bytes, largest)
        if size_bytes and read_header(read_bytes(log, 0, HEADER_BYTES)).newest_record_ms >= 0:
            return "the time index has no entries"
        return None

    def _entry_is_due(self, log: File, size_bytes: int) -> bool:
        for position, _ in walk_headers(log, position=0, end=size_bytes):
            if position > self.interval_bytes:
                return True
        return False

    def _has_later_batch(
        self, log: File, size_bytes: int, largest: TimestampOffset, last: OffsetPosition | None
    ) -> bool:
        """Check the first batches after ``largest``, and those from the ``last`` entry on."""
        for start in dict.fromkeys((self.unverified.start, 0 if last is None else last.position)):
            # If it is the log that is wrong, what lies before can still be read.
            with suppress(CorruptMessageError):
                headers = walk_headers(log, position=start, end=size_bytes)
                behind = (header for _, header in headers if header.base_offset > largest.offset)
                for header in islice(behind, _BATCHES_COMPARED):
                    if header.newest_record_ms > largest.timestamp_ms:
                        return True
        return False

    def _largest_is_wrong(self, log: File, size_bytes: int, largest: TimestampOffset) -> str | None:
        for at, header in walk_headers(log, position=self.unverified.start, end=size_bytes):
            if header.last_offset == largest.offset and (
                header.newest_record_ms == largest.timestamp_ms
                # A damaged batch does not overrule the index.
                or not crc_matches(RecordBatch.at(read_bytes(log, at, header.size_bytes)))
            ):
                return None
            if header.last_offset >= largest.offset:
                break
        return f"the time index ends with {largest}, which is not in the log"


def check_entry(entry: OffsetPosition, header: BatchHeader, log: File) -> None:
    """Compare an entry of the offset index with the batch at its position.

    Raises:
        CorruptMessageError: the entry means another batch.
    """
    if header.last_offset != entry.offset:
        raise CorruptMessageError(
            f"the index of {log.path} says that the batch at position {entry.position} ends at "
            f"offset {entry.offset}, but it ends at {header.last_offset}"
        )
