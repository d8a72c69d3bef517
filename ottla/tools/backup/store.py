"""The backups in one directory or bucket: reading and removing them.

    ottla-backup                  the format's version
    000001.manifest               a backup exists once its manifest does
    000001.spare                  a copy of that manifest and its metadata, written afterwards
    data/000001/000000.log        the files that backup 1 wrote; later backups may use them too
    damaged/000001/000000.log     empty; a verification could not read the file of this name
    erasures/000003               the cluster's first three erasures
                                  (:mod:`ottla.tools.backup.erasures`)
    erasures/location             how the cluster knows this location
                                  (:mod:`ottla.tools.backup.location`)

A backup writes only into its own directory under ``data/``, and then creates its manifest
(:mod:`ottla.tools.backup.attempt`). Pruning removes manifests, and then the files that no manifest
needs. So a crash at any moment leaves only unused files. Readers take no lock, so that they work on
read-only media.

Only chunks are irreplaceable: an intact manifest also proves the format.
"""

import errno
import re
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from ottla.common.record.checksum import crc32c
from ottla.common.runtime.directory_store import DirectoryStore
from ottla.common.runtime.objects import (
    CHECK_TIMEOUT_MS,
    BlockingStore,
    ObjectDeniedError,
    ObjectMissingError,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
)
from ottla.common.runtime.stores import open_blocking_store
from ottla.common.runtime.threaded_store import DaemonThreads
from ottla.model.limits import MIB
from ottla.model.wording import named
from ottla.storage.chunks.chunk import StoredFile
from ottla.tools.backup.calls import Calls, RetriedCalls
from ottla.tools.backup.errors import (
    BackupError,
    DamagedBackupError,
    DeniedFileError,
    DeniedWriteError,
    LocationBusyError,
    MissingBackupError,
    MissingFileError,
    WrongLocationError,
)
from ottla.tools.backup.manifest import (
    FORMAT_VERSION,
    Manifest,
    decode_manifest,
    decode_spare,
    encode_manifest,
)

FORMAT_FILE: Final = "ottla-backup"
FORMAT: Final = f"version={FORMAT_VERSION}\n".encode()
DATA_DIRECTORY: Final = "data"
MARKS_DIRECTORY: Final = "damaged"

CHUNK_BYTES: Final = 8 * MIB
"""A chunk ends with the response that takes it to this size, so it has up to 15 MiB. A restore
reads whole chunks, and the allocator reuses buffers of that size without page faults."""

NOT_DATA: Final = frozenset({".lock", "lost+found"})
"""A directory that has nothing else counts as empty."""

ATTEMPT_DIGITS: Final = 12
"""The number of random digits that follow a backup's number in its directory's name in a bucket."""

REQUESTS_AT_ONCE: Final = 64
"""The most requests at once. It is more than a command makes, so that requests that hang leave
threads for the others."""

CHECK_DELAYS_S: Final = (0.2, 0.5, 1)
"""The delays between a command's first requests, which must report a wrong endpoint in seconds."""

_MANIFEST: Final = re.compile(r"([0-9]+)\.(?:manifest|spare)")
_NEWER_FORMAT: Final = re.compile(rb"version=[1-9][0-9]*\n")
_DATA_FILE: Final = re.compile(r"[0-9]+/[^/]+")


def open_backups(location: str | Path, *, read_only: bool = False) -> BackupStore:
    """Return the backups at a location; raise within seconds if it cannot be reached."""
    objects = open_blocking_store(location, read_only=read_only)
    deadline_s = time.monotonic() + CHECK_TIMEOUT_MS / 1000
    for delay_s in (*CHECK_DELAYS_S, None):
        try:
            objects.check()
            break
        except StoreUnavailableError:
            if delay_s is None or time.monotonic() + delay_s >= deadline_s:
                raise
            time.sleep(delay_s)
    return backups_in(objects)


def backups_in(objects: BlockingStore) -> BackupStore:
    """Return the backups in a store, without a request."""
    if isinstance(objects, DirectoryStore):
        return BackupStore(objects)
    return BackupStore(objects, calls=RetriedCalls(DaemonThreads(REQUESTS_AT_ONCE, "ottla-store")))


def manifest_name(number: int) -> str:
    """Return the name of a backup's manifest."""
    return f"{number:06}.manifest"


def spare_name(number: int) -> str:
    """Return the name of the copy of a backup's manifest and metadata."""
    return f"{number:06}.spare"


def numbers_in(names: Collection[str]) -> list[int]:
    """Return the numbers of the backups that a location with these entries has, oldest first."""
    return sorted({int(name[1]) for name in map(_MANIFEST.fullmatch, names) if name})


def writer_of(name: str) -> int:
    """Return the number of the backup that wrote a file below ``data/``, or tried to."""
    directory = name.partition("/")[0]
    return int(directory[:-ATTEMPT_DIGITS] if len(directory) > ATTEMPT_DIGITS else directory)


def damage_of(read: Callable[[], object]) -> str:
    """Return the damage that ``read`` finds; empty if there is none."""
    try:
        read()
    except DamagedBackupError as error:
        return str(error)
    return ""


class BackupStore:
    """The backups in one directory or bucket. Every method waits for the store."""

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

    def call[**P, T](self, method: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Call a method of :attr:`objects`; a failure is a :exc:`BackupError`."""
        try:
            return self.calls.run(partial(method, *args, **kwargs))
        except ObjectMissingError as error:
            raise MissingFileError(str(error)) from error
        except ObjectDeniedError as error:
            raise DeniedWriteError(str(error)) from error.__cause__
        except StoreError as error:
            kind = WrongLocationError if isinstance(error, StoreRejectedError) else BackupError
            raise kind(str(error)) from error.__cause__

    @contextmanager
    def interruptible(self) -> Iterator[None]:
        """End calls on other threads within seconds after a failure or Ctrl-C in the block."""
        with ExitStack() as unless_complete:
            unless_complete.callback(self.calls.interrupt)
            yield
            unless_complete.pop_all()

    # --- Reading ---

    def numbers(self) -> list[int]:
        """Return the numbers of the backups, oldest first."""
        names = self.call(self.objects.children)
        numbers = numbers_in(names)
        if (problem := self.problem_of_format()) and all(
            damage_of(partial(read, number))
            for number in reversed(numbers)
            for read in (self.original, self.spare)
        ):
            raise WrongLocationError(
                problem
                if FORMAT_FILE in names
                else f"{self.location} is not a backup directory: it has no file {FORMAT_FILE}; "
                "check the path"
            )
        return numbers

    def problem_of_format(self) -> str:
        """Return how the format file is damaged, if it is; raise if it is of a newer format."""
        try:
            found = bytes(self.get(FORMAT_FILE))
        except DamagedBackupError as error:
            return str(error)
        if found == FORMAT:
            return ""
        problem = (
            f"{self.location}/{FORMAT_FILE} contains "
            f"{found[:40].decode(errors='replace').strip()!r}, but this version of Ottla reads "
            f"only version={FORMAT_VERSION}"
        )
        if _NEWER_FORMAT.match(found):
            raise WrongLocationError(
                f"{problem}; use the version that wrote the backup, or a later one. If this "
                "version wrote it, the file is damaged; delete it"
            )
        return f"{problem}; if the file is damaged, delete it"

    def manifest(self, number: int) -> Manifest:
        """Read the manifest of one backup, or else its spare."""
        try:
            return self.original(number)
        except DamagedBackupError as error:
            problem = error
        try:
            manifest, _ = self.spare(number)
            if isinstance(problem, MissingFileError):
                # Pruning by an earlier version leaves the spare, but not the metadata.
                with suppress(DeniedFileError):
                    self.get(f"{DATA_DIRECTORY}/{manifest.metadata.name}")
        except DeniedFileError:
            raise
        except DamagedBackupError as error:
            if not (isinstance(problem, MissingFileError) and isinstance(error, MissingFileError)):
                raise problem from None
            others = [each for each in reversed(self.numbers()) if each != number]
            raise MissingBackupError(
                f"{self.location} has no backup {number}; it has {named(others) or 'none'}"
            ) from None
        return manifest

    def metadata(self, manifest: Manifest) -> bytes:
        """Read the metadata of one backup, or else its spare."""
        try:
            return bytes(self.read(manifest.metadata))
        except DamagedBackupError:
            with suppress(DamagedBackupError):
                copy, metadata = self.spare(manifest.number)
                if copy == manifest:
                    return metadata
            raise

    def original(self, number: int) -> Manifest:
        """Read a manifest from its own file."""
        return self._decoded(manifest_name(number), decode_manifest)

    def spare(self, number: int) -> tuple[Manifest, bytes]:
        """Read the copy of a manifest and its metadata."""
        return self._decoded(spare_name(number), decode_spare)

    def _decoded[T](self, name: str, decode: Callable[[bytes], T]) -> T:
        try:
            return decode(bytes(self.get(name)))
        except ValueError as error:
            raise DamagedBackupError(f"{self.location}/{name} is damaged: {error}") from error

    def last_complete(self) -> Manifest | None:
        """Return the newest backup without gaps."""
        return next((each for each in self.newest_first() if not each.gaps()), None)

    def newest_first(self, numbers: Sequence[int] | None = None) -> Iterator[Manifest]:
        """Yield the manifests that are neither damaged nor pruned meanwhile."""
        for number in reversed(self.numbers() if numbers is None else numbers):
            try:
                yield self.manifest(number)
            except DamagedBackupError, MissingBackupError:
                continue

    def read(self, file: StoredFile) -> memoryview:
        """Return the verified content of a file."""
        content = self.get(f"{DATA_DIRECTORY}/{file.name}")
        if problem := self.problem_of_size(file, len(content)):
            raise DamagedBackupError(problem)
        if crc32c(content) != file.crc32c:
            raise DamagedBackupError(
                f"{self._path_of(file)} is damaged: it does not match its checksum"
            )
        return content

    def problem_of(self, file: StoredFile) -> str:
        """Read a file, and return how it is damaged; empty if it is intact."""
        return damage_of(partial(self.read, file))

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

    def get(self, name: str) -> memoryview:
        """Read a file. A bad sector or a denial is damage to it, so that others are still read."""
        try:
            return self.call(self.objects.get, name)
        except DeniedWriteError as error:
            raise DeniedFileError(str(error)) from error.__cause__
        except BackupError as error:
            if isinstance(cause := error.__cause__, OSError) and cause.errno == errno.EIO:
                raise DamagedBackupError(
                    f"{self.location}/{name} is damaged: {cause.strerror}"
                ) from cause
            raise

    # --- Spares and marks ---

    def put_spare(self, manifest: Manifest, metadata: bytes) -> None:
        """Write the spare of a backup that exists."""
        content = encode_manifest(manifest) + metadata
        self.call(self.objects.put, spare_name(manifest.number), content)

    def marked(self) -> set[str]:
        """Return the files below ``data/`` that are marked as damaged."""
        listed = self.call(self.objects.list, MARKS_DIRECTORY)
        names = (each.name.partition("/")[2] for each in listed)
        return set(filter(_DATA_FILE.fullmatch, names))

    def mark(self, *, damaged: Collection[str] = (), cleared: Collection[str]) -> None:
        """Keep later backups and pruning from relying on the ``damaged`` files."""
        marked = self.marked()
        for name in sorted(set(damaged) - marked):
            self.call(self.objects.put, f"{MARKS_DIRECTORY}/{name}", b"")
        if outdated := sorted(marked.intersection(cleared)):
            self.call(self.objects.delete, [f"{MARKS_DIRECTORY}/{name}" for name in outdated])

    # --- Removing ---

    @contextmanager
    def directory_locked(self) -> Iterator[None]:
        """Exclude other writers if the store is a directory. A bucket has no such lock."""
        with ExitStack() as held:
            if isinstance(self.objects, DirectoryStore):
                try:
                    self.call(held.enter_context, self.objects.locked())
                except BlockingIOError as error:
                    raise LocationBusyError(
                        f"{self.location} is {error.strerror}, which creates or prunes a backup; "
                        "wait for it to finish"
                    ) from None
            yield

    def remove_backups(self, numbers: Collection[int]) -> None:
        """Remove manifests and spares, but not their files. A spare that is in use goes last."""
        names = set(self.call(self.objects.children)) if numbers else set()
        spared = [each for each in numbers if spare_name(each) in names]
        in_use = [each for each in spared if damage_of(partial(self.original, each))]
        self.call(self.objects.delete, [spare_name(each) for each in spared if each not in in_use])
        self.call(self.objects.delete, [manifest_name(each) for each in numbers])
        self.call(self.objects.delete, [spare_name(each) for each in in_use])

    def remove_files(self, names: Collection[str]) -> None:
        """Remove files below ``data/``."""
        self.call(self.objects.delete, [f"{DATA_DIRECTORY}/{name}" for name in sorted(names)])
