"""Decides which erasures a replica has yet to apply, and which it has not finished. No I/O.

A replica applies an erasure to the batches that it has, whatever its role. It has *finished* the
erasure when it can also get no more of them: it has caught up with the erasure's reach, and those
batches are committed. So once all replicas have finished, no batch with an erased record is on its
way between them. A replica that is added or truncated later starts again where it must.
"""

from typing import NamedTuple

from ottla.cluster.api.erasure_index import ErasureIndex, PartitionKey, Reach
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.erasures import PartitionReach
from ottla.model.replacing import replace
from ottla.storage.log.log import PartitionLog


class Unfinished(NamedTuple):
    """A replica's progress. All later erasures count as unfinished too."""

    erasures_applied: int
    """How many of the cluster's erasures it has finished."""
    reason: str = ""
    """What the next one waits for, if it is not just its turn."""


def reached_end(index: ErasureIndex, partition: Partition) -> int:
    """Return the offset from which no erasure applies to what a replica has now."""
    return min(partition.log.log_end_offset, index.end_offset(key_of(partition)))


def first_unapplied(index: ErasureIndex, partition: Partition) -> int:
    """Return how many of the cluster's erasures have no records in the replica's local log."""
    unapplied = unapplied_in(index, partition)
    return unapplied[0][0].number if unapplied else len(index.erasures)


def unapplied_in(index: ErasureIndex, partition: Partition) -> list[tuple[Reach, range]]:
    """Return the offsets of the replica's log that must still be searched, for each erasure."""
    log, key = partition.log, key_of(partition)
    done = log.erasure_note.done
    is_whole = done.offset >= index.end_offset(key, count=done.erasures_applied)
    found = []
    for reach in index.of(key, first=done.erasures_applied if is_whole else 0):
        start, end = reach.offsets.start_offset, _end_in(log, reach.offsets)
        if reach.number >= done.erasures_applied:
            found.append((reach, range(start, end)))
        elif offsets := range(max(start, done.offset), end):
            found.append((reach, offsets))
    return found


def first_unfinished(index: ErasureIndex, partition: Partition, first: int) -> Unfinished | None:
    """Return the oldest erasure from number ``first`` on that a replica has not finished."""
    key = key_of(partition)
    if partition.is_truncating:
        return Unfinished(0, "it is being truncated")
    partition.apply_journaled()
    unapplied = first_unapplied(index, partition)
    if partition.log.erasure_note.done.is_rewriting:
        unapplied = min(unapplied, index.of(key)[-1].number)
    # Nothing is awaited for any erasure if nothing is for one with the highest end and epoch.
    widest = replace(index.of(key)[-1].offsets, end_offset=index.end_offset(key))
    has_all = _is_compared(partition) and partition.high_watermark >= widest.end_offset
    if has_all and not awaited(partition, widest):
        first = unapplied
    for reach in index.of(key, first=min(first, unapplied)):
        if (reason := awaited(partition, reach.offsets)) or reach.number >= unapplied:
            return Unfinished(reach.number, reason)
    return None


def key_of(partition: Partition) -> PartitionKey:
    """Return what identifies a partition, even if its topic is created again."""
    return partition.topic_id, partition.topic_partition.partition


def is_catching_up(partition: Partition, reach: PartitionReach) -> bool:
    """Return whether a replica may get more batches of a reach."""
    log, following = partition.log, partition.following
    if partition.is_leader or log.log_end_offset >= reach.end_offset:
        return False
    if _end_in(log, reach) < log.log_end_offset:
        return False
    # The end of the reach may have been truncated, with nothing written since.
    return not (following and following.is_in_sync and following.leader_epoch > reach.leader_epoch)


def awaited(partition: Partition, reach: PartitionReach) -> str:
    """Return what replication must do before a replica can finish an erasure; empty if nothing."""
    if is_catching_up(partition, reach):
        return "it is catching up"
    log = partition.log
    # A deposed leader may have such records beyond the reach, until it truncates them.
    older_end = _start_of_epoch(log, reach.leader_epoch)
    if older_end > reach.end_offset and not _is_compared(partition):
        return "it is not in sync"
    if partition.high_watermark < max(older_end, _end_in(log, reach)):
        return "its last records are not committed"
    return ""


def _is_compared(partition: Partition) -> bool:
    following = partition.following
    return partition.is_leader or (following is not None and following.is_in_sync)


def _end_in(log: PartitionLog, reach: PartitionReach) -> int:
    return min(reach.end_offset, _start_of_epoch(log, reach.leader_epoch + 1))


def _start_of_epoch(log: PartitionLog, epoch: int) -> int:
    """Return the end of the batches of all earlier epochs."""
    start_offset = log.log_end_offset
    for each in reversed(log.leader_epochs.entries):
        if each.epoch < epoch:
            break
        start_offset = each.start_offset
    return start_offset
