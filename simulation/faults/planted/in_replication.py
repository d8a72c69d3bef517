"""Planted bugs of replicas and their disks."""

from pathlib import Path
from typing import Any

from ottla.cluster.quorum.controller.log_reporter import DueReports, HostedLog
from ottla.cluster.replicas.partitions.disk_watch import DiskWatch
from ottla.controller.raft.engine import RaftEngine
from ottla.model.ids import BrokerId, LeaderEpoch, Offset
from ottla.model.image import BrokerImage
from ottla.model.log_condition import LogCondition
from ottla.model.replacing import replace
from ottla.replication import follower as following
from ottla.replication import leader as leading
from ottla.replication.follower import PartitionFollower
from ottla.replication.follower_progress import FollowerProgress
from ottla.replication.leader import PartitionLeader
from ottla.replication.removals import RemovalGuard
from ottla.storage.log.log import PartitionLog
from ottla.storage.log_config import INT64_MAX
from ottla.storage.segment.damage import DamagedLogError, UnreadableError
from simulation.machines.disk import SimulatedDisk
from simulation.machines.watched import WatchedPartition

# ruff: noqa: SLF001 -- a mistake is made inside


class CountsCommittedIsrOnly(PartitionLeader):
    """Does not count those that the controller was asked to add, and may have added already."""

    def _counts(self, replica: BrokerId, follower: FollowerProgress) -> bool:
        del follower
        return replica in self.isr


class DoesNotWaitForShrink(PartitionLeader):
    """Goes on without a follower as soon as it has asked for a smaller in-sync set."""

    def _counts(self, replica: BrokerId, follower: FollowerProgress) -> bool:
        if self._proposed_isr is not None and replica not in self._proposed_isr:
            return False
        return super()._counts(replica, follower)


class AcceptsStaleEpochs(PartitionLeader):
    """Counts acknowledgements to an earlier leader as its own."""

    def step(self, event: leading.Input, *, now_ms: int) -> list[leading.Effect]:
        if isinstance(event, leading.FollowerFetched):
            event = replace(event, leader_epoch=self.leader_epoch)
        return super().step(event, now_ms=now_ms)


class ShowsHighWatermarkTooEarly(PartitionLeader):
    """Shows readers the high watermark it knows, though its predecessor may have shown more."""

    @property
    def served_high_watermark(self) -> Offset | None:
        return self.high_watermark


class ServesStaleEpochs(WatchedPartition):
    """Sends to followers of an earlier leader, as if they followed this one."""

    def check_leader_epoch(self, known: LeaderEpoch | None) -> None:
        if known is None or known > self.leader.leader_epoch:
            super().check_leader_epoch(known)


class TruncatesToHighWatermark(PartitionFollower):
    """Truncates its log to the high watermark, and does not compare epochs."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._was_truncated = False

    def step(self, event: following.Input, *, now_ms: int) -> list[following.Effect]:
        if isinstance(event, following.LinkOpened) and not self._was_truncated:
            self._was_truncated = True
            if self.high_watermark < self._log_end_offset:
                self._linked = True
                self._state = following._State.TRUNCATING
                return [following.TruncateTo(self.high_watermark)]
        return [
            replace(effect, last_fetched_epoch=None)
            if isinstance(effect, following.Begin)
            else effect
            for effect in super().step(event, now_ms=now_ms)
        ]


class AcknowledgesBeforeSync(PartitionFollower):
    """Acknowledges records when they are in the page cache."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["write_caching"] = True
        super().__init__(**arguments)


class ForgetsItsVote(RaftEngine):
    """Remembers in which term it was, and not for whom it voted in it."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        super().__init__(**arguments)
        self._journal._voted_for = None


class BelievesItsFiles(DueReports):
    """Says of every log that it has all that it ever had."""

    def _condition(self, hosted: HostedLog, me: BrokerImage) -> LogCondition:
        del hosted, me
        return LogCondition.COMPLETE


class TakesCopiesForOriginals(SimulatedDisk):
    """Does not distinguish a file from its copies."""

    def identity(self, path: Path) -> str:
        """Return the same for every file."""
        del path
        return "0"


class AcknowledgesBeforeCommit(PartitionLeader):
    """Answers ``acks=1`` at once, also as the only replica."""

    @property
    def commits_alone(self) -> bool:
        return False


class WaitsForEver(DiskWatch):
    """Has no deadline for the disk."""

    def is_overdue(self, checks: int) -> bool:
        del checks
        return False


class _NeverRebuilds(RemovalGuard):
    def must_rebuild(self, *, copied_from: Offset | None, retained_from: Offset) -> bool:
        del copied_from, retained_from
        return False


class _ByTheClockAlone(_NeverRebuilds):
    def removable_before(self, replicated_offset: Offset) -> Offset:
        del replicated_offset
        return Offset(INT64_MAX)


class RemovesByTheClock(WatchedPartition):
    """Removes tombstones and markers when they have expired, whichever replica lacks them."""

    removal_guard = _ByTheClockAlone()


class TrustsAcknowledgements(WatchedPartition):
    """Retains tombstones and markers for all replicas, but rebuilds none that lost them later."""

    removal_guard = _NeverRebuilds()


class _SyncsNewRecordsOnly(PartitionLog):
    __slots__ = ()

    @property
    def has_unsynced_segment(self) -> bool:
        return False


class LeavesClosedSegmentsUnsynced(WatchedPartition):
    """Syncs a segment that was closed by the clock only when the next record comes."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].__class__ = _SyncsNewRecordsOnly
        super().__init__(**arguments)


class IgnoresBadSectors(WatchedPartition):
    """Takes only wrong bytes for damage."""

    def damage_found(self, error: DamagedLogError) -> None:
        if not isinstance(error, UnreadableError):
            super().damage_found(error)
