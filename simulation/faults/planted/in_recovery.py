"""The planted faults of the archive's repair, and of the restore from an archive."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from ottla.broker.wiring import BrokerParts
from ottla.cluster.replicas.archive.later_uploads import LaterUploads
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.cluster.replicas.archive.repairer import Repairer
from ottla.model.archive import ArchiveEntry
from ottla.model.archive_repair import ArchiveReport
from ottla.model.ids import Offset
from ottla.model.replacing import replace
from ottla.storage.chunks.names import UNDECIDED
from ottla.storage.chunks.rebuilding import placeholder
from ottla.tools.backup.archive_source import ArchiveSource, FoundPartition
from simulation.faults.planted.fault import SMALL, PlantedFault
from simulation.machines.machine import Machinery
from simulation.profiles import ARCHIVE
from simulation.workloads.archive_workload import ArchiveWorkload
from simulation.workloads.disasters import DisasterWorkload
from simulation.workloads.lost_objects import LossWorkload
from simulation.workloads.service_workload import Plan, ServiceWorkload


class _LosesWholePages(ArchiveObjects):
    def cached(
        self, partition: ArchivedPartition, page: ArchiveEntry
    ) -> Sequence[ArchiveEntry] | None:
        del partition
        return [placeholder(page, page.offsets, UNDECIDED)] if page.height else None


class _ReportsOnlyRepairs(Repairer):
    async def check(self, *arguments: Any, **named: Any) -> ArchiveReport:  # noqa: ANN401
        report = await super().check(*arguments, **named)
        return replace(report, faults=[each for each in report.faults if each.source])


class _WaitsForTheOperator(Repairer):
    async def check_due(self) -> None:
        """Check nothing."""

    async def check_suspects(self) -> None:
        """Check nothing."""


class _KeepsNoUploads(LaterUploads):
    async def keep_uploads(self, partition: ArchivedPartition) -> None:
        """Mark nothing."""


class _StartsWithTheFirstChunk(ArchiveSource):
    def partition(self, *arguments: Any, **named: Any) -> FoundPartition:  # noqa: ANN401
        found = super().partition(*arguments, **named)
        if found.archive is None or not found.chunks:
            return found
        archive = replace(found.archive, start_offset=Offset(found.chunks[0].start_offset))
        return replace(found, archive=archive)


class _TakesTheFirstUpload(ArchiveSource):
    def read(self, directory: str, chunk: ArchiveEntry) -> memoryview:
        size_bytes, objects = len(super().read(directory, chunk)), self.store.objects
        same_offset = f"{directory}/{chunk.name.partition('-')[0]}"
        listed = (each for each in objects.list(directory) if each.size_bytes == size_bytes)
        return objects.get(next(each.name for each in listed if each.name.startswith(same_offset)))


def _in(part: Callable[[BrokerParts], object], faulty: type) -> Machinery:
    return Machinery(plant=lambda parts: setattr(part(parts), "__class__", faulty))


def _fault(
    what: str,
    invariant: str,
    workload: Callable[[Plan], ServiceWorkload],
    machinery: Machinery = SMALL.machinery,
) -> PlantedFault:
    profile = replace(
        SMALL,
        has_archive=True,
        machinery=machinery,
        pause_max_ms=(40, 100),
        duration_ms=ARCHIVE.duration_ms,
        recovery_max_ms=ARCHIVE.recovery_max_ms,
        weights={"stop": 1, "preferred leaders": 2, "deleted records": 1},
        services=((1.0, partial(ArchiveWorkload, switches=0.0, deletes=0.0)), (1.0, workload)),
    )
    return PlantedFault(what=what, profile=profile, found_by=frozenset({invariant}), seeds_max=60)


RECOVERY_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "page-loses-chunks": _fault(
        "a repair does not look for the chunks of a lost page",
        "OnlyLostChunksAreLost",
        LossWorkload,
        _in(lambda parts: parts.archive.objects, _LosesWholePages),
    ),
    "loss-not-reported": _fault(
        "a repair does not report the chunks that it cannot replace",
        "LossIsNamed",
        LossWorkload,
        _in(lambda parts: parts.archive.repairer, _ReportsOnlyRepairs),
    ),
    "lost-page-stops-uploads": _fault(
        "leaders do not rebuild the pages that their uploads need",
        "UploadsGoOn",
        partial(DisasterWorkload, copies=1.0),
        _in(lambda parts: parts.archive.repairer, _WaitsForTheOperator),
    ),
    "later-uploads-swept": _fault(
        "an older copy of a cluster takes its source's later uploads for garbage",
        "LaterUploadsAreKept",
        partial(DisasterWorkload, copies=1.0),
        _in(lambda parts: parts.archive.collector._later, _KeepsNoUploads),  # noqa: SLF001
    ),
    "deleted-records-restored": _fault(
        "a restore from the archive includes the deleted records of the first chunk",
        "NothingIsRevived",
        partial(DisasterWorkload, source=_StartsWithTheFirstChunk, copies=0.0),
    ),
    "deposed-upload-restored": _fault(
        "a restore from the archive identifies a chunk by its offset and size",
        "NoWrongUploadIsAdopted",
        partial(DisasterWorkload, source=_TakesTheFirstUpload, copies=0.0),
    ),
}
