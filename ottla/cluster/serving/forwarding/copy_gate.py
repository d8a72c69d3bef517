"""Orders *copies*, which are dead letters and due scheduled records, with erasures.

A copy must lie within an erasure's reach, or be built by a broker that knew the erasure. So the
leader of its destination appends none between stating its log end and seeing the erasure. After
that it rejects those that were built before, and their senders build them again. A group
coordinator cannot wait, so it leaves the errors of jobs out of its records meanwhile.

A hold lives in one leader's memory, and expires if the erasure does not come. The controller
therefore rejects a reach that is old, or whose leaders have changed.
"""

import asyncio
from collections.abc import Collection
from typing import Final

from msgspec import Struct

from ottla.cluster.api.erasures import PartitionId
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.common.runtime.clock import Clock
from ottla.model.erasures import REACH_AGE_MAX_MS
from ottla.model.errors import LeaderNotAvailableError
from ottla.model.ids import LeaderEpoch, TopicId, TopicPartition

HOLD_MS: Final = 2 * REACH_AGE_MAX_MS
"""The margin is for the brokers' clocks, and for the commit of the erasure."""

HOLDS_MAX: Final = 100
"""Erasures that are being started at the same time. Further ones wait."""


class _Hold(Struct, frozen=True):
    partitions: frozenset[PartitionId]
    until_ms: int


class CopyGate:
    """See the module. Used on the event loop."""

    def __init__(self, metadata: MetadataCache, catch_up: MetadataCatchUp, clock: Clock) -> None:
        self._metadata = metadata
        self._catch_up = catch_up
        self._clock = clock
        self._holds: dict[str, _Hold] = {}
        """By the id of the erasure."""

    async def hold(self, erasure_id: str, partitions: Collection[PartitionId]) -> bool:
        """Hold copies for an erasure; return whether the ends of these logs may be stated."""
        await self.expire()
        earlier = self._holds.get(erasure_id)
        if earlier is None and len(self._holds) >= HOLDS_MAX:
            return False
        held = frozenset(partitions).union(earlier.partitions if earlier else ())
        self._holds[erasure_id] = _Hold(held, self._clock.now_ms() + HOLD_MS)
        return True

    async def run(self) -> None:
        """End the holds of erasures that were never recorded, until cancelled."""
        while True:
            await asyncio.sleep(REACH_AGE_MAX_MS / 1000)
            await self.expire()

    async def expire(self) -> None:
        """End the old holds, once the controller confirms that this broker has missed nothing."""
        self._end_recorded()
        now_ms = self._clock.now_ms()
        is_due = any(each.until_ms <= now_ms for each in self._holds.values())
        if is_due and await self._catch_up.attempt():
            self._holds = {name: it for name, it in self._holds.items() if it.until_ms > now_ms}

    def check(
        self, name: TopicPartition, topic_id: TopicId, leader_epoch: LeaderEpoch, erasure_count: int
    ) -> None:
        """Raise a transient error unless a copy whose sender knew so many erasures may be appended.

        Nothing may be awaited between this and the append.
        """
        self._end_recorded()
        image, key = self._metadata.image, PartitionId(topic_id, name.partition)
        known = image.partition(name)
        # An image from before this leadership may lack an erasure that an earlier leader awaited.
        if known is None or known.leader_epoch != leader_epoch:
            raise LeaderNotAvailableError(f"the leader of {name} is changing; retry")
        is_held = any(key in each.partitions for each in self._holds.values())
        if is_held or self._metadata.erasures.of(key, first=erasure_count):
            raise LeaderNotAvailableError(f"an erasure in {name} is starting; retry")

    def is_open(self, erasures_applied: int) -> bool:
        """Return whether a coordinator that knows so many erasures may append errors of jobs."""
        if self._holds:
            self._end_recorded()
        return not self._holds and erasures_applied == len(self._metadata.image.erasures)

    def _end_recorded(self) -> None:
        index = self._metadata.erasures
        self._holds = {name: it for name, it in self._holds.items() if index.number_of(name) < 0}
