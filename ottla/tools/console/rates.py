"""The write rates of topics, from their sizes at two moments."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.tools.console.pace import TOPICS_PAUSE_MAX_MS

SAMPLE_AGE_MAX_MS: Final = 2 * TOPICS_PAUSE_MAX_MS
"""After a longer pause, a rate would no longer describe the present."""

SAMPLE_AGE_MIN_MS: Final = 1_000


class Amount(NamedTuple):
    """What has been written to a topic, or to all of them."""

    records: int
    """In offsets, so transaction markers count."""
    bytes: int


class Rates:
    """Offsets and bytes per second, sampled only while a page is open."""

    def __init__(self) -> None:
        self._at_ms = 0
        self._amounts: Mapping[str, Amount] = {}
        self._rates: Mapping[str, Amount] = {}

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
        """Return the topics with the highest write rate in bytes, without idle ones."""
        busy = [(topic, rate) for topic, rate in self._rates.items() if rate.records]
        return sorted(busy, key=lambda each: each[1].bytes, reverse=True)[:count]


def _between(before: Amount, after: Amount, age_ms: int) -> Amount:
    """Return the rate; that of a topic which shrank by retention or deletion is 0."""
    records = max(0, after.records - before.records)
    size = max(0, after.bytes - before.bytes)
    return Amount(records * 1000 // age_ms, size * 1000 // age_ms)
