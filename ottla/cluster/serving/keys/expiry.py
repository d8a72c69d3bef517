"""Finds the records that have outlived ``key.ttl.ms``, in one leader epoch.

Expiry is retention, made exact on demand. A request that meets an expired record moves the log
start past it. So the index needs no timestamps, and the key is reported absent only when no
possible leader has the record, whatever that leader's clock says.

Leaders stamp these records, so they expire in the order of their offsets. A record stays while an
earlier one does, even if the clocks of two leaders disagreed about that.
"""

from collections.abc import Callable
from concurrent.futures import Executor
from typing import Final

from ottla.cluster.replicas.partitions.lookups import Lookups
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.runtime.clock import BrokerClock
from ottla.model.ids import Offset
from ottla.storage.segment.time_lookup import FoundRecord

OVERDUE_CHECK_MAX_MS: Final = 1_000
"""Between the checks of a record that is kept beyond its time."""


class KeyExpiry:
    """See the module. Offsets are those of committed records, unless stated otherwise."""

    def __init__(
        self,
        partition: Partition,
        clock: BrokerClock,
        readers: Executor,
        is_queue: Callable[[str], bool],
    ) -> None:
        """A topic that ``is_queue`` keeps unfinished jobs, so only its retention may delete."""
        self._partition = partition
        self._clock = clock
        self._readers = readers
        self._is_queue = is_queue
        self._kept: FoundRecord | None = None
        """No record from this one on expires before it does, which spares most lookups."""

    def may_be_due(self, offset: int) -> bool:
        """Return whether a record, committed or not, must be checked with :meth:`due_before`."""
        if (first_ms := self._first_kept_ms()) is None:
            return False
        kept = self._kept
        return kept is None or offset < kept.offset or kept.timestamp_ms < first_ms

    async def due_before(self, offset: int) -> int:
        """Return the end of the expired records if this is one of them, and otherwise 0."""
        if (first_ms := self._first_kept_ms()) is None:
            return 0
        end_offset = self._partition.high_watermark
        lookups = Lookups(self._partition, end_offset, self._readers)
        kept = await lookups.first_from(offset)
        if kept is None or kept.offset != offset or kept.timestamp_ms < first_ms:
            kept = await lookups.at_or_after(first_ms)
        if kept is not None:
            self._kept, end_offset = kept, Offset(kept.offset)
        return end_offset if offset < end_offset else 0

    async def left_ms(self, offset: int) -> int | None:
        """Return when to check a record again; ``None`` if it does not expire on demand."""
        if self._first_kept_ms() is None:
            return None
        lookups = Lookups(self._partition, self._partition.high_watermark, self._readers)
        record, first_ms = await lookups.first_from(offset), self._first_kept_ms()
        if record is None or first_ms is None or self._clock.postpones_expiry:
            return OVERDUE_CHECK_MAX_MS
        left_ms = record.timestamp_ms + 1 - first_ms
        return left_ms if left_ms > 0 else min(1 - left_ms, OVERDUE_CHECK_MAX_MS)

    def _first_kept_ms(self) -> int | None:
        partition = self._partition
        ttl_ms = partition.settings.key_ttl_ms
        if ttl_ms is None or self._is_queue(partition.topic_partition.topic):
            return None
        return max(0, self._clock.expiry_ms() - ttl_ms + 1)
