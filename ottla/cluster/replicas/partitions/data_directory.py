"""One data directory, and whether it accepts records.

=======  ==========================================  ===========================================
state    cause                                       lasts until
=======  ==========================================  ===========================================
full     only the reserve is free, or the disk       :mod:`~.maintenance` finds free space again
         reported that it is out of space
failed   a write or sync failed for another reason,  the broker restarts and recovers it
         so the data on disk is unknown
stalled  a disk operation has not returned in time   :mod:`~.disk_watch` sees it return
=======  ==========================================  ===========================================

In each case committed records are still readable. A full directory rejects only producers. Other
records go on in the reserve, and each :class:`Use` leaves a part of it to those that matter more.
The last eighth is for what is not a record: checkpoints, new segments and the metadata journal.
After a write has really run out of space, nothing is accepted until a probe succeeds.

Free space is not queried for every batch. The last measurement, less the bytes written since, is
accurate enough.
"""

import asyncio
import sys
from collections.abc import Callable
from contextlib import suppress
from enum import IntEnum
from pathlib import Path
from typing import Final

from ottla.cluster.replicas.partitions.damaged_files import DamagedFiles
from ottla.cluster.replicas.partitions.disk_growth import DiskGrowth
from ottla.cluster.replicas.partitions.spare_space import (
    NEARLY_FULL_RESERVES,
    SpareSpace,
    kept_bytes,
)
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.administration import CompactionProgress
from ottla.model.errors import DiskFullError, DiskStalledError, StorageError, TransientStorageError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB

DISK_RESERVE_SHARE: Final = 10
"""The disk reserve is at most 1/N of the disk, regardless of ``log.disk.reserve.bytes``, so that a
small disk still has space for records.
"""

DIRECTORY_FAILED: Final = Event("storage.directory_failed", Severity.ERROR)
DIRECTORY_FULL: Final = Event("storage.directory_full", Severity.ERROR)
DIRECTORY_HAS_SPACE: Final = Event("storage.directory_has_space")
DIRECTORY_STALLED: Final = Event("storage.directory_stalled", Severity.ERROR)
DIRECTORY_RESPONDS: Final = Event("storage.directory_responds")
TRANSIENT_ERROR: Final = Event("storage.transient_error", Severity.WARNING)


Space = Callable[[], tuple[int, int]]
"""Returns the free and total bytes of a disk; raises :exc:`OSError` if they are unavailable."""


class Use(IntEnum):
    """The purpose of a write. A disk that fills up rejects these in their order."""

    RECORDS = 0
    """Producers and background work, which stay out of the reserve."""
    RESULTS = 1
    """The results of tasks, without which their workers could not work off a backlog."""
    COPIES = 2
    """Dead letters, due and cancelled scheduled records, and replicas that catch up."""
    COORDINATION = 3
    """The coordinators' records, transaction markers, and replicas that are in sync."""
    RELIEF = 4
    """Replicas of the coordinators' records, and writes that free more than they take."""


_EIGHTHS_LEFT_FREE: Final = {
    Use.RECORDS: 8,
    Use.RESULTS: 4,
    Use.COPIES: 3,
    Use.COORDINATION: 2,
    Use.RELIEF: 1,
}
"""How much of the reserve each use leaves free. The last three need only half, as after a crash."""


class DataDirectory:
    """The health and free space of the directory that holds this broker's partitions."""

    def __init__(
        self,
        path: Path,
        *,
        space: Space | None = None,
        reserve_bytes: int = 0,
        brokers: int = 1,
        changed: Callable[[], None] = lambda: None,
    ) -> None:
        """Use ``path`` until a write fails; ``changed`` is called when :attr:`trouble` changes.

        Without ``space``, the directory is full only when a write fails for lack of space.
        ``brokers`` share the disk, which has a reserve for each.
        """
        self.path = path
        self.compaction: dict[TopicPartition, CompactionProgress] = {}
        """The progress of each compacted log, as of the compactor's last check."""
        self.damaged: Final = DamagedFiles()
        self.written_bytes = 0
        """The bytes of all records submitted for writing since the broker started."""
        self.spare: Final = SpareSpace(
            self._measure if space else None, used=self._count_spare, brokers=brokers
        )
        """The space that background writers may claim."""
        self._space = space
        self._reserve_bytes = reserve_bytes * brokers
        self._changed = changed
        self._left_bytes = 0
        """Free bytes beyond the reserve; negative within it."""
        self._reserved_bytes = 0
        self._has_run_out = False
        self._failure: StorageError | None = None
        self._shortage: DiskFullError | None = None
        self._stall: DiskStalledError | None = None
        self._stall_changed = asyncio.Event()
        self._has_unfinished = False
        self._growth = DiskGrowth()

    @property
    def failure(self) -> StorageError | None:
        """The error that stops writes until a restart; ``None`` while the disk is healthy."""
        return self._failure

    @property
    def is_full(self) -> bool:
        """Whether the disk currently has no space for records."""
        return self._shortage is not None

    @property
    def rejected_uses(self) -> int:
        """How many members of :class:`Use` the disk currently has no space for."""
        if self._shortage is None:
            return 0
        return sum(not self.has_space_for(1, use) for use in Use)

    @property
    def reserve_bytes(self) -> int:
        """The size of the reserve: less than configured on a small disk."""
        return self._measure()[1]

    @property
    def stall(self) -> DiskStalledError | None:
        """Which disk operation is overdue; ``None`` while the disk responds."""
        return self._stall

    @property
    def trouble(self) -> StorageError | None:
        """The permanent or transient error that stops writes; ``None`` if there is none."""
        return self._failure or self._stall or self._shortage

    def check_writable(self, size_bytes: int = 0, use: Use = Use.RECORDS) -> None:
        """Count records of this size as written; raise :exc:`StorageError` if they may not be.

        The error is not one for :meth:`fail`, because nothing has failed.
        """
        if self._left_bytes < size_bytes and self._shortage is None and self._space is not None:
            self._look(size_bytes)
        if self._failure is not None:
            # A new exception each time, because exceptions accumulate tracebacks.
            raise StorageError(str(self._failure))
        if self._stall is not None:
            raise DiskStalledError(str(self._stall))
        if self._shortage is not None and not self.has_space_for(size_bytes, use):
            raise DiskFullError(str(self._shortage))
        self.written_bytes += size_bytes
        self._left_bytes -= size_bytes

    def has_space_for(self, size_bytes: int, use: Use) -> bool:
        """Return whether the disk is not full, or ``use`` may take this much of its reserve."""
        if self._shortage is None:
            return True
        if self._has_run_out or use is Use.RECORDS:
            return False
        free_bytes = self._left_bytes + self._reserved_bytes
        return free_bytes - size_bytes >= _left_free(self._reserved_bytes, use)

    def available_bytes(self, use: Use = Use.RECORDS) -> int:
        """Measure the free space, and return how much of it ``use`` may take."""
        if self._failure or self._stall or self._has_run_out:
            return 0
        if self._space is None:
            return sys.maxsize
        if self._shortage is not None and use is Use.RECORDS:
            return 0
        free_bytes, reserve_bytes = self._measure()
        return max(0, free_bytes - _left_free(reserve_bytes, use))

    def fail(self, error: StorageError) -> None:
        """Record a failed write.

        A transient error leaves work to retry (:meth:`take_unfinished`). Any other error stops all
        writes, and the first one is reported as the reason.
        """
        if isinstance(error, TransientStorageError):
            self._has_unfinished = True
            if isinstance(error, DiskFullError):
                self._has_run_out = True
                self._fill(error)
            elif not isinstance(error, DiskStalledError):  # which was logged when it began
                emit(TRANSIENT_ERROR, directory=self.path, reason=str(error))
        elif self._failure is None:
            self._failure = error
            emit(DIRECTORY_FAILED, directory=self.path, reason=str(error))
            self._changed()

    # --- Stalls -------------------------------------------------------------------------------

    def stalled(self, wait: DiskWait, *, timeout_ms: int) -> None:
        """Reject records, because ``wait`` is overdue. Harmless if the disk is stalled already."""
        if self._stall is None:
            self._stall = DiskStalledError(
                f"the disk that holds {self.path} is stalled: {wait.operation} has not returned "
                f"within {timeout_ms} ms (log.disk.timeout.ms); check the disk and its connection"
            )
            emit(DIRECTORY_STALLED, directory=self.path, file=wait.path, reason=str(self._stall))
            self._announce_stall()

    def responds(self) -> None:
        """End the stall, if there is one: no operation is overdue."""
        if self._stall is not None:
            self._stall = None
            emit(DIRECTORY_RESPONDS, directory=self.path)
            self._announce_stall()

    async def wait_stalled(self) -> DiskStalledError:
        """Wait until the disk is stalled, and return why."""
        while self._stall is None:
            await self._stall_changed.wait()
        return self._stall

    async def unless_stalled[Result](self, work: asyncio.Future[Result]) -> Result:
        """Wait for ``work``; cancel it and raise :exc:`DiskStalledError` if the disk is stalled."""
        stalled = asyncio.ensure_future(self.wait_stalled())
        try:
            await asyncio.wait((work, stalled), return_when=asyncio.FIRST_COMPLETED)
            if work.done():
                return work.result()
            raise DiskStalledError(str(stalled.result()))
        finally:
            stalled.cancel()
            may_go_unretrieved(work).cancel()

    async def wait_responsive(self) -> None:
        """Wait until the disk is not stalled."""
        while self._stall is not None:
            await self._stall_changed.wait()

    def _announce_stall(self) -> None:
        changed, self._stall_changed = self._stall_changed, asyncio.Event()
        changed.set()
        self._changed()

    # --- Free space ---

    def look(self) -> bool:
        """Measure the free space; return whether a successful probe would let more be written."""
        was_full = self._shortage is not None
        if self._space is not None:
            self._look(0)
        if not was_full:
            return False
        free_bytes, reserve_bytes = self._measure()
        if self._has_run_out:
            return free_bytes >= _left_free(reserve_bytes, Use.RELIEF)
        return free_bytes >= kept_bytes(reserve_bytes)

    def is_short_with(self, reserve_bytes: int) -> bool:
        """Return whether the disk would be full or nearly full with no more than this reserve."""
        free_bytes, own_bytes = self._measure()
        if self._has_run_out or (self.is_full and own_bytes <= reserve_bytes):
            return True
        return free_bytes < NEARLY_FULL_RESERVES * min(own_bytes, reserve_bytes)

    def measure_growth(self, now_ms: int) -> None:
        """Sample the free space. Call this about once per minute."""
        if self._space is not None:
            with suppress(OSError):
                self._growth.note(now_ms, self._space()[0])

    @property
    def growth_bytes_per_hour(self) -> int | None:
        """How fast the disk fills up; ``None`` if that was not measured for long enough."""
        return self._growth.bytes_per_hour()

    def has_room(self) -> None:
        """Accept what the free space allows again, because a probe has succeeded."""
        self._has_run_out = False
        free_bytes, reserve_bytes = self._measure()
        if self._shortage is not None and free_bytes >= kept_bytes(reserve_bytes):
            self._shortage = None
            self._has_unfinished = True  # Followers have stopped.
            self._left_bytes = 0
            emit(DIRECTORY_HAS_SPACE, directory=self.path, free_bytes=free_bytes)
            self._changed()

    def take_unfinished(self) -> bool:
        """Return whether failed work can be retried now; the caller must retry it."""
        if not self._has_unfinished or self._failure or self._stall or self._has_run_out:
            return False
        self._has_unfinished = False
        return True

    def _count_spare(self, size_bytes: int) -> None:
        self._left_bytes -= size_bytes

    def _look(self, size_bytes: int) -> None:
        free_bytes, reserve_bytes = self._measure()
        if self._shortage is None:
            free_bytes += self.spare.lent_bytes
        self._left_bytes, self._reserved_bytes = free_bytes - reserve_bytes, reserve_bytes
        if self._left_bytes < size_bytes:
            self._fill(
                DiskFullError(
                    f"the disk that holds {self.path} is full; free some space: it has "
                    f"{free_bytes / MIB:.1f} MiB left, {reserve_bytes / MIB:.1f} MiB are reserved "
                    "(log.disk.reserve.bytes), and writes resume when "
                    f"{kept_bytes(reserve_bytes) / MIB:.1f} MiB are free; 'ottla doctor' shows "
                    "what takes the space"
                )
            )

    def _measure(self) -> tuple[int, int]:
        """Return free bytes, and how many of them are the reserve: less on a small disk."""
        if self._space is None:
            return 0, 0
        try:
            free_bytes, total_bytes = self._space()
        except OSError:
            return 2 * self._reserve_bytes, self._reserve_bytes  # the next write will show it
        return free_bytes, min(self._reserve_bytes, total_bytes // DISK_RESERVE_SHARE)

    def _fill(self, error: DiskFullError) -> None:
        if self._shortage is None and self._failure is None:
            self._shortage = error
            emit(DIRECTORY_FULL, directory=self.path, reason=str(error))
            self._changed()


def _left_free(reserve_bytes: int, use: Use) -> int:
    return reserve_bytes * _EIGHTHS_LEFT_FREE[use] // 8
