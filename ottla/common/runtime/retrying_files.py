"""A file system that waits for free space or descriptors instead of raising an error.

It is for work that cannot return a retriable error: a quorum node must persist its promises, or
stop. An operation that lacked space or a descriptor had no effect
(:mod:`ottla.common.runtime.file_errors`), and is retried after a pause. A failed sync is raised
unchanged.
"""

from collections.abc import Callable, Sequence
from pathlib import Path

from ottla.common.runtime.file_errors import passes, synced
from ottla.common.runtime.files import Buffer, DirectoryLock, File, FileSystem

Wait = Callable[[OSError], None]
"""Wait a little because of this, and return to try again; or raise it."""


def _until_done[Result](work: Callable[[], Result], wait: Wait) -> Result:
    while True:  # ends when there is room, or the caller is not to wait any more
        try:
            return work()
        except OSError as error:
            if not passes(error):
                raise
            wait(error)


class RetryingFile:
    """See :class:`ottla.common.runtime.files.File`."""

    def __init__(self, file: File, wait: Wait) -> None:
        self._file = file
        self._wait = wait

    @property
    def path(self) -> Path:
        return self._file.path

    @property
    def size(self) -> int:
        return self._file.size

    def append(self, buffers: Sequence[Buffer]) -> None:
        _until_done(lambda: self._file.append(buffers), self._wait)

    def overwrite(self, position: int, buffers: Sequence[Buffer], *, sync: bool = True) -> None:
        if sync:
            _until_done(lambda: self._file.overwrite(position, buffers), self._wait)
        else:  # nothing depends on it, so nothing should wait for it
            self._file.overwrite(position, buffers, sync=False)

    def read_at(self, position: int, size: int) -> bytes:
        return _until_done(lambda: self._file.read_at(position, size), self._wait)

    def read_cached(self, position: int, size: int) -> bytes | None:
        return _until_done(lambda: self._file.read_cached(position, size), self._wait)

    def read_direct(self, position: int, size: int) -> bytes:
        return _until_done(lambda: self._file.read_direct(position, size), self._wait)

    def erase_bad_block(self, position: int) -> bool:
        return _until_done(lambda: self._file.erase_bad_block(position), self._wait)

    def drop_cached(self, end: int) -> None:
        self._file.drop_cached(end)

    def sync(self) -> None:
        _until_done(lambda: synced(self._file.sync), self._wait)

    def truncate(self, size: int) -> None:
        _until_done(lambda: self._file.truncate(size), self._wait)

    def close(self) -> None:
        self._file.close()


class RetryingFileSystem:
    """See :class:`ottla.common.runtime.files.FileSystem`."""

    def __init__(self, file_system: FileSystem, *, wait: Wait) -> None:
        self._file_system = file_system
        self._wait = wait

    def open(self, path: Path, *, create: bool = False) -> RetryingFile:
        file = self._do(lambda: self._file_system.open(path, create=create))
        return RetryingFile(file, self._wait)

    def read(self, path: Path) -> bytes:
        return self._do(lambda: self._file_system.read(path))

    def replace(self, path: Path, content: bytes) -> None:
        self._do(lambda: self._file_system.replace(path, content))

    def exists(self, path: Path) -> bool:
        return self._file_system.exists(path)

    def list(self, path: Path) -> Sequence[str]:
        return self._do(lambda: self._file_system.list(path))

    def make_directory(self, path: Path) -> None:
        self._do(lambda: self._file_system.make_directory(path))

    def rename(self, source: Path, target: Path) -> None:
        self._do(lambda: self._file_system.rename(source, target))

    def remove(self, path: Path) -> None:
        self._do(lambda: self._file_system.remove(path))

    def sync_directory(self, path: Path) -> None:
        self._do(lambda: synced(lambda: self._file_system.sync_directory(path)))

    def lock(self, directory: Path) -> DirectoryLock:
        return self._file_system.lock(directory)

    def modified_ms(self, path: Path) -> int | None:
        return self._file_system.modified_ms(path)

    def identity(self, path: Path) -> str:
        return self._file_system.identity(path)

    def link_count(self, path: Path) -> int:
        return self._file_system.link_count(path)

    def usable_bytes(self, path: Path) -> tuple[int, int]:
        return self._file_system.usable_bytes(path)

    def release_preallocations(self, directory: Path) -> None:
        self._file_system.release_preallocations(directory)

    def _do[Result](self, work: Callable[[], Result]) -> Result:
        return _until_done(work, self._wait)
