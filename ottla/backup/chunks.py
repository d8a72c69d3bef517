"""Writes the files of one backup. Fetching, writing and syncing overlap.

One thread checks and writes the fetched batches, and a few others sync the finished files.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from itertools import count
from typing import Final, TypeVar

from ottla.backup.errors import using_files
from ottla.backup.store import BackupStore
from ottla.record.checksum import crc32c
from ottla.runtime.files import Buffer, File
from ottla.storage.chunks.chunk import StoredFile

SYNCS_AT_ONCE: Final = 4
"""Files that are being synced; writing waits when there are more."""

T = TypeVar("T")


class NewFile:
    """A file that is being written."""

    def __init__(self, name: str, file: File) -> None:
        self.name: Final = name
        self.file: Final = file
        self.crc32c = 0

    @property
    def size_bytes(self) -> int:
        """The bytes written so far."""
        return self.file.size

    def append(self, buffers: Sequence[Buffer]) -> None:
        """Write at the end, and update the checksum."""
        self.file.append(buffers)
        for buffer in buffers:
            self.crc32c = crc32c(buffer, self.crc32c)


class BackupFiles:
    """The new files of one backup. Only :meth:`run` and :meth:`close` are called from outside."""

    def __init__(self, store: BackupStore, number: int) -> None:
        self.chunk_bytes: Final = store.chunk_bytes
        self._store = store
        self._number = number
        self._serials = count()
        self._writer = store.threads(1, "ottla-backup")
        self._syncers = store.threads(SYNCS_AT_ONCE, "ottla-backup-sync")
        self._syncs: deque[tuple[NewFile, Future[None]]] = deque()
        self._open: set[NewFile] = set()

    async def run(self, work: Callable[[], T]) -> T:
        """Run ``work`` on the writing thread, where it may call the methods below."""
        with using_files(self._store.directory):
            return await asyncio.wrap_future(self._writer.submit(work))

    def create(self, suffix: str) -> NewFile:
        """Begin a file."""
        name, path = self._store.new_file(self._number, next(self._serials), suffix)
        new = NewFile(name, self._store.file_system.open(path, create=True))
        self._open.add(new)
        return new

    def finish(self, new: NewFile) -> StoredFile:
        """End a file. It is durable after :meth:`wait_for_syncs`."""
        self.wait_for_syncs(leave=SYNCS_AT_ONCE - 1)
        self._syncs.append((new, self._syncers.submit(new.file.sync)))
        return StoredFile(name=new.name, size_bytes=new.file.size, crc32c=new.crc32c)

    def discard(self, new: NewFile) -> None:
        """Close a file."""
        self._open.remove(new)
        new.file.close()

    def wait_for_syncs(self, *, leave: int = 0) -> None:
        """Return when all finished files, except the last ``leave``, are durable."""
        while len(self._syncs) > leave:
            new, sync = self._syncs.popleft()
            sync.result()
            self.discard(new)

    def close(self) -> None:
        """Wait until no thread writes any more, and close all files."""
        self._writer.shutdown(cancel_futures=True)
        self._syncers.shutdown(cancel_futures=True)
        for new in list(self._open):
            self.discard(new)
