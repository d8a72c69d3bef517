"""Truncates logs that have diverged from their leaders', off the event loop.

Truncation waits for the disk at every step, and nothing else may touch the log meanwhile: its
follower appends nothing, and the flusher has released it, so that the journal cannot bring back
truncated records. After an election many partitions need truncating at once, so waiting ones are
batched.

A leader that was elected without this replica's log may lack committed records. Then no other
replica may have what is truncated here, so it is first copied to a directory that an operator can
look into (:mod:`ottla.storage.directory.kept_records`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from typing import Final

from msgspec import Struct

from ottla.cluster.partitions.flusher import Flusher
from ottla.model.errors import StorageError
from ottla.model.ids import Offset
from ottla.runtime.clock import Clock
from ottla.runtime.logging import Event, Severity, emit
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.log import PartitionLog

LOGS_CUT_AT_ONCE_MAX: Final = 64
"""Logs truncated in one job on the log thread before the waiting partitions are notified."""

RECORDS_KEPT: Final = Event("replica.records_kept", Severity.ERROR)


class PlannedTruncation(Struct, frozen=True, kw_only=True):
    """What to do with one log."""

    log: PartitionLog
    offset: Offset
    restarts: bool
    """Whether to drop everything and begin there, instead of cutting the log's end off."""
    keeps_records: bool
    """Whether the records that are cut off may exist nowhere else, and are kept beside the log."""
    done: Callable[[StorageError | None], None]
    """Called on the event loop when it is durable, or has failed."""


class LogTruncator:
    """The cuts of one data directory. One for each log at a time."""

    def __init__(
        self, *, logs: LogManager, flusher: Flusher, clock: Clock, log_thread: Executor
    ) -> None:
        """Cut on ``log_thread``, where ``logs`` are made and deleted too."""
        self._logs = logs
        self._flusher = flusher
        self._clock = clock
        self._log_thread = log_thread
        self._waiting: deque[PlannedTruncation] = deque()
        self._arrived = asyncio.Event()

    def cut(self, cut: PlannedTruncation) -> None:
        """Have a log cut soon. Nothing may be appended to it until that is done."""
        self._waiting.append(cut)
        self._arrived.set()

    async def run(self) -> None:
        """Cut what waits, until cancelled."""
        while True:
            await self._arrived.wait()
            self._arrived.clear()
            while self._waiting:
                count = min(len(self._waiting), LOGS_CUT_AT_ONCE_MAX)
                await self._cut([self._waiting.popleft() for _ in range(count)])

    async def _cut(self, cuts: Sequence[PlannedTruncation]) -> None:
        results: Sequence[StorageError | None]
        try:
            await self._flusher.release([cut.log for cut in cuts])
        except StorageError as failure:
            results = [failure] * len(cuts)
        else:
            results = await asyncio.get_running_loop().run_in_executor(
                self._log_thread, self._cut_all, cuts
            )
        for cut, error in zip(cuts, results, strict=True):
            cut.done(error)

    def _cut_all(self, cuts: Sequence[PlannedTruncation]) -> list[StorageError | None]:
        return [self._cut_one(cut) for cut in cuts]

    def _cut_one(self, cut: PlannedTruncation) -> StorageError | None:
        """Cut a log and give the space back; on the log thread."""
        now_ms = self._clock.wall_ms()
        try:
            # Retention may have deleted more here than the leader ever had.
            first_offset = max(cut.offset, cut.log.log_start_offset)
            if cut.keeps_records and first_offset < cut.log.log_end_offset:
                kept = self._logs.keep_end(cut.log, first_offset)
                emit(
                    RECORDS_KEPT,
                    partition=cut.log.topic_partition,
                    first_offset=kept.first_offset,
                    end_offset=kept.end_offset,
                    kept_as=kept.directory,
                    reason=(
                        "the leader was elected while this replica was unavailable, and lacks "
                        "these records, which may have been acknowledged"
                    ),
                )
            if cut.restarts:
                removed = cut.log.start_at(cut.offset, now_ms=now_ms)
            else:
                removed = cut.log.truncate_to(cut.offset, now_ms=now_ms)
        except StorageError as error:
            return error
        try:
            removed.remove()
        except OSError as error:
            return StorageError(
                f"removing truncated data from {cut.log.directory} failed ({error}); check the "
                "disk, then restart the broker"
            )
        return None
