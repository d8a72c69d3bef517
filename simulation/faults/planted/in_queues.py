"""Planted bugs in the delivery of share groups."""

from collections.abc import Sequence

from ottla.broker.wiring import BrokerParts
from ottla.cluster.coordination.coordinator.share_state import BrokerShareStateStore
from ottla.cluster.coordination.delivery.retention import QueueRetention
from ottla.coordinator.delivery.machine import DeliveryMachine
from ottla.coordinator.delivery.spans import Holder, Span
from ottla.model.errors import Result
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_delivery import Acknowledgement, AcquiredRange
from ottla.model.share_state import RecordState, ShareState, ShareStateRead, StoredRange


class StoresOnlyTheStart(DeliveryMachine):
    """Does not store the records that were finished above an unfinished one."""

    def _finish(self, span: Span) -> None:
        self._spans.remove(span)
        self._changed.append((0, 0))


class StartsAfterLockedRecords(DeliveryMachine):
    """Stores locked records as finished, so the next leader skips them."""

    def take_changes(self, *, now_ms: int, wall_ms: int) -> list[StoredRange]:
        locked = [span for held in self._spans.locked.values() for span in held]
        self._changed += [(span.first, span.end) for span in locked]
        return [
            StoredRange(Offset(each.first_offset), each.end_offset, RecordState.ACKNOWLEDGED)
            if any(span.first == each.first_offset for span in locked)
            else each
            for each in super().take_changes(now_ms=now_ms, wall_ms=wall_ms)
        ]


class CancelsInMemory(DeliveryMachine):
    """Confirms a cancellation without storing it."""

    def cancel(self, offsets: Sequence[int]) -> int:
        changed = list(self._changed)
        count = super().cancel(offsets)
        self._changed = changed
        return count


class PurgesLockedRecords(DeliveryMachine):
    """Also finishes the records that workers hold, and does not count them."""

    def skip(self, first: int, end: int) -> int:
        for span in self._spans.overlapping(first, end):
            if span.holder is not None:
                self._finish(self._spans.detach(span, first, end))
        return super().skip(first, end)


class EndsLocksEarly(DeliveryMachine):
    """Lets a lock expire after a third of its duration."""

    def _lock(self, span: Span, holder: Holder, now_ms: int) -> None:
        super()._lock(span, holder, now_ms - self.settings.lock_duration_ms * 2 // 3)


class DropsDeadLetters(DeliveryMachine):
    """Stores a record as finished before its dead letter is written."""

    def take_changes(self, *, now_ms: int, wall_ms: int) -> list[StoredRange]:
        return [
            StoredRange(each.first_offset, each.end_offset, RecordState.ACKNOWLEDGED)
            if each.state is RecordState.ARCHIVING
            else each
            for each in super().take_changes(now_ms=now_ms, wall_ms=wall_ms)
        ]


class RejectsReclaims(DeliveryMachine):
    """Lets no member keep its records at a new leader."""

    def _reclaim(
        self, holder: Holder, each: Acknowledgement, _attempt: int, _now_ms: int
    ) -> list[AcquiredRange]:
        return self.not_held(holder, (each,))


class _ReadsNoMembers(BrokerShareStateStore):
    async def read(
        self, group_id: str, partitions: Sequence[ShareStateRead]
    ) -> list[Result[ShareState]]:
        states = await super().read(group_id, partitions)
        return [replace(one, members=()) if isinstance(one, ShareState) else one for one in states]


class _ReadsWithoutHistory(BrokerShareStateStore):
    async def read(
        self, group_id: str, partitions: Sequence[ShareStateRead]
    ) -> list[Result[ShareState]]:
        reads = [ShareStateRead(each.partition, each.leader_epoch) for each in partitions]
        return await super().read(group_id, reads)


class _GuardsOnlyLoadedState(QueueRetention):
    def first_needed(self) -> dict[TopicPartition, Offset]:
        needed = super().first_needed()
        loaded = (hosted.topic_partition for hosted, shared in self._kept() if shared is not None)
        return {each: needed[each] for each in loaded}


def wait_for_nobody(parts: BrokerParts) -> None:
    """Let a new leader deliver before the members have reclaimed their records."""
    parts.coordinators.share_state.__class__ = _ReadsNoMembers


def trust_offsets(parts: BrokerParts) -> None:
    """Let a new leader compare a group's progress only with the length of its log."""
    parts.coordinators.share_state.__class__ = _ReadsWithoutHistory


def guard_only_loaded_state(parts: BrokerParts) -> None:
    """Let retention ignore a queue on followers, and on leaders that have not loaded it."""
    parts.maintenance.retention_guard.__class__ = _GuardsOnlyLoadedState
