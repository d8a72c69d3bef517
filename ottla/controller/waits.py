"""Adds up how long commits have waited for one broker, to find short delays that keep recurring.

A disk that stalls for half a second every few seconds is healthy in most reports, and yet delays
every fifth write. So the judge also looks at the share of time that such delays take.
"""

from collections import deque
from itertools import groupby
from typing import Final, NamedTuple

RECENT_MS: Final = 15_000

WAITED_SHARE_MAX: Final = 1 / 15
"""The share of the recent time from which delays count as recurring. The longest delay is left out,
because a single one says nothing of the future."""

REMEMBERED_MS: Final = 60_000
"""Brokers are compared over a longer time, in which chance delays even out."""


class _Wait(NamedTuple):
    at_ms: int
    waited_ms: int
    is_suspect: bool


class Waits:
    """The delays of one run of a broker."""

    def __init__(self, now_ms: int) -> None:
        self._noted_ms = now_ms
        self._waits: deque[_Wait] = deque()
        self.total_ms = 0
        """All that is remembered, also where its work or the other brokers explained a delay."""

    def note(self, delay_ms: int, *, is_suspect: bool, now_ms: int) -> None:
        """Add a report. A delay that spans several is in each, so it counts since the last one."""
        wait = _Wait(now_ms, min(delay_ms, now_ms - self._noted_ms), is_suspect)
        self._noted_ms = now_ms
        self._waits.append(wait)
        self.total_ms += wait.waited_ms
        while self._waits[0].at_ms <= now_ms - REMEMBERED_MS:
            self.total_ms -= self._waits.popleft().waited_ms

    @property
    def share(self) -> float:
        """The share of the recent time in which commits waited for this broker alone."""
        return sum(self._recent_delays_ms()) / RECENT_MS

    @property
    def are_recurring(self) -> bool:
        """Whether that share is too large even without the longest delay."""
        return sum(sorted(self._recent_delays_ms())[:-1]) >= WAITED_SHARE_MAX * RECENT_MS

    def _recent_delays_ms(self) -> list[int]:
        """Consecutive reports in which it was a suspect are one delay."""
        recent = (each for each in self._waits if each.at_ms > self._noted_ms - RECENT_MS)
        return [
            sum(each.waited_ms for each in run)
            for is_suspect, run in groupby(recent, key=lambda each: each.is_suspect)
            if is_suspect
        ]
