"""Planted bugs of scheduled records; see :mod:`ottla.simulation.planted_faults`."""

from __future__ import annotations

from ottla.broker.wiring import BrokerParts
from ottla.cluster.scheduling.schedule import Schedule
from ottla.coordinator.scheduling.entries import entry_digest
from ottla.coordinator.scheduling.timetable import Due, Timetable
from ottla.model.ids import Offset


class _IgnoresReplacements(Timetable):
    def _needs_tombstone(self, due: Due) -> bool:
        return self._index.has(entry_digest(due.entry))


class _CancelsReplacements(Schedule):
    timetable_type = _IgnoresReplacements


class _DeliversWithoutBarrier(Schedule):
    async def _confirm_leadership(self, barrier_end: Offset) -> None:
        del barrier_end


def cancel_replacements(parts: BrokerParts) -> None:
    """Let a delivery's tombstone follow a replacement of its record."""
    parts.scheduler.schedule_type = _CancelsReplacements


def deliver_without_barrier(parts: BrokerParts) -> None:
    """Let a deposed leader deliver."""
    parts.scheduler.schedule_type = _DeliversWithoutBarrier
