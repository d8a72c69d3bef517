"""The planted faults of queues, each with the profile and the invariants that find it."""

from collections.abc import Mapping
from typing import Final

from ottla.model.replacing import replace
from simulation.faults.planted import in_queues as queues
from simulation.faults.planted.fault import JOB_IS_LOST, SMALL, PlantedFault
from simulation.machines.machine import Machinery
from simulation.profiles import RESTARTS
from simulation.workloads.backlogs import BacklogWorkload
from simulation.workloads.job_operators import OperatedQueueWorkload
from simulation.workloads.queue_workload import QueueWorkload

_QUEUES: Final = replace(
    SMALL,
    services=((1.0, QueueWorkload),),
    weights={"kill": 1},
    interval_ms=(500, 1_000),
    pause_max_ms=(40, 100),
    duration_ms=(5_000, 5_000),
)
_OPERATORS: Final = replace(_QUEUES, services=((1.0, OperatedQueueWorkload),))
_BACKLOGS: Final = replace(
    SMALL,
    services=((1.0, BacklogWorkload),),
    topics_min=0,
    topics_max=0,
    weights={"preferred leaders": 1},
    lag_time_max_ms=(1_000, 1_000),
    duration_ms=(10_000, 10_000),
)

QUEUE_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "finished-returns": PlantedFault(
        what="a leader does not store the records that were finished above an unfinished one",
        profile=replace(_QUEUES, machinery=Machinery(delivery=queues.StoresOnlyTheStart)),
        found_by=frozenset({"FinishedStaysFinished", "DeadLettersAreDue"}),
    ),
    "skipped-job": PlantedFault(
        what="a new leader skips the records that were locked",
        profile=replace(_QUEUES, machinery=Machinery(delivery=queues.StartsAfterLockedRecords)),
        found_by=frozenset({JOB_IS_LOST}),
        seeds_max=20,
    ),
    "cancelled-returns": PlantedFault(
        what="a leader confirms the cancellation of a job without storing it",
        profile=replace(_OPERATORS, machinery=Machinery(delivery=queues.CancelsInMemory)),
        found_by=frozenset({"FinishedStaysFinished"}),
        seeds_max=40,
    ),
    "purged-while-running": PlantedFault(
        what="a purge also finishes the jobs that workers hold",
        profile=replace(_OPERATORS, machinery=Machinery(delivery=queues.PurgesLockedRecords)),
        found_by=frozenset({"HeldOnce", JOB_IS_LOST}),
        seeds_max=40,
    ),
    "held-twice": PlantedFault(
        what="a record is delivered again while its lock lasts",
        profile=replace(_QUEUES, machinery=Machinery(delivery=queues.EndsLocksEarly)),
        found_by=frozenset({"HeldOnce"}),
    ),
    "dropped-dead-letter": PlantedFault(
        what="a new leader does not write the dead letters that were due",
        profile=replace(_QUEUES, machinery=Machinery(delivery=queues.DropsDeadLetters)),
        found_by=frozenset({JOB_IS_LOST}),
        seeds_max=60,
    ),
    "rejected-reclaim": PlantedFault(
        what="a new leader does not let members keep the records that they hold",
        profile=replace(RESTARTS, machinery=Machinery(delivery=queues.RejectsReclaims)),
        found_by=frozenset({"JobRunsOnce"}),
    ),
    "delivery-before-reclaim": PlantedFault(
        what="a new leader delivers records before the members have reclaimed theirs",
        profile=replace(RESTARTS, machinery=Machinery(plant=queues.wait_for_nobody)),
        found_by=frozenset({"JobRunsOnce"}),
    ),
    "progress-without-epoch": PlantedFault(
        what="a queue skips the jobs that got the offsets of finished ones in an unclean election",
        profile=replace(_BACKLOGS, machinery=Machinery(plant=queues.trust_offsets)),
        found_by=frozenset({"UnfinishedIsKept", JOB_IS_LOST}),
        seeds_max=20,
    ),
    "expired-backlog": PlantedFault(
        what="followers, and leaders that have not loaded a queue, let its unfinished jobs expire",
        profile=replace(_BACKLOGS, machinery=Machinery(plant=queues.guard_only_loaded_state)),
        found_by=frozenset({"UnfinishedIsKept"}),
    ),
}
