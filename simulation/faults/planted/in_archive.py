"""The planted faults of the archive, each with the profile and the invariants that find it."""

from collections.abc import Mapping
from functools import partial
from typing import Final, cast

from ottla.broker.wiring import BrokerParts
from ottla.cluster.coordination.delivery.retention import QueueRetention
from ottla.cluster.replicas.archive.archiver import Archiver
from ottla.cluster.replicas.archive.building import ArchiveChange
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.controller.controller import Controller
from ottla.controller.decisions import Decision
from ottla.controller.requests import ChangeArchive, TypedRequest
from ottla.model.ids import LeaderEpoch, Offset, TopicPartition
from ottla.model.replacing import replace
from simulation.faults.planted.fault import JOB_IS_LOST, SMALL, PlantedFault
from simulation.machines.machine import Machinery
from simulation.workloads.archive_workload import ArchiveWorkload
from simulation.workloads.backlogs import BacklogWorkload
from simulation.workloads.clients.share_workers import GROUP
from simulation.workloads.queue_workload import QueueWorkload


class _DeletesBeforeTheCommit(Archiver):
    async def _submit(
        self, partition: Partition, leader_epoch: LeaderEpoch, change: ArchiveChange
    ) -> None:
        partition.archive = change.archive
        await super()._submit(partition, leader_epoch, change)


class _AcceptsOldEpochs(Controller):
    def decide[Answer](self, request: TypedRequest[Answer], now_ms: int) -> Decision[Answer]:
        image = self._machine.state.image
        if isinstance(request, ChangeArchive) and request.topic_id in image.topic_names:
            partition = image.topics[image.topic_names[request.topic_id]].partitions[
                request.partition
            ]
            request = cast(
                "TypedRequest[Answer]", replace(request, leader_epoch=partition.leader_epoch)
            )
        return super().decide(request, now_ms)


class _QueuesUseTheLocalStart(QueueRetention):
    def first_needed(self) -> dict[TopicPartition, Offset]:
        for name, hosted in self._delivery.context.partitions.partitions.items():
            shared = self._delivery.partition(GROUP, name)
            if shared is not None and (machine := shared.state.machine) is not None:
                machine.delete_before(hosted.log.log_start_offset)
        return super().first_needed()


def _delete_before_the_commit(parts: BrokerParts) -> None:
    parts.archive.archiver.__class__ = _DeletesBeforeTheCommit


def _accept_old_epochs(parts: BrokerParts) -> None:
    parts.control.driver._controller.__class__ = _AcceptsOldEpochs  # noqa: SLF001


def _use_the_local_start(parts: BrokerParts) -> None:
    parts.maintenance.retention_guard.__class__ = _QueuesUseTheLocalStart


_STORE: Final = (1.0, partial(ArchiveWorkload, switches=0.0, deletes=0.0))
_ARCHIVED: Final = replace(SMALL, has_archive=True, pause_max_ms=(40, 100), services=(_STORE,))

ARCHIVE_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "deleted-before-archived": PlantedFault(
        what="a leader's retention relies on an upload that is not committed yet",
        profile=replace(
            _ARCHIVED,
            machinery=Machinery(plant=_delete_before_the_commit),
            weights={"lost controller": 2, "preferred leaders": 1, "partition": 1},
        ),
        found_by=frozenset({"LocalStartIsArchived"}),
    ),
    "archived-by-deposed": PlantedFault(
        what="the controller accepts a manifest from an old leader epoch",
        profile=replace(
            _ARCHIVED,
            machinery=Machinery(plant=_accept_old_epochs),
            services=((1.0, BacklogWorkload), _STORE),
            topics_min=0,
            topics_max=0,
            weights={"preferred leaders": 1},
            lag_time_max_ms=(1_000, 1_000),
        ),
        found_by=frozenset({"ArchiveOnlyAdvances", "NamedObjectsExist"}),
        seeds_max=60,
    ),
    "archived-job-dropped": PlantedFault(
        what="a queue takes the records before the local log start for deleted",
        profile=replace(
            _ARCHIVED,
            machinery=Machinery(plant=_use_the_local_start),
            services=((1.0, QueueWorkload), _STORE),
            weights={"kill": 1},
            duration_ms=(5_000, 5_000),
        ),
        found_by=frozenset({JOB_IS_LOST}),
    ),
}
