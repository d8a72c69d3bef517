"""The state of a log that appending, reading and truncating share.

The appending thread changes the state one attribute at a time; other threads only read it.
``log_end_offset`` changes last when the log grows, and first when it is truncated.
"""

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path

from msgspec import Struct

from ottla.common.runtime.files import Buffer, FileSystem
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import RESTART_POINT_BYTES
from ottla.storage.format import LOG_SUFFIX
from ottla.storage.io_errors import storage_error
from ottla.storage.locks import ReadLock
from ottla.storage.log.arrivals import Arrivals
from ottla.storage.log.durability import Durability
from ottla.storage.log.erasure_note import ErasureNote
from ottla.storage.log.leader_epochs import LeaderEpochs
from ottla.storage.log.producer_snapshots import ProducerSnapshots
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.log.restart_point import (
    INDEX_SUFFIXES,
    SNAPSHOT_SUFFIXES,
    VERIFIED_BY_HEADERS_BYTES,
    Prefix,
    RestartPoint,
    with_checksums,
    write_restart_point,
)
from ottla.storage.log_config import LogConfig
from ottla.storage.segment.damage import Damage, DamagedLogError, UnreadableError
from ottla.storage.segment.segment import Segment, Segments


class Swap(Struct, kw_only=True, eq=False):
    """Segments whose place a compacted one takes; see :mod:`ottla.storage.log.swapping`."""

    old: Sequence[Segment]
    is_under_way: bool = False
    """Whether files may have other names than before; then it must be finished."""
    is_old_set_aside: bool = False
    """Whether the old segments' files have all given up their names."""
    new: Segment | None = None
    """Open once its files have the names of the old ones."""


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class LogState:
    """The parts of one log. Only this package changes them."""

    topic_partition: TopicPartition
    directory: Path
    file_system: FileSystem
    config: LogConfig
    segments: Segments
    leader_epochs: LeaderEpochs
    """Which leader epochs wrote the log. Written to disk with each sync."""
    producer_states: ProducerStates
    snapshots: ProducerSnapshots
    durability: Durability
    erasure_note: ErasureNote
    log_start_offset: Offset
    """The offset of the first record that may be read."""
    log_end_offset: Offset
    """Exclusive: the offset of the next record."""
    writes_behind: bool = False
    """Whether small appends stay in the tail of the active segment until :meth:`write_tail`."""
    unwritten_from: int | None = None
    """The first offset that is in memory only. Set before the end grows, cleared after a write."""
    cuts: int = 0
    """How often its end was cut off. What was known of its records may be wrong since."""
    restart_point: RestartPoint | None = None
    """The last one that was written down, unless the log was cut since."""
    swap: Swap | None = None
    """What compaction is about to replace."""
    rewritten_end: int = 0
    """Compaction has changed nothing from this offset on since the log was opened."""
    erased_segments: int = 0
    """How many segments erasures have replaced since the log was opened."""
    splitting: Segment | None = None
    """The segment that is being split; see :mod:`ottla.storage.log.splitting`."""
    splits: int = 0
    """How often a split has shortened a segment."""
    arrivals: Arrivals = field(default_factory=Arrivals)
    read_lock: ReadLock = field(default_factory=ReadLock)
    damage_found: Callable[[DamagedLogError], None] = lambda _error: None
    """Called when a write has found a bad sector; the write itself succeeds."""
    failure: StorageError | None = None
    """Why nothing is written any more; a trouble that passes is none."""

    @property
    def shortenings(self) -> int:
        """How often a file of the log was shortened, which invalidates another process's reads."""
        return self.cuts + self.splits

    @property
    def invalidations(self) -> int:
        """How often records were truncated or erased. A cache must not serve what it had before."""
        return self.cuts + self.erased_segments

    def check_writable(self) -> None:
        """Raise :attr:`failure`."""
        if self.failure is not None:
            raise StorageError(str(self.failure)) from self.failure

    def failed(self, error: OSError, doing: str) -> StorageError:
        """Return what to raise because ``error`` came up while ``doing``, and nothing was done.

        Unless it is a trouble that passes, it stops all writes.
        """
        failure = storage_error(f"{doing} {self.topic_partition}", self.directory, error)
        if not isinstance(failure, TransientStorageError):
            self.failure = failure
        return failure

    def failed_midway(self, error: Exception, doing: str) -> StorageError:
        """Stop all writes for good, and return what to raise for an operation that failed partway.

        Unlike with :meth:`failed`, something was done, and it is not known how much.
        """
        self.failure = StorageError(
            f"{doing} {self.topic_partition} in {self.directory} failed partway ({error}); check "
            "the disk, then restart the broker"
        )
        return self.failure

    def write_tail(self) -> None:
        """Write what is in memory only. Does not sync. :exc:`OSError`: it stays there."""
        if self.unwritten_from is not None:
            active = self.segments.active
            try:
                active.log.write_behind()
            except OSError as error:
                self._erase_bad_end(error)
                active.log.write_behind()
            active.positions.note(active.extent.next_offset, active.extent.size_bytes)
            self.unwritten_from = None

    def write(self, buffers: Sequence[Buffer]) -> None:
        """Write the tail and then ``buffers``. Does not sync. Raises :exc:`OSError`."""
        self.write_tail()
        try:
            self.segments.active.log.append(buffers)
        except OSError as error:
            self._erase_bad_end(error)
            self.segments.active.log.append(buffers)

    def _erase_bad_end(self, error: OSError) -> None:
        """Acknowledged batches must be stored, even after a block whose batches are lost."""
        active = self.segments.active
        damage = Damage(
            path=active.log.path,
            position=active.log.erase_bad_end(error),
            offset=active.base_offset,
            reason=f"the disk cannot read that block ({error.strerror})",
        )
        self.damage_found(UnreadableError(damage))

    def new_segment(self, base_offset: int, *, now_ms: int) -> Segment:
        """Make a segment that begins at ``base_offset``. Does not sync.

        Raises:
            OSError: it could not be made.
        """
        segment = Segment(
            self.directory,
            base_offset,
            file_system=self.file_system,
            index_interval_bytes=self.config.index_interval_bytes,
            created_ms=now_ms,
        )
        assert segment.log.size == 0, segment.log
        segment.begin()
        segment.begun_ms = now_ms
        self.durability.file_made()
        return segment

    def begin_next_segment(self, *, now_ms: int) -> None:
        """Close the active segment, which has records, and begin the next one at the log's end.

        Writes the indexes and a producer snapshot but waits for nothing: the next sync covers them.

        Raises:
            OSError: the active segment is still the same; trying again is possible.
        """
        active = self.segments.active
        assert active.extent.size_bytes > 0, active
        self.write_tail()
        active.finish()
        self._write_snapshot()
        self.segments.add(self.new_segment(self.log_end_offset, now_ms=now_ms))
        self.durability.forget_truncation()

    def write_restart_files(self) -> RestartPoint:
        """Write what recovery needs to begin at the log's end; return it without checksums.

        Does not sync.

        Raises:
            OSError: trying again is possible.
        """
        active = self.segments.active
        self.write_tail()
        active.indexes.finish()
        active.transactions.finish()
        self.snapshots.write(self.log_end_offset, self.producer_states)
        self.snapshots.remove_all_but({segment.base_offset for segment in self.segments})
        return self._restart_point_at_end()

    def _restart_point_at_end(self) -> RestartPoint:
        active = self.segments.active
        point = RestartPoint(active.base_offset, self.log_end_offset, {})
        files = {LOG_SUFFIX: Prefix(active.extent.size_bytes)}
        for suffix in (*INDEX_SUFFIXES, *SNAPSHOT_SUFFIXES):
            path = point.path(self.directory, suffix)
            files[suffix] = Prefix()
            if self.file_system.exists(path):
                with closing(self.file_system.open(path)) as file:
                    files[suffix] = Prefix(file.size)
        return point._replace(files=files)

    def finish_restart_point(self, point: RestartPoint, *, cuts: int) -> None:
        """Write the note, if the log has had no more ``cuts`` since. On the thread that cuts.

        Waits for the disk. If it fails, recovery reads more; what else it means, appends find out.
        """
        if cuts != self.cuts:
            return
        earlier = self.restart_point
        if earlier is not None and earlier.base_offset != point.base_offset:
            earlier = None
        self.restart_point = None
        with suppress(OSError, ValueError):
            point = with_checksums(
                point, self.directory, file_system=self.file_system, earlier=earlier
            )
            write_restart_point(self.directory, point, file_system=self.file_system)
            self.restart_point = point

    def finish(self) -> None:
        """Make the log and all that belongs to it durable: opening it again recovers nothing.

        Waits for the disk.

        Raises:
            OSError: the disk failed.
        """
        self.write_tail()
        *closed, active = self.segments.all
        for segment in closed:
            if segment.indexes.has_unwritten:
                segment.finish()
                segment.sync_indexes()
        active.finish()
        self._write_snapshot()
        attempt = self.durability.begin_sync()
        self.durability.sync(attempt, self.segments, self.log_end_offset)
        active.sync_indexes()
        self.durability.forget_truncation()
        size_bytes = active.extent.size_bytes
        with suppress(UnreadableError):  # The next start rebuilds such an index.
            if (
                size_bytes >= RESTART_POINT_BYTES  # for a crash soon after the next start
                or size_bytes - active.indexes.last_time_position() > VERIFIED_BY_HEADERS_BYTES
            ):
                self.finish_restart_point(self._restart_point_at_end(), cuts=self.cuts)

    def _write_snapshot(self) -> None:
        for path in self.snapshots.write(self.log_end_offset, self.producer_states):
            self.durability.file_made(unsynced=path)
