"""Planted bugs of scheduled records."""

from ottla.broker.wiring import BrokerParts
from ottla.cluster.coordination.scheduling.schedule import Schedule
from ottla.coordinator.scheduling.entries import entry_digest
from ottla.coordinator.scheduling.timetable import Due, Timetable


class _IgnoresReplacements(Timetable):
    def _needs_tombstone(self, due: Due) -> bool:
        return self._index.has(entry_digest(due.entry))


class _CancelsReplacements(Schedule):
    timetable_type = _IgnoresReplacements


class _IgnoresTombstones(Timetable):
    is_loading = True

    def apply(self, offset: int, key: bytes, value: bytes | None) -> None:
        if value is not None or not self.is_loading:
            super().apply(offset, key, value)

    def take_due(self, *, wall_ms: int, now_ms: int) -> list[Due]:
        self.is_loading = False
        return super().take_due(wall_ms=wall_ms, now_ms=now_ms)


class _ForgetsCancellations(Schedule):
    timetable_type = _IgnoresTombstones


def cancel_replacements(parts: BrokerParts) -> None:
    """Let a delivery's tombstone follow a replacement of its record."""
    parts.scheduler.schedule_type = _CancelsReplacements


def forget_cancellations(parts: BrokerParts) -> None:
    """Let a new leader skip tombstones while it loads the log."""
    parts.scheduler.schedule_type = _ForgetsCancellations
