"""Deliberately planted bugs, to verify that the simulation finds them.

Each is a faulty variant of a component, which :class:`~simulation.machines.machine.Machinery`
substitutes for the real one without changing it. All of these bugs have occurred in real systems.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from ottla.model.replacing import replace
from ottla.tools.backup.capture import Capture
from simulation.faults.planted import in_backups as backups
from simulation.faults.planted import in_rounds as rounds
from simulation.faults.planted import in_voters as voters
from simulation.faults.planted.erasure_faults import ERASURE_FAULTS
from simulation.faults.planted.fault import SMALL, PlantedFault
from simulation.faults.planted.in_archive import ARCHIVE_FAULTS
from simulation.faults.planted.in_coordinators import (
    AppendsRetries,
    CommitsWithoutReplicas,
    DecidesWithoutReplicas,
    DropsOffsetsOfTransactions,
    FencesAfterTimeout,
    FencesNobody,
    ForgetsTheOutcome,
    HidesTooMuch,
    LeavesMarkersToPredecessor,
    ShowsAbortedTransactions,
    ShowsOpenTransactions,
    TakesWhatIsInUse,
    take_late_markers,
    wait_for_replaced_leaders,
)
from simulation.faults.planted.in_journal import (
    record_no_end,
    release_without_syncs,
    truncate_without_checkpoint,
)
from simulation.faults.planted.in_lifetimes import LIFETIME_FAULTS
from simulation.faults.planted.in_mirrors import MIRROR_FAULTS
from simulation.faults.planted.in_producers import AcceptsAnyFirstBatch
from simulation.faults.planted.in_publishing import AppendsOlderRepeats
from simulation.faults.planted.in_recovery import RECOVERY_FAULTS
from simulation.faults.planted.in_replication import (
    AcceptsStaleEpochs,
    AcknowledgesBeforeCommit,
    AcknowledgesBeforeSync,
    BelievesItsFiles,
    CountsCommittedIsrOnly,
    DoesNotWaitForShrink,
    ForgetsItsVote,
    IgnoresBadSectors,
    LeavesClosedSegmentsUnsynced,
    RemovesByTheClock,
    ServesStaleEpochs,
    ShowsHighWatermarkTooEarly,
    TakesCopiesForOriginals,
    TruncatesToHighWatermark,
    TrustsAcknowledgements,
    WaitsForEver,
)
from simulation.faults.planted.in_schedules import cancel_replacements, forget_cancellations
from simulation.faults.planted.key_faults import KEY_FAULTS
from simulation.faults.planted.queue_faults import QUEUE_FAULTS
from simulation.machines.machine import Machinery
from simulation.profiles import BACKUPS, DEGRADED, OVERLOAD, VOTERS
from simulation.workloads.backups import BackupWorkload
from simulation.workloads.changers import Changer, Eraser, Mover, Relay
from simulation.workloads.clients.timed_clients import TimedWriter
from simulation.workloads.crowds import UnscheduledCrowdWorkload
from simulation.workloads.degraded_workload import DegradedWorkload
from simulation.workloads.new_producers import NewProducersWorkload
from simulation.workloads.pair_workload import PairWorkload
from simulation.workloads.publishers import PublishWorkload
from simulation.workloads.schedules import ScheduleWorkload
from simulation.workloads.schemas import NeverCatchesUp, SchemaWorkload
from simulation.workloads.subscribers import SubscribeWorkload, commit_what_is_delivered

_TRANSACTIONS: Final = replace(SMALL, transactions=1.0, poll_max_ms=(100, 300))
_COMPACTION: Final = replace(SMALL, compaction=1.0, pause_max_ms=(200, 600))
_ABSENCES: Final = replace(
    _COMPACTION, machinery=Machinery(partition=RemovesByTheClock), weights={"long absence": 1}
)
_MEMBERS: Final = replace(SMALL, members=1.0)
_SCHEDULES: Final = replace(SMALL, services=((1.0, ScheduleWorkload),), pause_max_ms=(500, 900))
_COORDINATORS_DIE: Final = {"kill": 4, "slow disk": 3, "partition": 2}
_SLOW_SYNCS: Final = partial(DegradedWorkload, faults=("slow syncs",), clients=(TimedWriter,))
_SLOW_MAJORITY: Final = partial(
    PairWorkload, pairs=(("steady slow syncs", "crash"),), clients=(TimedWriter,)
)
_ELECTIONS: Final = {"contested election": 1}
_CHANGING_LEADERS: Final = {"reassignment": 4, "preferred leaders": 1, "slow network": 3}
_WRONG_FILES: Final = {"wrong files": 4, "stop": 1, "kill": 1}
_RESTORED: Final = {"restored backup": 4, "partition": 4, "reassignment": 4, "lost controller": 2}
_LATE_METADATA: Final = {"kill": 3, "lost answers": 4, "slow disk": 3}


def _in_voters(
    what: str, machinery: Machinery, fault: str, *found_by: str, founders: int = 3
) -> PlantedFault:
    profile = replace(VOTERS, machinery=machinery, weights={fault: 1}, founders=(founders,))
    return PlantedFault(what=what, profile=profile, found_by=frozenset(found_by), seeds_max=300)


def _in_backups(
    what: str,
    capture: type[Capture],
    only: type[Changer],
    *found_by: str,
    faults: Sequence[str] = ("preferred leaders",),
) -> PlantedFault:
    profile = replace(
        BACKUPS,
        services=((1.0, partial(BackupWorkload, capture=capture, only=only)),),
        weights=dict.fromkeys(faults, 1),
        interval_ms=(700, 1_000),
        duration_ms=(8_000, 8_000),
        transactions=0.0,
        compaction=float(only is Eraser),
        hanging_disk_drill=0.0,
        hanging_leader_drill=0.0,
    )
    return PlantedFault(what=what, profile=profile, found_by=frozenset(found_by), seeds_max=60)


def _in_rounds(what: str, machinery: Machinery, *faults: str) -> PlantedFault:
    profile = replace(
        SMALL,
        machinery=machinery,
        weights=dict.fromkeys(faults, 1),
        interval_ms=(500, 1_000),
        pause_max_ms=(20, 60),
    )
    found_by = frozenset(
        {"AcknowledgedIsDurable", "DurableSurvives", "LeaderCompleteness", "RoundsAreApplied"}
    )
    return PlantedFault(what=what, profile=profile, found_by=found_by, seeds_max=150)


_TWO_MAJORITIES: Final = (
    "ElectionSafety",
    "MetadataLogMatching",
    "BrokerKeepsRunning: contradicts entry",
)
_NEVER_ENDS: Final = "Recovers: a transaction has not ended"

PLANTED_FAULTS: Final[Mapping[str, PlantedFault]] = {
    "committed-before-acknowledged": PlantedFault(
        what="a subscription commits the records that it has delivered",
        profile=replace(
            SMALL,
            services=((1.0, SubscribeWorkload),),
            machinery=Machinery(plant=commit_what_is_delivered),
        ),
        found_by=frozenset({"SubscribedInOrder"}),
    ),
    "overtaken-batch": PlantedFault(
        what="a producer's second batch is appended although its first was rejected",
        profile=replace(
            SMALL,
            services=((1.0, partial(NewProducersWorkload, java_share=0.0)),),
            machinery=Machinery(partition=AcceptsAnyFirstBatch),
            interval_ms=(300, 600),
            pause_max_ms=(500, 900),
        ),
        found_by=frozenset({"NoLostWrite"}),
        seeds_max=30,
    ),
    "committed-isr": PlantedFault(
        what="the high watermark waits for the committed in-sync set only",
        profile=replace(
            SMALL,
            machinery=Machinery(leader=CountsCommittedIsrOnly),
            weights=_LATE_METADATA,
            interval_ms=(300, 500),
            pause_max_ms=(20, 60),
        ),
        found_by=frozenset({"AcknowledgedIsDurable", "LeaderCompleteness"}),
        seeds_max=40,
    ),
    "forgotten-vote": PlantedFault(
        what="a vote is not persisted",
        profile=replace(
            SMALL,
            machinery=Machinery(engine=ForgetsItsVote),
            weights=_ELECTIONS,
            interval_ms=(700, 1_000),
            pause_max_ms=(1_000, 2_000),
            duration_ms=(16_000, 16_000),
        ),
        found_by=frozenset({"ElectionSafety"}),
        seeds_max=80,
    ),
    "truncate-to-high-watermark": PlantedFault(
        what="a follower cuts its log to the high watermark that it knows",
        profile=replace(SMALL, machinery=Machinery(follower=TruncatesToHighWatermark)),
        found_by=frozenset({"CommittedIsKept"}),
    ),
    "early-acknowledgement": PlantedFault(
        what="a follower acknowledges before its sync",
        profile=replace(SMALL, machinery=Machinery(follower=AcknowledgesBeforeSync)),
        found_by=frozenset({"AcknowledgedIsDurable"}),
    ),
    "stale-epoch": PlantedFault(
        what="a leader takes followers of an earlier epoch for its own",
        profile=replace(
            SMALL,
            machinery=Machinery(leader=AcceptsStaleEpochs, partition=ServesStaleEpochs),
            weights={"reassignment": 4, "lost controller": 3},
            replication_factors=(2,),
            interval_ms=(300, 500),
            duration_ms=(8_000, 8_000),
        ),
        found_by=frozenset({"EpochsOfTheFollowed", "AcknowledgedIsDurable", "CommittedIsKept"}),
        seeds_max=100,
    ),
    "shrink-not-awaited": PlantedFault(
        what="a leader goes on without a follower before the controller has agreed",
        profile=replace(SMALL, machinery=Machinery(leader=DoesNotWaitForShrink)),
        found_by=frozenset({"AcknowledgedIsDurable", "LeaderCompleteness"}),
        seeds_max=30,
    ),
    "early-high-watermark": PlantedFault(
        what="a new leader shows a high watermark before it has reached its predecessor's",
        profile=replace(
            SMALL,
            machinery=Machinery(leader=ShowsHighWatermarkTooEarly),
            weights=_CHANGING_LEADERS,
            interval_ms=(300, 500),
            pause_max_ms=(20, 60),
            poll_max_ms=(10, 20),
        ),
        found_by=frozenset({"ShownHighWatermarkRises"}),
        seeds_max=100,
    ),
    "elected-on-trust": PlantedFault(
        what="the broker that comes back first leads, whatever its files are like",
        profile=replace(
            SMALL,
            machinery=Machinery(reports_logs=False),
            weights=_WRONG_FILES,
        ),
        found_by=frozenset({"LeaderCompleteness"}),
        seeds_max=30,
    ),
    "files-believed": PlantedFault(
        what="a log that lost its end is taken for complete",
        profile=replace(
            SMALL,
            machinery=Machinery(due_reports=BelievesItsFiles),
            weights=_WRONG_FILES,
        ),
        found_by=frozenset({"LeaderCompleteness"}),
        seeds_max=80,
    ),
    "copies-believed": PlantedFault(
        what="a voter votes with an older copy of its directory",
        profile=replace(
            SMALL,
            machinery=Machinery(disk=TakesCopiesForOriginals),
            weights=_RESTORED,
            interval_ms=(300, 600),
            pause_max_ms=(1_000, 2_000),
        ),
        found_by=frozenset(_TWO_MAJORITIES),
        seeds_max=80,
    ),
    "aborted-reads": PlantedFault(
        what="readers of committed records see what was aborted",
        profile=replace(_TRANSACTIONS, machinery=Machinery(partition=ShowsAbortedTransactions)),
        found_by=frozenset({"ReadsAreCommitted"}),
    ),
    "early-reads": PlantedFault(
        what="readers of committed records see transactions that are open",
        profile=replace(_TRANSACTIONS, machinery=Machinery(partition=ShowsOpenTransactions)),
        found_by=frozenset({"ReadsAreCommitted"}),
    ),
    "skipped-reads": PlantedFault(
        what="readers of committed records miss some of them",
        profile=replace(_TRANSACTIONS, machinery=Machinery(partition=HidesTooMuch)),
        # The abort of an empty transaction can end the longer range, which then hides too little.
        found_by=frozenset({"NothingUnseen", "ProcessedOnce", "ReadsAreCommitted"}),
    ),
    "repeated-records": PlantedFault(
        what="a leader appends a batch again that was sent again",
        profile=replace(_TRANSACTIONS, machinery=Machinery(partition=AppendsRetries)),
        # One behind the end of its transaction begins another, which nobody ends.
        found_by=frozenset({"NoDuplicate", _NEVER_ENDS}),
    ),
    "lost-commit": PlantedFault(
        what="a transaction is said to be committed before its coordinator's log says so",
        profile=replace(
            _TRANSACTIONS,
            machinery=Machinery(transactions=DecidesWithoutReplicas),
            weights=_COORDINATORS_DIE,
            interval_ms=(300, 500),
        ),
        # The lost commit also raised the producer's epoch, which the next coordinator rejects.
        found_by=frozenset({"NoLostWrite", "CommittedOffsetIsKept", "OnlySuccessorsFence"}),
        seeds_max=80,
    ),
    "torn-transaction": PlantedFault(
        what="a new coordinator aborts what is committed in part",
        profile=replace(
            _TRANSACTIONS,
            machinery=Machinery(transactions=ForgetsTheOutcome),
            weights=_COORDINATORS_DIE,
            interval_ms=(300, 500),
        ),
        # The producer may learn first that its transaction, which was committed, is being aborted.
        found_by=frozenset(
            {
                "TransactionsAreWhole",
                "NoLostWrite",
                "ProcessedOnce",
                "ReadsAreCommitted",
                "NothingUnexpected: cannot be committed: its state is .*Abort",
            }
        ),
        seeds_max=40,
    ),
    "stuck-readers": PlantedFault(
        what="a new coordinator does not finish what was decided before it",
        profile=replace(
            _TRANSACTIONS,
            machinery=Machinery(transactions=LeavesMarkersToPredecessor),
            weights=_COORDINATORS_DIE,
            interval_ms=(300, 500),
        ),
        found_by=frozenset({_NEVER_ENDS}),
        seeds_max=40,
    ),
    "zombies": PlantedFault(
        what="a producer that has a successor may go on",
        profile=replace(_TRANSACTIONS, machinery=Machinery(transactions=FencesNobody)),
        found_by=frozenset({"FencedWritesNothing"}),
    ),
    "processed-twice": PlantedFault(
        what="offsets that are committed in a transaction do not count",
        profile=replace(_TRANSACTIONS, machinery=Machinery(groups=DropsOffsetsOfTransactions)),
        found_by=frozenset({"ProcessedOnce", "CommittedOffsetIsKept"}),
    ),
    "late-marker": PlantedFault(
        what="a deposed coordinator's late marker ends the producer's next transaction",
        profile=replace(
            _TRANSACTIONS,
            machinery=Machinery(plant=take_late_markers),
            weights={"late markers": 1},
            interval_ms=(2_000, 3_000),
            second_version=0.0,
            safe_producers=1.0,
        ),
        found_by=frozenset({"ReadsAreCommitted", "TransactionsAreWhole", "NoLostWrite"}),
        seeds_max=150,
    ),
    "waiting-markers": PlantedFault(
        what="markers wait for a leader that hangs, although it was replaced",
        profile=replace(
            _TRANSACTIONS,
            machinery=Machinery(plant=wait_for_replaced_leaders),
            hanging_leader_drill=1.0,
            duration_ms=(0, 0),
        ),
        found_by=frozenset({"MarkersFollow"}),
        seeds_max=40,
    ),
    "fenced-by-timeout": PlantedFault(
        what="a producer cannot go on after its transaction has timed out",
        profile=replace(
            _TRANSACTIONS, machinery=Machinery(transactions=FencesAfterTimeout), second_version=1.0
        ),
        found_by=frozenset({"OnlySuccessorsFence"}),
        seeds_max=40,
    ),
    "missed-marker": PlantedFault(
        what="a marker is removed although a replica that is away lacks it",
        profile=replace(_ABSENCES, tombstones=0.0),
        found_by=frozenset({"CompactedMeansTheSame", "ReadsAreCommitted", _NEVER_ENDS}),
        seeds_max=40,
    ),
    "missed-tombstone": PlantedFault(
        what="a tombstone is removed although a replica that is away lacks it",
        profile=_ABSENCES,
        found_by=frozenset({"CompactedMeansTheSame", "ReadsAreCommitted"}),
        seeds_max=40,
    ),
    "never-rebuilt": PlantedFault(
        what="a replica from an older copy catches up past tombstones and markers that are gone",
        profile=replace(
            _COMPACTION,
            machinery=Machinery(partition=TrustsAcknowledgements),
            weights={"restored backup": 1},
            interval_ms=(1_500, 3_000),
            duration_ms=(20_000, 25_000),
        ),
        found_by=frozenset({"CompactedMeansTheSame", "ReadsAreCommitted"}),
        seeds_max=40,
    ),
    "quiet-topic": PlantedFault(
        what="a topic that goes quiet is not compacted",
        profile=replace(
            _COMPACTION,
            machinery=Machinery(partition=LeavesClosedSegmentsUnsynced),
            compaction_lag=1.0,
            duration_ms=(2_000, 4_000),
        ),
        found_by=frozenset({"QuietIsCompacted"}),
        seeds_max=40,
    ),
    "hanging-disk": PlantedFault(
        what="a leader whose disk hangs leads on",
        profile=replace(
            SMALL, machinery=Machinery(disk_watch=WaitsForEver), hanging_disk_drill=1.0
        ),
        found_by=frozenset({"StalledHandsOver"}),
    ),
    "unreadable-acks-1": PlantedFault(
        what="the only replica acknowledges acks=1 before the record can be read",
        profile=replace(
            SMALL,
            machinery=Machinery(leader=AcknowledgesBeforeCommit),
            replication_factors=(1,),
            acks_all=0.0,
        ),
        found_by=frozenset({"AcknowledgedIsReadable"}),
    ),
    "released-early": PlantedFault(
        what="a checkpoint releases entries of the journal before their logs are synced",
        profile=replace(SMALL, machinery=Machinery(plant=release_without_syncs)),
        found_by=frozenset({"DurableSurvives"}),
        seeds_max=30,
    ),
    "truncation-replayed": PlantedFault(
        what="the journal brings back records that were truncated",
        profile=replace(
            SMALL,
            machinery=Machinery(plant=truncate_without_checkpoint),
            weights={"fresh truncation": 1},
            interval_ms=(2_000, 3_000),
            pause_max_ms=(40, 100),
            acks_all=0.0,
            duration_ms=(12_000, 12_000),
        ),
        found_by=frozenset({"DurableSurvives", "LogMatching"}),
        seeds_max=40,
    ),
    "round-without-barrier": _in_rounds(
        "a follower takes its next role without appending the rounds that it acknowledged",
        Machinery(following=rounds.EndsWithoutBarrier),
        "kill",
        "preferred leaders",
    ),
    "round-of-deposed-leader": _in_rounds(
        "a follower acknowledges the rounds of a leader that it knows to be deposed",
        Machinery(following=rounds.AcknowledgesDeposedLeader),
        "lost controller",
        "pause",
        "preferred leaders",
    ),
    "round-released-unapplied": _in_rounds(
        "a checkpoint releases rounds that the logs do not have yet",
        Machinery(plant=rounds.release_without_applying),
        "power loss",
        "crash",
    ),
    "round-dropped": _in_rounds(
        "a follower forgets acknowledged batches that its disk does not take",
        Machinery(following=rounds.DropsWhatItCannotApply),
        "full disk",
        "kill",
    ),
    "round-overtakes": _in_rounds(
        "a round is acknowledged before earlier batches of its partition are durable",
        Machinery(following=rounds.OvertakesUnsyncedBatches),
        "power loss",
        "crash",
        "slow disk",
    ),
    "lost-journal-end": PlantedFault(
        what="a journal that lost its last entries looks complete",
        profile=replace(
            SMALL,
            machinery=Machinery(plant=record_no_end),
            weights={"wrong journal": 1},
            interval_ms=(1_000, 2_000),
        ),
        found_by=frozenset({"LossIsReported"}),
        seeds_max=30,
    ),
    "ignored-bad-sector": PlantedFault(
        what="a replica stays in use although its disk cannot read a segment",
        profile=replace(
            SMALL, machinery=Machinery(partition=IgnoresBadSectors), weights={"bad sector": 1}
        ),
        found_by=frozenset({"Recovers: has not verified its logs"}),
        seeds_max=40,
    ),
    **QUEUE_FAULTS,
    **KEY_FAULTS,
    **ERASURE_FAULTS,
    **ARCHIVE_FAULTS,
    **RECOVERY_FAULTS,
    **LIFETIME_FAULTS,
    **MIRROR_FAULTS,
    "lost-replacement": PlantedFault(
        what="the tombstone of a delivered record cancels the record that has replaced it",
        profile=replace(_SCHEDULES, machinery=Machinery(plant=cancel_replacements)),
        found_by=frozenset({"ScheduledIsDelivered"}),
        seeds_max=30,
    ),
    "forgotten-cancellation": PlantedFault(
        what="a new leader delivers scheduled records that were cancelled",
        profile=replace(
            _SCHEDULES,
            machinery=Machinery(plant=forget_cancellations),
            weights={"kill": 1},
        ),
        found_by=frozenset({"CancelledIsNotDelivered"}),
    ),
    "published-twice": PlantedFault(
        what="a leader recognises a repeat only of a publisher's latest request",
        profile=replace(
            SMALL,
            services=((1.0, PublishWorkload),),
            machinery=Machinery(partition=AppendsOlderRepeats),
            pause_max_ms=(500, 900),
        ),
        found_by=frozenset({"PublishedOnce"}),
    ),
    "unknown-schema": PlantedFault(
        what="a broker reports a schema as missing without catching up with the controller",
        profile=replace(
            SMALL,
            services=((1.0, SchemaWorkload),),
            machinery=Machinery(catch_up=NeverCatchesUp),
            pause_max_ms=(500, 900),
        ),
        found_by=frozenset({"SchemaIsKnownEverywhere"}),
    ),
    "torn-backup": _in_backups(
        "transactions commit while a backup reads the ends of the logs",
        backups.LetsTransactionsCommit,
        Relay,
        "RestoredTransactions",
    ),
    "unlisted-partition": _in_backups(
        "a backup misses a partition that is created while it begins",
        backups.MissesNewPartitions,
        Mover,
        "RestoredTransactions",
    ),
    "offset-ahead": _in_backups(
        "a backup has the progress of groups and queues without its results",
        backups.ReadsOffsetsLast,
        Relay,
        "RestoredOffsetIsNotAhead",
        "RestoredJobIsKept",
        "RestoredScheduleIsKept",
    ),
    "revived-value": _in_backups(
        "a backup reuses a chunk from which compaction has removed records",
        backups.ReusesCompactedChunks,
        Eraser,
        "RestoredIsTheLog",
        "ErasedStaysErased",
    ),
    "lost-move": _in_backups(
        "a backup skips records that move to another log while it runs",
        backups.SkipsDeletedRecords,
        Mover,
        "MovedIsRestored",
    ),
    "commits-by-time": _in_backups(
        "a restore aborts the commits of a coordinator whose clock was ahead",
        backups.OrdersCommitsByTime,
        Relay,
        "RestoredTransactions",
        "RestoredOffsetIsNotAhead",
        faults=("clock jump", "stop"),
    ),
    "several-voters": _in_voters(
        "one change adds several voters",
        Machinery(engine=voters.AddsAllObservers),
        "split change",
        *_TWO_MAJORITIES,
    ),
    "early-voter-change": _in_voters(
        "a leader changes the voters before it has committed an entry of its term",
        Machinery(engine=voters.ChangesBeforeOwnCommit, plant=voters.change_voters_at_once),
        "rival changes",
        *_TWO_MAJORITIES,
    ),
    "overlapping-voter-changes": _in_voters(
        "a leader changes the voters while an earlier change is uncommitted",
        Machinery(engine=voters.OverlapsChanges, plant=voters.change_voters_at_once),
        "split change",
        *_TWO_MAJORITIES,
    ),
    "dead-majority": _in_voters(
        "a change of the voters leaves no running majority",
        Machinery(engine=voters.IgnoresAvailability),
        "kill",
        "ChangeKeepsMajority",
    ),
    "truncated-voters": _in_voters(
        "a set of voters still counts after its entry was truncated",
        Machinery(engine=voters.KeepsTruncatedVoters),
        "lost change",
        *_TWO_MAJORITIES,
        "Recovers: counts on the voters",
    ),
    "old-majority": _in_voters(
        "a change commits by a majority of the old voters",
        Machinery(engine=voters.CommitsByOldVoters),
        "split change",
        "ChangeIsOnMajority",
    ),
    "unknown-candidate": _in_voters(
        "a broker does not vote until it knows that it is a voter",
        Machinery(engine=voters.VotesOnlyAmongVoters),
        "lost change",
        "Recovers: does not serve",
        founders=1,
    ),
    "two-owners": PlantedFault(
        what="a partition is given to a member before another has given it up",
        profile=replace(_MEMBERS, machinery=Machinery(groups=TakesWhatIsInUse)),
        found_by=frozenset({"OneOwner"}),
        seeds_max=60,
    ),
    "lost-offset": PlantedFault(
        what="an offset is said to be committed before the coordinator's log says so",
        profile=replace(
            _MEMBERS,
            machinery=Machinery(groups=CommitsWithoutReplicas),
            weights=_COORDINATORS_DIE,
            interval_ms=(300, 500),
        ),
        found_by=frozenset({"CommittedOffsetIsKept", "OneOwner"}),
        seeds_max=40,
    ),
    "no-demotion": PlantedFault(
        what="every commit keeps waiting for a broker whose syncs are slow",
        profile=replace(DEGRADED, demotion=0.0, members=0.0, services=((1.0, _SLOW_SYNCS),)),
        found_by=frozenset({"HealthySpeed"}),
        seeds_max=1,
    ),
    "fixed-timeouts": PlantedFault(
        what="no controller lasts if a majority needs a voter whose syncs take seconds",
        profile=replace(
            DEGRADED,
            machinery=Machinery(engine=voters.HasFixedTimeouts),
            five_brokers=0.0,
            members=0.0,
            services=((1.0, _SLOW_MAJORITY),),
        ),
        found_by=frozenset({"PairIsSurvived: no broker is the controller"}),
        seeds_max=30,
    ),
    "unscheduled": PlantedFault(
        what="requests and heartbeats are served in order of arrival",
        profile=replace(
            OVERLOAD, services=((1.0, partial(UnscheduledCrowdWorkload, is_only_fault=True)),)
        ),
        found_by=frozenset({"BusyIsNotDead", "NoneStarves"}),
    ),
}
"""The planted faults, by the names that ``make simulate FAULT=`` takes."""
