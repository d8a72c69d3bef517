"""Segments that are no longer part of a log, and the files that they leave.

Freeing the space of a large file is slow, and readers may still be using it. So a removed segment
keeps its file descriptors until :meth:`RemovedSegments.remove` is called, off the event loop, after
``file.delete.delay.ms``.

At the *start* of the log, files are first renamed to ``….deleted``, oldest first, which is quick
and not synced. A crash may undo some of the renames and keep others, and the gap would look like
data loss. So when a log is opened, a segment that is marked as deleted implies that all earlier
ones are deleted too. The marks and the log start offset are durable before the first marked file is
removed (:meth:`~ottla.storage.directory.log_retention.LogRetention.remove_later` ensures that). So
if there is no mark and the first segment begins after the checkpointed log start offset,
a segment was lost.

A segment is marked only after the name and the producer snapshot of its successor have been synced.
Otherwise a crash could keep the mark and lose these. The log would have no segment, start too late,
or forget its producers.

At the *end* of the log, new segments will reuse the file names, so the old files give them up at
once.
"""

from collections.abc import Callable, Sequence
from pathlib import Path

from ottla.common.runtime.file_errors import passes
from ottla.common.runtime.files import FileSystem
from ottla.storage.format import DELETED_SUFFIX, SEGMENT_SUFFIXES, segment_file
from ottla.storage.locks import ReadLock
from ottla.storage.segment.segment import Segment


class RemovedSegments:
    """What is left to do for segments that are no longer part of the log."""

    __slots__ = ("_directory", "_file_system", "paths", "read_lock", "segments")

    def __init__(
        self,
        directory: Path,
        segments: Sequence[Segment],
        paths: Sequence[Path],
        *,
        file_system: FileSystem,
    ) -> None:
        """Args: ``paths``: files that are still there, under names that no log uses."""
        self._directory = directory
        self._file_system = file_system
        self.segments = segments
        self.paths = paths
        self.read_lock: ReadLock | None = None
        """Of their log, if reads that began before they left it may still be in progress."""

    def __bool__(self) -> bool:
        return bool(self.segments)

    @property
    def size_bytes(self) -> int:
        """Of the records removed."""
        return sum(segment.extent.size_bytes for segment in self.segments)

    def remove(self) -> None:
        """Give back descriptors and space. Waits for the disk; may be called again after an error.

        Raises:
            OSError: some of it could not be done.
        """
        if self.read_lock is not None:
            with self.read_lock.exclusive():
                pass  # Later reads do not find these segments.
        # The whole partition may have been deleted meanwhile.
        paths = [path for path in self.paths if self._file_system.exists(path)]
        if paths:
            self._file_system.sync_directory(self._directory)
        for path in paths:
            self._file_system.remove(path)
        for segment in self.segments:
            segment.close()


RemoveLater = Callable[[RemovedSegments, int], None]
"""Give back the files of removed segments, after that many milliseconds and off the event loop."""


def remove_deleted(paths: Sequence[Path], *, file_system: FileSystem) -> None:
    """Remove what :func:`~ottla.storage.log.listing.tidy_directory` found of deleted segments.

    The marks go last, and only when the rest is gone for good: they say why it went. Waits for the
    disk. Raises :exc:`OSError`; opening the log again goes on.
    """
    marked = [path for path in paths if path.name.endswith(DELETED_SUFFIX)]
    for path in paths:
        if not path.name.endswith(DELETED_SUFFIX):
            file_system.remove(path)
    for directory in {path.parent for path in paths}:
        file_system.sync_directory(directory)
    for path in marked:
        file_system.remove(path)


def empty(paths: Sequence[Path], *, file_system: FileSystem) -> None:
    """Give back the space of deleted segments, and leave the names that say that they were deleted.

    Waits for the disk. Raises :exc:`OSError`; trying again goes on.
    """
    paths = [path for path in paths if file_system.exists(path)]
    for directory in {path.parent for path in paths}:
        file_system.sync_directory(directory)
    for path in paths:
        file = file_system.open(path)
        file.truncate(0)
        file.close()


def mark_deleted(
    directory: Path, segments: Sequence[Segment], *, file_system: FileSystem
) -> RemovedSegments:
    """Rename the files of the first segments of a log. Does not sync.

    A name that is longer may need room. If there is none, the result has fewer segments, and the
    others are as they were.

    Raises:
        OSError: some are renamed and some are not; opening the log again puts it right.
    """
    paths: list[Path] = []
    for number, segment in enumerate(segments):
        log, *others = _files_of(directory, segment, file_system=file_system)
        try:
            paths.append(_mark(log, file_system))
        except OSError as error:
            if not passes(error):
                raise
            return RemovedSegments(directory, segments[:number], paths, file_system=file_system)
        for path in others:
            try:
                paths.append(_mark(path, file_system))
            except OSError as error:
                if not passes(error):
                    raise
                # No reader misses an index without its log, whatever a crash leaves of both.
                file_system.remove(path)
    return RemovedSegments(directory, segments, paths, file_system=file_system)


def _mark(path: Path, file_system: FileSystem) -> Path:
    marked = path.with_name(path.name + DELETED_SUFFIX)
    file_system.rename(path, marked)
    return marked


def unlink(
    directory: Path, segments: Sequence[Segment], *, file_system: FileSystem
) -> RemovedSegments:
    """Take the files of segments away at once, newest first, and sync that.

    Raises:
        OSError: some are gone and some are not; opening the log again puts it right.
    """
    for segment in reversed(segments):
        for path in _files_of(directory, segment, file_system=file_system):
            file_system.remove(path)
    if segments:
        file_system.sync_directory(directory)
    return RemovedSegments(directory, segments, (), file_system=file_system)


def _files_of(directory: Path, segment: Segment, *, file_system: FileSystem) -> list[Path]:
    paths = (segment_file(directory, segment.base_offset, suffix) for suffix in SEGMENT_SUFFIXES)
    return [path for path in paths if file_system.exists(path)]
