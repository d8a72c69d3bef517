"""Sets how often an open page refreshes, so that one user costs it less than 1 % of a core.

The cost of a page depends on the cluster and the machine, so it is measured, and every response
tells the browser how long to wait. The measure is the CPU time of the console's process. Brokers
spend about as much again on its requests.

Searching and rendering are paced within a request, too, because users share the console's event
loop, and the console may share a core or even that loop with its broker.
"""

import asyncio
import time
from collections.abc import Iterable
from typing import Final

PAUSE_HEADER: Final = "Ottla-Pause-Ms"
REFRESH_HEADER: Final = "Ottla-Refresh"
"""Marks the requests with which an open page updates itself."""

PAGE_SHARE: Final = 250
TOPICS_SHARE: Final = 600
"""Pauses as multiples of the work: 0.4 % for the page, and 0.2 % per background task."""

PAGE_PAUSE_MIN_MS: Final = 1_000
PAGE_PAUSE_MAX_MS: Final = 25_000
"""Trends restart after a pause of 30 seconds."""

TOPICS_PAUSE_MIN_MS: Final = 3_000
TOPICS_PAUSE_MAX_MS: Final = 600_000

IDLE_SHARE: Final = 1
"""Time asleep as a multiple of the time spent decoding and matching."""

BUSY_S: Final = 0.005
"""The work after which a request sleeps."""

WORKED_S_MAX: Final = 0.25
"""A step that waits, such as for a schema, also measures the work of other tasks."""


class Pacer:
    """Sleeps as long as its user works, in short turns."""

    def __init__(self) -> None:
        self._busy_s = 0.0

    async def worked(self, worked_s: float) -> None:
        """Count processor time, and sleep if a turn is over."""
        self._busy_s += min(worked_s, WORKED_S_MAX)
        if self._busy_s > BUSY_S:
            await asyncio.sleep(self._busy_s * IDLE_SHARE)
            self._busy_s = 0.0

    async def collect[T](self, items: Iterable[T]) -> list[T]:
        """Return all items of a lazy iterable, each of which takes little time to make."""
        collected = []
        began_s = time.perf_counter()
        for item in items:
            collected.append(item)
            if (worked_s := time.perf_counter() - began_s) > BUSY_S:
                await self.worked(worked_s)
                began_s = time.perf_counter()
        return collected


def page_pause_ms(cost_s: float) -> int:
    """Return the pause after a page that took so much processor time."""
    return min(max(PAGE_PAUSE_MIN_MS, round(cost_s * 1000 * PAGE_SHARE)), PAGE_PAUSE_MAX_MS)


def topics_pause_ms(cost_s: float) -> int:
    """Return the pause after a background task that reads all topics."""
    return min(max(TOPICS_PAUSE_MIN_MS, round(cost_s * 1000 * TOPICS_SHARE)), TOPICS_PAUSE_MAX_MS)
