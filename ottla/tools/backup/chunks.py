"""Writes the files of one backup. Fetching, checking and writing overlap.

One thread checks the fetched batches and gathers them in memory, and others put the finished files.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from typing import Final

from ottla.model.limits import MIB
from ottla.storage.chunks.chunk import StoredFile
from ottla.storage.chunks.writer import NewFile
from ottla.tools.backup.attempt import Attempt

PUTS_AT_ONCE: Final = 16
PUT_BYTES_AT_ONCE: Final = 45 * MIB
"""Copying waits while more is being put. The count hides a bucket's latency for small files."""

PUT_THREADS: Final = "ottla-backup-put"


class BackupFiles:
    """The new files of one backup. Only :meth:`run` and :meth:`close` are called from outside."""

    def __init__(self, attempt: Attempt) -> None:
        self.attempt: Final = attempt
        self.chunk_bytes: Final = attempt.store.chunk_bytes
        self._writer = attempt.store.threads(1, "ottla-backup")
        self._putters = attempt.store.threads(PUTS_AT_ONCE, PUT_THREADS)
        self._puts: deque[tuple[int, Future[None]]] = deque()

    async def run[T](self, work: Callable[[], T]) -> T:
        """Run ``work`` on the writing thread, where it may call the methods below."""
        return await asyncio.wrap_future(self._writer.submit(work))

    def finish(self, new: NewFile) -> StoredFile:
        """End a file. It is durable after :meth:`wait_for_puts`."""
        puts = self._puts
        while puts and (
            puts[0][1].done()
            or len(puts) >= PUTS_AT_ONCE
            or sum(size_bytes for size_bytes, _ in puts) + new.size_bytes > PUT_BYTES_AT_ONCE
        ):
            self._wait_for_oldest()
        file = self.attempt.new_file(new.suffix, new.size_bytes, new.crc32c)
        puts.append((new.size_bytes, self._putters.submit(self.attempt.put, file, new.buffers)))
        return file

    def wait_for_puts(self) -> None:
        """Return when all finished files are durable."""
        while self._puts:
            self._wait_for_oldest()

    def _wait_for_oldest(self) -> None:
        self._puts[0][1].result()  # a failed one stays, so that the backup cannot complete
        self._puts.popleft()

    def close(self) -> None:
        """Wait until no thread writes any more."""
        self._writer.shutdown(cancel_futures=True)
        self._putters.shutdown(cancel_futures=True)
