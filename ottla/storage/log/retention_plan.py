"""Plans and then applies retention for a log that is in use.

Planning may read an index and sync the directory, so it runs off the thread that appends. Applying
runs on that thread and does not wait. Anything that has changed in between is checked again.

An active segment takes two plans. The first rolls it and hides its records; the second removes it,
once the name of the new segment is synced (:mod:`ottla.storage.log.removal`).

A segment's age also depends on its time index. If that was read from the disk, it may have lost its
end, so the batches after its last entry are checked before the segment expires. These are few,
unless the timestamps are out of order; then the check can take several plans.
"""

from typing import Final, NamedTuple

from ottla.model.ids import Offset
from ottla.model.limits import KIB, MIB
from ottla.storage.log.exact_retention import first_retained
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.removal import RemovedSegments
from ottla.storage.log.retention import (
    Deletable,
    Reason,
    RetentionRules,
    deletable_segments,
    is_expired,
)

CHECKED_BYTES_MAX: Final = 32 * MIB
"""Bytes of all logs whose timestamps one round of plans checks. That takes under a second with the
smallest batches, while checkpoints and truncations wait.
"""

_CHECKED_BYTES_MIN: Final = 64 * KIB
"""Checked of any segment, so that one with timestamps in order never waits for another."""


class CheckBudget:
    """The bytes that one round of plans may still check."""

    def __init__(self, size_bytes: int = CHECKED_BYTES_MAX) -> None:
        self.size_bytes = size_bytes


class RetentionPlan(NamedTuple):
    """What should leave one log."""

    log: PartitionLog
    deletable: tuple[Deletable, ...]
    """Oldest first. The last may be the active segment."""
    is_partial: bool = False
    """Whether the next segment seems to have expired, and the next plan continues to check it."""
    exact_start: int = 0
    """Where exact retention lets the log start, which may be within a segment."""

    @property
    def log_start_offset(self) -> Offset:
        """Where the log will start."""
        return Offset(max(self.segments_end, self.exact_start, self.log.log_start_offset))

    @property
    def segments_end(self) -> Offset:
        """The end of the segments that leave the log; 0 without any."""
        if not self.deletable:
            return Offset(0)
        return Offset(self.deletable[-1].segment.next_offset)

    @property
    def is_done(self) -> bool:
        """Whether all of the segments have left the log."""
        first_offset = self.log.segments.all[0].base_offset
        return not self.is_partial and first_offset >= self.segments_end


def plan_retention(
    log: PartitionLog, *, high_watermark: Offset, wall_ms: int, budget: CheckBudget
) -> RetentionPlan | None:
    """Find what should leave ``log``; ``None``: nothing. Changes nothing; may wait for the disk.

    Raises:
        DamagedLogError: a segment is not sound, so its age is not known.
        OSError: an index cannot be read.
        StorageError: the directory cannot be synced.
    """
    deletable = _deletable(log, high_watermark, wall_ms)
    for count, (summary, reason) in enumerate(deletable):
        if reason is not Reason.TIME:
            continue
        segment = log.segments.from_offset(summary.base_offset)[0]
        unverified_bytes = len(segment.checked_indexes().unverified)
        indexes = segment.verified_indexes(bytes_max=max(budget.size_bytes, _CHECKED_BYTES_MIN))
        budget.size_bytes -= unverified_bytes - len(indexes.unverified)
        if indexes.unverified or indexes.largest().timestamp_ms > summary.largest_timestamp_ms:
            log.sync_names()
            return RetentionPlan(log, tuple(deletable[:count]), is_partial=True)
    if not deletable:
        return None
    log.sync_names()
    return RetentionPlan(log, tuple(deletable))


def plan_exactly(
    log: PartitionLog,
    plan: RetentionPlan | None,
    *,
    high_watermark: Offset,
    wall_ms: int,
    unneeded_before: int,
) -> RetentionPlan | None:
    """Extend ``plan`` to single records; those before ``unneeded_before`` go whatever their age.

    Raises as :func:`plan_retention`.
    """
    plan = plan or RetentionPlan(log, ())
    if plan.is_partial:
        return plan
    rules = RetentionRules(log.config.retention_ms, log.config.retention_bytes)
    retained = first_retained(log, rules, start_offset=plan.log_start_offset, wall_ms=wall_ms)
    start = min(max(retained, unneeded_before), high_watermark)
    if start > plan.log_start_offset:
        log.sync_names()
        return plan._replace(exact_start=start)
    return plan if plan.deletable else None


def _deletable(log: PartitionLog, high_watermark: Offset, wall_ms: int) -> list[Deletable]:
    rules = RetentionRules(log.config.retention_ms, log.config.retention_bytes)
    segments = log.closed_segments()
    active = log.active_segment()
    active_size_bytes = active.size_bytes
    if active_size_bytes and (
        active.next_offset <= log.log_start_offset or is_expired(active, rules, now_ms=wall_ms)
    ):
        # It will be rolled, and goes as a closed one.
        segments.append(active)
        active_size_bytes = 0
    return deletable_segments(
        segments,
        rules,
        active_size_bytes=active_size_bytes,
        log_start_offset=log.log_start_offset,
        high_watermark=high_watermark,
        now_ms=wall_ms,
    )


def carry_out(plan: RetentionPlan, *, wall_ms: int) -> RemovedSegments | None:
    """Do what was planned; ``None`` if there is nothing left to do. Does not wait for the disk.

    Raises:
        StorageError: the disk failed or is full, now or earlier.
    """
    log = plan.log
    if not (plan.deletable or plan.exact_start) or plan.exact_start > log.log_end_offset:
        return None
    if plan.segments_end > log.active_segment().base_offset:
        if plan.segments_end != log.log_end_offset:
            return None  # It was appended to, or cut, since then. The next plan will see.
        log.roll(now_ms=wall_ms)
    return log.delete_records_before(plan.log_start_offset)
