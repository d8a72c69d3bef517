"""Decides whether a leader's rounds overlap, as a state machine without I/O.

Overlapping rounds save latency, and cost CPU time on all replicas. So they are worthwhile only if
rounds wait for a link or a disk. Two signs must agree on that, in several *windows* of time in a
row:

* Even the shortest round of some follower was slow. A lack of CPU time delays most rounds, but
  hardly all of them.
* The leader's own event loop had spare time.
"""

import math
from collections.abc import Callable
from typing import Final

from ottla.model.ids import BrokerId

WINDOW_S: Final = 0.5

WINDOWS_IN_A_ROW: Final = 4
"""Links and disks stay slow, whereas a busy machine soon has a fast round or a busy window."""

SLOW_ROUND_S: Final = 0.005
"""Fast links and disks need less for a round, even on a machine that is busy."""

SPARE_BELOW_SHARE: Final = 0.1
"""Of the time, taken by the scheduler's turns. Commits and rounds take several times as long."""

INTERVAL_MIN_S: Final = 0.002
"""The least time between overlapping rounds."""

INTERVAL_PER_ROUND_S: Final = 0.0005
"""The interval per round in flight, so that a distant or stalled follower does not collect many."""


def interval_s(in_flight: int) -> float:
    """Return how long after the last of these rounds the next one may begin."""
    return max(INTERVAL_MIN_S, in_flight * INTERVAL_PER_ROUND_S)


class RoundOverlap:
    """The decision for one broker, which is reviewed after each window."""

    def __init__(self, used_s: Callable[[], float], now_s: float) -> None:
        """``used_s`` returns the total time of all turns."""
        self.is_worthwhile = False
        self._used_s = used_s
        self._from_s, self._from_used_s = now_s, used_s()
        self._windows_in_a_row = 0
        self._shortest_s: dict[BrokerId, float] = {}

    def on_acknowledged(self, follower: BrokerId, sent_at_s: float, now_s: float) -> None:
        """Record how long a follower took for a round."""
        self._shortest_s[follower] = min(
            now_s - sent_at_s, self._shortest_s.get(follower, math.inf)
        )
        if (elapsed_s := now_s - self._from_s) >= WINDOW_S:
            used_s = self._used_s()
            has_spare_time = used_s - self._from_used_s < SPARE_BELOW_SHARE * elapsed_s
            agree = has_spare_time and max(self._shortest_s.values()) >= SLOW_ROUND_S
            self._windows_in_a_row = self._windows_in_a_row + 1 if agree else 0
            self.is_worthwhile = self._windows_in_a_row >= WINDOWS_IN_A_ROW
            self._from_s, self._from_used_s = now_s, used_s
            self._shortest_s.clear()
