"""Counts the finished and failed attempts of share groups on one broker, per minute.

The counts outlive a leadership, so a group's history is the sum over all brokers.
"""

from collections.abc import Hashable
from typing import Final

from ottla.model.jobs import MinuteCounts

MINUTE_MS: Final = 60_000
HISTORY_MS: Final = 24 * 60 * MINUTE_MS

COUNTS_MAX: Final = 100_000
"""About 20 MB. With more than 70 queues that are busy all day, the history is shorter."""


class AttemptHistory:
    """See the module. Minutes without an attempt take no memory."""

    def __init__(self) -> None:
        self._minutes: dict[int, dict[Hashable, MinuteCounts]] = {}
        self._count = 0

    def add(self, key: Hashable, finished: int, failed: int, *, wall_ms: int) -> None:
        """Add attempts to the current minute."""
        if not (finished or failed):
            return
        start_ms = wall_ms - wall_ms % MINUTE_MS
        while self._minutes and next(reversed(self._minutes)) > start_ms + MINUTE_MS:
            self._count -= len(self._minutes.popitem()[1])  # The clock was ahead.
        minute = self._minutes.setdefault(start_ms, {})
        if key not in minute:
            minute[key] = MinuteCounts(start_ms)
            self._count += 1
        minute[key].finished += finished
        minute[key].failed += failed
        while (first := next(iter(self._minutes))) != start_ms and (
            self._count > COUNTS_MAX or first <= start_ms - HISTORY_MS
        ):
            self._count -= len(self._minutes.pop(first))

    def of(self, key: Hashable, *, wall_ms: int) -> list[MinuteCounts]:
        """Return the minutes of the last day in which attempts ended."""
        return [
            minute[key]
            for start_ms, minute in self._minutes.items()
            if key in minute and start_ms > wall_ms - HISTORY_MS
        ]
