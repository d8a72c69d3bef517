"""Compacts the logs of one broker, one after another, the most urgent first.

    event loop     select logs       rules           begin swap    end swap
    log thread          plan each                         files            save progress
    process                          keys, segments ...

The compaction process does the slow work (:mod:`ottla.cluster.replicas.compaction.worker`), and
only this task waits for it. Meanwhile records are appended, segments are deleted, and partitions
change leader or move away. A plan for a log that has since been truncated is abandoned, and the
next round plans again.

The process uses only idle CPU time, so producers are not affected. If that is too little, the
remaining due logs are compacted at normal priority.

A log whose new segment does not fit on the disk waits until it does, or until another segment is
closed, which may make more of it obsolete (:mod:`ottla.cluster.replicas.compaction.space`).

Each replica compacts independently: the record at an offset is the same however far compaction has
progressed. Only the removal of tombstones and markers waits for the other replicas
(:mod:`ottla.replication.removals`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Executor
from contextlib import aclosing
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.cluster.replicas.compaction.messages import (
    CompactionJob,
    DamageFound,
    GroupCompacted,
    JobFailed,
    JobFinished,
    JobPostponed,
    JobStarved,
    Report,
)
from ottla.cluster.replicas.compaction.process import CompactionRunner
from ottla.cluster.replicas.compaction.space import (
    SMALL_SEGMENT_BYTES,
    JobSpace,
    Shortfall,
    early_dirty_ratio,
    roll_early,
)
from ottla.cluster.replicas.compaction.swaps import LogChangedError, SegmentSwaps
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.config.brokers.compaction_settings import CompactorConfig
from ottla.common.metrics.instruments import Instruments
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.files import FileSystem
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import paced
from ottla.model.errors import StorageError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.log.compaction_note import read_compacted_to, write_compacted_to
from ottla.storage.log.compaction_plan import (
    Assessment,
    PlannedCompaction,
    assess_compaction,
    rules_for,
)
from ottla.storage.log_config import INT64_MAX
from ottla.storage.segment.damage import DamagedLogError

COMPACTION_RETRY_MS: Final = 600_000
"""The delay before a failed compaction is retried. Its cause, such as a full disk, may be gone by
then.
"""

COMPACTED: Final = Event("compaction.finished")
NOT_COMPACTED: Final = Event("compaction.failed", Severity.WARNING)
WAITING_FOR_SPACE: Final = Event("compaction.waiting_for_space", Severity.WARNING)
GIVEN_UP: Final = Event("compaction.abandoned", Severity.DEBUG)

CHECK_INTERVAL_MIN_MS: Final = 250
"""However short ``max.compaction.lag.ms`` is."""

NEARLY_FULL_INTERVAL_MS: Final = 3_000
"""The longest interval between checks on a nearly full disk."""

WAIT_STEP_MS: Final = 1_000
"""How soon a shorter interval between checks takes effect."""

HORIZON_DOUBT_MAX_MS: Final = 3_600_000
"""The most doubt about the time with which a pass sets delete horizons, which never change. If the
time is less certain, a later pass sets them."""


class _Candidate(NamedTuple):
    partition: Partition
    stable_offset: Offset
    removable_before: Offset
    dirty_ratio_max: float | None


class _Postponed(NamedTuple):
    shortfall: Shortfall
    ready_end_offset: Offset


class _Planned(NamedTuple):
    partition: Partition
    plan: PlannedCompaction


class _Assessed(NamedTuple):
    partition: Partition
    found: Assessment


class _Pass(Struct):
    """What has been done of one plan."""

    began_ms: int
    space: JobSpace
    ready_end_offset: Offset
    read_bytes: int = 0
    """The size of the groups of segments that the pass has reached."""
    left_bytes: int = 0


class Compactor:
    """Compacts the logs of one broker, one after another, the most urgent first."""

    def __init__(
        self,
        hosted: ReplicaManager,
        *,
        logs: LogManager,
        directory: DataDirectory,
        compactions: CompactionRunner,
        file_system: FileSystem,
        clock: BrokerClock,
        log_thread: Executor,
        config: Callable[[], CompactorConfig],
        instruments: Instruments,
    ) -> None:
        """Compact what ``hosted`` has; ``config`` returns what is in force."""
        self.erase: Callable[[], Awaitable[None]] | None = None
        """Is called every second and between two logs. It may use the process and the swaps."""
        self._hosted = hosted
        self.swaps = SegmentSwaps(hosted, logs=logs, clock=clock, log_thread=log_thread)
        self._directory = directory
        self.compactions = compactions
        self._file_system = file_system
        self._clock = clock
        self.config = config
        self._instruments = instruments
        self._loop = asyncio.get_running_loop()
        self._retry_at_ms: dict[Partition, int] = {}
        """The time of the next attempt for each replica that could not be compacted. A new copy of
        the partition does not wait."""
        self._postponed: dict[Partition, _Postponed] = {}
        """The replicas that could not be compacted and wait for free space."""
        self._failed: set[TopicPartition] = set()
        self._gives_way = True
        """Whether compactions leave processors to all others that want them."""

    @property
    def failed_count(self) -> int:
        """How many logs wait for compaction after one that failed, or lacked space."""
        return sum(name in self._hosted.partitions for name in self._failed)

    @property
    def interval_ms(self) -> int:
        """The time between checks.

        It is ``log.cleaner.backoff.ms``, or less if a topic's maximum lag needs it.
        """
        configs = (each.log.config.compaction for each in self._hosted.partitions.values())
        needed_ms = [
            max(CHECK_INTERVAL_MIN_MS, config.lead_ms // 4)
            for config in configs
            if config is not None and config.lag_max_ms < INT64_MAX
        ]
        if early_dirty_ratio(self._directory) is not None:
            needed_ms.append(NEARLY_FULL_INTERVAL_MS)
        return min([self.config().backoff_ms, *needed_ms])

    async def run(self) -> None:
        """Compact what is due, until cancelled."""
        try:
            while True:
                # In steps, for a topic may be created or altered meanwhile.
                waited_ms = 0
                while (left_ms := self.interval_ms - waited_ms) > 0:
                    await asyncio.sleep(min(left_ms, WAIT_STEP_MS) / 1000)
                    waited_ms += WAIT_STEP_MS
                    await self._erase_due()
                await self.run_due()
        finally:
            await self.compactions.stop()

    async def run_due(self) -> None:
        """Compact all that is due now."""
        dirty_ratio = early_dirty_ratio(self._directory)
        self._gives_way = dirty_ratio is None
        if dirty_ratio is not None and self.config().is_enabled:
            await self._roll_early(dirty_ratio)
        self._end_waits()
        while self.config().is_enabled and self._directory.failure is None:
            planned = await self._most_urgent()
            if planned is None:
                break
            await self._compact(planned)
            await self._erase_due()
        await self.compactions.stop()

    async def compact_to(self, partition: Partition, end_offset: int) -> bool:
        """Take a step towards compacting a log up to an offset; return whether it is.

        It is for :attr:`erase`, and works even if compaction is disabled.

        Raises:
            StorageError: the disk has failed.
        """
        log = partition.log
        if end_offset <= log.log_start_offset:
            return True
        is_waiting = self._retry_at_ms.get(partition, 0) > self._clock.now_ms()
        if is_waiting or not (self.swaps.is_hosted(partition) and _is_usable(partition)):
            return False
        if log.closed_end_offset < end_offset:
            log.roll(now_ms=self._clock.wall_ms())
        if _ready_end(partition) < end_offset:
            partition.sync()
            return False
        candidate = _Candidate(
            partition, _compactable_end(partition), partition.removable_before, 0.0
        )
        assess = partial(self._assess, [candidate], self._group_bytes_max())
        for _, found in await self.swaps.on_log_thread(assess):
            if found.plan is not None:
                await self._compact(_Planned(partition, found.plan))
        read = partial(read_compacted_to, log.directory, file_system=self._file_system)
        try:
            return (await self.swaps.on_log_thread(read)).offset >= end_offset
        except OSError:
            return False  # It was deleted meanwhile, or the next write gets the error.

    def _group_bytes_max(self) -> int:
        return max(SMALL_SEGMENT_BYTES, self._directory.spare.available_bytes())

    async def _erase_due(self) -> None:
        if self.erase is not None:
            await self.erase()

    async def _roll_early(self, dirty_ratio: float) -> None:
        """Close active segments, for the next check to compact them once they are synced."""
        async for partition in paced(list(self._hosted.partitions.values())):
            log = partition.log
            if (
                log.config.compaction is not None
                and self._directory.failure is None
                and self.swaps.is_hosted(partition)
                and _is_usable(partition)
                and _compactable_end(partition) >= log.segments.active.base_offset
            ):
                try:
                    if roll_early(log, dirty_ratio=dirty_ratio, wall_ms=self._clock.wall_ms()):
                        partition.sync()
                except StorageError as error:
                    self._directory.fail(error)

    def _end_waits(self) -> None:
        """Let the postponed logs be planned again whose segments may fit now."""
        for partition, (shortfall, ready_end_offset) in list(self._postponed.items()):
            if (
                partition not in self._retry_at_ms
                or not _is_usable(partition)
                or shortfall.has_ended(self._directory.spare)
                or ready_end_offset != _ready_end(partition)
            ):
                del self._postponed[partition]
                self._retry_at_ms.pop(partition, None)

    async def _most_urgent(self) -> _Planned | None:
        now_ms = self._clock.now_ms()
        self._retry_at_ms = {
            partition: at_ms
            for partition, at_ms in self._retry_at_ms.items()
            if at_ms > now_ms and self.swaps.is_hosted(partition)
        }
        dirty_ratio = early_dirty_ratio(self._directory)
        candidates = [
            _Candidate(
                partition,
                self._unneeded_end(partition),
                partition.removable_before,
                0.0 if self._hosted.size_limits.is_short_of_space(partition) else dirty_ratio,
            )
            for partition in self._hosted.partitions.values()
            if _has_closed_segments_to_compact(partition)
            and partition not in self._retry_at_ms
            and _is_usable(partition)
        ]
        assessed = await self.swaps.on_log_thread(
            partial(self._assess, candidates, self._group_bytes_max())
        )
        self._publish(assessed)
        planned = [
            _Planned(partition, found.plan)
            for partition, found in assessed
            if found.plan is not None
        ]
        waiting = (*self._retry_at_ms, *(each.partition for each in planned))
        self._failed &= {partition.topic_partition for partition in waiting}
        self._instruments.compaction_planned(
            dirty_ratio=max((each.plan.due.dirty_ratio for each in planned), default=0.0),
            cleanable_bytes=sum(found.progress.cleanable_bytes for _, found in assessed),
        )
        return max(planned, key=lambda each: each.plan.due.urgency, default=None)

    def _unneeded_end(self, partition: Partition) -> Offset:
        """Return how far a log may be compacted, which in a queue is up to its unfinished jobs."""
        if self._hosted.compaction_holds.of(partition).is_queue:
            return min(_compactable_end(partition), partition.released_offset)
        return _compactable_end(partition)

    def _publish(self, assessed: Sequence[_Assessed]) -> None:
        progress = self._directory.compaction
        progress |= {partition.topic_partition: found.progress for partition, found in assessed}
        for name in list(progress):
            partition = self._hosted.partitions.get(name)
            if partition is None or not _has_closed_segments_to_compact(partition):
                del progress[name]

    def _assess(self, candidates: Sequence[_Candidate], group_bytes_max: int) -> list[_Assessed]:
        """Look at some logs; on the log thread."""
        assessed: list[_Assessed] = []
        for partition, stable_offset, removable_before, dirty_ratio_max in candidates:
            try:
                found = assess_compaction(
                    partition.log,
                    stable_offset=stable_offset,
                    removable_before=removable_before,
                    dirty_ratio_max=dirty_ratio_max,
                    group_bytes_max=group_bytes_max,
                    file_system=self._file_system,
                    wall_ms=self._clock.expiry_ms(),
                )
            except DamagedLogError as error:
                self._loop.call_soon_threadsafe(partition.damage_found, error)
            except OSError, StorageError:
                continue  # It was deleted meanwhile, or the next write or read gets the error.
            else:
                if found is not None:
                    assessed.append(_Assessed(partition, found))
        return assessed

    async def _compact(self, planned: _Planned) -> None:
        partition = planned.partition
        name = partition.topic_partition
        space = JobSpace(self._directory.spare, f"the compaction of {name}")
        done = _Pass(self._clock.now_ms(), space, _ready_end(partition))
        try:
            async with aclosing(self.compactions.run(self._job(planned), space.ask)) as reports:
                async for report in reports:
                    await self._heed(planned, report, done)
        except LogChangedError:
            await self.compactions.stop()
            self._retry_at_ms[partition] = self._clock.now_ms() + self.interval_ms
            emit(GIVEN_UP, partition=name)
        except StorageError as error:
            await self.compactions.stop()
            self._retry_later(partition)
            if self.swaps.is_hosted(partition):
                self._directory.fail(error)
        await self.swaps.remove_unfinished(partition, space)

    def _job(self, planned: _Planned) -> CompactionJob:
        log, due, config = planned.partition.log, planned.plan.due, self.config()
        wall_ms, expiry_ms = self._clock.wall_ms(), self._clock.expiry_ms()
        rules = rules_for(
            log,
            planned.plan,
            removable_before=planned.partition.removable_before,
            wall_ms=expiry_ms,
        )
        # A delete horizon is a timestamp, so it counts from the wall time.
        doubt_ms = max(0, wall_ms - expiry_ms)
        kept_ms = min(INT64_MAX, rules.delete_retention_ms + doubt_ms)
        if self._clock.postpones_expiry or doubt_ms > HORIZON_DOUBT_MAX_MS:
            kept_ms = INT64_MAX
        return CompactionJob(
            directory=str(log.directory),
            rules=replace(rules, delete_retention_ms=kept_ms, log_end_offset=log.log_end_offset),
            start_offset=due.start_offset,
            groups=due.groups,
            key_bytes_max=config.key_bytes_max,
            index_interval_bytes=log.config.index_interval_bytes,
            bytes_per_second=config.bytes_per_second,
            gives_way=self._gives_way,
        )

    async def _heed(self, planned: _Planned, report: Report, done: _Pass) -> None:
        partition, plan = planned
        match report:
            case GroupCompacted():
                done.read_bytes += sum(each.size_bytes for each in plan.due.groups[report.number])
                done.left_bytes += report.size_bytes
                if report.is_new:
                    await self._put_in_place(planned, report.number, done.space)
                done.space.release()
            case JobFinished():
                self._failed.discard(partition.topic_partition)
                await self._note(planned, report)
                self._finished(planned, done)
            case JobPostponed():
                self._postpone(partition, done)
            case JobStarved():
                self._gives_way = False
            case DamageFound() if partition.log.shortenings != plan.shortenings:
                raise LogChangedError  # the segment was cut while it was read
            case DamageFound():
                partition.damage_found(DamagedLogError(report.damage))
                self._retry_later(partition)
            case JobFailed():
                if (
                    not self.swaps.is_hosted(partition)
                    or partition.log.shortenings != plan.shortenings
                ):
                    raise LogChangedError
                self._retry_later(partition)
                self._fail(partition.topic_partition, report.reason)

    async def _put_in_place(self, planned: _Planned, number: int, space: JobSpace) -> None:
        partition, plan = planned
        if not _is_usable(partition):
            raise LogChangedError
        removed = await self.swaps.swap(
            partition, plan.due.groups[number], shortenings=plan.shortenings, space=space
        )
        await self.swaps.remove_replaced(partition, removed)

    async def _note(self, planned: _Planned, report: JobFinished) -> None:
        """Write down how far a log has been compacted."""
        log = planned.partition.log
        done = replace(report.compacted_to, finished_at_ms=self._clock.wall_ms())

        def write() -> None:
            # On the thread on which logs are cut.
            if log.shortenings == planned.plan.shortenings:
                write_compacted_to(log.directory, done, file_system=self._file_system)

        try:
            await self.swaps.on_log_thread(write)
        except OSError as error:
            self._retry_later(planned.partition)
            if self.swaps.is_hosted(planned.partition):
                self._fail(log.topic_partition, str(error))

    def _finished(self, planned: _Planned, done: _Pass) -> None:
        before_bytes = done.read_bytes
        took_ms = self._clock.now_ms() - done.began_ms
        removed_bytes = max(0, before_bytes - done.left_bytes)
        self._instruments.compaction_finished(
            read_bytes=before_bytes,
            removed_bytes=removed_bytes,
            seconds=took_ms / 1000,
            now_ms=self._clock.wall_ms(),
        )
        emit(
            COMPACTED,
            partition=planned.partition.topic_partition,
            size_bytes=before_bytes,
            removed_bytes=removed_bytes,
            took_ms=took_ms,
        )

    def _postpone(self, partition: Partition, done: _Pass) -> None:
        shortfall = done.space.shortfall
        assert shortfall is not None, partition
        self._retry_later(partition)
        self._postponed[partition] = _Postponed(shortfall, done.ready_end_offset)
        self._failed.add(partition.topic_partition)
        emit(WAITING_FOR_SPACE, partition=partition.topic_partition, reason=shortfall.reason)

    def _fail(self, name: TopicPartition, reason: str) -> None:
        self._failed.add(name)
        emit(NOT_COMPACTED, partition=name, reason=reason)

    def _retry_later(self, partition: Partition) -> None:
        self._postponed.pop(partition, None)
        self._retry_at_ms[partition] = self._clock.now_ms() + COMPACTION_RETRY_MS


def _compactable_end(partition: Partition) -> Offset:
    stable_offset = partition.log.last_stable_offset(partition.high_watermark)
    if partition.key_index is None:
        return stable_offset
    # After a restart, the index continues from its checkpoint, and must find every tombstone.
    return min(stable_offset, Offset(partition.key_index.checkpoint_offset))


def _ready_end(partition: Partition) -> Offset:
    """Return the end of the segments that are closed, synced and stable."""
    stable_offset = _compactable_end(partition)
    ends = (each.extent.next_offset for each in partition.log.segments.all[:-1] if each.synced)
    return Offset(max((end for end in ends if end <= stable_offset), default=0))


def _has_closed_segments_to_compact(partition: Partition) -> bool:
    return partition.log.config.compaction is not None and partition.log.segment_count > 1


def _is_usable(partition: Partition) -> bool:
    # A removed tombstone would bring back an archived value of its key.
    has_archived_records = partition.archive_limit is not None
    return (
        partition.log.failure is None and not partition.is_truncating and not has_archived_records
    )
