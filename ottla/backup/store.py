"""A backup directory: its files, and the order of writes that keeps every backup whole.

    ottla-backup                  the format's version
    000001.manifest               a backup exists if and only if its manifest does
    data/000001/000000.log        the files that backup 1 wrote; later backups may use them too

A backup writes only into its own directory under ``data/``, syncs it, and then writes its manifest
atomically. Pruning removes manifests, syncs, and then removes the files that no manifest needs. So
a crash at any moment leaves only unused files. Both hold the directory's lock. Readers take no
lock, so that they work on read-only media.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

from ottla.backup.errors import BackupError, DamagedBackupError, using_files
from ottla.backup.manifest import FORMAT_VERSION, Manifest, decode_manifest, encode_manifest
from ottla.model.limits import MIB
from ottla.model.wording import named
from ottla.record.checksum import crc32c
from ottla.runtime.files import FileSystem
from ottla.storage.chunks.chunk import StoredFile
from ottla.storage.directory.claim import make_directory_durably

FORMAT_FILE: Final = "ottla-backup"
DATA_DIRECTORY: Final = "data"

CHUNK_BYTES: Final = 8 * MIB
"""A chunk ends with the response that takes it to this size, so it has up to 15 MiB. A restore
reads whole chunks, and the allocator reuses buffers of that size without page faults."""

NOT_DATA: Final = frozenset({".lock", "lost+found"})
"""A directory that has nothing else counts as empty."""

_FORMAT: Final = f"version={FORMAT_VERSION}\n".encode()
_MANIFEST: Final = re.compile(r"([0-9]+)\.manifest")
_NUMBER: Final = re.compile(r"[0-9]+")


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    """Report a bad sector as damage to one file, so that the others are still read."""
    try:
        yield
    except OSError as error:
        if error.errno == errno.EIO:
            raise DamagedBackupError(f"{path} is damaged: {error.strerror}") from error
        raise


class BackupStore:
    """The backups in one directory. Every method waits for the disk."""

    def __init__(
        self,
        directory: Path,
        *,
        file_system: FileSystem,
        threads: Callable[[int, str], Executor] = ThreadPoolExecutor,
        chunk_bytes: int = CHUNK_BYTES,
    ) -> None:
        """``threads`` makes a pool of a given size and name, in which callers wait for the disk."""
        self.threads: Final = threads
        self.chunk_bytes: Final = chunk_bytes
        self.directory: Final = directory
        self.file_system: Final = file_system
        self._data = directory / DATA_DIRECTORY

    # --- Reading ---

    def numbers(self) -> list[int]:
        """Return the numbers of the backups, oldest first."""
        with using_files(self.directory):
            self._check_format()
            names = map(_MANIFEST.fullmatch, self.file_system.list(self.directory))
            return sorted(int(name[1]) for name in names if name)

    def manifest(self, number: int) -> Manifest:
        """Read the manifest of one backup."""
        path = self._manifest_path(number)
        with using_files(self.directory):
            if not self.file_system.exists(path):
                raise BackupError(
                    f"{self.directory} has no backup {number}; it has "
                    f"{named(self.numbers()[::-1]) or 'none'}"
                )
            with _reading(path):
                content = self.file_system.read(path)
        try:
            return decode_manifest(content)
        except ValueError as error:
            raise DamagedBackupError(f"{path} is damaged: {error}") from error

    def newest_first(self) -> Iterator[Manifest]:
        """Yield the manifests that are not damaged."""
        for number in reversed(self.numbers()):
            try:
                yield self.manifest(number)
            except DamagedBackupError:
                continue

    def read(self, file: StoredFile) -> bytes:
        """Return the verified content of a file."""
        path = self._data / file.name
        with using_files(self.directory):
            if not self.file_system.exists(path):
                raise DamagedBackupError(f"{path} is missing")
            with _reading(path), closing(self.file_system.open(path)) as opened:
                if opened.size != file.size_bytes:
                    raise DamagedBackupError(
                        f"{path} is damaged: it has {opened.size} bytes, not {file.size_bytes}"
                    )
                content = opened.read_at(0, file.size_bytes)
        if crc32c(content) != file.crc32c:
            raise DamagedBackupError(f"{path} is damaged: it does not match its checksum")
        return content

    def problem_of(self, file: StoredFile) -> str:
        """Read a file, and return how it is damaged; empty if it is intact."""
        try:
            self.read(file)
        except DamagedBackupError as error:
            return str(error)
        return ""

    def has(self, file: StoredFile) -> bool:
        """Return whether a file exists with the right size; its content is not read."""
        path = self._data / file.name
        with using_files(self.directory):
            if not self.file_system.exists(path):
                return False
            with closing(self.file_system.open(path)) as opened:
                return opened.size == file.size_bytes

    def _check_format(self) -> None:
        path = self.directory / FORMAT_FILE
        if not self.file_system.exists(path):
            raise BackupError(
                f"{self.directory} is not a backup directory: it has no file {FORMAT_FILE}; check "
                "the path"
            )
        if (found := self.file_system.read(path)) != _FORMAT:
            raise BackupError(
                f"{path} contains {found[:40].decode(errors='replace').strip()!r}, but this "
                f"version of Ottla reads only version={FORMAT_VERSION}; use the version that wrote "
                "the backup, or a later one"
            )

    # --- Writing ---

    @contextmanager
    def locked(self, *, create: bool = False) -> Iterator[None]:
        """Exclude other writers. With ``create``, a missing or empty directory becomes ours."""
        file_system = self.file_system
        with using_files(self.directory):
            is_new = create and not file_system.exists(self.directory / FORMAT_FILE)
            if is_new:
                self._make_directory()
            else:
                self._check_format()
            try:
                lock = file_system.lock(self.directory)
            except BlockingIOError as error:
                raise BackupError(
                    f"{self.directory} is {error.strerror}, which creates or prunes a backup; wait "
                    "for it to finish"
                ) from None
        try:
            with using_files(self.directory):
                if is_new:
                    file_system.replace(self.directory / FORMAT_FILE, _FORMAT)
                file_system.make_directory(self._data)
                file_system.sync_directory(self.directory)
            yield
        finally:
            lock.release()

    def _make_directory(self) -> None:
        make_directory_durably(self.directory, self.file_system)
        names = self.file_system.list(self.directory)
        # The format file may have been interrupted on its way to its name.
        if others := [n for n in names if n not in NOT_DATA and not n.startswith(FORMAT_FILE)]:
            raise BackupError(
                f"{self.directory} is not a backup directory, and contains {named(others)}; "
                "specify a new or empty directory"
            )

    def begin(self) -> int:
        """Remove what interrupted backups have left, and return the number of the next backup."""
        number = max(self.numbers(), default=0) + 1
        self.abandon(number)
        with using_files(self.directory):
            self.file_system.make_directory(self._own(number))
        return number

    def new_file(self, number: int, serial: int, suffix: str) -> tuple[str, Path]:
        """Return the name and the path for a file of a backup that has begun."""
        name = f"{number:06}/{serial:06}.{suffix}"
        return name, self._data / name

    def commit(self, manifest: Manifest) -> None:
        """Complete a backup whose files are synced."""
        with using_files(self.directory):
            self._remove_unused(self._own(manifest.number), {f.name for f in manifest.files()})
            self.file_system.sync_directory(self._own(manifest.number))
            self.file_system.sync_directory(self._data)
            self.file_system.replace(
                self._manifest_path(manifest.number), encode_manifest(manifest)
            )

    def abandon(self, number: int) -> None:
        """Remove the files of the newest backup, unless it is complete."""
        with using_files(self.directory):
            is_complete = self.file_system.exists(self._manifest_path(number))
            if not is_complete and self.file_system.exists(self._own(number)):
                self.file_system.remove(self._own(number))

    def remove(self, numbers: Collection[int]) -> None:
        """Remove backups, and all files that the others do not need."""
        needed: set[str] = set()
        for number in self.numbers():
            if number not in numbers:
                needed.update(file.name for file in self.manifest(number).files())
        with using_files(self.directory):
            for number in numbers:
                self.file_system.remove(self._manifest_path(number))
            self.file_system.sync_directory(self.directory)
            for name in filter(_NUMBER.fullmatch, self.file_system.list(self._data)):
                self._remove_unused(self._data / name, needed)
                self.file_system.sync_directory(self._data / name)
                if not self.file_system.list(self._data / name):
                    self.file_system.remove(self._data / name)

    def _remove_unused(self, directory: Path, needed: Collection[str]) -> None:
        for name in self.file_system.list(directory):
            if f"{directory.name}/{name}" not in needed:
                self.file_system.remove(directory / name)

    def _own(self, number: int) -> Path:
        return self._data / f"{number:06}"

    def _manifest_path(self, number: int) -> Path:
        return self.directory / f"{number:06}.manifest"
