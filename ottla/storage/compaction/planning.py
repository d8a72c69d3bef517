"""Decides whether a log is due for compaction, and which of its segments are merged.

    already compacted                       new
    [ seg 0 ][ seg 40 ][ seg 80 ]           [ seg 120 ][ seg 200 ]      [ seg 310 .. active
    |<---- clean bytes -------->|           |<---- dirty bytes ->|      never compacted
                                            ^ CompactedTo.offset

A compaction reads all of these segments, though it reads most keys only in the part that is new, or
was new in the previous compaction (:mod:`ottla.storage.compaction.key_hashes`). So it waits for
enough new data: the *dirty ratio*, dirty bytes divided by all bytes, must reach
``min.cleanable.dirty.ratio``. With a ratio of 0.5, it reads at most twice the bytes written since
the last compaction. Two cases do not wait for the ratio: a record that is nearly
``max.compaction.lag.ms`` old, and a tombstone whose removal is overdue by ``delete.retention.ms``,
provided that every replica has the compacted part.

Several old segments may be merged into a new one if they would have fit into a single segment.
"""

from collections.abc import Sequence

from msgspec import Struct

from ottla.model.administration import CompactionProgress
from ottla.model.ids import NO_TIMESTAMP_MS
from ottla.storage.compaction.rules import CompactedTo, SegmentToCompact
from ottla.storage.format import RELATIVE_OFFSET_MAX
from ottla.storage.log_config import CompactionConfig


class ClosedSegment(SegmentToCompact, frozen=True, kw_only=True):
    """A segment that may be compacted: committed, on disk, and not written to any more."""

    oldest_ms: int
    """Since when its first record has been waiting; -1 if unknown."""
    newest_ms: int
    """Its largest timestamp, or else when it was written; -1 if unknown."""


class DueCompaction(Struct, frozen=True, kw_only=True):
    """What should be done with one log."""

    start_offset: int
    """What lies before was compacted already."""
    groups: tuple[tuple[SegmentToCompact, ...], ...]
    """Oldest first; each becomes one segment."""
    dirty_ratio: float
    is_late: bool
    """Whether something has waited for as long as it may."""

    @property
    def urgency(self) -> tuple[bool, float]:
        """Which of several logs comes first: the largest."""
        return self.is_late, self.dirty_ratio


def dirty_part(
    closed: Sequence[ClosedSegment], done: CompactedTo, config: CompactionConfig, *, now_ms: int
) -> tuple[Sequence[ClosedSegment], Sequence[ClosedSegment]]:
    """Divide what may be compacted now into what has been, and what has not."""
    clean = [segment for segment in closed if segment.next_offset <= done.offset]
    dirty: list[ClosedSegment] = []
    for segment in closed[len(clean) :]:
        if config.lag_min_ms and segment.newest_ms > now_ms - config.lag_min_ms:
            break
        dirty.append(segment)
    return clean, dirty


def progress_of(
    closed: Sequence[ClosedSegment], done: CompactedTo, config: CompactionConfig, *, now_ms: int
) -> CompactionProgress:
    """Describe how much of a log has been compacted, whether or not it is due."""
    clean, dirty = dirty_part(closed, done, config, now_ms=now_ms)
    return CompactionProgress(
        clean_bytes=sum(segment.size_bytes for segment in clean),
        cleanable_bytes=sum(segment.size_bytes for segment in dirty),
        finished_at_ms=done.finished_at_ms,
    )


def due_compaction(
    closed: Sequence[ClosedSegment],
    done: CompactedTo,
    config: CompactionConfig,
    *,
    segment_bytes: int,
    removable_before: int,
    now_ms: int,
) -> DueCompaction | None:
    """Return what to do with a log that has these segments, oldest first; ``None``: nothing."""
    clean, dirty = dirty_part(closed, done, config, now_ms=now_ms)
    if not clean and not dirty:
        return None
    ratio = progress_of(closed, done, config, now_ms=now_ms).dirty_ratio
    # A tombstone that is retained for a replica would make the log due again and again. And a pass
    # that ends early, as before a restarted replica has synced, would forget the later horizons.
    reachable_before = min(removable_before, (dirty or clean)[-1].next_offset)
    horizon_ms = done.horizon_ms if done.offset <= reachable_before else None
    is_late = (horizon_ms is not None and now_ms - horizon_ms >= config.delete_retention_ms) or any(
        segment.oldest_ms != NO_TIMESTAMP_MS
        and now_ms - segment.oldest_ms > config.lag_max_ms - config.lead_ms
        for segment in dirty
    )
    if not is_late and (not dirty or ratio < config.dirty_ratio_min):
        return None
    return DueCompaction(
        start_offset=max(done.offset, closed[0].base_offset),
        groups=_grouped([*clean, *dirty], segment_bytes=segment_bytes),
        dirty_ratio=ratio,
        is_late=is_late,
    )


def _grouped(
    segments: Sequence[ClosedSegment], *, segment_bytes: int
) -> tuple[tuple[SegmentToCompact, ...], ...]:
    groups: list[list[SegmentToCompact]] = []
    size_bytes = 0
    for segment in segments:
        size_bytes += segment.size_bytes
        if (
            not groups
            or size_bytes > segment_bytes
            or segment.next_offset - groups[-1][0].base_offset > RELATIVE_OFFSET_MAX
        ):
            groups.append([])
            size_bytes = segment.size_bytes
        groups[-1].append(
            SegmentToCompact(
                base_offset=segment.base_offset,
                next_offset=segment.next_offset,
                size_bytes=segment.size_bytes,
            )
        )
    return tuple(map(tuple, groups))
