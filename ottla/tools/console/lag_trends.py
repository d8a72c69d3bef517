"""Whether lags grow or shrink, per partition, from the samples that an open page takes."""

from collections import deque
from collections.abc import Mapping
from typing import Final, NamedTuple

from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.lags import GroupLag
from ottla.common.runtime.cache import Cache
from ottla.model.ids import TopicPartition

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
    committed: Mapping[TopicPartition, int]


class LagTrends:
    """The samples of the groups that one user has open."""

    def __init__(self) -> None:
        self._groups: Cache[int, deque[Sample]] = Cache(GROUPS_MAX)
        """By the hash of a group id, which may be long."""

    def add(self, lag: GroupLag, now_ms: int) -> None:
        """Add a sample. After a pause or a reset, it is the first one."""
        group_id, rows = lag.group.group_id, lag.partitions
        sample = Sample(
            now_ms,
            {each.topic_partition: each.records for each in rows if each.records is not None},
            {each.topic_partition: each.committed or 0 for each in rows},
        )
        samples = self._groups.get(hash(group_id)) or deque(maxlen=SAMPLES_MAX)
        if samples and (
            now_ms - samples[-1].at_ms > PAUSE_MAX_MS or _was_reset(lag.group, samples[-1], sample)
        ):
            samples.clear()
        samples.append(sample)
        self._groups.put(hash(group_id), samples)

    def forget(self, group_id: str) -> None:
        """Drop the samples of a group that was reset."""
        self._groups.discard(hash(group_id))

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


def _was_reset(group: GroupDescription, before: Sample, after: Sample) -> bool:
    """A group that never had members may have consumers that assign partitions themselves."""
    steps = [
        offset - before.committed.get(each, offset) for each, offset in after.committed.items()
    ]
    is_stopped = bool(group.protocol_type) and not group.members
    return any(steps) if is_stopped else min(steps, default=0) < 0
