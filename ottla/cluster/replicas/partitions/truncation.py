"""Truncates logs that have diverged from their leaders', off the event loop.

Truncation waits for the disk at every step, and nothing else may touch the log meanwhile: its
follower appends nothing, and the rounds have released it, so that the journal cannot bring back
truncated records. After an election many partitions need truncating at once, so waiting ones are
batched.

A leader that was elected without this replica's log may lack committed records. Then no other
replica may have what is truncated here, so it is first copied to a directory that an operator can
look into (:mod:`ottla.storage.directory.kept_records`). The truncation waits until that copy fits.
It is an alarm only if the records may have been acknowledged (:mod:`ottla.replication.loss_risk`).
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from msgspec import Struct

from ottla.cluster.replicas.partitions.spare_space import SpareSpace
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.model.producers import EncodedProducers
from ottla.storage.directory.kept_records import awaited_commits, size_to_keep
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.directory.partition_directories import truncated_directory, uncommitted_directory
from ottla.storage.log.log import PartitionLog

TRUNCATIONS_AT_ONCE_MAX: Final = 64
"""Logs truncated in one job on the log thread before the waiting partitions are notified."""

RECORDS_KEPT: Final = Event("replica.records_kept", Severity.ERROR)
UNCOMMITTED_KEPT: Final = Event("replica.uncommitted_kept", Severity.WARNING)
PRODUCERS_NOT_STORED: Final = Event("replica.producers_not_stored", Severity.WARNING)

_PERHAPS_ACKNOWLEDGED: Final = (
    "the leader was elected while this replica was unavailable, and lacks these records, which may "
    "have been acknowledged"
)
_UNCOMMITTED: Final = (
    "the leader lacks these records, so they were never acknowledged, unless its disk has lost "
    "synced data or was rolled back; in any other case, remove the directory"
)


class PlannedTruncation(Struct, frozen=True, kw_only=True):
    """A truncation of one log."""

    log: PartitionLog
    offset: Offset
    restarts: bool
    """Whether to empty the log and start it at the offset, instead of removing its end."""
    keeps_records: bool
    """Whether to save the removed records beside the log, because no other may have them."""
    is_uncommitted: bool = False
    """Whether those records were never committed, as far as any broker can tell."""
    done: Callable[[StorageError | None], None]
    """Called on the event loop when it is durable, or has failed."""
    producers: EncodedProducers | None = None
    """The producers of a restarted log whose batches are only in the archive."""

    @property
    def kept_from(self) -> Offset | None:
        """The first offset to save beside the log; ``None`` if there is nothing to save."""
        # Retention may have deleted more here than the leader ever had.
        offset = max(self.offset, self.log.log_start_offset)
        return offset if self.keeps_records and offset < self.log.log_end_offset else None


class LogTruncator:
    """Truncates the logs of one data directory, with one truncation per log at a time."""

    def __init__(
        self,
        *,
        logs: LogManager,
        rounds: Rounds,
        spare: SpareSpace,
        clock: Clock,
        log_thread: Executor,
    ) -> None:
        """Truncate on ``log_thread``, which also creates and deletes ``logs``."""
        self._logs = logs
        self._rounds = rounds
        self._spare = spare
        self._clock = clock
        self._log_thread = log_thread
        self._waiting: deque[PlannedTruncation] = deque()
        self._arrived = asyncio.Event()

    def truncate(self, planned: PlannedTruncation) -> None:
        """Truncate a log soon. The caller must not append to it until that is done."""
        self._waiting.append(planned)
        self._arrived.set()

    async def run(self) -> None:
        """Perform the waiting truncations, until cancelled."""
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            while self._waiting:
                count = min(len(self._waiting), TRUNCATIONS_AT_ONCE_MAX)
                await self._cut([self._waiting.popleft() for _ in range(count)])

    async def _cut(self, truncations: Sequence[PlannedTruncation]) -> None:
        try:
            await self._rounds.logs.release([planned.log for planned in truncations])
        except StorageError as failure:
            for planned in truncations:
                planned.done(failure)
            return
        plain = [planned for planned in truncations if not planned.keeps_records]
        results = await self._on_log_thread(partial(self._truncate_all, plain))
        for planned, error in zip(plain, results, strict=True):
            planned.done(error)
        for planned in truncations:
            if planned.keeps_records:
                planned.done(await self._keep_and_truncate(planned))

    async def _keep_and_truncate(self, planned: PlannedTruncation) -> StorageError | None:
        size_bytes, what = (
            0,
            f"saving the records to be truncated from {planned.log.topic_partition}",
        )
        try:
            if (offset := planned.kept_from) is not None:
                size_bytes = await self._on_log_thread(partial(size_to_keep, planned.log, offset))
            # The truncation frees as much as the copy takes.
            with self._spare.claim(
                size_bytes, what=what, may_borrow=True, is_temporary=True
            ) as claim:
                claim.has_used(size_bytes)
                return await self._on_log_thread(partial(self._truncate_one, planned))
        except StorageError as error:
            return error

    async def _on_log_thread[T](self, work: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._log_thread, work)

    def _truncate_all(self, truncations: Sequence[PlannedTruncation]) -> list[StorageError | None]:
        return [self._truncate_one(planned) for planned in truncations]

    def _keep(self, planned: PlannedTruncation, first_offset: Offset) -> None:
        """Save the end of a log, and report it. Runs on the log thread."""
        log = planned.log
        if planned.is_uncommitted and awaited_commits(log, first_offset):
            event, name, reason = UNCOMMITTED_KEPT, uncommitted_directory, _UNCOMMITTED
        else:
            event, name, reason = RECORDS_KEPT, truncated_directory, _PERHAPS_ACKNOWLEDGED
        kept = self._logs.kept.keep_end(log, first_offset, name)
        emit(
            event,
            partition=log.topic_partition,
            first_offset=kept.first_offset,
            end_offset=kept.end_offset,
            kept_as=kept.directory,
            reason=reason,
        )

    def _truncate_one(self, planned: PlannedTruncation) -> StorageError | None:
        """Truncate a log and free the space. Runs on the log thread."""
        now_ms = self._clock.wall_ms()
        try:
            if (first_offset := planned.kept_from) is not None:
                self._keep(planned, first_offset)
            self._logs.before_truncation(planned.log.topic_partition, planned.offset)
            if planned.restarts:
                removed = planned.log.start_at(
                    planned.offset, now_ms=now_ms, producers=planned.producers
                )
                if planned.producers is not None and not planned.log.snapshots.has(planned.offset):
                    emit(PRODUCERS_NOT_STORED, partition=planned.log.topic_partition)
            else:
                removed = planned.log.truncate_to(planned.offset, now_ms=now_ms)
        except StorageError as error:
            return error
        try:
            removed.remove()
        except OSError as error:
            return StorageError(
                f"removing truncated data from {planned.log.directory} failed ({error}); check the "
                "disk, then restart the broker"
            )
        return None
