"""Compaction on a disk that is short of space: what a job may take, and what is due early.

A new segment exists beside the old ones until they are removed, so it needs a claim
(:mod:`ottla.cluster.replicas.partitions.spare_space`). It may borrow if it frees at least as much
as it takes, or is small: the rest of a pass must not wait for that.

On a nearly full disk, compaction is a way out. It then waits neither for the end of the active
segment nor for ``min.cleanable.dirty.ratio``.
"""

from typing import Final, NamedTuple

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.spare_space import Claim, NoSpareSpaceError, SpareSpace
from ottla.model.limits import KIB, MIB
from ottla.storage.compaction.space import SegmentPlanned, SpaceRequest
from ottla.storage.log.log import PartitionLog

SMALL_SEGMENT_BYTES: Final = 1 * MIB
"""A new segment up to this size may always borrow, and segments are always merged up to it."""

EARLY_ROLL_BYTES_MIN: Final = 64 * KIB
"""A smaller active segment is not worth the files of a new one."""

NEARLY_FULL_DIRTY_RATIO: Final = 0.1
"""Producers are still writing, so a lower ratio would reread a large log all the time."""


class Shortfall(NamedTuple):
    """A new segment that did not fit."""

    size_bytes: int
    may_borrow: bool
    reason: str

    def has_ended(self, spare: SpareSpace) -> bool:
        """Return whether it would fit now."""
        return self.size_bytes <= spare.available_bytes(may_borrow=self.may_borrow)


class JobSpace:
    """Responds to the requests of one job."""

    def __init__(self, spare: SpareSpace, what: str) -> None:
        self.unfinished: int | None = None
        """The base offset of the segment that may be partly written."""
        self.shortfall: Shortfall | None = None
        """The smallest of the job."""
        self._spare = spare
        self._what = what
        self._claim: Claim | None = None

    def ask(self, request: SpaceRequest) -> bool:
        """See :mod:`ottla.storage.compaction.space`."""
        if isinstance(request, SegmentPlanned):
            return self._claim_segment(request)
        claim = self._claim
        try:
            if claim is None:
                self._spare.take(request.size_bytes, what=self._what)
            else:
                claim.use(request.size_bytes)
        except NoSpareSpaceError as error:
            if claim is not None:  # The next attempt finds out what it needs.
                self._lacks(Shortfall(size_bytes=0, may_borrow=False, reason=str(error)))
            return False
        return True

    def release(self) -> None:
        """End the claim for the last segment."""
        if self._claim is not None:
            self._claim.release()
        self._claim = self.unfinished = None

    def _claim_segment(self, planned: SegmentPlanned) -> bool:
        self.release()
        size_bytes = planned.size_bytes
        may_borrow = planned.is_measured and (
            size_bytes <= max(planned.replaced_bytes // 2, SMALL_SEGMENT_BYTES)
        )
        try:
            self._claim = self._spare.claim(
                size_bytes, what=self._what, may_borrow=may_borrow, is_temporary=True
            )
        except NoSpareSpaceError as error:
            if planned.is_measured:
                self._lacks(Shortfall(size_bytes, may_borrow, str(error)))
            return False
        self.unfinished = planned.base_offset
        return True

    def _lacks(self, shortfall: Shortfall) -> None:
        self.shortfall = min(shortfall, self.shortfall or shortfall)


def early_dirty_ratio(directory: DataDirectory) -> float | None:
    """Return the dirty ratio that makes any log due; ``None`` unless the disk is nearly full."""
    if directory.is_full:
        return 0.0
    return NEARLY_FULL_DIRTY_RATIO if directory.spare.is_nearly_full else None


def roll_early(log: PartitionLog, *, dirty_ratio: float, wall_ms: int) -> bool:
    """Close the active segment if that makes the log due; raises as :meth:`PartitionLog.roll`."""
    config = log.config.compaction
    assert config is not None, log
    active_bytes = log.segments.active.extent.size_bytes
    if active_bytes < max(EARLY_ROLL_BYTES_MIN, dirty_ratio * log.size_bytes):
        return False
    if config.lag_min_ms:
        return log.roll_if_open_for(config.lag_min_ms, now_ms=wall_ms)
    return log.roll(now_ms=wall_ms)
