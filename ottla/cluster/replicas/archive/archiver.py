"""Keeps the archives of the partitions that this broker leads up to date.

A *change* uploads the closed segments between the archive's end and the last stable offset, drops
the chunks before its start from the manifest, stores the new pages, and commits them. Only then may
retention delete the segments. After a failure the chunks that were stored are still committed, and
the rest is retried under new names.

Expiry only advances the archive's start, as a request to delete records does. It stops at the
archive's end, so nothing is deleted that has not been archived.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from concurrent.futures import Executor
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from msgspec import Struct, field

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.replicas.archive.building import (
    ArchiveChange,
    Replacements,
    amended,
    empty_chunk,
    next_version,
)
from ottla.cluster.replicas.archive.cache import IN_MEMORY_BYTES_MAX
from ottla.cluster.replicas.archive.claims import CONTROLLER_TIMEOUT_MS, Claims
from ottla.cluster.replicas.archive.collector import Collector
from ottla.cluster.replicas.archive.cutting import (
    CHUNK_BYTES,
    Job,
    UploadJob,
    aborted_in,
    arrivals_of,
)
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.owner import key_of
from ottla.cluster.replicas.archive.process import Uploaded, UploadRunner
from ottla.cluster.replicas.archive.worker import JobEnded
from ottla.cluster.replicas.partitions.maintenance import Maintenance
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.clock import BrokerClock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import StoreError
from ottla.common.runtime.scheduler import give_way, paced
from ottla.controller.requests import AdvanceArchiveStart, ChangeArchive
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.errors import NotLeaderOrFollowerError, OttlaError, StorageError
from ottla.model.ids import LeaderEpoch, Offset
from ottla.model.limits import GIB
from ottla.model.replacing import replace
from ottla.replication.leader import PartitionLeader
from ottla.storage.chunks.manifest import PAGE_ENTRIES, chunk_at, first_kept, trimmed
from ottla.storage.chunks.names import ObjectNames
from ottla.storage.compaction.rules import SegmentToCompact
from ottla.storage.segment.damage import DamagedLogError

ROUND_INTERVAL_MS: Final = 500
"""The pause between rounds that had nothing to do."""

RETRY_MAX_MS: Final = 10_000
"""The delay after a failure doubles up to this."""

CHANGES_AT_ONCE: Final = 4
"""Partitions whose manifests are stored and committed at the same time."""


CHANGE_BYTES_MAX: Final = 1 * GIB
CHANGE_SEGMENTS_MAX: Final = 256
"""A change takes no further segment after one of these, so that other partitions get their turn."""

IDLE_PROCESS_MS: Final = 60_000
"""How long the upload process is kept without work."""

UPLOADED: Final = Event("archive.uploaded")
FAILED: Final = Event("archive.upload_failed", Severity.WARNING)
EXPIRED: Final = Event("archive.records_expired")
DISCARDED: Final = Event("archive.discarded", Severity.WARNING)
SKIPPED: Final = Event("archive.offsets_skipped", Severity.WARNING)
TOPIC_BEGUN: Final = Event("archive.topic_enabled")


class ArchiveSizes(Struct, frozen=True, kw_only=True):
    """A simulation makes these tiny."""

    chunk_bytes: int = CHUNK_BYTES
    page_entries: int = PAGE_ENTRIES
    in_memory_bytes: int = IN_MEMORY_BYTES_MAX


class Backlog(NamedTuple):
    """The closed segments of a partition that wait for their upload."""

    size_bytes: int = 0
    since_ms: int | None = None
    """The wall time at which the oldest was closed."""
    error: str = ""
    """The error of the last attempt."""


class _Led(Struct, eq=False):
    """A partition, in one leader epoch."""

    partition: Partition
    leader: PartitionLeader
    since_ms: int
    """Wall time."""
    error: str = ""
    failures: int = 0
    retry_at_ms: int = 0
    trimmed_to: int = -1
    """The start for which the manifest is known to have no expired chunk."""
    is_unsettled: bool = False
    """Whether a failed change has left objects, which are garbage only after the next one."""
    expiry_at_ms: int = 0
    changing: asyncio.Lock = field(default_factory=asyncio.Lock)
    """Changes take turns, because each names its objects after the next version."""
    repairs: int = 0

    @property
    def is_current(self) -> bool:
        return self.partition.leadership is self.leader


class Archiver:
    """Keeps the archives of this broker's leaders up to date. It is used on one event loop."""

    def __init__(
        self,
        hosted: ReplicaManager,
        objects: ArchiveObjects,
        *,
        claims: Claims,
        collector: Collector,
        runner: UploadRunner,
        controller: ControllerClient,
        metadata: MetadataCache,
        maintenance: Maintenance,
        readers: Executor,
        clock: BrokerClock,
        unique: Callable[[], str],
        retention_check_ms: int,
        sizes: ArchiveSizes,
    ) -> None:
        self.uploaded_bytes = 0
        self.failures = 0
        self._hosted = hosted
        self._objects = objects
        self._claims = claims
        self._collector = collector
        self._runner = runner
        self._controller = controller
        self._metadata = metadata
        self._maintenance = maintenance
        self._readers = readers
        self._clock = clock
        self._unique = unique
        self._retention_check_ms = retention_check_ms
        self.sizes: Final = sizes
        self._led: dict[Partition, _Led] = {}
        self._uploading = asyncio.Lock()
        self._uploaded_at_ms = 0

    def backlog(self, partition: Partition) -> Backlog:
        """Return what a partition that this broker leads has yet to upload."""
        led = self._led.get(partition)
        error = "" if led is None else led.error
        if not partition.settings.archive.is_copying:
            return Backlog(error=error)
        *closed, active = partition.log.segments.from_offset(self._next_offset(partition))
        if not closed:
            return Backlog(error=error)
        size_bytes = sum(segment.extent.size_bytes for segment in closed)
        closed_ms = [*closed, active][1].begun_ms
        if closed_ms < 0:  # before this broker started
            closed_ms = self._clock.wall_ms() if led is None else led.since_ms
        return Backlog(size_bytes, closed_ms, error)

    async def advance_start(self, partition: Partition, offset: Offset, *, timeout_ms: int) -> None:
        """Delete the archived records before a committed offset; raises :exc:`OttlaError`."""
        request = AdvanceArchiveStart(
            topic_id=partition.topic_id,
            partition=partition.topic_partition.partition,
            leader_epoch=partition.leader.leader_epoch,
            start_offset=offset,
        )
        await self._controller.submit(request, timeout_ms=timeout_ms)

    async def amend(
        self, partition: Partition, step: Callable[[ObjectNames], Awaitable[Replacements]]
    ) -> None:
        """Commit a step of a repair as the next version; raises :exc:`OttlaError`."""

        async def repair(archive: Archive, unique: str) -> ArchiveChange:
            names = ObjectNames(archive.version + 1, partition.leader.leader_epoch, unique)
            self._led[partition].repairs += 1
            # A repair may adopt garbage, which has the records of unfinished erasures.
            archive = replace(archive, erasures_applied=archive.erasures_collected)
            return await amended(
                archive,
                await step(names),
                names=names,
                load=self._objects.loader(partition),
                page_entries=self.sizes.page_entries,
            )

        await self.change(partition, repair)

    def repairs_of(self, partition: Partition) -> int:
        """Count the steps of repairs that have begun since this broker leads a partition."""
        return self._state_of(partition).repairs

    async def change(
        self, partition: Partition, make: Callable[[Archive, str], Awaitable[ArchiveChange | None]]
    ) -> None:
        """Commit what ``make`` returns for the archive and a unique text, between other changes."""
        await self._collector.keep_later_uploads(partition)
        led = self._led[partition] = self._leading(partition)
        async with led.changing:
            if self._leading(partition) is not led:
                raise _not_leader(partition)
            if (archive := self._objects.committed(partition)) is None:
                return
            was_unsettled, led.is_unsettled = led.is_unsettled, True
            try:
                if (change := await make(archive, self._unique())) is not None:
                    await self._submit(partition, led.leader.leader_epoch, change)
                    was_unsettled, led.retry_at_ms, led.trimmed_to = False, 0, -1
            finally:
                self._collector.sweep_soon(partition)
            led.is_unsettled = was_unsettled

    async def run_job(self, job: Job, uploaded: Uploaded) -> JobEnded:
        """Run a job in the upload process, after the earlier ones."""
        async with self._uploading:
            end = await self._runner.run(job, uploaded)
            self._uploaded_at_ms = self._clock.now_ms()
        return end

    def _leading(self, partition: Partition) -> _Led:
        if not partition.is_leader:
            raise _not_leader(partition)
        return self._state_of(partition)

    def _state_of(self, partition: Partition) -> _Led:
        if (led := self._led.get(partition)) is not None and led.is_current:
            return led
        return _Led(partition, partition.leader, self._clock.wall_ms())

    async def run(self, *others: Callable[[], Awaitable[bool]]) -> None:
        """Do rounds, until cancelled. The rounds of ``others`` take turns with these."""
        try:
            while True:
                has_worked = [await run_due() for run_due in (self.run_due, *others)]
                await asyncio.sleep(0 if any(has_worked) else ROUND_INTERVAL_MS / 1000)
                if self._clock.now_ms() > self._uploaded_at_ms + IDLE_PROCESS_MS:
                    await self._runner.stop()
        finally:
            await self._runner.stop()

    async def run_due(self) -> bool:
        """Do one round; return whether it has uploaded anything."""
        self._led = {
            partition: self._state_of(partition)
            for partition in self._hosted.partitions.values()
            if partition.is_leader
            and (partition.archive is not None or partition.settings.archive.is_copying)
        }
        now_ms, uploaded_bytes = self._clock.now_ms(), self.uploaded_bytes
        ready = [led for led in self._led.values() if led.retry_at_ms <= now_ms]
        if ready and self._metadata.image.archive is None:
            await self._for_all(ready, self._claims.create_archive)
            return False
        await self._each(await _those(ready, self._is_start_behind), self._align_start)
        await self._expire([led for led in ready if led.expiry_at_ms <= now_ms])
        due = await _those(ready, self._needs_change)
        if due and await self._for_all(due, self._objects.check_identity):
            await self._each(due, self._change_in_turn)
            for led in due:
                if led.is_unsettled:  # Its next leader may have swept already.
                    self._collector.sweep_soon(led.partition)
        for led in ready:
            if led.retry_at_ms <= now_ms:
                led.error, led.failures = "", 0
        return self.uploaded_bytes > uploaded_bytes

    # --- Failures ---

    async def _each(
        self, partitions: Iterable[_Led], work: Callable[[_Led], Awaitable[None]]
    ) -> None:
        async def take_turns() -> None:
            for led in waiting:
                if led.is_current:
                    await self._for_all([led], partial(work, led))
                    await give_way()

        some = list(partitions)
        waiting = iter(some)
        async with asyncio.TaskGroup() as tasks:
            for _ in some[:CHANGES_AT_ONCE]:
                tasks.create_task(take_turns())

    async def _for_all(
        self, partitions: Sequence[_Led], work: Callable[[], Awaitable[object]]
    ) -> bool:
        """Do something that these partitions need; return whether it has succeeded."""
        try:
            await work()
        except OttlaError as error:
            current = [led for led in partitions if led.is_current]
            self.failures += bool(current)
            if first := next((led for led in current if not led.error), None):
                emit(FAILED, partition=first.partition.topic_partition, reason=str(error))
            for led in current:
                led.error = str(error)
                delay_ms = backoff_delay_ms(led.failures, ROUND_INTERVAL_MS, RETRY_MAX_MS)
                led.retry_at_ms = self._clock.now_ms() + int(delay_ms)
                led.failures += 1
            return False
        return True

    # --- The start ---

    def _is_start_behind(self, led: _Led) -> bool:
        """Whether an empty archive must move up to the log's start, or the log to the archive's."""
        partition, log_start_offset = led.partition, led.partition.log.log_start_offset
        archive = partition.archive
        if archive is None:
            return True
        if archive.is_empty and archive.start_offset < log_start_offset:
            return partition.settings.archive.is_copying
        return log_start_offset < archive.start_offset <= partition.high_watermark

    async def _align_start(self, led: _Led) -> None:
        partition, log = led.partition, led.partition.log
        archive = partition.archive
        if not self._is_start_behind(led):
            return
        if archive is not None and log.log_start_offset < archive.start_offset:
            removed = partition.delete_records_before(archive.start_offset)
            partition.keep_log_start()
            self._maintenance.remove_later(removed, log.config.file_delete_delay_ms)
        elif archive is None or archive.is_empty:
            await self.advance_start(
                partition, log.log_start_offset, timeout_ms=CONTROLLER_TIMEOUT_MS
            )
            if archive is None and not partition.topic_partition.partition:
                emit(TOPIC_BEGUN, topic=partition.topic_partition.topic)

    async def _expire(self, due: Sequence[_Led]) -> None:
        starts: dict[_Led, int] = {}

        async def find(led: _Led) -> None:
            if (offset := await self._first_kept(led.partition)) > led.partition.start_offset:
                starts[led] = offset
            led.expiry_at_ms = self._clock.now_ms() + self._retention_check_ms

        async def advance(led: _Led) -> None:
            partition = led.partition
            offset = Offset(min(starts[led], needed.get(partition.topic_partition, starts[led])))
            if offset > partition.start_offset:
                await self.advance_start(partition, offset, timeout_ms=CONTROLLER_TIMEOUT_MS)
                emit(EXPIRED, partition=partition.topic_partition, start_offset=offset)

        await self._each(due, find)
        if starts:
            needed = await self._maintenance.first_needed()
            await self._each(starts, advance)

    async def _first_kept(self, partition: Partition) -> int:
        archive, settings = partition.archive, partition.settings.archive
        if archive is None or archive.manifest is None or archive.is_empty:
            return 0
        if settings.retention_ms < 0 and settings.retention_bytes < 0:
            return 0
        size_bytes = archive.size_bytes + sum(
            segment.extent.size_bytes
            for segment in partition.log.segments.all
            if segment.base_offset >= archive.end_offset
        )
        now_ms = self._clock.expiry_ms()
        return await first_kept(
            archive.manifest,
            self._objects.loader(partition),
            now_ms=now_ms,
            expired_before_ms=now_ms - settings.retention_ms if settings.retention_ms >= 0 else -1,
            excess_bytes=size_bytes - settings.retention_bytes
            if settings.retention_bytes >= 0
            else -1,
        )

    # --- Changes ---

    def _next_offset(self, partition: Partition) -> Offset:
        archived = 0 if partition.archive is None else partition.archive.end_offset
        return Offset(max(archived, partition.log.log_start_offset))

    def _segments(self, led: _Led) -> list[SegmentToCompact]:
        """Return the closed segments that the next change uploads."""
        partition, log = led.partition, led.partition.log
        high_watermark = led.leader.served_high_watermark
        offset = self._next_offset(partition)
        if not partition.settings.archive.is_copying or offset >= log.closed_end_offset:
            return []
        stable_offset = log.last_stable_offset(high_watermark or Offset(0))
        segments: list[SegmentToCompact] = []
        size_bytes = 0
        for segment in log.segments.from_offset(offset)[:-1][:CHANGE_SEGMENTS_MAX]:
            extent = segment.extent
            if extent.next_offset > stable_offset or size_bytes >= CHANGE_BYTES_MAX:
                break
            size_bytes += extent.size_bytes
            segments.append(
                SegmentToCompact(
                    base_offset=segment.base_offset,
                    next_offset=extent.next_offset,
                    size_bytes=extent.size_bytes,
                )
            )
        return segments

    def _needs_change(self, led: _Led) -> bool:
        partition, archive = led.partition, led.partition.archive
        if archive is None or not led.is_current:
            return False
        manifest = archive.manifest
        return (
            led.is_unsettled
            or bool(self._segments(led))
            or _has_hole(partition, archive)
            or (manifest is not None and partition.settings.archive.is_discarded)
            or (
                manifest is not None
                and archive.start_offset > max(manifest.start_offset, led.trimmed_to)
            )
        )

    async def _change_in_turn(self, led: _Led) -> None:
        await self._collector.keep_later_uploads(led.partition)
        if led.is_current and not led.changing.locked():  # A repair must not delay the round.
            async with led.changing:
                await self._change(led)

    async def _change(self, led: _Led) -> None:
        partition, archive = led.partition, led.partition.archive
        assert archive is not None
        epoch, unique = led.leader.leader_epoch, self._unique()
        names = ObjectNames(archive.version + 1, epoch, unique)
        log_start_offset, epochs = (
            partition.log.log_start_offset,
            partition.log.leader_epochs.entries,
        )
        chunks: list[ArchiveEntry] = []
        was_unsettled, led.is_unsettled, failure = led.is_unsettled, True, None
        if is_discarded := partition.settings.archive.is_discarded and not archive.is_empty:
            offset = Offset(max(archive.start_offset, log_start_offset))
            archive = replace(archive, start_offset=offset, end_offset=offset)
        elif _has_hole(partition, archive):
            # Retention deleted these on this replica before it learned that the topic is archived.
            chunks = [empty_chunk(range(archive.end_offset, log_start_offset), names)]
            await self._objects.store.put(
                f"{self._objects.directory(partition)}/{chunks[0].name}", b""
            )
            emit(
                SKIPPED,
                partition=partition.topic_partition,
                start_offset=archive.end_offset,
                end_offset=log_start_offset,
            )
            archive = replace(archive, epochs=())
        elif log_start_offset <= archive.end_offset and (segments := self._segments(led)):
            failure = await self._upload(led, archive, segments, unique, chunks)
        if failure is not None and not chunks:
            raise failure
        if chunks or was_unsettled or await self._has_expired_chunk(partition, archive):
            await self._commit(led, archive, chunks, epochs, names)
        if is_discarded:
            emit(DISCARDED, partition=partition.topic_partition, start_offset=archive.start_offset)
        if was_unsettled or failure is not None:
            self._collector.sweep_soon(partition)
        led.is_unsettled, led.trimmed_to = False, archive.start_offset
        if failure is not None:
            raise failure

    async def _has_expired_chunk(self, partition: Partition, archive: Archive) -> bool:
        if (manifest := archive.manifest) is None or archive.is_empty:
            return manifest is not None
        first = await chunk_at(manifest, manifest.start_offset, self._objects.loader(partition))
        return first is not None and first.end_offset <= archive.start_offset

    async def _upload(
        self,
        led: _Led,
        archive: Archive,
        segments: Sequence[SegmentToCompact],
        unique: str,
        chunks: list[ArchiveEntry],
    ) -> OttlaError | None:
        """Add the stored chunks to ``chunks``, and return why some are missing."""
        partition, log, loop = led.partition, led.partition.log, asyncio.get_running_loop()
        offsets = range(archive.end_offset, segments[-1].next_offset)
        if archive.manifest is not None and not archive.is_empty:
            # If the commit could not read these pages, every retry would upload more garbage.
            load = self._objects.loader(partition)
            await trimmed(await load(archive.manifest), archive.start_offset, load)
        try:
            aborted = await loop.run_in_executor(self._readers, aborted_in, log, offsets)
        except DamagedLogError as error:
            partition.damage_found(error)
            raise
        arrivals_ms = await loop.run_in_executor(self._readers, arrivals_of, log, segments)
        job = UploadJob(
            log_directory=str(log.directory),
            segments=tuple(segments),
            start_offset=archive.end_offset,
            aborted=aborted,
            directory=self._objects.directory(partition),
            version=archive.version + 1,
            leader_epoch=led.leader.leader_epoch,
            unique=unique,
            arrivals_ms=tuple(min(each, self._clock.wall_ms()) for each in arrivals_ms),
            chunk_bytes=self.sizes.chunk_bytes,
            erasures=self._objects.erasures.to_apply(
                key_of(partition), from_offset=archive.end_offset
            ),
        )

        def uploaded(chunk: ArchiveEntry) -> bool:
            chunks.append(chunk)
            return led.is_current

        end = await self.run_job(job, uploaded)
        if end.is_starved:
            self._collector.sweep_soon(partition)
        if end.is_of_log and led.is_current:
            await self._look_for_damage(
                partition, chunks[-1].end_offset if chunks else job.start_offset
            )
            return StorageError(f"cannot archive {partition.topic_partition}: {end.failure}")
        return StoreError(end.failure) if end.failure else None

    async def _look_for_damage(self, partition: Partition, offset: int) -> None:
        """The log's own reads tell damage from a deletion, and have a damaged replica rebuilt."""
        log, loop = partition.log, asyncio.get_running_loop()
        with suppress(OttlaError):
            try:
                while partition.is_leader and offset < log.closed_end_offset:
                    verify = partial(log.verify, Offset(offset), max_bytes=CHUNK_BYTES)
                    offset = await loop.run_in_executor(self._readers, verify)
            except DamagedLogError as error:
                partition.damage_found(error)

    async def _commit(
        self,
        led: _Led,
        archive: Archive,
        chunks: Sequence[ArchiveEntry],
        epochs: Sequence[tuple[LeaderEpoch, Offset]],
        names: ObjectNames,
    ) -> None:
        partition, objects = led.partition, self._objects
        change = await next_version(
            archive,
            chunks,
            epochs=epochs,
            names=names,
            load=objects.loader(partition),
            page_entries=self.sizes.page_entries,
        )
        await self._submit(partition, led.leader.leader_epoch, change)
        self._collector.discard(partition, change.dropped, change.replaced)
        if chunks:
            size_bytes = sum(chunk.size_bytes for chunk in chunks)
            self.uploaded_bytes += size_bytes
            self._maintenance.retain_soon()
            emit(
                UPLOADED,
                partition=partition.topic_partition,
                size_bytes=size_bytes,
                end_offset=change.archive.end_offset,
            )

    async def _submit(
        self, partition: Partition, leader_epoch: LeaderEpoch, change: ArchiveChange
    ) -> None:
        directory = self._objects.directory(partition)
        for page in change.pages:
            await self._objects.store.put(f"{directory}/{page.entry.name}", page.content)
            self._objects.remember(partition, page.entry, page.entries)
        request = ChangeArchive(
            topic_id=partition.topic_id,
            partition=partition.topic_partition.partition,
            leader_epoch=leader_epoch,
            archive=change.archive,
        )
        await self._controller.submit(request, timeout_ms=CONTROLLER_TIMEOUT_MS)


async def _those(partitions: Sequence[_Led], is_due: Callable[[_Led], bool]) -> list[_Led]:
    return [led async for led in paced(partitions) if is_due(led)]


def _has_hole(partition: Partition, archive: Archive) -> bool:
    return not archive.is_empty and archive.end_offset < partition.log.log_start_offset


def _not_leader(partition: Partition) -> NotLeaderOrFollowerError:
    return NotLeaderOrFollowerError(f"{partition.topic_partition} has a new leader; retry")
