"""A file system that needs few descriptors, however many files are open.

A broker has several files open per partition, but a process has a limited number of descriptors. So
an open file holds a descriptor only while it is in use, and idle files release theirs when others
need one. This is invisible to the file's user.

    open files     a  b  c  d  e  f  g  h ...           as many as there are logs
    descriptors    a        d     f                     at most ``descriptors_max``

* A file with unsynced writes keeps its descriptor, because the kernel reports a failed background
  write only to descriptors that were open at the time. If all files have unsynced writes, one is
  synced to free its descriptor; if that sync fails, the file raises the error from then on.
* A file follows a rename of itself or of its directory. A removed file is readable while it has its
  descriptor, and missing afterwards.
* If the process has no descriptor left for another file operation, such as writing a checkpoint,
  some are released and the operation is retried.
* Calls that wait for the disk are listed in :attr:`OpenFiles.calls` while they run. There are
  two exceptions on the hot path: the rounds list the journal's writes, and cached reads run on
  the event loop, which has its own watch.

Threads: the hot paths take no lock. A writer announces itself before it looks up the descriptor,
and a thread that takes a descriptor away checks for writers afterwards, so at least one sees the
other. A reader that loses the race gets a :exc:`ValueError`, and retries with the lock.
"""

import errno
import os
import threading
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from ottla.common.runtime.disk_waits import DiskCalls
from ottla.common.runtime.file_errors import NO_DESCRIPTOR, is_medium_error
from ottla.common.runtime.files import Buffer, DirectoryLock, File, FileSystem

DESCRIPTORS_TAKEN_BACK: Final = 16
"""Idle log files that are closed when the process runs out of descriptors. This frees some for
brief uses and for new connections.
"""

FILES_LOOKED_AT_FOR_DESCRIPTOR: Final = 64
"""Open files that are examined to find an idle one to close before another is opened: a few
microseconds.
"""


class OpenFile:
    """A :class:`.files.File` that has a descriptor only while it needs one."""

    __slots__ = (
        "_all",
        "_opened_as",
        "changes",
        "changes_synced",
        "failure",
        "holders",
        "inner",
        "is_closed",
        "is_removed",
        "is_writing",
        "path_now",
        "size_then",
        "used",
    )

    def __init__(self, path: Path, inner: File, files: OpenFiles) -> None:
        self._all = files
        self._opened_as = path
        self.path_now = path
        self.inner: File | None = inner
        """The file that has the descriptor; ``None`` while there is none."""
        self.size_then = inner.size
        """The file's size when the descriptor was given back."""
        self.used = True
        """Whether the file was used since the search for an idle descriptor last examined it."""
        self.is_writing = False
        self.changes = 0
        self.changes_synced = 0
        self.holders = 0
        """The number of users that must not lose the descriptor."""
        self.failure: OSError | None = None
        """The error of a sync that was not requested."""
        self.is_closed = False
        self.is_removed = False

    def __repr__(self) -> str:
        return f"OpenFile({self.path_now}, {'no descriptor' if self.inner is None else self.inner})"

    @property
    def path(self) -> Path:
        return self._opened_as

    @property
    def size(self) -> int:
        inner = self.inner
        return self.size_then if inner is None else inner.size

    def append(self, buffers: Sequence[Buffer]) -> None:
        self.is_writing = True
        try:
            inner = self.inner or self._all.reopened(self)
            if self.failure is not None:
                raise self.failure
            self._all.calls.run("a write", self.path_now, partial(inner.append, buffers))
        finally:
            self.used = True
            self.changes += 1
            self.is_writing = False

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        self.is_writing = True
        try:
            (self.inner or self._all.reopened(self)).overwrite(position, buffers, sync=sync)
        finally:
            self.used = True
            self.is_writing = False

    def truncate(self, size: int) -> None:
        self.is_writing = True
        try:
            inner = self.inner or self._all.reopened(self)
            self._all.calls.run("a truncation", self.path_now, partial(inner.truncate, size))
        finally:
            self.used = True
            self.changes += 1
            self.is_writing = False

    def read_at(self, position: int, size: int) -> bytes:
        read = partial(self._read_at, position, size)
        try:
            return self._all.calls.run("a read", self.path_now, read)
        except OSError as error:
            self._all.note_read_error(self.path_now, error)
            raise

    def _read_at(self, position: int, size: int) -> bytes:
        inner = self.inner
        if inner is not None:
            self.used = True
            try:
                return inner.read_at(position, size)
            except ValueError:
                pass  # its descriptor has just been taken
        return self._all.holding(self, lambda held: held.read_at(position, size))

    def read_cached(self, position: int, size: int) -> bytes | None:
        inner = self.inner
        if inner is not None:
            self.used = True
            try:
                return inner.read_cached(position, size)
            except ValueError:
                pass
        return self._all.holding(self, lambda held: held.read_cached(position, size))

    def read_direct(self, position: int, size: int) -> bytes:
        read = partial(self._all.holding, self, lambda held: held.read_direct(position, size))
        return self._all.calls.run("a read", self.path_now, read)

    def erase_bad_block(self, position: int) -> bool:
        erase = partial(self._all.holding, self, lambda held: held.erase_bad_block(position))
        if was_bad := self._all.calls.run("a write", self.path_now, erase):
            self._all.note_read_error(self.path_now, OSError(errno.EIO, os.strerror(errno.EIO)))
        return was_bad

    def drop_cached(self, end: int) -> None:
        inner = self.inner
        if inner is not None:
            self._all.calls.run("a cache eviction", self.path_now, partial(inner.drop_cached, end))

    def sync(self) -> None:
        self._all.holding(self, self._sync)

    def _sync(self, held: File) -> None:
        if self.failure is not None:
            raise self.failure
        changes = self.changes
        self._all.calls.run("a sync", self.path_now, held.sync)
        self.changes_synced = changes

    def close(self) -> None:
        self._all.close(self)


class OpenFiles:
    """The files of one process on top of another file system; see the module."""

    def __init__(
        self,
        file_system: FileSystem,
        *,
        descriptors_max: int,
        read_failed: Callable[[Path, str], None] = lambda _path, _reason: None,
    ) -> None:
        """Take at most so many descriptors for files that stay open.

        ``read_failed`` is called on the reader's thread when the medium fails a read.
        """
        self._read_failed = read_failed
        assert descriptors_max > 0, descriptors_max
        self._file_system = file_system
        self._descriptors_max = descriptors_max
        self.calls = DiskCalls()
        self._lock = threading.RLock()
        self._with_descriptor: OrderedDict[OpenFile, None] = OrderedDict()
        self._by_directory: dict[Path, set[OpenFile]] = {}

    @property
    def descriptors(self) -> int:
        """How many are taken."""
        return len(self._with_descriptor)

    # --- The file system ------------------------------------------------------------------

    def open(self, path: Path, *, create: bool = False) -> OpenFile:
        with self._lock:
            self._make_room()
            inner = self._sparing(
                "opening a file", path, partial(self._file_system.open, create=create)
            )
            file = OpenFile(path, inner, self)
            self._with_descriptor[file] = None
            self._by_directory.setdefault(path.parent, set()).add(file)
            return file

    def read(self, path: Path) -> bytes:
        try:
            return self._sparing("a read", path, self._file_system.read)
        except OSError as error:
            self.note_read_error(path, error)
            raise

    def note_read_error(self, path: Path, error: OSError) -> None:
        """Report the error of a read if it is the medium's."""
        if is_medium_error(error):
            self._read_failed(path, str(error.strerror))

    def replace(self, path: Path, content: bytes) -> None:
        with self._lock:
            replaced = self._at(path)
        self._sparing("replacing a file", path, lambda at: self._file_system.replace(at, content))
        self._lost_their_names(replaced)

    def exists(self, path: Path) -> bool:
        return self._status(path, self._file_system.exists)

    def list(self, path: Path) -> Sequence[str]:
        return self._sparing("listing a directory", path, self._file_system.list)

    def make_directory(self, path: Path) -> None:
        self.calls.run(
            "creating a directory", path, partial(self._file_system.make_directory, path)
        )

    def rename(self, source: Path, target: Path) -> None:
        with self._lock:
            replaced = self._at(target)
            self.calls.run("a rename", source, partial(self._file_system.rename, source, target))
            self._lost_their_names(replaced)
            for file in self._at(source):
                self._move(file, target)
            for file in list(self._by_directory.get(source, ())):
                self._move(file, target / file.path_now.name)

    def remove(self, path: Path) -> None:
        with self._lock:
            removed = [*self._at(path), *self._by_directory.get(path, ())]
        self._sparing("removing a file", path, self._file_system.remove)
        self._lost_their_names(removed)

    def sync_directory(self, path: Path) -> None:
        self._sparing("a sync", path, self._file_system.sync_directory)

    def lock(self, directory: Path) -> DirectoryLock:
        return self._sparing("locking the directory", directory, self._file_system.lock)

    def modified_ms(self, path: Path) -> int | None:
        return self._status(path, self._file_system.modified_ms)

    def identity(self, path: Path) -> str:
        return self._status(path, self._file_system.identity)

    def link_count(self, path: Path) -> int:
        return self._status(path, self._file_system.link_count)

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        return self._status(path, self._file_system.usable_bytes)

    def release_preallocations(self, directory: Path) -> None:
        self._file_system.release_preallocations(directory)  # With many files, slow is no stall.

    def _status[Result](self, path: Path, call: Callable[[Path], Result]) -> Result:
        return self.calls.run("reading a file's status", path, partial(call, path))

    # --- For the files ----------------------------------------------------------------------

    def reopened(self, file: OpenFile) -> File:
        """Return the file with a descriptor. The caller writes, or has the lock."""
        with self._lock:
            if file.is_closed:
                raise ValueError(f"{file.path_now} is closed")
            if file.inner is None:
                if file.is_removed:
                    raise FileNotFoundError(
                        errno.ENOENT, "the file was removed", str(file.path_now)
                    )
                self._make_room()
                file.inner = self._sparing("opening a file", file.path_now, self._file_system.open)
                self._with_descriptor[file] = None
            file.used = True
            return file.inner

    def holding[Result](self, file: OpenFile, work: Callable[[File], Result]) -> Result:
        """Have the file keep its descriptor during ``work``."""
        with self._lock:
            inner = self.reopened(file)
            file.holders += 1
        try:
            return work(inner)
        finally:
            with self._lock:
                file.holders -= 1

    def close(self, file: OpenFile) -> None:
        """Give everything back."""
        with self._lock:
            if file.is_closed:
                return
            file.is_closed = True
            self._forget_place(file)
            inner, file.inner = file.inner, None
            if inner is not None:
                file.size_then = inner.size
                del self._with_descriptor[file]
                self.calls.run("closing a file", file.path_now, inner.close)

    # --- Descriptors; with the lock -----------------------------------------------------------

    def _sparing[Result](
        self, operation: str, path: Path, call: Callable[[Path], Result]
    ) -> Result:
        """Do what needs a descriptor for a moment; if there is none, take some back first."""
        work = partial(self.calls.run, operation, path, partial(call, path))
        try:
            return work()
        except OSError as error:
            if error.errno not in NO_DESCRIPTOR or not self._take_back():
                raise
        return work()

    def _take_back(self) -> bool:
        """Free some descriptors; return whether there were any to free."""
        with self._lock:
            before = len(self._with_descriptor)
            for _ in range(DESCRIPTORS_TAKEN_BACK):
                if not self._free_one(looks=2 * len(self._with_descriptor), may_sync=True):
                    break
            return len(self._with_descriptor) < before

    def _make_room(self) -> None:
        """Have one descriptor less than may be taken, if some file can do without.

        While all are in use it may be a quarter more: that costs less than waiting for the disk.
        """
        while len(self._with_descriptor) >= self._descriptors_max:
            many = len(self._with_descriptor) >= self._descriptors_max * 5 // 4
            if not self._free_one(looks=FILES_LOOKED_AT_FOR_DESCRIPTOR, may_sync=many):
                return

    def _free_one(self, *, looks: int, may_sync: bool) -> bool:
        """Take the descriptor of a file that was not used lately; return whether one was found."""
        unsynced: OpenFile | None = None
        for _ in range(min(looks, 2 * len(self._with_descriptor))):
            file = next(iter(self._with_descriptor))
            if not (file.used or file.is_removed or file.holders):
                if file.changes == file.changes_synced and self._take_from(file):
                    return True
                unsynced = unsynced or file
            file.used = False
            self._with_descriptor.move_to_end(file)
        return may_sync and unsynced is not None and self._take_unsynced(unsynced)

    def _take_unsynced(self, file: OpenFile) -> bool:
        inner, changes = file.inner, file.changes
        assert inner is not None, file
        if file.is_writing:
            return False
        try:
            self.calls.run("a sync", file.path_now, inner.sync)
        except OSError as error:
            file.failure = error
        file.changes_synced = changes
        return self._take_from(file)

    def _take_from(self, file: OpenFile) -> bool:
        """Close a file, unless it is being written to or has something that is not synced."""
        inner = file.inner
        assert inner is not None, file
        file.size_then = inner.size
        file.inner = None
        if file.is_writing or file.changes != file.changes_synced:
            file.inner = inner
            return False
        del self._with_descriptor[file]
        self.calls.run("closing a file", file.path_now, inner.close)
        return True

    # --- Where files are ------------------------------------------------------------------------

    def _at(self, path: Path) -> Sequence[OpenFile]:
        return [file for file in self._by_directory.get(path.parent, ()) if file.path_now == path]

    def _lost_their_names(self, files: Iterable[OpenFile]) -> None:
        with self._lock:
            for file in files:
                file.is_removed = True
                self._forget_place(file)

    def _move(self, file: OpenFile, path: Path) -> None:
        self._forget_place(file)
        file.path_now = path
        self._by_directory.setdefault(path.parent, set()).add(file)

    def _forget_place(self, file: OpenFile) -> None:
        files = self._by_directory.get(file.path_now.parent)
        if files is not None:
            files.discard(file)
            if not files:
                del self._by_directory[file.path_now.parent]
