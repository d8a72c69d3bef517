"""Planted bugs of mirrors and their copies."""

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

from ottla.client.group_offsets import OffsetAndMetadata
from ottla.cluster.replicas.partitions.settings import PartitionSettings
from ottla.model.errors import Result
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.backup.copying import PartitionCopier
from ottla.tools.mirror.source import Fetched, Place
from ottla.tools.mirror.target import Copy, Target
from simulation.faults.planted.fault import PlantedFault
from simulation.machines.machine import Machinery
from simulation.machines.watched import WatchedPartition
from simulation.profiles import MIRRORS_ALONE
from simulation.scenario import Profile
from simulation.workloads.backups import BackupWorkload
from simulation.workloads.clients.mirror_clients import MirrorParts
from simulation.workloads.clients.mirror_source import SimulatedSource
from simulation.workloads.mirrors import CaptureOfCopies, MirrorWorkload


class _AcceptsProducers(WatchedPartition):
    def __init__(self, *, settings: PartitionSettings, **arguments: Any) -> None:  # noqa: ANN401
        super().__init__(settings=replace(settings, restricts_writers=False), **arguments)

    def reconfigure(self, settings: PartitionSettings) -> None:
        super().reconfigure(replace(settings, restricts_writers=False))


class _IgnoresAborts(SimulatedSource):
    async def fetch(
        self, offsets: Mapping[Place, int], *, size_bytes: int, partition_bytes: int
    ) -> Mapping[Place, Result[Fetched]]:
        found = await super().fetch(offsets, size_bytes=size_bytes, partition_bytes=partition_bytes)
        return {
            place: replace(each, aborted=()) if isinstance(each, Fetched) else each
            for place, each in found.items()
        }


class _CommitsLikeAnyClient(Target):
    async def commit(
        self, group: str, copy: Copy, offsets: Mapping[TopicPartition, OffsetAndMetadata]
    ) -> bool:
        del copy
        await self.admin.alter_group_offsets(group, offsets)
        return True


class _SuspectsEveryGap(PartitionCopier):
    async def _is_untouched(self, offsets: range) -> bool:
        del offsets
        return False


class _BlamesGaps(CaptureOfCopies):
    copier_type = _SuspectsEveryGap


def _with(parts: MirrorParts) -> Profile:
    workload = partial(MirrorWorkload, parts=parts, forces=0.0)
    return replace(MIRRORS_ALONE, transactions=1.0, compaction=0.0, services=((1.0, workload),))


MIRROR_FAULTS: Final = {
    "writable-copy": PlantedFault(
        what="a copy accepts producers before its promotion",
        profile=replace(MIRRORS_ALONE, machinery=Machinery(partition=_AcceptsProducers)),
        found_by=frozenset({"CopyHasOneWriter"}),
    ),
    "copied-abort": PlantedFault(
        what="a mirror copies the records of aborted transactions",
        profile=_with(MirrorParts(source=_IgnoresAborts)),
        found_by=frozenset({"CopyIsTheSource"}),
    ),
    "blamed-gap": PlantedFault(
        what="a backup takes the empty offsets of a copy for compaction",
        profile=replace(
            MIRRORS_ALONE,
            transactions=1.0,
            compaction=0.0,
            services=((1.0, partial(BackupWorkload, capture=_BlamesGaps)), *MIRRORS_ALONE.services),
        ),
        found_by=frozenset({"BackupBlamesNoGap"}),
    ),
    "overwritten-offset": PlantedFault(
        what="a mirror commits for a group that has moved",
        profile=_with(MirrorParts(target=_CommitsLikeAnyClient)),
        found_by=frozenset({"MovedGroupStays"}),
    ),
}
