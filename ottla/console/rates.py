"""How fast topics grow, from what their partitions had at two moments."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.console.pace import TOPICS_PAUSE_MAX_MS

HISTORY_MAX: Final = 90
"""Samples of the line on the overview: three minutes or more."""

SAMPLE_AGE_MAX_MS: Final = 2 * TOPICS_PAUSE_MAX_MS
TRAFFIC_AGE_MAX_MS: Final = 30_000
"""After a longer pause a rate would be a mean over a time that nobody watched."""

SAMPLE_AGE_MIN_MS: Final = 1_000


class Amount(NamedTuple):
    """What has been written to a topic, or to all of them."""

    records: int
    bytes: int


class Rates:
    """Records and bytes a second. Fed while somebody looks, and only then."""

    def __init__(self) -> None:
        self._at_ms = 0
        self._amounts: Mapping[str, Amount] = {}
        self._rates: Mapping[str, Amount] = {}
        self.traffic = Traffic()

    def add(self, now_ms: int, amounts: Mapping[str, Amount]) -> None:
        """Note what the topics have at ``now_ms``."""
        age_ms = now_ms - self._at_ms
        if age_ms < SAMPLE_AGE_MIN_MS:
            return
        if age_ms > SAMPLE_AGE_MAX_MS:
            self._rates = {}
        else:
            self._rates = {
                topic: _between(self._amounts[topic], amount, age_ms)
                for topic, amount in amounts.items()
                if topic in self._amounts
            }
        self._at_ms, self._amounts = now_ms, dict(amounts)

    def of(self, topic: str) -> Amount | None:
        """Return a topic's rate; ``None``: not known yet."""
        return self._rates.get(topic)

    def highest(self, count: int) -> list[tuple[str, Amount]]:
        """Return the topics to which most bytes are written, as far as any are."""
        busy = [(topic, rate) for topic, rate in self._rates.items() if rate.records]
        return sorted(busy, key=lambda each: each[1].bytes, reverse=True)[:count]


class Traffic:
    """Bytes a second that clients write and read, from what brokers counted at two moments."""

    def __init__(self) -> None:
        self._at_ms = 0
        self._counted: Mapping[int, tuple[int, int]] = {}
        self.history: deque[tuple[int, int]] = deque(maxlen=HISTORY_MAX)
        """Written and read, the oldest first."""

    def add(self, now_ms: int, counted: Mapping[int, tuple[int, int]]) -> None:
        """Note what each broker has counted since it started: bytes written, and read."""
        age_ms = now_ms - self._at_ms
        if age_ms < SAMPLE_AGE_MIN_MS or not counted:
            return
        if age_ms > TRAFFIC_AGE_MAX_MS:
            self.history.clear()
        else:
            grown = [
                # A broker that restarted counts from 0 again.
                tuple(
                    new - old if new >= old else new for old, new in zip(before, now, strict=True)
                )
                for broker_id, now in counted.items()
                if (before := self._counted.get(broker_id)) is not None
            ]
            written, read = (sum(each[way] for each in grown) * 1000 // age_ms for way in (0, 1))
            self.history.append((written, read))
        self._at_ms, self._counted = now_ms, dict(counted)


def _between(before: Amount, after: Amount, age_ms: int) -> Amount:
    """Return the rate; that of a topic which shrank by retention or deletion is 0."""
    records = max(0, after.records - before.records)
    size = max(0, after.bytes - before.bytes)
    return Amount(records * 1000 // age_ms, size * 1000 // age_ms)
