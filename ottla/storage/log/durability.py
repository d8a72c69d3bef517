"""Tracks how much of a log survives a crash, and syncs the rest.

One thread appends and truncates, another syncs, and neither waits for the other. The end that is
about to become durable is therefore noted before the first sync and published after the last. A
truncation in between would invalidate it, so a durable end belongs to a :class:`LogGeneration`, the
time between two truncations, and a sync's result for an earlier generation is ignored.

One sync covers the following, in this order, so that the durable end is never ahead of the data:

1. closed segments that are not fully synced yet: their logs, their indexes, and the producer
   snapshot taken when they were closed. After that, recovery can skip them;
2. the log of the active segment (its indexes are rebuilt after a crash);
3. the leader epochs, if they have changed;
4. the directory, the first time and if a file has been created since the last sync.

Records beyond the synced end are durable, too, once the journal has them.
"""

from collections import deque
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import NamedTuple

from ottla.common.runtime.file_errors import synced
from ottla.common.runtime.files import FileSystem
from ottla.storage.log.leader_epochs import FILE_NAME as EPOCHS_FILE
from ottla.storage.log.leader_epochs import EpochStart, LeaderEpochs
from ottla.storage.log.truncation_note import (
    TruncationMark,
    remove_truncation_mark,
    write_truncation_mark,
)
from ottla.storage.segment.segment import Segments


class LogGeneration:
    """The time between two truncations."""

    __slots__ = ("durable_end",)

    def __init__(self, durable_end: int) -> None:
        self.durable_end = durable_end


class SyncAttempt(NamedTuple):
    """When a sync began."""

    era: LogGeneration
    names_changed: int


class Durability:
    """Which part of one log is durable."""

    __slots__ = (
        "_directory",
        "_epochs_written",
        "_file_system",
        "_has_synced_directory",
        "_leader_epochs",
        "_truncation_mark",
        "_unsynced_files",
        "era",
        "journaled_end",
        "names_changed",
        "names_synced",
    )

    def __init__(
        self,
        directory: Path,
        *,
        file_system: FileSystem,
        leader_epochs: LeaderEpochs,
        epochs_written: Sequence[EpochStart],
        durable_end: int,
        truncation_mark: TruncationMark | None,
    ) -> None:
        """Args: ``epochs_written``: what the epochs' file holds; ``durable_end``: exclusive."""
        self._directory = directory
        self._file_system = file_system
        self._leader_epochs = leader_epochs
        self._epochs_written = epochs_written
        self.era = LogGeneration(durable_end)
        self._truncation_mark = truncation_mark
        # The directory of a log that was just opened may hold files that were never synced.
        self._has_synced_directory = False
        self.names_changed = 1
        self.names_synced = 0
        """Once it equals ``names_changed``, a crash leaves the active segment's file."""
        self._unsynced_files: deque[Path] = deque()
        self.journaled_end = 0
        """Everything below is in the journal, or synced. Set by the appending thread."""

    @property
    def durable_end(self) -> int:
        """Everything below is synced in the segments."""
        return self.era.durable_end

    # --- The appending thread -----------------------------------------------------------

    def file_made(self, unsynced: Path | None = None) -> None:
        """Take note that a file was made; ``unsynced`` is one that no other sync covers."""
        if unsynced is not None:
            self._unsynced_files.append(unsynced)
        self.names_changed += 1

    def trust_names(self) -> None:
        """Record that the active segment's name is durable, so that the journal may continue it."""
        self.names_synced = self.names_changed

    def before_truncation(self, mark: TruncationMark) -> None:
        """Write down that the log is about to be cut. Waits for the disk.

        The mark's ``until`` is the log's end: a sync under way may still make all of that
        durable, and a checkpoint have it.

        Raises:
            OSError: nothing may be cut.
        """
        if self._truncation_mark is not None:
            mark = mark.together_with(self._truncation_mark)
        write_truncation_mark(self._directory, mark, file_system=self._file_system)
        self._truncation_mark = mark

    def after_truncation(self, offset: int) -> None:
        """Begin a new era: the log was cut to ``offset``, durably, if it was longer."""
        self.era = LogGeneration(min(self.durable_end, offset))
        self.journaled_end = 0

    def remove_epochs(self) -> None:
        """Remove the file of the leader epochs, because the log is emptied. Does not sync.

        Raises:
            OSError: the file is still there.
        """
        path = self._directory / EPOCHS_FILE
        if self._file_system.exists(path):
            self._file_system.remove(path)
        self._epochs_written = ()

    def forget_truncation(self) -> None:
        """Remove the note of a cut once it is void. Does not wait."""
        mark = self._truncation_mark
        if mark is not None and self.durable_end >= mark.until:
            remove_truncation_mark(self._directory, file_system=self._file_system)
            self._truncation_mark = None

    def log_start_kept(self, log_start_offset: int) -> None:
        """Take note that the checkpoint has this log start, which was set after the last cut.

        On the thread that cuts. Waits for the disk, if there is a note that doubts it.
        """
        mark = self._truncation_mark
        if mark is not None and mark.doubts_log_start(log_start_offset):
            mark = mark.trusting_log_start()
            write_truncation_mark(self._directory, mark, file_system=self._file_system)
            self._truncation_mark = mark

    # --- The syncing thread ---------------------------------------------------------------

    def begin_sync(self) -> SyncAttempt:
        """Begin a sync. Look at the end of the log after this, and sync after that."""
        return SyncAttempt(self.era, self.names_changed)

    def sync(self, attempt: SyncAttempt, segments: Segments, end_offset: int) -> None:
        """Make everything below ``end_offset`` durable; ``segments`` are all of the log.

        Waits for the disk. One thread at a time.

        Raises:
            SyncFailedError: nothing is known about what is durable beyond what was.
            OSError: something else could not be done; doing it again goes on.
        """
        era, names = attempt
        # From the one with the last durable record on: it may have been closed after that was
        # synced, and its indexes not.
        *closed, active = segments.from_offset(max(0, self.durable_end - 1))
        for segment in closed:
            if not segment.synced:
                synced(segment.log.sync)
                synced(segment.sync_indexes)
        self._sync_files()
        synced(active.log.sync)
        self._write_epochs()
        if names != self.names_synced or not (active.name_synced and self._has_synced_directory):
            self.sync_names(segments)
            self.names_synced, self._has_synced_directory = names, True
        for segment in closed:
            segment.synced = True
        era.durable_end = max(era.durable_end, end_offset)

    def sync_names(self, segments: Segments) -> None:
        """Sync the directory, and the snapshots that stand in for earlier segments.

        It takes no free space. On any thread; raises as :meth:`sync`.
        """
        present = segments.all
        for path in list(self._unsynced_files):
            self._sync_file(path)
        synced(partial(self._file_system.sync_directory, self._directory))
        for segment in present:
            segment.name_synced = True

    def _sync_files(self) -> None:
        while self._unsynced_files:
            self._sync_file(self._unsynced_files[0])
            self._unsynced_files.popleft()

    def _sync_file(self, path: Path) -> None:
        if self._file_system.exists(path):
            with closing(self._file_system.open(path)) as file:
                synced(file.sync)

    def _write_epochs(self) -> None:
        entries = self._leader_epochs.entries
        if entries != self._epochs_written:
            content = LeaderEpochs(entries).encode()
            self._file_system.replace(self._directory / EPOCHS_FILE, content)
            self._epochs_written = entries
