"""The last hour of a broker's traffic and of its groups' lags, for the console's charts.

The history is kept in memory, has a fixed size, and starts empty after a restart.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from typing import Final, NamedTuple

from ottla.common.metrics.samples import GroupLagSample

HISTORY_MS: Final = 3_600_000
TRAFFIC_INTERVAL_MS: Final = 10_000
LAG_INTERVAL_MS: Final = 30_000

LAG_SERIES_MAX: Final = 200
"""Pairs of group and topic per sample: at most about 3 MB for the hour."""


class TrafficSample(NamedTuple):
    """The bytes that clients have produced and fetched since the broker started."""

    age_ms: int
    produced_bytes: int
    fetched_bytes: int


class History:
    """The samples of one broker, oldest first."""

    def __init__(self, now_ms: Callable[[], int] = int) -> None:
        """``now_ms`` is a monotonic clock."""
        self._now_ms = now_ms
        self._traffic: deque[tuple[int, int, int]] = deque(
            maxlen=HISTORY_MS // TRAFFIC_INTERVAL_MS + 1
        )
        self._lags: deque[tuple[int, Mapping[str, Counter[str]]]] = deque(
            maxlen=HISTORY_MS // LAG_INTERVAL_MS + 1
        )

    def add_traffic(self, produced_bytes: int, fetched_bytes: int) -> None:
        """Store the broker's byte counters."""
        self._traffic.append((self._now_ms(), produced_bytes, fetched_bytes))

    def traffic(self) -> list[TrafficSample]:
        """Return the samples of the byte counters."""
        now_ms = self._now_ms()
        return [TrafficSample(now_ms - at_ms, *counters) for at_ms, *counters in self._traffic]

    def add_lags(self, lags: Iterable[GroupLagSample]) -> None:
        """Store the lag of each group per topic. Of too many, the smallest are omitted."""
        groups: dict[str, Counter[str]] = defaultdict(Counter)
        for lag in lags:
            groups[lag.group][lag.topic] += lag.records
        count = sum(map(len, groups.values()))
        largest_first = sorted(groups, key=lambda name: -groups[name].total())
        while count > LAG_SERIES_MAX:
            count -= len(groups.pop(largest_first.pop()))
        self._lags.append((self._now_ms(), groups))

    def lags_of(self, group_id: str) -> list[tuple[int, Mapping[str, int]]]:
        """Return the age of each sample of a group, with its lag per topic."""
        now_ms = self._now_ms()
        return [
            (now_ms - at_ms, groups[group_id]) for at_ms, groups in self._lags if group_id in groups
        ]
