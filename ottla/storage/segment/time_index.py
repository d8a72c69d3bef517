"""The time index, ``.timeindex``: where a segment has records at or after a time.

An entry (timestamp, offset - base offset) means that the batch ending at this offset has a record
with this timestamp, and that no record up to there has a later one. An entry is added with each
offset index entry if the largest timestamp has grown. One more is added when the segment is closed,
so that the last entry has the segment's largest timestamp.

So the first record at or after time *t* is not before the last entry whose timestamp is at
most *t*: its batch is the place to start looking.
"""

from contextlib import suppress
from operator import itemgetter
from pathlib import Path

from msgspec import Struct

from ottla.common.runtime.files import FileSystem
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.format import TIME_ENTRY, TIME_INDEX_SUFFIX, segment_file
from ottla.storage.segment.damage import UnreadableError
from ottla.storage.segment.entry_file import EntryFile

_timestamp = itemgetter(0)
_relative_offset = itemgetter(1)


class TimestampOffset(Struct, frozen=True, gc=False):
    """A timestamp and the offset of a record that has it, or of the last one in its batch."""

    timestamp_ms: int
    offset: int


class TimeIndex:
    """The time index of one segment."""

    __slots__ = ("_base_offset", "_last_timestamp_ms", "entries")

    def __init__(
        self, directory: Path, base_offset: int, *, file_system: FileSystem, name_suffix: str = ""
    ) -> None:
        """Args: ``name_suffix``: added to the file's name while it is not part of a log."""
        self._base_offset = base_offset
        self._last_timestamp_ms: int | None = None
        self.entries = EntryFile(
            segment_file(directory, base_offset, TIME_INDEX_SUFFIX + name_suffix),
            TIME_ENTRY,
            file_system=file_system,
            is_sparse=True,
        )

    def append_if_later(self, largest: TimestampOffset) -> None:
        """Add an entry if its timestamp is larger than that of the last one."""
        if self._last_timestamp_ms is None:
            last = None
            with suppress(UnreadableError):  # Writing the new entry then drops that one.
                last = self.last()
            self._last_timestamp_ms = NO_TIMESTAMP_MS if last is None else last.timestamp_ms
        if largest.timestamp_ms > self._last_timestamp_ms:
            self.entries.append(largest.timestamp_ms, largest.offset - self._base_offset)
            self._last_timestamp_ms = largest.timestamp_ms

    def at_or_before(self, timestamp_ms: int) -> TimestampOffset | None:
        """Return the last entry whose timestamp is ``timestamp_ms`` or earlier."""
        return self._absolute(self.entries.last_at_most(_timestamp, timestamp_ms))

    def at_or_before_offset(self, offset: int) -> TimestampOffset | None:
        """Return the last entry that speaks of batches up to ``offset`` only."""
        return self._absolute(
            self.entries.last_at_most(_relative_offset, offset - self._base_offset)
        )

    def last(self) -> TimestampOffset | None:
        """Return the last entry."""
        return self._absolute(self.entries.last())

    def unsound(self) -> str | None:
        """Say what is wrong with the index; ``None`` if nothing shows at its end."""
        if not self.entries.is_whole():
            return "it is missing, or its size is not a multiple of 12"
        last = self.last()
        if last is not None and (last.offset < self._base_offset or last.timestamp_ms < 0):
            return f"its last entry {last} does not belong to the segment at {self._base_offset}"
        return None

    def truncate_to(self, end_offset: int) -> None:
        """Forget every entry that speaks of offsets at or beyond ``end_offset``."""
        last_kept = end_offset - 1 - self._base_offset
        self.entries.keep(self.entries.count_at_most(_relative_offset, last_kept))
        self._last_timestamp_ms = None

    def discard(self) -> None:
        """Forget every entry, without touching the file until the next write."""
        self.entries.discard()
        self._last_timestamp_ms = None

    def _absolute(self, entry: tuple[int, ...] | None) -> TimestampOffset | None:
        if entry is None:
            return None
        return TimestampOffset(entry[0], entry[1] + self._base_offset)
