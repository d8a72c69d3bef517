"""An object store in a directory: one file per object. Several processes may share it.

An object is written under a temporary name, synced, and renamed. ``create`` holds the directory's
lock between its check and its rename, because not every file system has hard links. Subdirectories
are made and removed as objects need them.
"""

import errno
import secrets
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import count, takewhile
from pathlib import Path
from typing import Final, Protocol

from ottla.common.runtime.file_errors import NO_ROOM
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.objects import (
    Content,
    ObjectDeniedError,
    ObjectMissingError,
    StoredObject,
    StoreRejectedError,
    StoreUnavailableError,
    checked_name,
    delete_each,
    pieces_of,
)

LOCK_ATTEMPTS: Final = 500
LOCK_RETRY_S: Final = 0.01
"""Another ``create`` holds the lock only for a rename."""

DIRECTORY_ATTEMPTS: Final = 5
"""Another process may remove an empty directory just before a file is created in it."""

_NOT_OBJECTS: Final = frozenset({".lock", "lost+found"})
_REJECTIONS: Final = frozenset(
    {errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOTDIR, errno.EISDIR, errno.EEXIST}
)


class SharedFileSystem(FileSystem, Protocol):
    """A file system in which another process may be using a directory."""

    def remove_if_empty(self, directory: Path) -> bool:
        """Remove a directory atomically if it is empty, and return whether it was. Not synced."""

    def size_of(self, path: Path) -> int:
        """Return the size of a file, even without the permission to open it."""


class DirectoryStore:
    """See :class:`~ottla.common.runtime.objects.BlockingStore`."""

    def __init__(self, directory: Path, file_system: SharedFileSystem) -> None:
        """The directory is made by the first write."""
        self.directory: Final = directory
        self.location: Final = str(directory)
        self._files = file_system
        self._writer = secrets.token_hex(4)
        self._serials = count()
        self._creating = threading.Lock()
        self._is_locked = False

    def get(self, name: str) -> memoryview:
        path = self.directory / name
        with self._reporting(path), self._denying("read", path):
            try:
                return memoryview(self._files.read(path))
            except FileNotFoundError:
                raise ObjectMissingError(f"{path} is missing") from None

    def put(self, name: str, content: Content) -> None:
        with self._prepared(name, content) as temporary:
            self._files.rename(temporary, self.directory / name)

    def create(self, name: str, content: Content) -> bool:
        with self._prepared(name, content) as temporary, self._creating, ExitStack() as stack:
            if not self._is_locked:
                self._wait_for_lock(stack)
            if self._files.exists(self.directory / name):
                self._files.remove(temporary)
                return False
            self._files.rename(temporary, self.directory / name)
            return True

    def list(self, directory: str = "") -> Sequence[StoredObject]:
        with self._reporting(self.directory / directory):
            return sorted(self._walk(directory), key=lambda each: each.name)

    def children(self, directory: str = "") -> Sequence[str]:
        path = self.directory / directory
        with self._reporting(path):
            names = self._names(path) or ()
            return sorted(name + "/" * (self._names(path / name) is not None) for name in names)

    def delete(self, names: Sequence[str]) -> None:
        with self._reporting(self.directory):
            delete_each(names, self._remove)
            for parent in sorted({Path(name).parent for name in names}):
                with suppress(FileNotFoundError):
                    self._files.sync_directory(self.directory / parent)
                for each in (parent, *parent.parents)[:-1]:
                    if not self._files.remove_if_empty(self.directory / each):
                        break

    def identity(self, name: str) -> str:
        """Return what distinguishes an object's file from its copies; empty if it is missing."""
        with self._reporting(self.directory / name), suppress(FileNotFoundError):
            return self._files.identity(self.directory / name)
        return ""

    def check(self) -> None:
        with self._reporting(self.directory), suppress(FileNotFoundError):
            self._files.list(self.directory)

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Hold the directory's lock; :exc:`BlockingIOError` if another process does."""
        with self._reporting(self.directory):
            self._make_root()
            lock = self._files.lock(self.directory)
        self._is_locked = True
        try:
            yield
        finally:
            self._is_locked = False
            lock.release()

    def _wait_for_lock(self, stack: ExitStack) -> None:
        for _ in range(LOCK_ATTEMPTS):
            with suppress(BlockingIOError):
                return stack.enter_context(self.locked())
            time.sleep(LOCK_RETRY_S)
        raise StoreUnavailableError(f"{self.directory} is locked by another process; retry later")

    @contextmanager
    def _prepared(self, name: str, content: Content) -> Iterator[Path]:
        """Yield a synced temporary file, and then make its new name durable."""
        path = self.directory / checked_name(name)
        temporary = path.with_name(f"{path.name}.{self._writer}-{next(self._serials)}.tmp")
        with self._reporting(path):
            self._make_root()
            try:
                self._write(temporary, content)
                yield temporary
            except OSError, StoreUnavailableError, StoreRejectedError:
                with suppress(OSError):
                    self._files.remove(temporary)
                raise
            # Another writer may have made a parent, and not synced it yet.
            for parent in Path(name).parents:
                self._files.sync_directory(self.directory / parent)

    def _write(self, path: Path, content: Content) -> None:
        for remaining in reversed(range(DIRECTORY_ATTEMPTS)):
            try:
                self._files.make_directory(path.parent)
                file = self._files.open(path, create=True)
                break
            except FileNotFoundError, FileExistsError:
                if not remaining:
                    raise
        with closing(file):
            if pieces := pieces_of(content):
                file.append(pieces)
            file.sync()

    def _make_root(self) -> None:
        above = (self.directory, *self.directory.parents)
        if missing := list(takewhile(lambda path: not self._files.exists(path), above)):
            self._files.make_directory(self.directory)
            for path in reversed(missing):
                self._files.sync_directory(path.parent)

    def _names(self, path: Path) -> Sequence[str] | None:
        """Return the entries of a directory; ``None`` if it is a file, or missing."""
        try:
            return [name for name in self._files.list(path) if name not in _NOT_OBJECTS]
        except FileNotFoundError, NotADirectoryError:
            return None

    def _walk(self, directory: str) -> Iterator[StoredObject]:
        pending = [(directory, self._names(self.directory / directory) or ())]
        while pending:
            parent, entries = pending.pop()
            for entry in entries:
                name = f"{parent}/{entry}" if parent else entry
                path = self.directory / name
                if (inner := self._names(path)) is not None:
                    pending.append((name, inner))
                    continue
                with suppress(FileNotFoundError):
                    size_bytes = self._files.size_of(path)
                    yield StoredObject(name, size_bytes, self._files.modified_ms(path) or 0)

    def _remove(self, name: str) -> None:
        with self._denying("delete", self.directory / name), suppress(FileNotFoundError):
            self._files.remove(self.directory / name)

    @contextmanager
    def _denying(self, action: str, path: Path) -> Iterator[None]:
        try:
            yield
        except (PermissionError, IsADirectoryError) as error:
            self.check()
            raise ObjectDeniedError(
                f"cannot {action} {path}: {error.strerror}; check its owner and permissions"
            ) from error

    @contextmanager
    def _reporting(self, path: Path) -> Iterator[None]:
        try:
            yield
        except BlockingIOError:
            raise
        except OSError as error:
            if error.errno in NO_ROOM:
                raise StoreUnavailableError(
                    f"the disk that holds {self.directory} is full; free some space and retry"
                ) from error
            kind = StoreRejectedError if error.errno in _REJECTIONS else StoreUnavailableError
            raise kind(
                f"cannot use {path}: {error.strerror}; check the path, its permissions and its disk"
            ) from error
