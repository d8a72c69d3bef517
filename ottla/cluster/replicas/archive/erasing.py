"""Removes erased records from the archives that this broker leads.

Each stage ends with a commit, so a new leader repeats at most the unfinished one.

1. A *scan* has the upload process read the chunks in the erasures' reach. Ordinary changes of the
   archive replace those that have a match. The last one raises ``erasures_applied``. Uploads take
   turns with the scan, and apply all erasures themselves, so none brings records back.
2. A *purge* sweeps the partition until the collector has deleted the replaced chunks, and whatever
   failed uploads have left. Then it raises ``erasures_collected``.

A deposed leader that does not know an erasure may still store chunks. So a purge relies on a sweep
only if all brokers have been serving for the collector's delay, in which late writes complete.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from functools import partial
from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.erasure_index import end_of
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.replicas.archive.archiver import RETRY_MAX_MS, ROUND_INTERVAL_MS, Archiver
from ottla.cluster.replicas.archive.building import ArchiveChange, amended
from ottla.cluster.replicas.archive.collector import ROUNDS_PER_DELAY, Collector
from ottla.cluster.replicas.archive.cutting import ErasureJob
from ottla.cluster.replicas.archive.objects import ArchiveObjects, cannot_read
from ottla.cluster.replicas.archive.owner import key_of
from ottla.cluster.replicas.archive.worker import JobEnded
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.erasing.partition_erasures import PartitionErasures
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.objects import StoreError
from ottla.model.archive import Archive, ArchiveEntry
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.replication.leader import PartitionLeader
from ottla.storage.chunks import manifest
from ottla.storage.chunks.names import KEPT, ObjectNames, is_placeholder, parse_name

CHUNKS_PER_STEP: Final = 32
STEPS_PER_ROUND: Final = 4
"""Uploads wait for a round, which then reads about as much as one of their changes."""

APPLIED: Final = Event("archive.erasures_applied")
COLLECTED: Final = Event("archive.erasures_collected")
FAILED: Final = Event("archive.erasure_failed", Severity.WARNING)


class _Stage(Struct, eq=False, kw_only=True):
    """The work of one leader towards the cluster's first ``count`` erasures."""

    leader: PartitionLeader
    repairs: int
    count: int
    due_ms: int = 0
    failures: int = 0
    problem: str = ""


class _Scan(_Stage, kw_only=True):
    erasures: PartitionErasures
    offset: int = 0
    """Where the next step begins."""
    skipped: list[ArchiveEntry] = field(default_factory=list)
    """Unreadable chunks, which must not delay the others."""


class _Step(Struct):
    """One job of a scan."""

    wanted: list[ArchiveEntry] = field(default_factory=list)
    found: list[ArchiveEntry] = field(default_factory=list)
    """The first of these chunks, or their replacements."""
    end: JobEnded = JobEnded()
    is_last: bool = False


class _Purge(_Stage, kw_only=True):
    end_offset: int
    brokers: frozenset[tuple[int, int]] | None = None
    """The ids and epochs of the serving brokers, since ``since_ms``."""
    since_ms: int = 0
    garbage: set[str] | None = None
    """What is left of the first sweep that was late enough. Later garbage has no erased record."""


class ArchiveErasing:
    """Used on one event loop."""

    def __init__(
        self,
        hosted: ReplicaManager,
        objects: ArchiveObjects,
        archiver: Archiver,
        collector: Collector,
        *,
        metadata: MetadataCache,
        clock: Clock,
    ) -> None:
        self._hosted = hosted
        self._objects = objects
        self._archiver = archiver
        self._collector = collector
        self._metadata = metadata
        self._clock = clock
        self._scans: dict[Partition, _Scan] = {}
        self._purges: dict[Partition, _Purge] = {}

    def problem_of(self, partition: Partition) -> str:
        """Return what the erasures of a partition wait for, if this broker leads it."""
        stages = (self._scans.get(partition), self._purges.get(partition))
        return next((each.problem for each in stages if each and each.problem), "")

    def _led(self) -> list[tuple[Partition, Archive]]:
        partitions = self._hosted.partitions.values() if self._metadata.image.erasures else ()
        return [(each, each.archive) for each in partitions if each.is_leader and each.archive]

    def _is_current(self, partition: Partition, stage: _Stage) -> bool:
        """A repair may change chunks that were scanned already."""
        is_led = partition.leadership is stage.leader
        return is_led and stage.repairs == self._archiver.repairs_of(partition)

    async def _attempt(
        self, partition: Partition, stage: _Stage, work: Callable[[], Awaitable[None]]
    ) -> bool:
        try:
            await work()
        except OttlaError as error:
            if not stage.failures and self._is_current(partition, stage):
                emit(FAILED, partition=partition.topic_partition, reason=str(error))
            delay_ms = backoff_delay_ms(stage.failures, ROUND_INTERVAL_MS, RETRY_MAX_MS)
            stage.due_ms = max(stage.due_ms, self._clock.now_ms() + int(delay_ms))
            stage.problem, stage.failures = str(error), stage.failures + 1
            return False
        stage.failures = 0
        return True

    # --- Scans ---

    async def run_due(self) -> bool:
        """Do one round of scans; return whether any has advanced."""
        self._scans = {
            partition: scan
            for partition, archive in self._led()
            if (scan := self._scan_of(partition, archive))
        }
        due = [each for each in self._scans.items() if each[1].due_ms <= self._clock.now_ms()]
        has_advanced = False
        for partition, scan in sorted(due, key=lambda each: each[1].due_ms)[:STEPS_PER_ROUND]:
            scan.due_ms = self._clock.now_ms()
            has_advanced |= await self._attempt(
                partition, scan, partial(self._step, partition, scan)
            )
        return has_advanced

    def _scan_of(self, partition: Partition, archive: Archive) -> _Scan | None:
        scan = self._scans.get(partition)
        if scan and scan.count > archive.erasures_applied and self._is_current(partition, scan):
            return scan
        index, key, first = self._metadata.erasures, key_of(partition), archive.erasures_applied
        if not (pending := index.covering(key, first=first)):
            return None
        return _Scan(
            leader=partition.leader,
            repairs=self._archiver.repairs_of(partition),
            count=pending[-1].number + 1,
            erasures=index.to_apply(key, first=first),
        )

    async def _step(self, partition: Partition, scan: _Scan) -> None:
        """Scan the next chunks. The scan advances only when their replacements are committed."""
        step = _Step()
        await self._archiver.change(partition, partial(self._replace, partition, scan, step))
        if step.found:
            scan.offset = step.found[-1].end_offset
        if step.is_last:
            emit(APPLIED, partition=partition.topic_partition, erasures=len(scan.erasures.erasures))
        elif step.end.is_of_object and len(scan.skipped) < CHUNKS_PER_STEP:
            self._skip(partition, scan, step.wanted[len(step.found)], step.end.failure)
        elif step.end.failure and not step.end.is_of_object:
            raise StoreError(step.end.failure)
        elif scan.skipped and (step.end.is_of_object or not step.wanted):
            scan.offset, scan.skipped = scan.skipped[0].start_offset, []
            scan.due_ms = self._clock.now_ms() + self._collector.delay_ms
            raise StoreError(scan.problem)
        elif not scan.skipped:
            scan.problem = ""

    async def _replace(
        self, partition: Partition, scan: _Scan, step: _Step, archive: Archive, unique: str
    ) -> ArchiveChange | None:
        def take(chunk: ArchiveEntry) -> bool:
            step.found.append(chunk)
            return self._is_current(partition, scan)

        if not self._is_current(partition, scan):
            return None
        await self._objects.check_identity()
        step.wanted = await self._next_chunks(partition, archive, scan)
        job = ErasureJob(
            chunks=tuple(step.wanted),
            erasures=scan.erasures,
            directory=self._objects.directory(partition),
            version=archive.version + 1,
            leader_epoch=scan.leader.leader_epoch,
            unique=unique,
        )
        if step.wanted:
            step.end = await self._archiver.run_job(job, take)
        step.is_last = len(step.found) == len(step.wanted) < CHUNKS_PER_STEP and not scan.skipped
        pairs = zip(step.wanted, step.found, strict=False)
        replacements = {old: [new] for old, new in pairs if new != old}
        if not replacements and not step.is_last:
            return None
        return await amended(
            replace(archive, erasures_applied=scan.count) if step.is_last else archive,
            replacements,
            names=ObjectNames(job.version, job.leader_epoch, unique, first=len(step.wanted)),
            load=self._objects.loader(partition),
            page_entries=self._archiver.sizes.page_entries,
        )

    def _skip(self, partition: Partition, scan: _Scan, chunk: ArchiveEntry, failure: str) -> None:
        self._objects.on_fault(partition, chunk)
        scan.skipped.append(chunk)
        scan.offset = chunk.end_offset
        scan.problem = cannot_read(partition, chunk, f"{failure}; run 'ottla archive repair'")

    async def _next_chunks(
        self, partition: Partition, archive: Archive, scan: _Scan
    ) -> list[ArchiveEntry]:
        if archive.manifest is None:
            return []
        eraser = scan.erasures.eraser()
        chunks: list[ArchiveEntry] = []

        def may_match(entry: ArchiveEntry) -> bool:
            has_records = entry.chunk_bytes or entry.height or is_placeholder(entry.name)
            return bool(has_records) and eraser.may_match(
                entry.start_offset, entry.end_offset, max_timestamp_ms=entry.max_timestamp_ms
            )

        load = self._objects.loader(partition)
        listed = manifest.chunks(archive.manifest, load, from_offset=scan.offset, where=may_match)
        while len(chunks) < CHUNKS_PER_STEP and (chunk := await anext(listed, None)):
            chunks.append(chunk)
        return chunks

    # --- Purges ---

    async def run_sweeps(self) -> None:
        """Do rounds of purges, until cancelled. A long listing must not delay uploads."""
        while True:
            await asyncio.sleep(ROUND_INTERVAL_MS / 1000)
            await self.sweep_due()

    async def sweep_due(self) -> None:
        """Do one round of purges."""
        self._purges = {
            partition: purge
            for partition, archive in self._led()
            if (purge := self._purge_of(partition, archive))
        }
        for partition, purge in self._purges.items():
            self._watch_brokers(purge)
            if purge.due_ms <= self._clock.now_ms():
                await self._attempt(partition, purge, partial(self._sweep, partition, purge))

    def _purge_of(self, partition: Partition, archive: Archive) -> _Purge | None:
        collected, applied = archive.erasures_collected, archive.erasures_applied
        purge = self._purges.get(partition)
        if purge and collected < purge.count <= applied and self._is_current(partition, purge):
            return purge
        if collected >= applied:
            return None
        pending = self._metadata.erasures.covering(key_of(partition), first=collected)
        return _Purge(
            leader=partition.leader,
            repairs=self._archiver.repairs_of(partition),
            count=applied,
            end_offset=end_of(each for each in pending if each.number < applied),
        )

    def _watch_brokers(self, purge: _Purge) -> None:
        brokers = self._metadata.image.brokers.values()
        serving = frozenset((it.broker_id, it.broker_epoch) for it in brokers if not it.fenced)
        if serving != purge.brokers or len(serving) < len(brokers):
            purge.brokers, purge.since_ms, purge.garbage = serving, self._clock.now_ms(), None

    async def _sweep(self, partition: Partition, purge: _Purge) -> None:
        now_ms, delay_ms = self._clock.now_ms(), self._collector.delay_ms
        late_ms = purge.since_ms + delay_ms
        purge.due_ms = now_ms + delay_ms // ROUNDS_PER_DELAY
        if (unnamed := await self._collector.sweep_now(partition)) is None:
            return
        self._watch_brokers(purge)
        purge.due_ms = max(purge.due_ms, late_ms)
        garbage, kept = (_chunks_before(each, purge.end_offset) for each in unnamed)
        purge.problem = self._obstacle(partition, kept)
        if now_ms < purge.since_ms + delay_ms:
            return
        purge.garbage = set(garbage) if purge.garbage is None else purge.garbage & set(garbage)
        if purge.garbage or kept:
            return

        async def make(archive: Archive, _unique: str) -> ArchiveChange | None:
            if not self._is_current(partition, purge) or archive.erasures_applied < purge.count:
                return None
            after = replace(archive, version=archive.version + 1, erasures_collected=purge.count)
            return ArchiveChange(after, (), (), ())

        await self._archiver.change(partition, make)
        emit(COLLECTED, partition=partition.topic_partition)

    def _obstacle(self, partition: Partition, kept: Sequence[str]) -> str:
        if kept:
            return (
                f"objects such as {kept[0]} are kept outside the log; delete the markers in "
                f"{self._objects.directory(partition)}/{KEPT} in {self._objects.store.location} "
                "if their records are not needed"
            )
        brokers = self._metadata.image.brokers.values()
        if fenced := sorted(each.broker_id for each in brokers if each.fenced):
            return f"brokers that are not serving may still upload records: {named(fenced)}"
        return self._collector.problem or "replaced objects stay for archive.delete.delay.ms"


def _chunks_before(names: Iterable[str], end_offset: int) -> list[str]:
    """Return the chunks, and the remains of interrupted writes, that begin before an offset."""
    return [
        name
        for name in names
        if ".log" in name and (parsed := parse_name(name)) and parsed.start_offset < end_offset
    ]
