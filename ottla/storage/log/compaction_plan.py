"""Plans the compaction of a log that is in use.

Planning reads from disk, so it runs off the thread that appends. Producer and transaction state is
read on the appending thread, just before compaction begins.
"""

from collections.abc import Sequence
from typing import NamedTuple

from ottla.common.runtime.files import FileSystem
from ottla.model.administration import CompactionProgress
from ottla.model.ids import NO_OFFSET, Offset
from ottla.model.replacing import replace
from ottla.storage.compaction.planning import DueCompaction, due_compaction, progress_of
from ottla.storage.compaction.rules import Aborted, CompactionRules, KnownProducer
from ottla.storage.log.compaction_note import read_compacted_to
from ottla.storage.log.log import PartitionLog
from ottla.storage.log_config import INT64_MAX
from ottla.storage.segment.transaction_index import AbortedTransaction


class Assessment(NamedTuple):
    """What was found when a log was looked at."""

    progress: CompactionProgress
    plan: PlannedCompaction | None
    """``None``: nothing is due."""


class PlannedCompaction(NamedTuple):
    """What is to be done with one log."""

    due: DueCompaction
    aborted: Sequence[AbortedTransaction]
    """Transactions of which nothing is kept."""
    shortenings: int
    """How often the log had been truncated or split; after another time, this plan is outdated."""


def assess_compaction(
    log: PartitionLog,
    *,
    stable_offset: Offset,
    removable_before: Offset,
    dirty_ratio_max: float | None = None,
    group_bytes_max: int = INT64_MAX,
    file_system: FileSystem,
    wall_ms: int,
) -> Assessment | None:
    """Find what is to be compacted below ``stable_offset``; ``None``: the log never is.

    ``stable_offset`` is the last stable one, at most. Tombstones and markers stay from
    ``removable_before`` on. The two maximums limit ``min.cleanable.dirty.ratio``, and the bytes of
    segments that are merged. Changes nothing; may wait for the disk.

    Raises:
        DamagedLogError: a segment is not sound.
        OSError: a file cannot be read.
    """
    config = log.config.compaction
    if config is None:
        return None
    if dirty_ratio_max is not None:
        config = replace(config, dirty_ratio_min=min(config.dirty_ratio_min, dirty_ratio_max))
    shortenings = log.shortenings
    done = read_compacted_to(log.directory, file_system=file_system)
    closed = log.segments_to_compact(stable_offset)
    progress = progress_of(closed, done, config, now_ms=wall_ms)
    due = due_compaction(
        closed,
        done,
        config,
        segment_bytes=min(log.config.segment_bytes, group_bytes_max),
        removable_before=removable_before,
        now_ms=wall_ms,
    )
    if due is None:
        return Assessment(progress, None)
    aborted = log.aborted_transactions(
        start_offset=log.log_start_offset, end_offset=Offset(due.groups[-1][-1].next_offset)
    )
    return Assessment(progress, PlannedCompaction(due, aborted, shortenings))


def rules_for(
    log: PartitionLog, plan: PlannedCompaction, *, removable_before: Offset, wall_ms: int
) -> CompactionRules:
    """Return what the compaction must go by, as of now. On the thread that appends."""
    config = log.config.compaction
    assert config is not None, log
    earlier: dict[int, list[int]] = {}
    for batch in log.producer_states.earlier_batches():
        earlier.setdefault(batch.producer_id, []).append(batch.last_offset)
    producers = [
        KnownProducer(
            producer_id=entry.producer_id,
            epoch=entry.epoch,
            last_offsets=(
                *earlier.get(entry.producer_id, ()),
                *(() if entry.last_offset == NO_OFFSET else (entry.last_offset,)),
            ),
        )
        for entry in log.producer_states.entries()
    ]
    return CompactionRules(
        now_ms=wall_ms,
        delete_retention_ms=config.delete_retention_ms,
        removable_before=removable_before,
        producers=tuple(producers),
        aborted=tuple(
            Aborted(
                producer_id=each.producer_id,
                first_offset=each.first_offset,
                last_offset=each.last_offset,
            )
            for each in plan.aborted
        ),
    )
