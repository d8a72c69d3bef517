"""Periodic maintenance of logs, whether or not they are written to.

===========  ============================================  =========================================
task         how often                                     effect
===========  ============================================  =========================================
retention    ``log.retention.check.interval.ms``, or       rolls segments that are due, then deletes
             sooner for ``key.ttl.ms``                     old segments that no queue needs
urgent       ``RETENTION_WHILE_FULL_MS``, and at once      the same, only for the partitions whose
retention    after a limit was lowered                     space is urgent (:mod:`~.reclaiming`)
reclaiming   every second                                  frees deleted records within a segment
rolling      every second                                  rolls and syncs segments of compacted
                                                           logs, for ``max.compaction.lag.ms``
checkpoints  ``log.flush.offset.checkpoint.interval.ms``,  releases the journal, and shortens
             or after much was written                     recovery
expiry       ``PRODUCER_EXPIRY_INTERVAL_MS``               expires idle producers
cleanup      ``TRANSACTION_CLEANUP_INTERVAL_MS``           forgets completed transactions
removal      when due (``file.delete.delay.ms``), or at    removes the files of deleted data
             once on a nearly full disk
free space   every second                                  accepts records again after the disk was
                                                           full, and retries work that failed for
                                                           lack of space
===========  ============================================  =========================================

Only a leader deletes by age or size, and only by a time and settings that its peers have confirmed
(:mod:`ottla.cluster.quorum.agreement`). A follower deletes the segments before its leader's log
start.

Changes to a log happen on the event loop and never wait. Work that waits for the disk (finding old
segments, writing checkpoints, removing files) runs on the log thread.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from typing import Final, Protocol

from msgspec import Struct

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.reclaiming import Reclaimer
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import key_sweep_ms
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.file_errors import passes
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import StorageError, TransientStorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.limits import DISK_GROWTH_INTERVAL_MS, MIB, RESTART_POINT_BYTES
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.directory.log_removals import Removal
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.log_config import INT64_MAX

CHECKPOINT_BYTES: Final = 512 * MIB
"""Bytes written to all logs of a directory that trigger an early checkpoint. Recovery after a crash
rereads this much, in about a second.
"""

DISK_PROBE_BYTES: Final = 1 * MIB
"""The size of the file that is written, synced and removed to test whether a full disk has space
again. A disk quota does not show in the reported free space.
"""

DISK_PROBE_INTERVAL_MS: Final = 2_000
"""The delay before the first write probe of a full disk, and between failed probes."""

SEGMENTS_RETIRED = Event("retention.segments_deleted")
REMOVAL_FAILED = Event("storage.removal_failed", Severity.WARNING)

PRODUCER_EXPIRY_INTERVAL_MS: Final = 600_000
"""Kafka's ``producer.id.expiration.check.interval.ms``."""

TRANSACTION_CLEANUP_INTERVAL_MS: Final = 5_000
"""A replica keeps about 200 bytes for each transaction of that long."""

REMOVAL_AGAIN_MS: Final = 10_000
"""The delay before retrying a removal that failed for lack of space or descriptors."""

RETENTION_WHILE_FULL_MS: Final = 10_000
"""The interval of retention on a full disk, and wherever else a user waits for space."""

RETENTION_AFTER_UPLOAD_MS: Final = 2_000
"""The delay of retention after an upload. At the usual interval, a small disk could fill up."""

ROUND_INTERVAL_MS: Final = 1_000
"""The resolution of all other intervals."""


class Intervals(Struct, frozen=True, kw_only=True):
    """The intervals of the maintenance tasks."""

    retention_check_ms: int
    checkpoint_ms: int
    producer_expiry_ms: int = PRODUCER_EXPIRY_INTERVAL_MS
    restart_point_bytes: int = RESTART_POINT_BYTES


class RetentionGuard(Protocol):
    """Keeps records that are still needed.

    See :mod:`ottla.cluster.coordination.delivery.retention`.
    """

    async def refresh(self) -> None:
        """Find out which records are needed now. Takes at most one second."""

    def first_needed(self) -> Mapping[TopicPartition, Offset]:
        """Return where retention must stop, in the partitions that have such a limit."""

    async def find_unread_tombstones(self) -> None:
        """Find out how far groups have read the compacted topics. Takes a few seconds."""

    def hold_compaction(self) -> None:
        """Bring the :mod:`~ottla.cluster.replicas.partitions.compaction_holds` up to date."""

    async def unneeded_before(self, short: Sequence[Partition]) -> Mapping[TopicPartition, int]:
        """Return what leaders that are short of space may delete early. Takes a few seconds."""


class Maintenance:
    """Maintains the logs of one data directory."""

    def __init__(
        self,
        *,
        replicas: ReplicaManager,
        logs: LogManager,
        directory: DataDirectory,
        rounds: Rounds,
        clock: BrokerClock,
        log_thread: Executor,
        intervals: Intervals,
    ) -> None:
        self.retention_guard: RetentionGuard | None = None
        """Must be set before :meth:`run`."""
        self._replicas = replicas
        self._logs = logs
        self._directory = directory
        self._rounds = rounds
        self._restart_point_bytes = intervals.restart_point_bytes
        self._checkpointed_bytes = 0
        self._removing = asyncio.Lock()
        self._removal_failure: OSError | None = None
        """Why some files stay until the next start."""
        self._clock = clock
        self._log_thread = log_thread
        self._next_probe_ms = now_ms = clock.now_ms()
        self._retention = _PeriodicTask(self._retain_all, intervals.retention_check_ms, now_ms)
        self._urgent_retention = _PeriodicTask(self._retain_urgent, RETENTION_WHILE_FULL_MS, now_ms)
        self._checkpoints = _PeriodicTask(self._checkpoint, intervals.checkpoint_ms, now_ms)
        self.reclaimer: Final = Reclaimer(
            replicas=replicas,
            directory=directory,
            clock=clock,
            log_thread=log_thread,
            checkpoint=self._checkpoint_after_syncs,
            remove_later=self.remove_later,
        )
        self._duties = [
            self._retention,
            self._urgent_retention,
            _PeriodicTask(self._schedule_key_sweep, 0, now_ms),
            _PeriodicTask(self.reclaimer.run_due, 0, now_ms),
            _PeriodicTask(self._prepare_compaction, 0, now_ms),  # in every round
            _PeriodicTask(self._roll_for_archive, 0, now_ms),
            _PeriodicTask(lambda: replicas.size_limits.maintain(clock.wall_ms()), 0, now_ms),
            self._checkpoints,
            _PeriodicTask(self._expire_producers, intervals.producer_expiry_ms, now_ms),
            _PeriodicTask(self._forget_transactions, TRANSACTION_CLEANUP_INTERVAL_MS, now_ms),
            _PeriodicTask(self._measure_growth, DISK_GROWTH_INTERVAL_MS, now_ms),
        ]

    async def run(self) -> None:
        """Do what is due, until cancelled."""
        while True:
            await self.run_due()
            await asyncio.sleep(ROUND_INTERVAL_MS / 1000)

    async def run_due(self) -> None:
        """Run the tasks that are due. A disk error is reported to the directory, not raised."""
        if self._directory.written_bytes - self._checkpointed_bytes >= CHECKPOINT_BYTES:
            self._checkpoints.due_by(self._clock.now_ms())
        if self.reclaimer.watch():
            self._urgent_retention.due_by(self._clock.now_ms())
        for duty in self._duties:
            if duty.is_due(self._clock.now_ms()):
                try:
                    await duty.work()
                except StorageError as error:
                    self._directory.fail(error)
        await self._remove_due()
        await self._check_free_space()

    def remove_later(self, removed: RemovedSegments, delay_ms: int) -> None:
        """Delete the files of removed segments after ``delay_ms``."""
        self._logs.retention.remove_later(removed, due_ms=self._clock.now_ms() + delay_ms)

    async def sweep(self) -> None:
        """Remove all files that await removal, and zero the journal, for an erasure.

        Raises :exc:`StorageError` if some of it is left.
        """
        error = await self._remove_by(INT64_MAX)
        await self._on_log_thread(self._logs.retention.sync_removals)
        await self._rounds.logs.scrub_journal()
        if error is not None:
            raise StorageError(f"deleted files cannot be removed: {error}")

    def retain_soon(self) -> None:
        """Do not wait long for the next check of retention, because more has been archived."""
        self._retention.due_by(self._clock.now_ms() + RETENTION_AFTER_UPLOAD_MS)

    async def first_needed(self) -> Mapping[TopicPartition, Offset]:
        """Return where retention must stop now, in the partitions that have such a limit."""
        if self.retention_guard is None:
            return {}
        await self.retention_guard.refresh()
        return self.retention_guard.first_needed()

    # --- Duties ---

    async def _usable_partitions(self) -> AsyncIterator[Partition]:
        """Yield the partitions that are still hosted at their turn, and not being truncated."""
        async for name in paced(list(self._replicas.partitions)):
            partition = self._replicas.partitions.get(name)
            if partition is not None and not partition.is_truncating:
                yield partition

    async def _retain_all(self) -> None:
        await self._retain(set(self._replicas.partitions), self._retention)
        if self.retention_guard is not None:
            await self.retention_guard.find_unread_tombstones()

    async def _retain_urgent(self) -> None:
        if names := {partition.topic_partition for partition in self.reclaimer.urgent}:
            await self._retain(names, self._urgent_retention)

    async def _retain(self, names: set[TopicPartition], task: _PeriodicTask) -> None:
        """Apply retention to these partitions; ``task`` is due again if work is left."""
        if self._directory.failure is not None:
            return
        async for partition in self._usable_partitions():
            if partition.topic_partition in names and partition.log.failure is None:
                try:
                    partition.log.roll_if_due(now_ms=self._clock.wall_ms())
                except TransientStorageError as error:
                    self._directory.fail(error)  # the others may have something to delete
        if not self._clock.postpones_expiry:
            committed = {k: v for k, v in self._replicas.high_watermarks().items() if k in names}
            note = self._logs.retention.note_arrivals
            await self._on_log_thread(partial(note, committed, wall_ms=self._clock.wall_ms()))
        if await self._delete_old_segments(names, task, await self._prepare_retention()):
            await self._delete_old_segments(names, task, {})

    async def _schedule_key_sweep(self) -> None:
        ttls_ms = {each.settings.key_ttl_ms for each in self._replicas.partitions.values()}
        if shortest_ms := min(filter(None, ttls_ms), default=None):
            self._retention.due_by(self._clock.now_ms() + key_sweep_ms(shortest_ms))

    async def _prepare_retention(self) -> Mapping[TopicPartition, int]:
        """Refresh the guard; return the logs for exact retention, and what they do not need."""
        urgent = [partition for partition in self.reclaimer.urgent if partition.is_leader]
        exact = {partition.topic_partition: 0 for partition in urgent}
        if self.retention_guard is not None:
            if short := list(filter(self.reclaimer.is_short_of_space, urgent)):
                exact.update(await self.retention_guard.unneeded_before(short))
            await self.retention_guard.refresh()
        for partition in urgent:
            self.reclaimer.look_soon()
            if self._replicas.partitions.get(partition.topic_partition) is not partition:
                del exact[partition.topic_partition]  # Another topic may have its name by now.
        return exact

    async def _delete_old_segments(
        self, names: set[TopicPartition], task: _PeriodicTask, exact: Mapping[TopicPartition, int]
    ) -> bool:
        """Return whether some are left, as an active segment is by the plan that rolls it."""
        expiry_ms, limits = self._clock.expiry_ms(), self._replicas.high_watermarks()
        needed = {} if self.retention_guard is None else self.retention_guard.first_needed()
        planned_with = {}
        for name, partition in self._replicas.partitions.items():
            planned_with[name] = partition.settings
            # Needed records are safe in an archive, whose own retention obeys the guard.
            limit = needed.get(name) if partition.archive_limit is None else partition.archive_limit
            if limit is not None:
                limits[name] = min(limits[name], limit)
            if not partition.is_leader:
                limits[name] = min(limits[name], partition.log.log_start_offset)
        limits = {name: limit for name, limit in limits.items() if name in names}
        plans = await self._on_log_thread(
            partial(self._logs.retention.plan, limits, wall_ms=expiry_ms, exact=exact)
        )
        for plan in plans:
            if plan.is_partial:
                task.due_by(self._clock.now_ms())
            hosted = self._replicas.partitions.get(plan.log.topic_partition)
            if hosted is not None and (
                # The plan may combine a new local retention with a limit from before it.
                hosted.is_truncating
                or hosted.settings is not planned_with.get(hosted.topic_partition)
            ):
                continue
            if hosted is not None:
                hosted.notify_readers()  # They run after the log start has moved.
            try:
                removed = self._logs.retention.retain(plan, wall_ms=self._clock.wall_ms())
            except TransientStorageError as error:
                self._directory.fail(error)
                continue
            if removed:
                self.remove_later(removed, plan.log.config.file_delete_delay_ms)
                emit(
                    SEGMENTS_RETIRED,
                    partition=plan.log.topic_partition,
                    segments=len(removed.segments),
                    size_bytes=removed.size_bytes,
                    log_start_offset=plan.log.log_start_offset,
                )
        return not all(plan.is_done for plan in plans)

    async def _roll_for_archive(self) -> None:
        """Close segments that were open for the local retention; only closed ones are archived.

        Partitions that were created together are due together, and their syncs, uploads and
        commits would delay producers. So a round closes only as many as are due on average.
        """
        logs = [
            partition.log
            for partition in self._replicas.partitions.values()
            if partition.is_leader
            and partition.settings.archive.is_copying
            and partition.log.config.retention_ms >= 0
            and partition.log.failure is None
        ]
        if not logs or self._directory.failure is not None:
            return
        rolls = sum(ROUND_INTERVAL_MS / max(log.config.retention_ms, 1) for log in logs)
        wall_ms = self._clock.wall_ms()
        for log in sorted(logs, key=lambda log: log.segments.active.created_ms):
            rolls -= log.roll_if_open_for(log.config.retention_ms, now_ms=wall_ms)
            if rolls <= 0:
                return

    async def _prepare_compaction(self) -> None:
        """Close and sync segments, as compaction requires; a quiet log does neither by itself."""
        if self.retention_guard is not None:
            self.retention_guard.hold_compaction()
        if self._directory.failure is not None:
            return
        wall_ms = self._clock.wall_ms()
        for partition in self._replicas.partitions.values():
            log = partition.log
            if log.config.compaction is None or log.failure is not None or partition.is_truncating:
                continue
            try:
                if log.config.compaction.lag_max_ms < INT64_MAX:
                    log.roll_for_compaction(now_ms=wall_ms)
            except TransientStorageError as error:
                self._directory.fail(error)
            if log.has_unsynced_segment:
                partition.sync()

    async def _checkpoint(self) -> None:
        self._checkpointed_bytes = self._directory.written_bytes
        if await self._make_restart_points():
            await self._rounds.barrier()  # they count once the recovery points have passed them
        with suppress(StorageError):  # which the logs report; the recovery points stay behind
            await self._rounds.logs.checkpoint(in_background=True)
        await self._on_log_thread(partial(self._logs.checkpoint, self._replicas.high_watermarks()))
        with suppress(StorageError):  # the next checkpoint continues
            await self._rounds.logs.checkpoints.scrub_aged()

    async def _checkpoint_after_syncs(self) -> None:
        await self._rounds.barrier()
        await self._checkpoint()

    async def _make_restart_points(self) -> bool:
        """Make restart points in the logs that have grown enough; return whether any had."""
        has_made = False
        async for partition in self._usable_partitions():
            log = partition.log
            if (
                log.bytes_since_restart_point >= self._restart_point_bytes
                and not log.config.write_caching
                and self._directory.trouble is None
            ):
                try:
                    await self._on_log_thread(log.begin_restart_point())
                except StorageError as error:
                    self._directory.fail(error)
                has_made = True
        return has_made

    async def _expire_producers(self) -> None:
        if self._clock.postpones_expiry:
            return  # An earlier time would be noted as the start of a producer's silence.
        expiry_ms, wall_ms = self._clock.expiry_ms(), self._clock.wall_ms()
        async for partition in self._usable_partitions():
            partition.log.producer_states.expire(expiry_ms, latest_ms=wall_ms)

    async def _forget_transactions(self) -> None:
        for partition in self._replicas.partitions.values():
            states = partition.log.producer_states
            if states.has_completed_transactions and not partition.is_truncating:
                states.forget_transactions(partition.high_watermark)

    async def _measure_growth(self) -> None:
        self._directory.measure_growth(self._clock.now_ms())

    async def _remove_due(self) -> None:
        await self._remove_by(INT64_MAX if self.reclaimer.is_disk_short else self._clock.now_ms())

    async def _remove_by(self, due_ms: int) -> OSError | None:
        """Return why some files are left."""
        left = None
        async with self._removing:
            for removal in self._logs.retention.take_due_removals(now_ms=due_ms):
                error = await self._on_log_thread(partial(_remove, removal))
                if error is not None and passes(error):
                    left = error
                    self._logs.retention.remove_again(
                        removal, due_ms=self._clock.now_ms() + REMOVAL_AGAIN_MS
                    )
                elif error is not None:
                    self._removal_failure = error
        return left or self._removal_failure

    async def _check_free_space(self) -> None:
        now_ms = self._clock.now_ms()
        if not self._directory.is_full:
            self._next_probe_ms = now_ms + DISK_PROBE_INTERVAL_MS
        if self._directory.look() and now_ms >= self._next_probe_ms:
            self._next_probe_ms = now_ms + DISK_PROBE_INTERVAL_MS
            if await self._on_log_thread(partial(self._logs.can_write, DISK_PROBE_BYTES)):
                self._directory.has_room()
        if self._directory.take_unfinished():
            self._replicas.resume()

    async def _on_log_thread[T](self, work: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._log_thread, work)


class _PeriodicTask:
    """A task that runs at an interval."""

    __slots__ = ("_due_ms", "_interval_ms", "work")

    def __init__(
        self, work: Callable[[], Coroutine[object, object, None]], interval_ms: int, now_ms: int
    ) -> None:
        self.work = work
        self._interval_ms = interval_ms
        self._due_ms = now_ms + interval_ms

    def due_by(self, time_ms: int) -> None:
        """Make the task due at ``time_ms`` at the latest."""
        self._due_ms = min(self._due_ms, time_ms)

    def is_due(self, now_ms: int) -> bool:
        """Return whether the task is due; if so, restart its interval."""
        if now_ms < self._due_ms:
            return False
        self._due_ms = now_ms + self._interval_ms
        return True


def _remove(removal: Removal) -> OSError | None:
    """Remove files, on the log thread; return why that failed.

    The remaining files are removed at the next start, or once a transient error has ended.
    """
    try:
        removal.run()
    except OSError as error:
        emit(REMOVAL_FAILED, what=removal.what, reason=str(error))
        if not passes(error):
            removal.close()
        return error
    return None
