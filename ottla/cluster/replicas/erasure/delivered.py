"""Removes the values of delivered records from ``__scheduled_records``, after a range is erased.

A scheduled record has no offset or timestamp of its target, so a range cannot select it. But its
delivery is followed by a tombstone. So each replica waits until those tombstones are written, and
then compacts its whole log. Only then does it apply that erasure and the later ones, so the log's
note also records the compaction.
"""

from typing import Final

from msgspec import Struct, field

from ottla.cluster.api.erasure_index import ErasureIndex, Reach
from ottla.cluster.replicas.compaction.compactor import Compactor
from ottla.cluster.replicas.erasure.progress import key_of
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.clock import BrokerClock
from ottla.model.limits import SCHEDULED_DELIVERY_TIMEOUT_MS
from ottla.model.topic_names import SCHEDULED_RECORDS

SETTLE_MS: Final = SCHEDULED_DELIVERY_TIMEOUT_MS + 5_000
"""By then, a delivery that began before the erasure has its tombstone, or will be repeated."""


class _Progress(Struct):
    partition: Partition
    erasures_applied: int = 0
    """For so many of the cluster's erasures, it has been compacted since the start."""
    seen_ms: dict[int, int] = field(default_factory=dict)
    """When each later one was first seen."""
    target: tuple[int, int] | None = None
    """The number of an erasure, and the offset up to which the log must be compacted for it."""


class DeliveredRecords:
    """See the module. Used on the event loop, by the task that also compacts."""

    def __init__(self, index: ErasureIndex, compactor: Compactor, clock: BrokerClock) -> None:
        self._index = index
        self._compactor = compactor
        self._clock = clock
        self._progress: dict[int, _Progress] = {}

    def first_waiting(self, partition: Partition) -> int | None:
        """Return the number of the oldest erasure for which a replica must be compacted."""
        return next((each.number for each in self._waiting(partition)), None)

    async def apply(self, partition: Partition) -> None:
        """Take the next step; raises :exc:`StorageError`."""
        waiting = self._waiting(partition)
        if not waiting:
            return
        progress, log = self._progress_of(partition), partition.log
        if progress.target is None:
            following = partition.following
            settled = [each.number for each in waiting if self._is_settled(each, progress)]
            if not settled or not (partition.is_leader or (following and following.is_in_sync)):
                return
            partition.apply_journaled()
            progress.target = settled[-1], log.log_end_offset
        number, end_offset = progress.target
        if await self._compactor.compact_to(partition, min(end_offset, log.log_end_offset)):
            progress.erasures_applied, progress.target = number + 1, None
            progress.seen_ms = {it: ms for it, ms in progress.seen_ms.items() if it > number}

    def _is_settled(self, reach: Reach, progress: _Progress) -> bool:
        now_ms = self._clock.now_ms()
        return (
            now_ms - progress.seen_ms.setdefault(reach.number, now_ms) >= SETTLE_MS
            or self._clock.confirmed_ms() - reach.erasure.requested_at_ms >= SETTLE_MS
        )

    def _waiting(self, partition: Partition) -> list[Reach]:
        if partition.topic_partition.topic != SCHEDULED_RECORDS:
            return []
        noted = partition.log.erasure_note.done.erasures_applied
        first = max(noted, self._progress_of(partition).erasures_applied)
        return [
            each
            for each in self._index.of(key_of(partition), first=first)
            if each.offsets.end_offset and each.erasure.has_ranges
        ]

    def _progress_of(self, partition: Partition) -> _Progress:
        number = partition.topic_partition.partition
        if number not in self._progress or self._progress[number].partition is not partition:
            self._progress[number] = _Progress(partition)
        return self._progress[number]
