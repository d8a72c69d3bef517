"""Reads logs for a backup, and finds the end of a range that their leader cannot read.

Trouble with old records must not delay the new ones for long, however many partitions have it. So
one backup waits only once: after a read has failed for the whole request timeout, storage errors
are no longer retried. If the archive hangs, or its errors take as long again, the backup stops
waiting for downloads too.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.raw_fetch import fetch_raw
from ottla.model.errors import OffsetNotAvailableError, RequestTimedOutError, StorageError
from ottla.model.ids import TopicPartition
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.leaders import Leaders
from ottla.v1 import log_pb2

ARCHIVE_WAIT_MS: Final = 2_000
"""How long one fetch waits for records that its broker has to download."""


class UnreadableError(BackupError):
    """A leader cannot read some records from its disk or its archive."""


class _DownloadingError(OffsetNotAvailableError):
    """The leader still waits for the archive."""


class Patience:
    """What one backup still waits for."""

    def __init__(self, timeout_ms: int) -> None:
        self.retries_storage_errors = True
        self.archive_left_ms: float = timeout_ms

    @property
    def awaits_archive(self) -> bool:
        """Whether downloads are waited for."""
        return self.archive_left_ms > 0


class LogReader:
    """Reads one partition. Its methods raise :exc:`UnreadableError`."""

    def __init__(
        self, leaders: Leaders, patience: Patience, partition: TopicPartition, archived_end: int
    ) -> None:
        self.partition: Final = partition
        self._leaders = leaders
        self._patience = patience
        self._archived_end = archived_end

    async def records(self, offsets: range) -> int:
        """Count records exactly: also aborted ones, but no markers."""
        ranges = {self.partition: offsets}
        return (await self._look_up(offsets, lambda _: self._leaders.count(ranges)))[self.partition]

    async def uncompacted_bytes(self, offsets: range) -> int | None:
        """Return the size of the batches at ``offsets``, unless the log is or was compacted."""
        return await self._look_up(
            offsets, lambda _: self._leaders.uncompacted_bytes(self.partition, offsets)
        )

    async def is_untouched(self, offsets: range, epoch: int) -> bool:
        """Whether compaction is known to have left ``offsets`` alone since this epoch began."""
        return await self._look_up(
            offsets[-1:], lambda _: self._leaders.is_untouched(self.partition, offsets, epoch)
        )

    async def fetch(self, offset: int, *, max_bytes: int) -> tuple[memoryview, int]:
        """Return at least one batch, from a committed offset, and the offset after the batches."""
        partition = self.partition
        requested = log_pb2.FetchPartition(
            topic=partition.topic, partition=partition.partition, offset=offset, max_bytes=max_bytes
        )
        wait_ms = ARCHIVE_WAIT_MS if self._patience.awaits_archive else 0

        async def fetch_at(address: Address) -> tuple[memoryview, int]:
            session = self._leaders.session
            batches, found = await fetch_raw(session, address, requested, max_wait_ms=wait_ms)
            if found.next_offset <= offset < found.high_watermark:
                raise _DownloadingError(
                    f"offset {offset} of {partition} is still being downloaded from the archive; "
                    "check its store"
                )
            if found.next_offset <= offset:
                raise OffsetNotAvailableError(
                    f"{partition} ends at offset {found.high_watermark}, but had a record at "
                    f"offset {offset} when the backup began; retry the backup"
                )
            return batches, found.next_offset

        return await self._call(offset, fetch_at)

    async def next_readable(self, offsets: range) -> int:
        """Return where the unreadable records at the start of ``offsets`` end.

        It doubles its steps and then bisects, so it may pass over a readable range that lies
        between two longer unreadable ones, but not over the end of the archive.
        """
        bad, good, step = offsets.start, offsets.stop, 1
        while bad + 1 < good:
            offset = min(bad + step, (bad + good) // 2)
            if bad < self._archived_end < offset:
                offset = self._archived_end
            try:
                await self.fetch(offset, max_bytes=1)
                good = offset
            except UnreadableError:
                bad, step = offset, offset - offsets.start
        return good

    async def _look_up[T](self, offsets: range, call: Callable[[Address], Awaitable[T]]) -> T:
        if offsets.start < self._archived_end and not self._patience.awaits_archive:
            raise UnreadableError("the archive does not respond; check its store")
        return await self._call(offsets.start, call)

    async def _call[T](self, offset: int, call: Callable[[Address], Awaitable[T]]) -> T:
        patience, now_ms = self._patience, self._leaders.session.connections.now_ms
        retries, started_ms = patience.retries_storage_errors, now_ms()

        async def attempt(address: Address) -> T:
            try:
                return await call(address)
            except StorageError as error:
                if retries:
                    raise
                patience.archive_left_ms -= now_ms() - started_ms
                raise UnreadableError(str(error)) from error
            except _DownloadingError as error:
                if patience.awaits_archive:
                    raise
                raise UnreadableError(str(error)) from error

        try:
            return await self._leaders.call(self.partition, attempt)
        except (StorageError, _DownloadingError, RequestTimedOutError) as error:
            if isinstance(error, RequestTimedOutError) and offset >= self._archived_end:
                raise
            patience.retries_storage_errors = False
            if not isinstance(error, StorageError):
                patience.archive_left_ms = 0
            raise UnreadableError(str(error)) from error
