"""Keeps a broker's last reports of its delays, for operators.

One report covers a heartbeat's interval, and a single pause spoils it. So descriptions and metrics
have the medians of several.
"""

from collections import deque
from collections.abc import Callable
from statistics import median_low
from typing import Final

from ottla.model.delays import Delays

WINDOW_MS: Final = 10_000
REPORTS_MIN: Final = 5
REPORTS_MAX: Final = 200
"""Heartbeats are this frequent only while brokers come and go."""


class RecentDelays:
    """Of one broker."""

    def __init__(self, now_ms: Callable[[], int]) -> None:
        self._now_ms = now_ms
        self._reports: deque[tuple[int, Delays]] = deque(maxlen=REPORTS_MAX)

    def keep(self, report: Delays | None) -> Delays | None:
        """Remember a report, and return it."""
        if report is not None:
            self._reports.append((self._now_ms(), report))
        return report

    def medians(self) -> Delays | None:
        """Return the typical delays of the window; ``None`` if it has too few reports."""
        start_ms = self._now_ms() - WINDOW_MS
        reports = [report for at_ms, report in self._reports if at_ms >= start_ms]
        if len(reports) < REPORTS_MIN:
            return None
        links_ms = {
            peer: median_low(each.links_ms.get(peer, 0) for each in reports)
            for peer in sorted({peer for each in reports for peer in each.links_ms})
        }
        return Delays(
            number=reports[-1].number,
            disk_ms=median_low(each.disk_ms for each in reports),
            loop_ms=median_low(each.loop_ms for each in reports),
            links_ms={peer: delay_ms for peer, delay_ms in links_ms.items() if delay_ms},
            is_busy=2 * sum(each.is_busy for each in reports) >= len(reports),
            is_starved=2 * sum(each.is_starved for each in reports) >= len(reports),
            written_bytes_per_second=median_low(each.written_bytes_per_second for each in reports),
            clock_ahead_ms=reports[-1].clock_ahead_ms,
            is_disk_full=reports[-1].is_disk_full,
            has_disk_failed=reports[-1].has_disk_failed,
        )
