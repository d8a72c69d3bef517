"""Whether lags grow or shrink, per partition, from the samples that an open page takes."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.model.ids import TopicPartition
from ottla.runtime.cache import Cache

SAMPLES_MAX: Final = 30

GROUPS_MAX: Final = 16
"""A user looks at few of them at a time."""

PAUSE_MAX_MS: Final = 30_000
"""After a longer pause, a rate would no longer describe the present."""

SPAN_MS: Final = 30_000
"""Rates are averaged over this time, because consumers commit only every few seconds."""


class Sample(NamedTuple):
    """The lags of a group at one moment."""

    at_ms: int
    lags: Mapping[TopicPartition, int]


class LagTrends:
    """The samples of the groups that one user has open."""

    def __init__(self) -> None:
        self._groups: Cache[int, deque[Sample]] = Cache(GROUPS_MAX)
        """By the hash of a group id, which may be long."""

    def add(self, group_id: str, now_ms: int, lags: Mapping[TopicPartition, int]) -> None:
        """Add a sample."""
        samples = self._groups.get(hash(group_id)) or deque(maxlen=SAMPLES_MAX)
        if samples and now_ms - samples[-1].at_ms > PAUSE_MAX_MS:
            samples.clear()
        samples.append(Sample(now_ms, lags))
        self._groups.put(hash(group_id), samples)

    def growth(self, group_id: str) -> Mapping[TopicPartition, float]:
        """Return the growth of each lag in records per second; negative if it shrinks."""
        samples = self._groups.peek(hash(group_id))
        if not samples:
            return {}
        last = samples[-1]
        first = next(each for each in samples if last.at_ms - each.at_ms <= SPAN_MS)
        seconds = (last.at_ms - first.at_ms) / 1000
        if seconds <= 0:
            return {}
        return {
            each: (lag - first.lags[each]) / seconds
            for each, lag in last.lags.items()
            if each in first.lags
        }
