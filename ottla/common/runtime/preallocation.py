"""The space that xfs preallocates beyond the end of growing files, which counts as free.

One append can make xfs set aside as much as the file already has. ``statvfs`` reports that space as
used, although xfs gives it back after some minutes, and at once when a write needs it. A broker
would believe that its reserve is gone.

``ftruncate`` would release it, but waits until the file is written back, and the next append
preallocates again. So it is only counted. After a crash, xfs no longer reclaims it, so the broker
releases it at startup.
"""

import ctypes
import os
import stat
import struct
import sys
import threading
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final, Protocol

_LOW_SHARE: Final = 5
"""Nothing is counted while 1/N of a disk is free, which is at least twice the reserve."""

_XFS_MAGIC: Final = 0x58465342
_STATFS_BYTES: Final = 256
_STATFS_TYPE: Final = struct.Struct("l")
_STAT_BLOCK_BYTES: Final = 512


class GrowingFile(Protocol):
    """A file that was appended to."""

    def status(self) -> os.stat_result | None:
        """Return its ``fstat``; ``None`` if it is closed."""


class Preallocations:
    """The files of one process that may have preallocated space. It is thread-safe."""

    def __init__(self) -> None:
        self.grown: Final[set[GrowingFile]] = set()
        """The files that were appended to since the last count. Closed ones remove themselves."""
        self._holding: dict[GrowingFile, int] = {}
        self._counted_at: tuple[Path, int] | None = None
        self._lock = threading.Lock()

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        """Return the free and total bytes of the disk that holds ``path``."""
        disk = os.statvfs(path)
        free_bytes, total_bytes = disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize
        if not _is_low_xfs(path, disk):
            return free_bytes, total_bytes
        with self._lock:
            if self.grown or self._counted_at != (path, free_bytes):
                self._count(path.stat().st_dev, disk.f_frsize)
                self._counted_at = path, free_bytes
            return free_bytes + sum(self._holding.values()), total_bytes

    def _count(self, device: int, block_bytes: int) -> None:
        grown = self.grown.copy()
        self.grown.difference_update(grown)
        files, self._holding = grown.union(self._holding), {}
        for file in files:
            if (status := file.status()) is not None and status.st_dev == device:
                extra_bytes = _extra_bytes(status)
                if extra_bytes >= block_bytes:
                    self._holding[file] = extra_bytes - extra_bytes % block_bytes


def release_preallocations(directory: Path) -> None:
    """See :meth:`ottla.common.runtime.files.FileSystem.release_preallocations`."""
    disk = os.statvfs(directory)
    if not _is_low_xfs(directory, disk):
        return
    for parent, _, names in os.walk(directory):
        for path in (Path(parent, name) for name in names):
            with suppress(OSError):  # The file is intact, and keeps its space.
                status = path.lstat()
                # Someone else may be appending through another link.
                is_own = stat.S_ISREG(status.st_mode) and status.st_nlink == 1
                if is_own and _extra_bytes(status) >= disk.f_frsize:
                    os.truncate(path, status.st_size)
                    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def _extra_bytes(status: os.stat_result) -> int:
    return status.st_blocks * _STAT_BLOCK_BYTES - status.st_size


def _is_low_xfs(path: Path, disk: os.statvfs_result) -> bool:
    return disk.f_bavail * _LOW_SHARE < disk.f_blocks and _is_xfs(path)


@lru_cache(maxsize=16)
def _is_xfs(path: Path) -> bool:
    """Other file systems also count parity or copies among a file's blocks."""
    if sys.platform != "linux":
        return False
    found = ctypes.create_string_buffer(_STATFS_BYTES)
    is_known = not ctypes.CDLL(None).statfs(os.fsencode(path), found)
    return is_known and _STATFS_TYPE.unpack_from(found) == (_XFS_MAGIC,)
