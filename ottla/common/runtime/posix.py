"""The file system interface on a real disk.

It rests on two decisions:

* Writes specify their position (``pwritev``) instead of appending. Whatever a failed write left
  beyond the end is truncated; if that fails too, it is truncated before the next write, and no
  reader ever looks beyond ``size``.
* A descriptor is borrowed for one system call. Closing a file while another thread reads or syncs
  it takes effect when that thread is done. Otherwise the number could already belong to another
  file, and the read would return that file's bytes.

``sync=False`` makes every sync a no-op, for clusters whose data is not needed afterwards.
"""

import ctypes
import errno
import fcntl
import io
import os
import resource
import shutil
import stat
import struct
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from ottla.common.runtime.bad_blocks import BadBlocks
from ottla.common.runtime.files import Buffer
from ottla.common.runtime.preallocation import GrowingFile, Preallocations, release_preallocations

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

LOCK_FILE_NAME: Final = ".lock"
"""The name that Kafka gives it."""

TEMPORARY_SUFFIX: Final = ".tmp"
"""What :meth:`PosixFileSystem.replace` adds to the name of the file it prepares."""

_BUFFERS_PER_WRITE_MAX: Final = os.sysconf("SC_IOV_MAX") if "SC_IOV_MAX" in os.sysconf_names else 16
_FLAG_REFUSALS: Final = frozenset({errno.EOPNOTSUPP, errno.ENOSYS, errno.EINVAL})
"""What file systems (and emulated kernels) answer that do not know a flag ``RWF_*``."""

_FULL_SYNC_UNSUPPORTED: Final = frozenset(
    {errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL}
)
"""The errors of file systems on macOS that lack ``F_FULLFSYNC``, such as SMB shares."""

RECENT_BYTES_MAX: Final = 8 << 20
"""Of what this process appended to a file last, so much counts as cached where the kernel does not
say what is: what live readers and followers ask for, and an index that is being written."""

_OPEN_FILES_MAX_DARWIN: Final = 10_240
"""``OPEN_MAX`` of macOS, which refuses more however high the hard limit is."""

_UNCOPIED_BYTES_MIN: Final = 64 << 10
"""Copying less than this costs less than the objects that avoid it."""


type ReadAtOnce = Callable[[int, int, int], bytes | None]
"""Reads from a descriptor at a position so many bytes; ``None``: that would have to wait for the
disk. Raises :exc:`OSError` with one of a few numbers where the system does not say."""


class PosixFile:
    """A file of the operating system; see :class:`ottla.common.runtime.files.File`."""

    __slots__ = (
        "_appended_from",
        "_bad_blocks",
        "_closed",
        "_descriptor",
        "_grown",
        "_lock",
        "_path",
        "_read_at_once",
        "_size",
        "_syncs",
        "_trailing",
        "_users",
    )

    def __init__(
        self,
        path: Path,
        descriptor: int,
        *,
        sync: bool,
        read_at_once: ReadAtOnce,
        grown: set[GrowingFile],
    ) -> None:
        self._grown = grown
        self._path = path
        self._descriptor = descriptor
        self._read_at_once = read_at_once
        self._size = os.fstat(descriptor).st_size
        self._appended_from = self._size  # what lies behind it was written by us
        self._bad_blocks: BadBlocks | None = None
        self._syncs = sync
        self._trailing = False  # bytes of a failed write may lie beyond the end
        self._lock = threading.Lock()
        self._users = 0
        self._closed = False

    def __repr__(self) -> str:
        return f"PosixFile({self._path}, {self._size} bytes{', closed' if self._closed else ''})"

    @property
    def path(self) -> Path:
        return self._path

    @property
    def size(self) -> int:
        return self._size

    def append(self, buffers: Sequence[Buffer]) -> None:
        descriptor = self._borrow()
        try:
            if self._trailing:
                os.ftruncate(descriptor, self._size)
                self._trailing = False
            self._size += _write(descriptor, buffers, self._size)
            self._grown.add(self)
        except OSError:
            self._cut_trailing(descriptor)
            raise
        finally:
            self._give_back()

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        total = sum(map(len, buffers))
        assert 0 <= position <= self._size - total, f"{total} bytes at {position} of {self}"
        descriptor = self._borrow()
        try:
            sync = sync and self._syncs
            if not sync or not _write_synced(descriptor, buffers, position, total):
                _write(descriptor, buffers, position)
                if sync:
                    _sync_data(descriptor)
        finally:
            self._give_back()

    def read_at(self, position: int, size: int) -> bytes:
        assert position >= 0, position
        assert size >= 0, size
        if self._bad_blocks is not None and self._bad_blocks.are_near(position, size):
            return self.read_direct(position, size)
        descriptor = self._borrow()
        try:
            return _read(descriptor, position, min(size, self._size - position))
        finally:
            self._give_back()

    def read_cached(self, position: int, size: int) -> bytes | None:
        assert position >= 0, position
        assert size >= 0, size
        size = max(0, min(size, self._size - position))
        if self._bad_blocks is not None and self._bad_blocks.are_near(position, size):
            return None
        descriptor = self._borrow()
        try:
            return self._read_at_once(descriptor, position, size) if size else b""
        except OSError as error:
            if error.errno not in _FLAG_REFUSALS:
                raise
            recent = max(self._appended_from, self._size - RECENT_BYTES_MAX)
            return _read(descriptor, position, size) if position >= recent else None
        finally:
            self._give_back()

    def read_direct(self, position: int, size: int) -> bytes:
        size = min(size, self._size - position)
        self._bad_blocks = bad_blocks = self._bad_blocks or BadBlocks()
        descriptor = self._borrow()
        try:
            return bad_blocks.read(descriptor, position, size) if size > 0 else b""
        finally:
            self._give_back()

    def erase_bad_block(self, position: int) -> bool:
        bad_blocks = self._bad_blocks or BadBlocks()
        descriptor = self._borrow()
        try:
            return bad_blocks.erase(descriptor, position, file_bytes=self._size)
        finally:
            self._give_back()

    def drop_cached(self, end: int) -> None:
        with suppress(OSError, ValueError):
            descriptor = self._borrow()
            try:
                if end > 0 and hasattr(os, "posix_fadvise"):  # 0 would mean all of the file
                    self._appended_from = max(self._appended_from, end)
                    os.posix_fadvise(descriptor, 0, end, os.POSIX_FADV_DONTNEED)
            finally:
                self._give_back()

    def sync(self) -> None:
        descriptor = self._borrow()
        try:
            if self._syncs:
                _sync_data(descriptor)
        finally:
            self._give_back()

    def truncate(self, size: int) -> None:
        assert 0 <= size <= self._size, f"{self} cannot be cut to {size} bytes"
        descriptor = self._borrow()
        try:
            os.ftruncate(descriptor, size)
            self._size = size
            self._appended_from = min(self._appended_from, size)
            self._bad_blocks = None
            self._trailing = False
        finally:
            self._give_back()

    def status(self) -> os.stat_result | None:
        """See :class:`ottla.common.runtime.preallocation.GrowingFile`."""
        with self._lock:
            return None if self._closed else os.fstat(self._descriptor)

    def close(self) -> None:
        self._grown.discard(self)
        with self._lock:
            if self._closed:
                return
            self._closed = True
            unused = self._users == 0
        if unused:
            os.close(self._descriptor)

    def _borrow(self) -> int:
        with self._lock:
            if self._closed:
                raise ValueError(f"{self._path} is closed")
            self._users += 1
        return self._descriptor

    def _give_back(self) -> None:
        with self._lock:
            self._users -= 1
            last = self._closed and self._users == 0
        if last:
            os.close(self._descriptor)

    def _cut_trailing(self, descriptor: int) -> None:
        try:
            os.ftruncate(descriptor, self._size)
        except OSError:
            self._trailing = True


class PosixDirectoryLock:
    """Holds ``flock`` on the lock file; see :class:`ottla.common.runtime.files.DirectoryLock`."""

    __slots__ = ("_descriptor",)

    def __init__(self, descriptor: int) -> None:
        self._descriptor: int | None = descriptor

    def release(self) -> None:
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None


def make_private_directory(path: Path) -> None:
    """Create a directory and its missing parents, closed to other accounts."""
    if not path.parent.exists():
        make_private_directory(path.parent)
    path.mkdir(mode=_private_mode(path.parent), exist_ok=True)


def close_to_others(directory: Path) -> None:
    """Make our own directory private if everyone can enter it, unless it is shared like /tmp."""
    found = directory.stat()
    is_ours = found.st_uid == os.geteuid() and not found.st_mode & stat.S_ISVTX
    if is_ours and found.st_mode & stat.S_IRWXO:
        directory.chmod(found.st_mode & ~(stat.S_IRWXG | stat.S_IRWXO))


def _private_mode(parent: Path) -> int:
    """Return the mode of a new directory. A group keeps the access that ``parent`` grants it."""
    is_for_group = parent.stat().st_mode & (stat.S_IRGRP | stat.S_IRWXO) == stat.S_IRGRP
    return 0o750 if is_for_group else 0o700


def _file_mode(path: Path) -> int:
    return _private_mode(path.parent) & 0o640


class PosixFileSystem:
    """The operating system's tree of files; see :class:`ottla.common.runtime.files.FileSystem`."""

    def __init__(self, *, sync: bool = True, read_at_once: ReadAtOnce | None = None) -> None:
        """Without ``sync`` nothing is; ``read_at_once`` is the system's if it is not given."""
        self._syncs = sync
        self._read_at_once = read_at_once or _read_cached
        self._preallocations = Preallocations()

    def open(self, path: Path, *, create: bool = False) -> PosixFile:
        flags = os.O_RDWR | os.O_CLOEXEC | (os.O_CREAT if create else 0)
        descriptor = os.open(path, flags, _file_mode(path) if create else 0)
        grown = self._preallocations.grown
        return PosixFile(
            path, descriptor, sync=self._syncs, read_at_once=self._read_at_once, grown=grown
        )

    def read(self, path: Path) -> bytes:
        return path.read_bytes()

    def replace(self, path: Path, content: bytes) -> None:
        temporary = path.with_name(path.name + TEMPORARY_SUFFIX)
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC
        descriptor = os.open(temporary, flags, _file_mode(path))
        try:
            try:
                _write(descriptor, [content], 0)
                if self._syncs:
                    _sync_data(descriptor)
            finally:
                os.close(descriptor)
            temporary.replace(path)
        except OSError:
            temporary.unlink(missing_ok=True)
            raise
        self.sync_directory(path.parent)

    def exists(self, path: Path) -> bool:
        return path.exists()

    def list(self, path: Path) -> Sequence[str]:
        return sorted(entry.name for entry in path.iterdir())

    def make_directory(self, path: Path) -> None:
        make_private_directory(path)

    def rename(self, source: Path, target: Path) -> None:
        source.replace(target)

    def remove(self, path: Path) -> None:
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()

    def remove_if_empty(self, directory: Path) -> bool:
        """See :class:`ottla.common.runtime.directory_store.SharedFileSystem`."""
        try:
            directory.rmdir()
        except OSError:
            return False
        return True

    def sync_directory(self, path: Path) -> None:
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            if self._syncs:
                os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def lock(self, directory: Path) -> PosixDirectoryLock:
        """Hold ``directory``, and leave our process id in its lock file.

        Raises :class:`BlockingIOError` with the holder's process id in its message.
        """
        path = directory / LOCK_FILE_NAME
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, _file_mode(path))
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.ftruncate(descriptor, 0)
            os.pwrite(descriptor, b"%d\n" % os.getpid(), 0)
        except BlockingIOError as error:
            holder = os.pread(descriptor, 20, 0).decode("ascii", "replace").strip() or "unknown"
            os.close(descriptor)
            raise BlockingIOError(error.errno, f"held by process {holder}", str(path)) from None
        except OSError:
            os.close(descriptor)
            raise
        return PosixDirectoryLock(descriptor)

    def size_of(self, path: Path) -> int:
        """See :class:`ottla.common.runtime.directory_store.SharedFileSystem`."""
        return path.stat().st_size

    def modified_ms(self, path: Path) -> int | None:
        return path.stat().st_mtime_ns // 1_000_000

    def identity(self, path: Path) -> str:
        status = path.stat()
        # The number of a file that was removed is soon another one's, so its birth counts, too.
        return f"{status.st_ino}-{_born_ns(path, status)}"

    def link_count(self, path: Path) -> int:
        return path.stat().st_nlink

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        return self._preallocations.usable_bytes(path)

    def release_preallocations(self, directory: Path) -> None:
        release_preallocations(directory)


def raise_open_files_limit() -> int:
    """Let this process open as many files as its hard limit allows; return that number.

    The usual soft limit of 1024 is for programs that use ``select``. A log keeps a few files
    open for each segment.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if sys.platform == "darwin" and hard == resource.RLIM_INFINITY:
        hard = _OPEN_FILES_MAX_DARWIN
    if soft < hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return hard


def open_files_limit() -> int:
    """Return how many files this process may open."""
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]


# --- When a file was made -----------------------------------------------------------

_AT_FDCWD: Final = -100
_STATX_BTIME: Final = 0x800
_STATX_BYTES: Final = 256
_STATX_MASK: Final = struct.Struct("=I")
_STATX_BORN: Final = struct.Struct("=qI")
_STATX_BORN_AT: Final = 80


def _born_ns(path: Path, status: os.stat_result) -> int:
    """Return when a file was made; 0 where the system does not know.

    Python's ``stat`` does not ask Linux for it.
    """
    born_s: float | None = getattr(status, "st_birthtime", None)
    if born_s is not None:
        return int(born_s * 1_000_000_000)
    statx = getattr(ctypes.CDLL(None), "statx", None)
    if statx is None:
        return 0
    found = ctypes.create_string_buffer(_STATX_BYTES)
    if statx(_AT_FDCWD, os.fsencode(path), 0, _STATX_BTIME, found):
        return 0
    (mask,) = _STATX_MASK.unpack_from(found)
    if not mask & _STATX_BTIME:
        return 0
    seconds, nanoseconds = _STATX_BORN.unpack_from(found, _STATX_BORN_AT)
    return int(seconds) * 1_000_000_000 + int(nanoseconds)


# --- System calls that may do less than they were asked to -------------------------


def _write(descriptor: int, buffers: Sequence[Buffer], position: int) -> int:
    """Write all of ``buffers`` at ``position``; return how many bytes that was."""
    total = sum(map(len, buffers))
    if len(buffers) <= _BUFFERS_PER_WRITE_MAX:
        written = os.pwritev(descriptor, buffers, position)
        if written == total:
            return total
    else:
        written = 0
    rest = _skip(buffers, written)
    while rest:
        count = os.pwritev(descriptor, rest[:_BUFFERS_PER_WRITE_MAX], position + written)
        if count == 0:
            raise OSError(errno.EIO, "the disk accepted no bytes and reported no error")
        written += count
        rest = _skip(rest, count)
    return total


def _write_synced(descriptor: int, buffers: Sequence[Buffer], position: int, total: int) -> bool:
    """Write and sync with one system call; ``False``: this system cannot, or did only a part."""
    if sys.platform != "linux" or not hasattr(os, "RWF_DSYNC"):
        return False
    try:
        return os.pwritev(descriptor, buffers, position, os.RWF_DSYNC) == total
    except OSError as error:
        if error.errno in _FLAG_REFUSALS:
            return False
        raise


def _skip(buffers: Sequence[Buffer], count: int) -> list[Buffer]:
    """Drop the first ``count`` bytes of ``buffers``."""
    for index, buffer in enumerate(buffers):
        if count < len(buffer):
            return [memoryview(buffer)[count:], *buffers[index + 1 :]]
        count -= len(buffer)
    return []


def _read(descriptor: int, position: int, size: int) -> bytes:
    if size <= 0:
        return b""
    content = os.pread(descriptor, size, position)
    if len(content) == size:
        return content
    parts = [content]
    while content and (size := size - len(content)) > 0:
        position += len(content)
        content = os.pread(descriptor, size, position)
        parts.append(content)
    return b"".join(parts)


if sys.platform == "linux" and hasattr(os, "RWF_NOWAIT"):

    class _CachedBytes(io.RawIOBase):
        """A file from a position on, as far as it is in the page cache."""

        def __init__(self, descriptor: int, position: int) -> None:
            self._descriptor = descriptor
            self._position = position

        def readable(self) -> bool:
            return True

        def tell(self) -> int:
            return self._position

        def readinto(self, buffer: WriteableBuffer) -> int:
            count = os.preadv(self._descriptor, [buffer], self._position, os.RWF_NOWAIT)
            self._position += count
            return count

    def _read_cached(descriptor: int, position: int, size: int) -> bytes | None:
        """Read without waiting.

        Only ``preadv`` has the flag for it, and needs a buffer to fill. A buffered reader without
        room of its own has it fill the very ``bytes`` that it returns, which saves a copy.
        """
        try:
            if size >= _UNCOPIED_BYTES_MIN:
                content = io.BufferedReader(_CachedBytes(descriptor, position), 1).read(size)
                return content if len(content) == size else None
            target = bytearray(size)
            count = os.preadv(descriptor, [target], position, os.RWF_NOWAIT)
        except BlockingIOError:
            return None
        return bytes(target) if count == size else None

else:

    def _read_cached(descriptor: int, position: int, size: int) -> bytes | None:
        del descriptor, position, size
        raise OSError(errno.ENOSYS, "this system cannot report the contents of its page cache")


def sync_fully(descriptor: int, full_sync: Callable[[int], object]) -> None:
    """Call ``full_sync``, or ``fsync`` if the file system does not support that.

    Any other error is raised: a second sync could succeed although the data is lost.
    """
    try:
        full_sync(descriptor)
    except OSError as error:
        if error.errno not in _FULL_SYNC_UNSUPPORTED:
            raise
        os.fsync(descriptor)


if sys.platform == "darwin":

    def _sync_data(descriptor: int) -> None:
        # fsync of macOS stops at the drive's volatile cache.
        sync_fully(descriptor, lambda file: fcntl.fcntl(file, fcntl.F_FULLFSYNC))

else:

    def _sync_data(descriptor: int) -> None:
        os.fdatasync(descriptor)
