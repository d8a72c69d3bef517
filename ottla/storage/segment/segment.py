"""The segments of a log: files of record batches with their indexes.

Only the last segment of a log is written to; the others change only by a split, which holds readers
back (:mod:`ottla.storage.log.splitting`). One thread appends while others read, without locks. That
works because data below the end never changes, and because the end is published last and
atomically: ``extent`` has the next offset and the matching size, and a reader reads it once.

Recently used positions are cached (:class:`KnownPositions`), so no index lookup is needed for a
consumer that continues where it stopped, or for a high watermark slightly before the end.

The indexes of a closed segment are checked on first use, not when the log is opened. If they are
missing or damaged, they are rebuilt in memory from the batch headers, and the reader that found the
damage retries.
"""

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple
from weakref import ref

from msgspec import Struct

from ottla.common.record.batch import HEADER_BYTES, BatchHeader, read_header
from ottla.common.runtime.files import FileSystem
from ottla.model.errors import CorruptMessageError, StorageError
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.format import LOG_SUFFIX, POSITION_MAX, RELATIVE_OFFSET_MAX, segment_file
from ottla.storage.locks import Lock
from ottla.storage.log_config import LogConfig
from ottla.storage.segment.batch_scan import find_damage, read_bytes, walk_headers
from ottla.storage.segment.damage import DamagedLogError, UnreadableError, truncate
from ottla.storage.segment.entry_file import WouldWaitError
from ottla.storage.segment.indexes import SegmentIndexes
from ottla.storage.segment.tail import SegmentFile
from ottla.storage.segment.transaction_index import TransactionIndex


class Extent(Struct, frozen=True, gc=False):
    """How far a segment goes."""

    next_offset: int
    """Exclusive end; the base offset of the next segment, if there is one."""
    size_bytes: int


class Span(Struct, frozen=True, gc=False):
    """Batches that are about to be appended, as far as it matters for the choice of a segment."""

    last_offset: int
    size_bytes: int
    max_timestamp_ms: int


class CountedRun(NamedTuple):
    """The records from some offset to ``end_offset``; see :mod:`ottla.storage.log.counting`."""

    end_offset: int
    records: int
    first_offset: int | None
    """No record is before it; ``None`` if there are no records."""


GROWN_POSITIONS_MAX: Final = 2_000
"""Segments of the process that know more than a few positions: at most 24 MB."""

_GROWN: Final[deque[ref[KnownPositions]]] = deque()
"""The references are weak, so that the positions of a deleted segment are freed with it."""


class KnownPositions:
    """Where some batches begin: the last hundred or so that were appended or read up to.

    Two generations of bounded size; the older is dropped when the younger is full. Every
    operation is a single one on a dictionary, so any number of threads may use it. A log has
    one of these for each segment, so only those that have grown most recently keep more than a few.
    """

    __slots__ = ("__weakref__", "_generation", "_older", "_younger")

    _FEW: Final = 4
    _GENERATION: Final = 64

    def __init__(self) -> None:
        self._generation: int = self._FEW
        self._younger: dict[int, int] = {}
        self._older: dict[int, int] = {}

    def note(self, offset: int, position: int) -> None:
        """Remember that the batch with base offset ``offset`` is, or will be, at ``position``."""
        if len(self._younger) >= self._generation:
            self._make_room()
        self._younger[offset] = position

    def _make_room(self) -> None:
        if self._generation == self._GENERATION:
            self._older, self._younger = self._younger, {}
            return
        self._generation = self._GENERATION
        _GROWN.append(ref(self))
        if len(_GROWN) > GROWN_POSITIONS_MAX and (oldest := _GROWN.popleft()()) is not None:
            oldest.shrink()

    def shrink(self) -> None:
        """Keep only the latest few positions."""
        latest = dict(list(self._younger.copy().items())[-self._FEW // 2 :])
        self._generation, self._older, self._younger = self._FEW, {}, latest

    def find(self, offset: int) -> int | None:
        """Return the position of the batch with base offset ``offset`` if it is remembered."""
        position = self._younger.get(offset)
        return self._older.get(offset) if position is None else position


class Segment:
    """The records from ``base_offset`` to the base offset of the next segment."""

    __slots__ = (
        "_file_system",
        "_first_timestamp_ms",
        "_indexes_checked",
        "base_offset",
        "begun_ms",
        "counted",
        "created_ms",
        "directory",
        "extent",
        "first_written_ms",
        "indexes",
        "last_written_ms",
        "log",
        "name_synced",
        "positions",
        "synced",
        "transactions",
    )

    def __init__(
        self,
        directory: Path,
        base_offset: int,
        *,
        file_system: FileSystem,
        index_interval_bytes: int,
        created_ms: int,
        has_transactions: bool = False,
    ) -> None:
        """Open the log of the segment, making it if it is missing; the indexes open when needed.

        Args:
            directory: of the partition.
            base_offset: of the segment.
            file_system: where the directory is.
            index_interval_bytes: of log between two index entries.
            created_ms: when the segment was begun, or first seen if that is not known.
            has_transactions: whether it has a transaction index.
        """
        self.directory = directory
        self.base_offset = base_offset
        self._file_system = file_system
        path = segment_file(directory, base_offset, LOG_SUFFIX)
        self.log = SegmentFile(file_system.open(path, create=True))
        self.indexes = SegmentIndexes(
            directory, base_offset, file_system=file_system, interval_bytes=index_interval_bytes
        )
        self.transactions = TransactionIndex(
            directory, base_offset, file_system=file_system, exists=has_transactions
        )
        self.extent = Extent(base_offset, 0)
        self.positions = KnownPositions()
        self.counted: dict[tuple[int, bool, bool, int], CountedRun] = {}
        """Cached counts, by truncations of the log, whether aborted records count, and offset."""
        self.synced = False
        """Whether all of it, indexes included, was synced after it was closed."""
        self.name_synced = False
        """Whether its file is still in the directory after a power failure."""
        self.created_ms = created_ms
        """When it was begun, or first seen by this process if that is not known."""
        self.begun_ms = NO_TIMESTAMP_MS
        """When it was begun, if this process did that."""
        self.first_written_ms = created_ms
        """When its first batch was appended, at the latest."""
        self.last_written_ms: int | None = None
        """When its last batch was appended, if this process did that."""
        self._first_timestamp_ms: int | None = None
        self._indexes_checked = False

    def __repr__(self) -> str:
        end, size = self.extent.next_offset, self.extent.size_bytes
        return f"<Segment [{self.base_offset},{end}) {size} bytes in {self.directory.name}>"

    # --- Opening ----------------------------------------------------------------------

    def begin(self) -> None:
        """Forget all indexes: the segment is new, or every batch is about to be noted again."""
        self.indexes.discard()
        self.transactions.reset()
        self._indexes_checked = True

    def adopt(self, next_offset: int) -> None:
        """Take the log as it is, up to ``next_offset``: the segment is closed."""
        self.extent = Extent(next_offset, self.log.size)

    def adopt_tail(self, size_bytes: int) -> None:
        """Take so much of the log as it is and find its end: the indexes were finished there.

        Reads what follows the last index entry only, unless the indexes are wrong.

        Raises:
            DamagedLogError: the log does not end with a whole batch.
        """
        self.extent = Extent(self.base_offset, size_bytes)
        next_offset = self._catch_up()
        self.extent = Extent(next_offset, size_bytes)
        self.positions.note(next_offset, size_bytes)

    def checked_indexes(self, *, cached_only: bool = False) -> SegmentIndexes:
        """Return the indexes, having looked at them once and rebuilt them if they are unsound.

        Raises:
            WouldWaitError: ``cached_only``, and they were not checked yet.
            DamagedLogError: they are unsound and the log is, too.
        """
        if not self._indexes_checked:
            if cached_only:
                raise WouldWaitError
            if self.indexes.unsound(self.log, size_bytes=self.extent.size_bytes) is not None:
                self.rebuild_indexes()
            self._indexes_checked = True
        return self.indexes

    def verified_indexes(self, *, bytes_max: int = POSITION_MAX) -> SegmentIndexes:
        """Return :meth:`checked_indexes`, rebuilt also if the time index has lost its end.

        Reads the headers after its last entry once, in up to ``bytes_max`` of the log per call.
        They are few, unless timestamps are out of order. This must precede any append, because a
        new entry would hide the loss.
        """
        indexes = self.checked_indexes()
        if indexes.unverified and indexes.has_lost_entries(self.log, bytes_max=bytes_max):
            self.rebuild_indexes()
        return self.indexes

    def rebuild_indexes(self) -> None:
        """Rebuild the indexes from the headers of the log; the files stay as they are for now.

        Raises:
            DamagedLogError: the log is not a sequence of sound batches.
        """
        fresh = SegmentIndexes(
            self.directory,
            self.base_offset,
            file_system=self._file_system,
            interval_bytes=self.indexes.interval_bytes,
        )
        try:
            fresh.rebuild(self.log, size_bytes=self.extent.size_bytes)
        except CorruptMessageError as error:
            raise self.damaged() or error from None
        # Readers hold either the old ones or the new.
        self.indexes = fresh
        self._indexes_checked = True

    def damaged(self) -> DamagedLogError | None:
        """Read the whole log and return its first error; ``None`` if it is sound."""
        extent = self.extent
        damage = find_damage(
            self.log, self.base_offset, end=extent.size_bytes, end_offset=extent.next_offset
        )
        return None if damage is None else DamagedLogError(damage)

    def headers(self, position: int = 0) -> Iterator[tuple[int, BatchHeader]]:
        """Yield (position, header) of every batch from ``position``, a batch boundary, on.

        Raises:
            DamagedLogError: there are no sound batches where they should be.
        """
        try:
            yield from walk_headers(self.log, position=position, end=self.extent.size_bytes)
        except CorruptMessageError as error:
            raise self.damaged() or StorageError(str(error)) from None

    def newest_ms(self, indexes: SegmentIndexes) -> int:
        """Return how young its records are: the largest of their timestamps, by its indexes.

        If none has one, that is when the segment was last written, or ``NO_TIMESTAMP_MS``.
        """
        timestamp_ms = indexes.largest().timestamp_ms
        if timestamp_ms != NO_TIMESTAMP_MS or self.extent.size_bytes == 0:
            return timestamp_ms
        if read_header(read_bytes(self.log, 0, HEADER_BYTES)).record_count == 0:
            # Compaction wrote it, long after the records.
            return NO_TIMESTAMP_MS
        modified_ms = self._file_system.modified_ms(self.log.path)
        return NO_TIMESTAMP_MS if modified_ms is None else modified_ms

    def written_ms(self) -> int:
        """Return when its last batch was appended, at the latest. May wait for the disk."""
        if self.last_written_ms is not None:
            return self.last_written_ms
        modified_ms = self._file_system.modified_ms(self.log.path)
        return self.created_ms if modified_ms is None else modified_ms

    # --- Writing ----------------------------------------------------------------------

    def has_room_for(self, span: Span, now_ms: int, config: LogConfig) -> bool:
        """Whether batches may be appended that together have the properties of ``span``.

        An empty segment has room for anything. Time is measured as in Kafka: from the first
        batch to this one, or by the clock where batches have no timestamps.
        """
        size = self.extent.size_bytes
        if size == 0:
            return True
        first = self._first_timestamp_ms
        if first is None:
            first = self.oldest_ms()
        if first == NO_TIMESTAMP_MS:
            age_ms = now_ms - self.created_ms
        else:
            age_ms = span.max_timestamp_ms - first
        return (
            size + span.size_bytes <= config.segment_bytes
            and size + span.size_bytes <= POSITION_MAX
            and age_ms <= config.segment_ms
            and span.last_offset - self.base_offset <= RELATIVE_OFFSET_MAX
            and (
                config.segment_index_bytes == self.indexes.roomy_within
                or not self.indexes.is_full(config.segment_index_bytes)
            )
        )

    def is_older_than(self, age_ms: int, *, now_ms: int) -> bool:
        """Whether it has records and has been there for longer than ``age_ms``.

        Unlike :meth:`has_room_for` this goes by the clock alone, from the first record or from when
        this process first saw the segment, whichever is later: old records that are being loaded
        now must not each get a segment of their own. A time as far in the future counts too,
        because it is from a clock that was wrong.
        """
        if self.extent.size_bytes == 0:
            return False
        return abs(now_ms - max(self.waiting_since_ms(), self.created_ms)) > age_ms

    def waiting_since_ms(self) -> int:
        """Return since when its first batch has been there; it must have one.

        The timestamp counts unless it is missing or in the future, for it survives a restart. May
        wait for the disk.
        """
        oldest_ms = self.oldest_ms()
        if oldest_ms == NO_TIMESTAMP_MS:
            return self.first_written_ms
        return min(oldest_ms, self.first_written_ms)

    def check_truncation(self, next_offset: int, position: int) -> None:
        """Read what :meth:`truncate_to` needs, so that damage is raised before any change."""
        entry = self._using_indexes(
            lambda: self.verified_indexes().offset.at_or_before(next_offset - 1)
        )
        start = 0 if entry is None else entry.position
        read_bytes(self.log, start, position - start)
        if (damage := self.transactions.unsound()) is not None:
            raise DamagedLogError(damage)

    def truncate_to(self, next_offset: int, position: int) -> None:
        """Cut the log at ``position``, where the batch with ``next_offset`` begins; sync it.

        Synced because bytes that come back after a crash could be taken for part of what was
        appended in their place.

        Raises:
            OSError: the disk failed; what the log holds now is not known.
            DamagedLogError: the batches before ``position`` are not sound.
        """
        self.synced = False
        self._using_indexes(lambda: self.verified_indexes().truncate_to(next_offset))
        self.transactions.truncate_to(next_offset)
        self.positions = KnownPositions()
        self.positions.note(next_offset, position)
        self.extent = Extent(next_offset, position)
        self._first_timestamp_ms = None
        truncate(self.log, position)
        self.log.sync()
        self._catch_up()

    def finish(self) -> None:
        """Write the indexes: the segment is not appended to from here on. Does not sync.

        Raises:
            OSError: they are not written, or not whole; calling it again goes on.
        """
        self.log.settle()
        self.indexes.finish()
        self.transactions.finish()
        self.positions = KnownPositions()

    def sync_indexes(self) -> None:
        """Return once the indexes, as far as they are written, survive a crash."""
        self.indexes.sync()
        self.transactions.sync()

    def open_indexes(self) -> None:
        """Open the indexes now, so that they stay readable under other names."""
        self.indexes.offset.entries.open()
        self.indexes.time.entries.open()
        self.transactions.open()

    def close(self) -> None:
        """Give the descriptors back."""
        self.log.close()
        self.indexes.close()
        self.transactions.close()

    def _catch_up(self) -> int:
        size = self.extent.size_bytes
        return self._using_indexes(
            lambda: self.checked_indexes().catch_up(self.log, size_bytes=size)
        )

    def _using_indexes[Result](self, work: Callable[[], Result]) -> Result:
        """Do ``work``; if an index is wrong or unreadable, rebuild both and do it again."""
        try:
            return work()
        except CorruptMessageError:
            pass
        except UnreadableError as error:
            if error.damage.path not in self.indexes.paths:
                raise
        self.rebuild_indexes()
        return work()

    def oldest_ms(self) -> int:
        """Return the timestamp of its first batch; it must have one. May wait for the disk.

        An unreadable batch has none, so that appends continue until a reader reports it.
        """
        if self._first_timestamp_ms is None:
            try:
                content = read_bytes(self.log, 0, HEADER_BYTES)
                self._first_timestamp_ms = read_header(content).max_timestamp
            except UnreadableError:
                self._first_timestamp_ms = NO_TIMESTAMP_MS
        return self._first_timestamp_ms


class Segments:
    """The segments of a log by base offset: at least one, and the last is the *active* one.

    Readers in other threads see either the segments of before a change or those of after it: every
    change makes a new tuple, and is rare (a roll, a removal).
    """

    __slots__ = ("_changing", "_state", "active")

    active: Segment
    """The one that is appended to."""

    def __init__(self, segments: Iterable[Segment]) -> None:
        self._changing = Lock()
        """A split inserts segments on another thread than the one that adds and drops them."""
        self._set(tuple(segments))

    def __len__(self) -> int:
        return len(self._state[0])

    def __iter__(self) -> Iterator[Segment]:
        return iter(self._state[0])

    @property
    def all(self) -> Sequence[Segment]:
        """All of them as they are now; the value never changes."""
        return self._state[0]

    def from_offset(self, offset: int) -> Sequence[Segment]:
        """Return the segment that holds ``offset`` and all after it; all if none holds it."""
        segments, base_offsets = self._state
        return segments[max(0, bisect_right(base_offsets, offset) - 1) :]

    def add(self, segment: Segment) -> None:
        """Make ``segment`` the active one."""
        assert segment.base_offset > self.active.base_offset, (self.active, segment)
        with self._changing:
            self._set((*self._state[0], segment))

    def insert_after(self, closed: Segment, piece: Segment) -> None:
        """Put ``piece`` between a closed segment and its successor."""
        with self._changing:
            segments = self._state[0]
            count = segments.index(closed) + 1
            self._set((*segments[:count], piece, *segments[count:]))

    def drop_first(self, count: int) -> Sequence[Segment]:
        """Take the first ``count`` out, and return them; the active one stays."""
        with self._changing:
            segments = self._state[0]
            assert count < len(segments), (count, len(segments))
            self._set(segments[count:])
        return segments[:count]

    def drop_after(self, segment: Segment) -> Sequence[Segment]:
        """Make ``segment`` the active one again; return those that followed it."""
        segments = self._state[0]
        count = segments.index(segment) + 1
        self._set(segments[:count])
        return segments[count:]

    def replace(self, old: Sequence[Segment], new: Segment) -> None:
        """Put ``new`` in the place of some that follow on each other; the active one stays."""
        segments = self._state[0]
        start = segments.index(old[0])
        end = start + len(old)
        assert segments[start:end] == tuple(old), (old, segments)
        assert end < len(segments), old
        self._set((*segments[:start], new, *segments[end:]))

    def replace_all(self, segment: Segment) -> Sequence[Segment]:
        """Make ``segment`` the only one; return those that there were."""
        segments = self._state[0]
        self._set((segment,))
        return segments

    def _set(self, segments: tuple[Segment, ...]) -> None:
        assert segments, "a log has a segment"
        self._state = (segments, tuple(segment.base_offset for segment in segments))
        self.active = segments[-1]
