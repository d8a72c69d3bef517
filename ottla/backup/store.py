"""The backups in one directory or bucket: reading and removing them.

    ottla-backup                  the format's version
    000001.manifest               a backup exists if and only if its manifest does
    data/000001/000000.log        the files that backup 1 wrote; later backups may use them too

A backup writes only into its own directory under ``data/``, and then creates its manifest
(:mod:`ottla.backup.attempt`). Pruning removes manifests, and then the files that no manifest needs.
So a crash at any moment leaves only unused files. Readers take no lock, so that they work on
read-only media.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Final, ParamSpec, TypeVar

from ottla.backup.calls import Calls, RetriedCalls
from ottla.backup.errors import (
    BackupError,
    DamagedBackupError,
    MissingBackupError,
    WrongLocationError,
)
from ottla.backup.manifest import FORMAT_VERSION, Manifest, decode_manifest
from ottla.model.limits import MIB
from ottla.model.wording import named
from ottla.record.checksum import crc32c
from ottla.runtime.directory_store import DirectoryStore
from ottla.runtime.objects import BlockingStore, ObjectMissingError, StoreError, StoreRejectedError
from ottla.runtime.stores import open_blocking_store
from ottla.runtime.threaded_store import DaemonThreads
from ottla.storage.chunks.chunk import StoredFile

FORMAT_FILE: Final = "ottla-backup"
FORMAT: Final = f"version={FORMAT_VERSION}\n".encode()
DATA_DIRECTORY: Final = "data"

CHUNK_BYTES: Final = 8 * MIB
"""A chunk ends with the response that takes it to this size, so it has up to 15 MiB. A restore
reads whole chunks, and the allocator reuses buffers of that size without page faults."""

NOT_DATA: Final = frozenset({".lock", "lost+found"})
"""A directory that has nothing else counts as empty."""

ATTEMPT_DIGITS: Final = 12
"""In a bucket, a backup's directory has its number followed by so many random digits."""

REQUESTS_AT_ONCE: Final = 64
"""More than a command makes, so that requests that hang leave threads for the others."""

_MANIFEST: Final = re.compile(r"([0-9]+)\.manifest")
_DATA_FILE: Final = re.compile(r"[0-9]+/[^/]+")

T = TypeVar("T")
P = ParamSpec("P")


def open_backups(location: str | Path, *, read_only: bool = False) -> BackupStore:
    """Return the backups at a location; raise within seconds if it cannot be reached."""
    objects = open_blocking_store(location, read_only=read_only)
    objects.check()
    if isinstance(objects, DirectoryStore):
        return BackupStore(objects)
    return BackupStore(objects, calls=RetriedCalls(DaemonThreads(REQUESTS_AT_ONCE, "ottla-store")))


def manifest_name(number: int) -> str:
    """Return the name of a backup's manifest."""
    return f"{number:06}.manifest"


def writer_of(name: str) -> int:
    """Return the number of the backup that wrote a file below ``data/``, or tried to."""
    directory = name.partition("/")[0]
    return int(directory[:-ATTEMPT_DIGITS] if len(directory) > ATTEMPT_DIGITS else directory)


class BackupStore:
    """See the module. Every method waits for the store."""

    def __init__(
        self,
        objects: BlockingStore,
        *,
        calls: Calls | None = None,
        threads: Callable[[int, str], Executor] = ThreadPoolExecutor,
        chunk_bytes: int = CHUNK_BYTES,
    ) -> None:
        """``threads`` makes a pool of a given size and name, in which callers wait."""
        self.objects: Final = objects
        self.location: Final = objects.location
        self.is_directory: Final = isinstance(objects, DirectoryStore)
        self.calls: Final = calls or Calls()
        self.threads: Final = threads
        self.chunk_bytes: Final = chunk_bytes

    def call(self, method: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a method of :attr:`objects`; a failure is a :exc:`BackupError`."""
        try:
            return self.calls.run(partial(method, *args, **kwargs))
        except ObjectMissingError as error:
            raise DamagedBackupError(str(error)) from error
        except StoreError as error:
            kind = WrongLocationError if isinstance(error, StoreRejectedError) else BackupError
            raise kind(str(error)) from error.__cause__

    @contextmanager
    def interruptible(self) -> Iterator[None]:
        """After a failure or Ctrl-C in the block, calls on other threads end within seconds."""
        with ExitStack() as unless_complete:
            unless_complete.callback(self.calls.interrupt)
            yield
            unless_complete.pop_all()

    # --- Reading ---

    def numbers(self) -> list[int]:
        """Return the numbers of the backups, oldest first."""
        names = self.call(self.objects.children)
        if FORMAT_FILE not in names:
            raise WrongLocationError(
                f"{self.location} is not a backup directory: it has no file {FORMAT_FILE}; check "
                "the path"
            )
        if (found := bytes(self._get(FORMAT_FILE))) != FORMAT:
            raise WrongLocationError(
                f"{self.location}/{FORMAT_FILE} contains "
                f"{found[:40].decode(errors='replace').strip()!r}, but this version of Ottla reads "
                f"only version={FORMAT_VERSION}; use the version that wrote the backup, or a later "
                "one"
            )
        return sorted(int(name[1]) for name in map(_MANIFEST.fullmatch, names) if name)

    def manifest(self, number: int) -> Manifest:
        """Read the manifest of one backup."""
        name = manifest_name(number)
        try:
            return decode_manifest(bytes(self._get(name)))
        except DamagedBackupError:
            if number in (numbers := self.numbers()):
                raise
            raise MissingBackupError(
                f"{self.location} has no backup {number}; it has {named(numbers[::-1]) or 'none'}"
            ) from None
        except ValueError as error:
            raise DamagedBackupError(f"{self.location}/{name} is damaged: {error}") from error

    def newest_first(self, numbers: Sequence[int] | None = None) -> Iterator[Manifest]:
        """Yield the manifests that are neither damaged nor pruned meanwhile."""
        for number in reversed(self.numbers() if numbers is None else numbers):
            try:
                yield self.manifest(number)
            except (DamagedBackupError, MissingBackupError):
                continue

    def read(self, file: StoredFile) -> memoryview:
        """Return the verified content of a file."""
        content = self._get(f"{DATA_DIRECTORY}/{file.name}")
        if problem := self.problem_of_size(file, len(content)):
            raise DamagedBackupError(problem)
        if crc32c(content) != file.crc32c:
            raise DamagedBackupError(
                f"{self._path_of(file)} is damaged: it does not match its checksum"
            )
        return content

    def problem_of(self, file: StoredFile) -> str:
        """Read a file, and return how it is damaged; empty if it is intact."""
        try:
            self.read(file)
        except DamagedBackupError as error:
            return str(error)
        return ""

    def problem_of_size(self, file: StoredFile, size_bytes: int | None) -> str:
        """Return the same, judging only by the size that a file has; ``None`` if it is missing."""
        if size_bytes == file.size_bytes:
            return ""
        if size_bytes is None:
            return f"{self._path_of(file)} is missing"
        return f"{self._path_of(file)} is damaged: it has {size_bytes} bytes, not {file.size_bytes}"

    def sizes(self) -> dict[str, int]:
        """Return the size of every file below ``data/``, by the name that a manifest gives it."""
        listed = self.call(self.objects.list, DATA_DIRECTORY)
        sizes = ((each.name.partition("/")[2], each.size_bytes) for each in listed)
        return {name: size_bytes for name, size_bytes in sizes if _DATA_FILE.fullmatch(name)}

    def _path_of(self, file: StoredFile) -> str:
        return f"{self.location}/{DATA_DIRECTORY}/{file.name}"

    def _get(self, name: str) -> memoryview:
        """Report a bad sector as damage to one file, so that the others are still read."""
        try:
            return self.call(self.objects.get, name)
        except BackupError as error:
            if isinstance(cause := error.__cause__, OSError) and cause.errno == errno.EIO:
                raise DamagedBackupError(
                    f"{self.location}/{name} is damaged: {cause.strerror}"
                ) from cause
            raise

    # --- Removing ---

    @contextmanager
    def directory_locked(self) -> Iterator[None]:
        """In a directory, exclude other writers. A bucket has no such lock."""
        with ExitStack() as held:
            if isinstance(self.objects, DirectoryStore):
                try:
                    self.call(held.enter_context, self.objects.locked())
                except BlockingIOError as error:
                    raise BackupError(
                        f"{self.location} is {error.strerror}, which creates or prunes a backup; "
                        "wait for it to finish"
                    ) from None
            yield

    def remove_backups(self, numbers: Collection[int]) -> None:
        """Remove manifests, but not their files."""
        self.call(self.objects.delete, [manifest_name(number) for number in numbers])

    def remove_files(self, names: Collection[str]) -> None:
        """Remove files below ``data/``."""
        self.call(self.objects.delete, [f"{DATA_DIRECTORY}/{name}" for name in sorted(names)])
