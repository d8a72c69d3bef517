"""Bounds the memory of records that are published but not yet committed.

A request waits while the bound is reached. One topic may use only part of the memory, so that an
unavailable topic does not block the others.
"""

import asyncio
from collections import Counter
from typing import Final

from ottla.model.errors import ThrottlingQuotaExceededError

TOPIC_SHARE: Final = 4
"""One topic may fill one part in this many of the memory."""

WAITING_REQUESTS_MAX: Final = 1_000
"""Requests for one topic that wait for memory; further ones are rejected."""


class PublishMemory:
    """Counts a broker's queued records. An admitted request may exceed the bound by its size."""

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._by_topic: Counter[str] = Counter()
        self._waiting: Counter[str] = Counter()
        self._freed = asyncio.Event()
        self.used_bytes = 0

    def has_space(self, topic: str) -> bool:
        """Whether a request for ``topic`` is admitted now."""
        return (
            self.used_bytes < self._bytes_max
            and self._by_topic[topic] < self._bytes_max // TOPIC_SHARE
        )

    async def wait_for_space(self, topic: str) -> None:
        """Return when :meth:`has_space`; the caller bounds the time."""
        if self._waiting[topic] >= WAITING_REQUESTS_MAX:
            raise ThrottlingQuotaExceededError(
                f"{WAITING_REQUESTS_MAX} requests for topic {topic} are waiting for memory at this "
                "broker; nothing was published, so retry later"
            )
        self._waiting[topic] += 1
        try:
            while not self.has_space(topic):
                self._freed.clear()
                await self._freed.wait()
        finally:
            _subtract(self._waiting, topic, 1)

    def add(self, topic: str, size_bytes: int) -> None:
        """Count records that are queued."""
        self.used_bytes += size_bytes
        self._by_topic[topic] += size_bytes

    def release(self, topic: str, size_bytes: int) -> None:
        """Count records that are no longer held."""
        self.used_bytes -= size_bytes
        _subtract(self._by_topic, topic, size_bytes)
        if any(map(self.has_space, self._waiting)):
            self._freed.set()


def _subtract(counts: Counter[str], topic: str, amount: int) -> None:
    counts[topic] -= amount
    if not counts[topic]:
        del counts[topic]
