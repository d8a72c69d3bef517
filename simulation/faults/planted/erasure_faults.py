"""The planted faults of erasures, each with the invariant that finds it."""

from collections.abc import AsyncGenerator, Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from ottla.broker.wiring import BrokerParts
from ottla.cluster.api.holdings import Holdings
from ottla.cluster.replicas.compaction.messages import ErasureJob, Job, Report
from ottla.cluster.replicas.rounds.journal_checkpoints import JournalCheckpoints
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.replacing import replace
from ottla.storage.compaction.space import AskForSpace
from ottla.tools.backup.erasure_scope import ErasureScope, Known, Meaning
from ottla.tools.backup.selection import Selection
from simulation.faults.planted.fault import PlantedFault
from simulation.machines.compactions import SimulatedCompactions
from simulation.machines.machine import Machinery
from simulation.profiles import ERASURE
from simulation.scenario import Profile
from simulation.workloads.erasure_backups import ErasureBackups
from simulation.workloads.erasure_namesakes import NamesakeBackups
from simulation.workloads.erasure_workload import ErasureWorkload


class _NeverScrubs(JournalCheckpoints):
    async def scrub(self) -> None:
        pass


class _OmitsArchive(Holdings):
    async def of(self, erasure_ids: Sequence[str]) -> Sequence[Holding]:
        found = await super().of(erasure_ids)
        return [each for each in found if each.place is not HolderKind.ARCHIVE]


class _ErasesAllKeys(SimulatedCompactions):
    def run(self, job: Job, ask: AskForSpace) -> AsyncGenerator[Report]:
        if isinstance(job, ErasureJob):
            erasures = tuple(replace(each, key_digests=b"") for each in job.erasures.erasures)
            job = replace(job, erasures=replace(job.erasures, erasures=erasures))
        return super().run(job, ask)


class _IgnoresLaterErasures(Selection):
    def add_erasures(self, erasures: Iterable[Erasure], cluster_id: str | None = None) -> None:
        pass


class _ForgetfulRestores(ErasureBackups):
    selection_type = _IgnoresLaterErasures


class _DropsOffsets(ErasureScope):
    def meaning_of(self, known: Known) -> Meaning:
        erasure = known.erasure
        if erasure.has_times or not erasure.has_ranges:
            erasure = replace(erasure, covers_namesakes=True, has_offsets=False)
        return super().meaning_of(known._replace(erasure=erasure))


class _WideningSelection(Selection):
    scope_type = _DropsOffsets


class _WideningRestores(NamesakeBackups):
    selection_type = _WideningSelection


def _never_scrub(parts: BrokerParts) -> None:
    parts.rounds.logs.checkpoints.__class__ = _NeverScrubs


def _omit_archive(parts: BrokerParts) -> None:
    parts.erasures.holdings.__class__ = _OmitsArchive


def _erase_all_keys(parts: BrokerParts) -> None:
    parts.compactor.compactions.__class__ = _ErasesAllKeys


def _with(plant: Callable[[BrokerParts], None]) -> Profile:
    return replace(ERASURE, machinery=Machinery(plant=plant))


_FORGETFUL: Final = partial(ErasureWorkload, backups=[_ForgetfulRestores])
_WIDENING: Final = partial(ErasureWorkload, backups=[_WideningRestores])

ERASURE_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "erased-in-journal": PlantedFault(
        what="an erasure is reported as done while the journal has its records",
        profile=_with(_never_scrub),
        found_by=frozenset({"ErasedIsGone: journal"}),
    ),
    "erased-in-archive": PlantedFault(
        what="an erasure is reported as done while the archive has its records",
        profile=_with(_omit_archive),
        found_by=frozenset({"ErasedIsGone: of the archive", "ErasedIsNotServed"}),
    ),
    "erased-too-much": PlantedFault(
        what="an erasure of keys removes the records of other keys too",
        profile=_with(_erase_all_keys),
        found_by=frozenset({"OthersAreUnchanged"}),
    ),
    "erased-in-restore": PlantedFault(
        what="a restore applies only the erasures that are older than its backup",
        profile=replace(ERASURE, services=((1.0, _FORGETFUL),)),
        found_by=frozenset({"RestoreKeepsErased"}),
    ),
    "erased-in-namesake": PlantedFault(
        what="a restore drops the offsets of an erasure in a later topic with the same name",
        profile=replace(ERASURE, services=((1.0, _WIDENING),)),
        found_by=frozenset({"RestoreKeepsOthers"}),
    ),
}
