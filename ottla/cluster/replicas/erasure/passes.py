"""Applies erasures to one replica, with the compaction process and its swaps.

    search each segment ──match──► note "rewriting" ──► swap ──► ... ──► discard the key index
                                                                    ──► note how far it is erased

The active segment is searched too, but is only closed if it has a match. A second pass then
rewrites it. After a crash the pass is repeated, and the first note tells it that the key index must
go although nothing matches any more.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import aclosing
from typing import Final, NamedTuple

from ottla.cluster.api.erasure_index import ErasureIndex, Reach
from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.compaction.messages import (
    DamageFound,
    ErasureJob,
    GroupCompacted,
    JobFailed,
    JobFinished,
    JobPostponed,
)
from ottla.cluster.replicas.compaction.space import JobSpace
from ottla.cluster.replicas.compaction.swaps import LogChangedError
from ottla.cluster.replicas.erasure.progress import (
    is_catching_up,
    key_of,
    unapplied_in,
)
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.runtime.logging import Event, emit
from ottla.model.erasures import Erasure, ReachKind
from ottla.model.errors import OttlaError, StorageError
from ottla.model.replacing import replace
from ottla.storage.compaction.rules import SegmentToCompact
from ottla.storage.io_errors import storage_error
from ottla.storage.log.erasure_note import ErasedTo
from ottla.storage.segment.damage import DamagedLogError

SEGMENT_ERASED: Final = Event("erasure.segment_rewritten")

_PASSES_MAX: Final = 5
"""Enough to be starved, sync, find a match in the active segment, sync again, and erase."""


class PassFailedError(Exception):
    """A pass cannot go on for now. The message is the reason."""


class _Plan(NamedTuple):
    erasures: Sequence[Erasure]
    segments: Sequence[SegmentToCompact]
    active_offset: int
    is_synced: bool
    done: ErasedTo
    """The note for when no segment has a match any more."""
    shortenings: int


class ErasurePasses:
    """Used on the event loop, by the task that also compacts."""

    def __init__(
        self,
        index: ErasureIndex,
        compactor: Compactor,
        *,
        wall_ms: Callable[[], int],
        wait_for_syncs: Callable[[], Awaitable[None]],
        discard_index: Callable[[Partition], Awaitable[None]],
    ) -> None:
        """``discard_index`` returns when the old files are gone; it raises :exc:`OttlaError`."""
        self._index = index
        self._compactions = compactor.compactions
        self._swaps = compactor.swaps
        self._config = compactor.config
        self._wall_ms = wall_ms
        self._wait_for_syncs = wait_for_syncs
        self._discard_index = discard_index
        self._gives_way = True

    async def end_round(self) -> None:
        """Stop the process. The next one uses only idle CPU time again."""
        self._gives_way = True
        await self._compactions.stop()

    async def apply(self, partition: Partition, count: int) -> None:
        """Apply the cluster's first ``count`` erasures to what a replica has now.

        Raises:
            LogChangedError: it was truncated, split or removed meanwhile.
            PassFailedError, StorageError: the disk is full, damaged or has failed.
        """
        log = partition.log
        shortenings, searched_offset = log.shortenings, 0
        for _ in range(_PASSES_MAX):
            self._check(partition, shortenings)
            plan = self._plan(partition, count, searched_offset)
            if plan is None:
                return
            if not plan.is_synced:
                partition.sync()
                await self._wait_for_syncs()
                continue
            end_offset = await self._run(partition, plan) if plan.segments else plan.done.offset
            self._check(partition, plan.shortenings)
            if end_offset is None:
                self._gives_way = False
            elif end_offset < plan.done.offset:
                # If it was closed meanwhile, the next pass rewrites it all the same.
                if log.closed_end_offset == plan.active_offset:
                    log.roll(now_ms=self._wall_ms())
                searched_offset = end_offset
                # A lower offset in the note would have all earlier erasures applied again.
                if end_offset >= log.erasure_note.done.offset:
                    await self._write(partition, plan, replace(plan.done, offset=end_offset))
            else:
                await self._finish(partition, plan)
                return

    def _plan(self, partition: Partition, count: int, searched_offset: int) -> _Plan | None:
        log, index, key = partition.log, self._index, key_of(partition)
        partition.apply_journaled()
        done = log.erasure_note.done
        unapplied = [each for each in unapplied_in(index, partition) if each[0].number < count]
        end_offset = min(log.log_end_offset, index.end_offset(key, count=count))
        if not any(reach.number >= done.erasures_applied for reach, _ in unapplied):
            reaches = index.of(key)
            if any(is_catching_up(partition, each.offsets) for each in reaches):
                # Otherwise each pass would read the growing segment from its start.
                end_offset = min(end_offset, log.closed_end_offset)
            unapplied = [each for each in unapplied if each[1].start < end_offset]
        if not unapplied and not done.is_rewriting:
            return None
        log.write_behind()
        ranges = {offsets for _, offsets in unapplied if offsets}
        segments = [
            each
            for each in log.segments.all
            if each.base_offset < end_offset
            and searched_offset < each.extent.next_offset
            and any(
                offsets.start < each.extent.next_offset and each.base_offset < offsets.stop
                for offsets in ranges
            )
        ]
        erasures = {reach.number: _for_partition(reach, partition) for reach, _ in unapplied}
        return _Plan(
            erasures=list(erasures.values()),
            segments=[
                SegmentToCompact(
                    base_offset=each.base_offset,
                    next_offset=each.extent.next_offset,
                    size_bytes=each.extent.size_bytes,
                )
                for each in segments
            ],
            active_offset=log.closed_end_offset,
            is_synced=all(each.synced or each is log.segments.active for each in segments),
            done=ErasedTo(erasures_applied=count, offset=end_offset),
            shortenings=log.shortenings,
        )

    async def _run(self, partition: Partition, plan: _Plan) -> int | None:
        """Return up to where no segment has a match now; ``None`` if the process was starved."""
        name, log = partition.topic_partition, partition.log
        job = ErasureJob(
            directory=str(log.directory),
            erasures=PartitionErasures.of(plan.erasures, *key_of(partition), self._index.registry),
            groups=tuple((each,) for each in plan.segments),
            active_offset=plan.active_offset,
            end_offset=plan.done.offset,
            index_interval_bytes=log.config.index_interval_bytes,
            bytes_per_second=self._config().bytes_per_second,
            gives_way=self._gives_way,
        )
        space = JobSpace(partition.directory.spare, f"an erasure in {name}")
        end_offset = None
        try:
            async with aclosing(self._compactions.run(job, space.ask)) as reports:
                async for report in reports:
                    match report:
                        case GroupCompacted(is_new=True):
                            await self._replace(partition, plan, report, space)
                        case JobFinished():
                            end_offset = report.offset
                        case JobPostponed() | JobFailed() | DamageFound():
                            raise self._failure(partition, plan, report, space)
        except LogChangedError, PassFailedError, StorageError:
            await self._compactions.stop()
            await self._swaps.remove_unfinished(partition, space)
            raise
        await self._swaps.remove_unfinished(partition, space)
        return end_offset

    async def _replace(
        self, partition: Partition, plan: _Plan, report: GroupCompacted, space: JobSpace
    ) -> None:
        log, segment = partition.log, plan.segments[report.number]
        if not (done := log.erasure_note.done).is_rewriting:
            await self._write(partition, plan, replace(done, is_rewriting=True))
        removed = await self._swaps.swap(
            partition, (segment,), shortenings=plan.shortenings, space=space
        )
        log.erased_segments += 1
        await self._swaps.remove_replaced(partition, removed, at_once=True)
        space.release()
        emit(
            SEGMENT_ERASED,
            partition=partition.topic_partition,
            base_offset=segment.base_offset,
            removed_bytes=max(0, segment.size_bytes - report.size_bytes),
        )

    def _failure(
        self,
        partition: Partition,
        plan: _Plan,
        report: JobPostponed | JobFailed | DamageFound,
        space: JobSpace,
    ) -> Exception:
        self._check(partition, plan.shortenings)
        match report:
            case JobPostponed():
                return PassFailedError(space.shortfall.reason if space.shortfall else "no space")
            case DamageFound():
                error = DamagedLogError(report.damage)
                partition.damage_found(error)
                return PassFailedError(str(error))
            case JobFailed():
                is_deleted = (
                    plan.segments[0].base_offset < partition.log.segments.all[0].base_offset
                )
                return LogChangedError() if is_deleted else PassFailedError(report.reason)

    async def _finish(self, partition: Partition, plan: _Plan) -> None:
        if partition.log.erasure_note.done.is_rewriting and partition.settings.has_key_index:
            try:
                await self._discard_index(partition)
            except OttlaError as error:
                raise PassFailedError(str(error)) from error
        await self._write(partition, plan, plan.done, has_ended=True)

    async def _write(
        self, partition: Partition, plan: _Plan, done: ErasedTo, *, has_ended: bool = False
    ) -> None:
        log = partition.log

        def write() -> None:
            if log.shortenings != plan.shortenings:  # Logs are truncated on this thread.
                raise LogChangedError
            is_rewriting = done.is_rewriting or log.erasure_note.done.is_rewriting
            log.erasure_note.write(replace(done, is_rewriting=is_rewriting and not has_ended))

        self._check(partition, plan.shortenings)
        try:
            await self._swaps.on_log_thread(write)
        except OSError as error:
            doing = f"recording an erasure of {log.topic_partition}"
            raise PassFailedError(str(storage_error(doing, log.directory, error))) from error

    def _check(self, partition: Partition, shortenings: int) -> None:
        log = partition.log
        if (
            not self._swaps.is_hosted(partition)
            or partition.is_truncating
            or log.shortenings != shortenings
        ):
            raise LogChangedError
        if (failure := log.failure or partition.directory.failure) is not None:
            raise PassFailedError(str(failure))


def _for_partition(reach: Reach, partition: Partition) -> Erasure:
    """Return an erasure without what the filter of one partition does not read."""
    erasure = reach.erasure
    own = erasure.reaches(*key_of(partition))
    topics = [replace(topic, partitions=(offsets,)) for topic, offsets in own]
    if any(topic.kind is not ReachKind.NAMED for topic in topics):
        topics = [topic for topic in topics if topic.kind is not ReachKind.NAMED]
        topics += erasure.named_topics
    return replace(erasure, topics=tuple(topics), readers=())
