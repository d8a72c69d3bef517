"""Checks the archives that this broker leads, and repairs what needs no operator.

An object whose read has failed is checked at once. Besides, one partition after another is compared
with listings. What stays unreadable joins the failed reads, which ``ottla doctor`` reports.
"""

import asyncio
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.api.erasure_index import end_of
from ottla.cluster.replicas.archive.archiver import RETRY_MAX_MS, ROUND_INTERVAL_MS, Archiver
from ottla.cluster.replicas.archive.failures import ReadFailure, ReadFailures
from ottla.cluster.replicas.archive.inspection import Inspection
from ottla.cluster.replicas.archive.local_pieces import local_piece
from ottla.cluster.replicas.archive.objects import ArchiveObjects, cannot_read
from ottla.cluster.replicas.archive.owner import ArchivedPartition, key_of
from ottla.cluster.replicas.archive.repair import Repair
from ottla.cluster.replicas.archive.survey import Survey
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.archive import ArchiveEntry
from ottla.model.archive_repair import FROM_STORE, ArchiveCheck, ArchiveFault, ArchiveReport
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace
from ottla.storage.chunks.names import KEPT, identity_name

DELAYS_PER_CHECK: Final = 12
"""Between the checks of a partition, in ``archive.delete.delay.ms``: an hour, by default."""

ATTEMPTS: Final = 5
"""Per request, so that a long check survives a store that fails now and then."""

SUSPECTS_MAX: Final = 1_000
"""Objects whose reads have failed lately. Further ones return with their next read."""

REPAIRED: Final = Event("archive.repaired", Severity.WARNING)
UNREADABLE: Final = Event("archive.object_unreadable", Severity.ERROR)
CHECK_FAILED: Final = Event("archive.check_failed", Severity.WARNING)

_ROUTINE: Final = ArchiveCheck(reads_chunks=False, repairs=True)


class Repairer:
    """Used on one event loop."""

    def __init__(
        self,
        hosted: ReplicaManager,
        objects: ArchiveObjects,
        archiver: Archiver,
        failures: ReadFailures,
        *,
        readers: Executor,
        clock: Clock,
        delay_ms: int,
    ) -> None:
        self.delays_per_check = DELAYS_PER_CHECK
        self._hosted = hosted
        self._objects = objects
        self._archiver = archiver
        self._failures = failures
        self._readers = readers
        self._clock = clock
        self._delay_ms = delay_ms
        self._due_ms: dict[Partition, int] = {}
        self._suspects: dict[tuple[Partition, ArchiveEntry], int | None] = {}
        """``None`` until it was checked; then the time from which a failure counts again."""
        objects.on_fault = self._suspect

    async def run(self) -> None:
        """Check until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._check_regularly())
            while True:
                await asyncio.sleep(ROUND_INTERVAL_MS / 1000)
                await self.check_suspects()

    async def _check_regularly(self) -> None:
        while True:
            await self.check_due()
            await asyncio.sleep(min(self._delay_ms, RETRY_MAX_MS) / 1000)

    async def check_due(self) -> None:
        """Check the partitions that this broker has begun to lead, or not checked for long."""
        led = (each for each in self._hosted.partitions.values() if each.is_leader and each.archive)
        self._due_ms = {each: self._due_ms.get(each, 0) for each in led}
        for partition, due_ms in self._due_ms.items():
            if due_ms <= self._clock.now_ms() and await self._attempt(partition, _ROUTINE):
                interval_ms = self.delays_per_check * self._delay_ms
                self._due_ms[partition] = self._clock.now_ms() + interval_ms

    async def check_suspects(self) -> None:
        """Check the objects whose reads have failed."""
        for (partition, entry), until_ms in list(self._suspects.items()):
            if until_ms is None:
                check = replace(_ROUTINE, offsets=entry.offsets, reads_chunks=not entry.height)
                is_checked = await self._attempt(partition, check)
                pause_ms = self._delay_ms if is_checked else min(self._delay_ms, RETRY_MAX_MS)
                self._suspects[partition, entry] = self._clock.now_ms() + pause_ms
            elif until_ms <= self._clock.now_ms():
                del self._suspects[partition, entry]

    def _suspect(self, owner: ArchivedPartition, entry: ArchiveEntry) -> None:
        partition = self._hosted.by_topic_id(owner.topic_id, owner.topic_partition.partition)
        if partition is not None and partition.is_leader and len(self._suspects) < SUSPECTS_MAX:
            self._suspects.setdefault((partition, entry))

    async def _attempt(self, partition: Partition, check: ArchiveCheck) -> bool:
        if not partition.is_leader:
            return False
        try:
            await self.check(partition, check)
        except OttlaError as error:
            emit(CHECK_FAILED, about="", partition=partition.topic_partition, reason=str(error))
            return False
        return True

    async def check(
        self, partition: Partition, check: ArchiveCheck, progress: ArchiveReport | None = None
    ) -> ArchiveReport:
        """Check a partition that this broker leads; :exc:`OttlaError` if that is impossible."""
        report, objects = progress or ArchiveReport(), self._objects
        if objects.committed(partition) is not None:
            if problem := await objects.check_identity(repairs=check.repairs):
                name = identity_name(objects.prefix)
                fault = ArchiveFault(
                    name=name, start_offset=0, end_offset=0, problem=problem, source=FROM_STORE
                )
                report.faults.append(fault)
            await self._check_objects(partition, check, report)
        report.is_done = True
        return report

    async def _check_objects(
        self, partition: Partition, check: ArchiveCheck, report: ArchiveReport
    ) -> None:
        def has_read(size_bytes: int) -> None:
            report.read_bytes += size_bytes

        objects, page_entries = self._objects, self._archiver.sizes.page_entries
        if (archive := objects.committed(partition)) is None:
            return
        directory = objects.directory(partition)
        survey = Survey(
            objects.store,
            directory,
            page_entries=page_entries,
            attempts=ATTEMPTS,
            has_read=has_read,
        )
        found = Inspection(
            survey,
            archive,
            check,
            report,
            cached=partial(objects.cached, partition),
            suspects={each.entry for each in self._failures.within(partition, check.offsets)},
            is_current=partial(objects.may_be_named, partition, archive),
        )
        await found.run(lambda: partition.start_offset)
        repair = Repair(
            found,
            check,
            start_offset=partition.start_offset,
            put=lambda name, content: objects.store.put(f"{directory}/{name}", content),
            commit=partial(self._archiver.amend, partition),
            read_replica=partial(local_piece, partition, readers=self._readers),
            erasures=objects.erasures.to_apply(key_of(partition)),
            erasing_before=end_of(
                objects.erasures.covering(key_of(partition), first=archive.erasures_applied)
            ),
        )
        await repair.run()
        report.faults += repair.faults
        end_offset = check.offsets.stop if report.next_offset is None else report.next_offset
        self._failures.checked(
            partition,
            range(check.offsets.start, end_offset),
            [
                ReadFailure(entry, cannot_read(partition, entry, problem), is_of_object=True)
                for entry, problem in repair.unreadable.items()
            ],
        )
        for fault in repair.faults if check.repairs else ():
            emit(
                REPAIRED if fault.source else UNREADABLE,
                about=None if fault.source else partition.topic_partition,
                partition=partition.topic_partition,
                start_offset=fault.start_offset,
                end_offset=fault.end_offset,
                reason=fault.problem,
                source=fault.source,
            )
        if await survey.kept():
            report.kept = f"{directory}/{KEPT} in {objects.store.location}"
