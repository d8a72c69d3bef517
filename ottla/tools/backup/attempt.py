"""One attempt to add a backup: the order of writes that keeps every backup whole.

In a directory, a file lock excludes other writers. A bucket has no lock that holds against a paused
process or a late request, so these rules suffice without one:

1. An attempt at backup N reuses only files of the newest backup, N - 1, and writes the others into
   a directory that no other attempt uses.
2. It succeeds only if it creates manifest N, and N is then the newest.
3. Pruning keeps the newest backup that it sees, M, with its files, and the files of all attempts
   beyond M. An attempt that loses a file therefore has a number up to M, and fails by rule 2.
"""

from contextlib import ExitStack, suppress
from itertools import count
from random import Random, SystemRandom
from typing import Final

from ottla.common.runtime.clock import Clock
from ottla.common.runtime.objects import Content
from ottla.common.runtime.system_clock import SystemClock
from ottla.model.wording import named
from ottla.storage.chunks.chunk import StoredFile
from ottla.tools.backup.errors import (
    BackupError,
    DeniedWriteError,
    LocationBusyError,
    WrongLocationError,
)
from ottla.tools.backup.lease import Holder, Lease
from ottla.tools.backup.location import Location
from ottla.tools.backup.manifest import Manifest, encode_manifest
from ottla.tools.backup.store import (
    ATTEMPT_DIGITS,
    DATA_DIRECTORY,
    FORMAT,
    FORMAT_FILE,
    BackupStore,
    manifest_name,
    numbers_in,
    writer_of,
)


class Attempt:
    """Call :meth:`begin` first, and :meth:`close` in any case. Its methods wait for the store."""

    def __init__(
        self,
        store: BackupStore,
        holder: Holder | None = None,
        clock: Clock | None = None,
        random: Random | None = None,
    ) -> None:
        self.store: Final = store
        self.number = 0
        self._holder = holder or Holder.this_process()
        self._lease = Lease(store, self._holder, clock or SystemClock())
        self._random = random or SystemRandom()
        self._held = ExitStack()
        self._directory = ""
        self._serials = count()
        self._gap_serials = count()
        self._found: dict[str, int] = {}
        self._own: dict[str, int] = {}
        self._may_be_complete = False

    def begin(self, cluster_id: str) -> Manifest | None:
        """Claim a missing or empty location, and return the backup whose files may be reused."""
        store = self.store
        store.calls.resume()
        self._claim()
        numbers = store.numbers()
        previous = next(store.newest_first(numbers), None)
        if previous is not None and previous.cluster_id != cluster_id:
            raise WrongLocationError(
                f"{store.location} has backups of cluster {previous.cluster_id}, but this is "
                f"cluster {cluster_id}; use another directory"
            )
        self.number = max(numbers, default=0) + 1
        self._directory = f"{self.number:06}"
        self._found = store.sizes()
        for name in store.marked():
            self._found.pop(name, None)
        if store.is_directory:
            self._remove_other_attempts()
        else:
            self._directory += f"{self._random.randrange(10**ATTEMPT_DIGITS):0{ATTEMPT_DIGITS}}"
        return previous

    def location(self, cluster_id: str) -> Location:
        """Return the claimed location as the cluster is to know it."""
        new_id = self._random.randbytes(16).hex()
        return Location.claimed(self.store, cluster_id, host=self._holder.host, new_id=new_id)

    def _claim(self) -> None:
        store, objects = self.store, self.store.objects
        names = store.call(objects.children)
        if FORMAT_FILE in names or numbers_in(names):
            store.numbers()  # checks the format
        # The format file may have been interrupted on its way to its name.
        elif others := [name for name in names if not name.startswith(FORMAT_FILE)]:
            raise WrongLocationError(
                f"{store.location} is not a backup directory, and contains {named(others)}; "
                "specify a new or empty directory"
            )
        self._held.enter_context(store.directory_locked())
        if FORMAT_FILE not in names:
            store.call(objects.create, FORMAT_FILE, FORMAT)
        elif store.problem_of_format():
            with suppress(DeniedWriteError):
                store.call(objects.put, FORMAT_FILE, FORMAT)
        if store.is_directory:
            store.call(objects.delete, [name for name in names if _is_interrupted(name)])
            return
        with suppress(DeniedWriteError):
            if store.call(objects.create, FORMAT_FILE, FORMAT):
                raise WrongLocationError(
                    f"{store.location} ignores conditional writes, so backups could overwrite each "
                    "other; upgrade the store, or use another one"
                )
        self._held.callback(self._lease.release)
        self._lease.acquire()

    def has(self, file: StoredFile) -> bool:
        """Return whether a file exists with the right size, or is being written. Does not wait."""
        return file.size_bytes in (self._found.get(file.name), self._own.get(file.name))

    def new_file(self, suffix: str, size_bytes: int, crc32c: int) -> StoredFile:
        """Name a file that is about to be written."""
        name = f"{self._directory}/{next(self._serials):06}.{suffix}"
        self._own[name] = size_bytes
        return StoredFile(name=name, size_bytes=size_bytes, crc32c=crc32c)

    def absent_file(self) -> StoredFile:
        """Name a file for a gap. No backup has the number 0, so it never exists."""
        return StoredFile(name=f"{0:06}/{next(self._gap_serials):06}.log", size_bytes=0, crc32c=0)

    def put(self, file: StoredFile, content: Content) -> None:
        """Write a file durably; from any thread."""
        if not self.store.is_directory:
            self._lease.renew()
        self.store.call(self.store.objects.put, f"{DATA_DIRECTORY}/{file.name}", content)

    def commit(self, manifest: Manifest) -> None:
        """Complete the backup, whose files are written."""
        store, name, content = self.store, manifest_name(self.number), encode_manifest(manifest)
        with suppress(DeniedWriteError):  # a retention lock; pruning removes them later
            store.remove_files(self._own.keys() - {file.name for file in manifest.files()})
        self._check_none_from(self.number)
        self._may_be_complete = True
        # A repeated request finds the manifest that the first one created.
        if not store.call(store.objects.create, name, content):
            self._may_be_complete = store.manifest(self.number) == manifest
            if not self._may_be_complete:
                raise self._overtaken()
        if store.numbers()[-1] != self.number:
            store.remove_backups([self.number])  # its files may have been pruned
            raise self._overtaken()
        with suppress(BackupError):  # pruning removes what is left
            self._remove_other_attempts()

    def close(self) -> None:
        """Remove the files of a failed attempt, as far as possible, and let other writers in."""
        with self._held, suppress(BackupError):
            if self.store.is_directory and self._may_be_complete:  # no write completes late
                self._may_be_complete = self.number in self.store.numbers()
            if not self._may_be_complete:
                self.store.remove_files(self._own)

    def _check_none_from(self, number: int) -> None:
        if max(self.store.numbers(), default=0) >= number:
            raise self._overtaken()

    def _overtaken(self) -> LocationBusyError:
        return LocationBusyError(
            f"another command has created a backup in {self.store.location} meanwhile, so this "
            "one is discarded; run only one at a time"
        )

    def _remove_other_attempts(self) -> None:
        """Remove what interrupted attempts at this number have left."""
        left = [name for name in self._found if writer_of(name) == self.number]
        self.store.remove_files(left)
        for name in left:
            del self._found[name]


def _is_interrupted(name: str) -> bool:
    return name.endswith(".tmp") and (
        name.startswith(FORMAT_FILE) or ".manifest." in name or ".spare." in name
    )
