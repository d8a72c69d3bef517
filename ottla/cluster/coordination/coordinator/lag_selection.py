"""Chooses the lags that ``/metrics`` names if there are too many, and the order of measuring them.

Alerts must see every group that is in trouble, so healthy lags are omitted first. If a scrape has
no time to measure all groups, the next one begins with those that were in trouble, and continues
where this one stopped.
"""

from collections.abc import Hashable, Sequence
from heapq import heappush, heappushpop
from typing import Final

from ottla.common.metrics.samples import GroupLagSample

TROUBLE_AGE_S: Final = 60
"""A record that has waited longer may be a problem. Alerts begin at ten times as much."""

_HEALTHY, _UNDATED, _IN_TROUBLE = range(3)


class Sweep:
    """What one scrape passes to the next."""

    def __init__(self) -> None:
        self.suspects: set[str] = set()
        """The groups that were in trouble."""
        self.next_index = 0
        """Where to continue among the sorted groups."""
        self.undated: set[Hashable] = set()
        """The committed offsets whose next records were not read in time."""


class LagSelection:
    """The most important of the lags that are offered, up to a bound."""

    def __init__(self, lags_max: int) -> None:
        self.troubled: set[str] = set()
        """The groups that have missed records, or have old ones."""
        self.incomplete: set[str] = set()
        """The groups of which such a lag was omitted."""
        self._lags_max = lags_max
        self._kept: list[tuple[tuple[int, ...], GroupLagSample]] = []
        self._worst_s: dict[tuple[str, str, bool], int] = {}

    def offer(self, lag: GroupLagSample, *, group_index: int, has_members: bool) -> None:
        """Keep a lag, if necessary instead of a less important one."""
        importance: tuple[int, ...] = (_UNDATED if lag.seconds is None else _HEALTHY,)
        if is_trouble(lag):
            self.troubled.add(lag.group)
            # Alerts are per group and topic, so one wide group must not displace all others.
            key, seconds = (lag.group, lag.topic, bool(lag.missed_records)), lag.seconds or 0
            if is_worst := seconds > self._worst_s.get(key, -1):
                self._worst_s[key] = seconds
            importance = _IN_TROUBLE, is_worst, has_members, bool(lag.missed_records), seconds
        # Healthy lags have the same order in each scrape, so that series do not come and go.
        entry = (*importance, -group_index, -lag.partition), lag
        if len(self._kept) < self._lags_max:
            heappush(self._kept, entry)
        else:
            self.omit(heappushpop(self._kept, entry)[1])

    def omit(self, lag: GroupLagSample) -> None:
        """Take note of a lag that gets no series."""
        if is_trouble(lag):
            self.incomplete.add(lag.group)

    def lags(self) -> Sequence[GroupLagSample]:
        """Return the lags that are kept, in no particular order."""
        return [lag for _, lag in self._kept]


def is_trouble(lag: GroupLagSample) -> bool:
    """Return whether a lag may cause an alert, now or soon."""
    return bool(lag.missed_records) or (lag.seconds or 0) > TROUBLE_AGE_S
