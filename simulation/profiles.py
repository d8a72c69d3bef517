"""The profiles that ``make simulate`` offers: each a mix of workloads and faults."""

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from ottla.model.replacing import replace
from simulation.faults.clock_nemesis import CLOCK_WEIGHTS, ClockNemesis
from simulation.faults.key_nemesis import KEY_WEIGHTS, KeyNemesis
from simulation.faults.nemesis import WEIGHTS
from simulation.faults.voter_nemesis import VOTER_WEIGHTS, VoterNemesis
from simulation.machines.machine import Machinery
from simulation.scenario import USUAL, Profile
from simulation.workloads.archive_workload import ArchiveWorkload
from simulation.workloads.backlogs import BacklogWorkload
from simulation.workloads.backups import BackupWorkload
from simulation.workloads.crowds import CrowdWorkload
from simulation.workloads.degraded_workload import DegradedWorkload
from simulation.workloads.disasters import DisasterWorkload
from simulation.workloads.erasure_workload import ErasureWorkload
from simulation.workloads.hand_overs import HandOverWorkload, RollingRestarts
from simulation.workloads.job_operators import (
    OperatedScheduleWorkload,
    queue_with_or_without_operator,
)
from simulation.workloads.key_workload import KeyWorkload
from simulation.workloads.lifetime_workload import LifetimeWorkload
from simulation.workloads.lost_objects import LossWorkload
from simulation.workloads.mirror_mistakes import MirrorMistakesWorkload
from simulation.workloads.mirrors import CaptureOfCopies, MirrorWorkload
from simulation.workloads.moves import MoveWorkload
from simulation.workloads.new_producers import NewProducersWorkload
from simulation.workloads.pair_workload import PairWorkload
from simulation.workloads.publishers import PublishWorkload
from simulation.workloads.queue_workload import QueueWorkload
from simulation.workloads.schedules import ScheduleWorkload
from simulation.workloads.schemas import SchemaWorkload
from simulation.workloads.service_workload import Plan, ServiceWorkload
from simulation.workloads.shortages import SHORTAGE_WEIGHTS, ShortageWorkload
from simulation.workloads.subscribers import SubscribeWorkload
from simulation.workloads.voter_workload import VoterWorkload, WatchedEngine


def _beside_the_archive(plan: Plan) -> ServiceWorkload:
    """Choose one: backups may bring a queue, and their checks allow no unclean election."""
    queue, backlog = queue_with_or_without_operator, BacklogWorkload
    choices: Sequence[Callable[[Plan], ServiceWorkload]] = (BackupWorkload, queue, backlog, backlog)
    return plan.world.random.choice(choices)(plan)


TRANSACTIONS: Final = Profile(
    members=1 / 4,
    transactions=1.0,
    compaction=0.0,
    five_brokers=0.0,
    topics_max=1,
    groups=0.0,
    duration_ms=(5_000, 9_000),
)
"""Transactions in every seed, and little else: as fast as a usual one without."""

GROUPS: Final = replace(TRANSACTIONS, members=1.0, transactions=1 / 2, classic_members=3 / 5)
"""Members change their protocol when they restart, so that groups are converted both ways."""

COMPACTION: Final = replace(
    TRANSACTIONS,
    weights={**WEIGHTS, "long absence": 12, "wrong files": 6, "restored backup": 4},
    compaction=1.0,
    transactions=0.0,
    members=0.0,
    pause_max_ms=(200, 600),
    poll_max_ms=(300, 600),
    duration_ms=(7_000, 12_000),
    replication_factors=(2, 3, 3, 3),
)
"""Transactions on a compacted topic in every seed, whose replicas are away or lose files."""

WRONG_FILES: Final = Profile(
    weights={
        "wrong files": 8,
        "wrong journal": 5,
        "restored backup": 5,
        "wipe": 2,
        "power loss": 2,
        "kill": 2,
        "crash": 1,
        "stop": 3,
        "partition": 1,
        "preferred leaders": 1,
        "reassignment": 1,
        "deleted records": 1,
    },
    interval_ms=(300, 1_000),
    write_caching=0.0,
    members=0.0,
    transactions=0.0,
    topics_max=2,
    replication_factors=(2, 3, 3, 3),
)
"""Most faults change the files of a broker."""

QUEUES: Final = replace(
    TRANSACTIONS,
    members=0.0,
    transactions=1 / 8,
    compaction=1 / 8,
    pause_max_ms=(100, 500),
    poll_max_ms=(500, 1_000),
    duration_ms=(4_000, 8_000),
    services=(
        (1.0, queue_with_or_without_operator),
        (1 / 2, ScheduleWorkload),
        (1 / 4, OperatedScheduleWorkload),
        (1 / 4, PublishWorkload),
        (1 / 4, SubscribeWorkload),
        (1 / 2, BacklogWorkload),
        (1 / 4, HandOverWorkload),
    ),
)
"""Share groups and the other services that brokers run on behalf of clients."""

RESTARTS: Final = replace(
    QUEUES,
    nemesis=RollingRestarts,
    weights={"stop": 3, "preferred leaders": 3, "reassignment": 1, "demotion": 1},
    interval_ms=(200, 800),
    write_caching=0.0,
    groups=0.0,
    transactions=0.0,
    compaction=0.0,
    hanging_disk_drill=0.0,
    hanging_leader_drill=0.0,
    topics_max=1,
    replication_factors=(2, 3, 3),
    services=((1.0, partial(HandOverWorkload, is_planned=True)),),
)
"""Jobs run while brokers restart one at a time and leaders move. Nothing fails."""

SCHEMAS: Final = replace(
    QUEUES, transactions=0.0, compaction=0.0, services=((1.0, SchemaWorkload),)
)
"""Clients of the schema registry."""
VOTERS: Final = Profile(
    machinery=Machinery(engine=WatchedEngine),
    nemesis=VoterNemesis,
    founders=(3, 1, 3, 3, 1, 3, 5),
    weights=VOTER_WEIGHTS,
    interval_ms=(200, 700),
    duration_ms=(3_000, 6_000),
    five_brokers=1.0,
    write_caching=0.0,
    groups=0.0,
    members=0.0,
    transactions=0.0,
    compaction=0.0,
    hanging_disk_drill=0.0,
    topics_min=0,
    topics_max=0,
    services=((1.0, VoterWorkload),),
)
"""The voters change all the time. There are no topics, so that a seed is fast."""

MOVES: Final = replace(
    QUEUES,
    # An operator's own reassignment could undo a goal.
    weights={**WEIGHTS, "reassignment": 0},
    five_brokers=1.0,
    groups=1 / 2,
    transactions=1 / 4,
    topics_max=3,
    services=((1.0, MoveWorkload), (1 / 2, NewProducersWorkload)),
)
"""The controller moves replicas towards goals."""

BACKUPS: Final = replace(
    QUEUES,
    weights={**WEIGHTS, "clock jump": 8, "preferred leaders": 6},
    interval_ms=(700, 2_500),
    transactions=1 / 2,
    compaction=1 / 2,
    pause_max_ms=(200, 600),
    duration_ms=(5_000, 9_000),
    services=((1.0, BackupWorkload),),
)
"""Backups beside everything that changes what they copy. Each is restored and checked."""

ARCHIVE: Final = replace(
    QUEUES,
    has_archive=True,
    recovery_max_ms=60_000,  # Slow workers may have to catch up with all jobs of an outage.
    weights={**WEIGHTS, "deleted records": 4, "reassignment": 4, "preferred leaders": 4},
    interval_ms=(500, 2_000),
    transactions=1 / 3,
    compaction=1 / 12,
    five_brokers=1 / 6,
    retention=1 / 3,
    poll_max_ms=(500, 5_000),
    duration_ms=(6_000, 10_000),
    services=(
        (3 / 4, _beside_the_archive),
        (1 / 5, SubscribeWorkload),
        (1.0, ArchiveWorkload),
    ),
)
"""Segments move to a failing store within a second or two, and consumers lag behind that."""

DISASTERS: Final = replace(
    ARCHIVE, services=((3 / 4, LossWorkload), *ARCHIVE.services, (1.0, DisasterWorkload))
)
"""The archive also loses objects, and successors take over from it."""

OVERLOAD: Final = replace(
    RESTARTS,
    weights={"preferred leaders": 1},
    acks_all=1.0,  # NoneStarves counts only these acknowledgements.
    groups=1 / 2,
    members=1 / 2,
    services=(*RESTARTS.services, (1.0, partial(CrowdWorkload, is_only_fault=True))),
)
"""Crowds saturate all brokers while jobs run. Nothing fails."""

CROWDS: Final = replace(
    QUEUES,
    members=1 / 3,
    transactions=1 / 3,
    services=(
        *QUEUES.services,
        (1.0, partial(CrowdWorkload, is_only_fault=False)),
        (1 / 2, NewProducersWorkload),
    ),
    hanging_disk_drill=1 / 6,
)
"""Faults on saturated brokers, where a request may wait for its turn at every step."""

KEYS: Final = replace(
    SCHEMAS,
    nemesis=KeyNemesis,
    weights=KEY_WEIGHTS,
    interval_ms=(300, 1_000),
    duration_ms=(4_000, 8_000),
    recovery_max_ms=40_000,  # The last clients start only after the recovery.
    five_brokers=1 / 6,
    write_caching=0.0,
    hanging_disk_drill=0.0,
    topics_min=0,
    topics_max=0,
    compacts_often=True,
    services=((1.0, KeyWorkload),),
)
"""Reads by key and conditional appends."""

CLOCKS: Final = replace(
    ARCHIVE,
    nemesis=ClockNemesis,
    weights=CLOCK_WEIGHTS,
    interval_ms=(400, 1_200),
    duration_ms=(7_000, 12_000),
    poll_max_ms=(500, 1_500),
    transactions=1 / 6,
    members=1 / 6,
    write_caching=0.0,
    hanging_disk_drill=0.0,
    replication_factors=(1, 2, 3, 3, 3, 3),
    services=(
        (1 / 3, QueueWorkload),
        (1 / 3, BacklogWorkload),
        (1 / 2, partial(ScheduleWorkload, distant=1 / 8)),
        (1 / 2, partial(ArchiveWorkload, switches=0.0)),
        (1.0, LifetimeWorkload),
    ),
)
"""One clock at a time is wrong, and one broker's settings, beside everything that has a time."""

FULL_DISKS: Final = replace(
    QUEUES,
    weights=SHORTAGE_WEIGHTS,
    interval_ms=(700, 3_000),
    recovery_max_ms=60_000,
    write_caching=0.0,
    members=1 / 3,
    transactions=1 / 4,
    compaction=1 / 4,
    hanging_disk_drill=0.0,
    hanging_leader_drill=0.0,
    services=(
        (1 / 3, QueueWorkload),
        (1 / 4, ScheduleWorkload),
        (1.0, ShortageWorkload),
        (1 / 2, NewProducersWorkload),
    ),
)
"""One topic fills all disks, and an operator or workers free them."""

DEGRADED: Final = replace(
    QUEUES,
    has_default_limits=True,
    demotion=1.0,
    duration_ms=(0, 0),  # The workload has the faults.
    recovery_max_ms=40_000,
    five_brokers=1 / 3,
    write_caching=0.0,
    acks_all=1.0,
    pause_max_ms=(500, 1_000),
    members=1 / 4,
    transactions=0.0,
    compaction=0.0,
    hanging_disk_drill=0.0,
    replication_factors=(3,),
    services=((1.0, DegradedWorkload),),
)
"""One machine is degraded for good, and clients must be as fast as before."""

PAIRS: Final = replace(DEGRADED, five_brokers=1 / 6, services=((1.0, PairWorkload),))
"""One machine is degraded for good, and then a broker crashes, restarts or gets a wrong clock."""

MIRRORS_ALONE: Final = replace(
    QUEUES,
    # Wrong clocks would let the source remove tombstones before the mirror expects that.
    weights={**WEIGHTS, "clock jump": 0, "wrong clock": 0, "deleted records": 6},
    interval_ms=(500, 2_000),
    duration_ms=(6_000, 12_000),
    recovery_max_ms=90_000,  # A forced promotion waits half a minute for a stalled partition.
    five_brokers=1 / 8,
    transactions=1 / 2,
    compaction=1 / 2,
    services=((1.0, MirrorWorkload),),
)
"""Mirrors copy transactional, compacted and trimmed topics, and the copies are promoted."""

MIRRORS: Final = replace(
    MIRRORS_ALONE,
    has_archive=True,
    retention=1 / 2,
    services=(
        (1 / 2, partial(BackupWorkload, capture=CaptureOfCopies)),
        (1 / 3, ArchiveWorkload),
        *MIRRORS_ALONE.services,
    ),
)
"""Mirrors run beside backups, the archive and short retention, on both sources and copies."""

MIRROR_MISTAKES: Final = replace(
    MIRRORS_ALONE, duration_ms=(5_000, 9_000), services=((1.0, MirrorMistakesWorkload),)
)
"""Applications start early, run in both clusters or go back, and the blockers' advice is taken."""

ERASURE: Final = replace(
    ARCHIVE,
    weights={**WEIGHTS, "reassignment": 6, "lost controller": 4, "long absence": 4},
    interval_ms=(700, 3_000),  # An erasure is done only while all brokers are up.
    duration_ms=(8_000, 14_000),
    five_brokers=1 / 4,
    write_caching=0.0,
    groups=0.0,
    transactions=0.0,
    compaction=0.0,
    compacts_often=True,
    hanging_disk_drill=0.0,
    topics_min=0,
    topics_max=0,
    services=((1.0, ErasureWorkload), (1.0, partial(ArchiveWorkload, deletes=0.0))),
)
"""Keys and ranges are erased, and all files, objects and restores are searched for them."""

PROFILES: Final = {
    "usual": USUAL,
    "transactions": TRANSACTIONS,
    "groups": GROUPS,
    "compaction": COMPACTION,
    "wrong-files": WRONG_FILES,
    "queues": QUEUES,
    "restarts": RESTARTS,
    "schemas": SCHEMAS,
    "moves": MOVES,
    "backups": BACKUPS,
    "voters": VOTERS,
    "archive": ARCHIVE,
    "disasters": DISASTERS,
    "overload": OVERLOAD,
    "crowds": CROWDS,
    "keys": KEYS,
    "clocks": CLOCKS,
    "full-disks": FULL_DISKS,
    "degraded": DEGRADED,
    "pairs": PAIRS,
    "mirrors": MIRRORS,
    "mirror-mistakes": MIRROR_MISTAKES,
    "erasure": ERASURE,
}
"""The profiles, by their names in ``make simulate PROFILE=``."""
