"""Keeps the producer states of the hosted partitions within their budget, on leaders and followers.

Appends never wait for this, so the budget can be exceeded by one second's new producers. It is not
a duty of :mod:`~ottla.cluster.replicas.partitions.maintenance`, because those wait for the disk.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.metrics.producers import ProducerMeter
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.intervals import until_next_beat_s
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.scheduler import Work, paced
from ottla.model.ids import TopicPartition
from ottla.storage.log.producer_budget import LogProducers, ProducerBudget

EVICTION_INTERVAL_MS: Final = 1_000

PRODUCERS_EVICTED: Final = Event("producers.evicted", Severity.WARNING)


class ProducerEviction:
    """Keeps the producer states of one broker within their budget."""

    def __init__(
        self,
        partitions: Mapping[TopicPartition, Partition],
        budget: ProducerBudget,
        meter: ProducerMeter,
        clock: Clock,
    ) -> None:
        self._partitions = partitions
        self._budget = budget
        self._meter = meter
        self._clock = clock

    async def run(self) -> None:
        """Evict and measure until cancelled."""
        while True:
            await asyncio.sleep(until_next_beat_s(EVICTION_INTERVAL_MS))
            await self.run_once()

    async def run_once(self) -> None:
        """Evict what exceeds the budget, and report all evictions since the last call."""
        if self._count() > self._budget.states_max:
            hosted = list(self._partitions.values())
            logs = [self._producers_of(each) async for each in paced(hosted, Work.CONTROL)]
            # Not as bulk work, which the writes that add producers could starve.
            async for _ in paced(self._budget.evict(logs, self._clock.wall_ms), Work.CONTROL):
                pass
        self._measure()

    def _count(self) -> int:
        return sum(len(each.log.producer_states) for each in self._partitions.values())

    def _producers_of(self, partition: Partition) -> LogProducers:
        def is_usable() -> bool:
            is_hosted = self._partitions.get(partition.topic_partition) is partition
            return is_hosted and not partition.is_truncating

        return LogProducers(partition.log.producer_states, is_usable)

    def _measure(self) -> None:
        states_max, wall_ms = self._budget.states_max, self._clock.wall_ms()
        self._meter.sample(self._count(), states_max, now_ms=self._clock.now_ms())
        early = [
            evictions
            for each in self._partitions.values()
            if each.log.producer_states.evictions is not None
            and not each.is_truncating
            and (evictions := each.log.producer_states.take_early_evictions(wall_ms))
        ]
        if early:
            count = sum(each.states for each in early)
            idle_ms = max(0, wall_ms - max(each.active_ms for each in early))
            self._meter.evicted(count, idle_ms=idle_ms)
            emit(PRODUCERS_EVICTED, states=count, idle_ms=idle_ms, states_max=states_max)
