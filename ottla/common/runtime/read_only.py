"""A read-only file system, for tools that inspect a broker's files.

It needs the permission to read only, and cannot change anything by mistake.
"""

import errno
import os
from pathlib import Path

from ottla.common.runtime.posix import PosixDirectoryLock, PosixFile, PosixFileSystem


class ReadOnlyFileSystem(PosixFileSystem):
    """The operating system's tree of files, to be read; whatever would change it is refused."""

    def open(self, path: Path, *, create: bool = False) -> PosixFile:
        if create:
            raise _refused(path)
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        return PosixFile(path, descriptor, sync=False, read_at_once=self._read_at_once, grown=set())

    def replace(self, path: Path, content: bytes) -> None:  # noqa: ARG002 -- the port's
        raise _refused(path)

    def make_directory(self, path: Path) -> None:
        raise _refused(path)

    def rename(self, source: Path, target: Path) -> None:  # noqa: ARG002 -- the port's
        raise _refused(source)

    def remove(self, path: Path) -> None:
        raise _refused(path)

    def remove_if_empty(self, directory: Path) -> bool:
        raise _refused(directory)

    def lock(self, directory: Path) -> PosixDirectoryLock:
        raise _refused(directory)


def _refused(path: Path) -> OSError:
    return OSError(errno.EROFS, os.strerror(errno.EROFS), str(path))
