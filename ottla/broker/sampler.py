"""Samples the state of a broker for ``/metrics``, and a small part of it for its history."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Final

from ottla.broker.group_parts import lag_measure
from ottla.broker.wiring import BrokerParts, address_of
from ottla.cluster.coordination.coordinator.lag_selection import Sweep
from ottla.cluster.coordination.coordinator.lags import lags_for_history, sample_groups
from ottla.cluster.coordination.delivery.description import sample_delivery
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.replicas.partitions.lag_meter import LagMeter
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.metrics.history import LAG_INTERVAL_MS, TRAFFIC_INTERVAL_MS, History
from ottla.common.metrics.samples import (
    BrokerSample,
    ClusterSample,
    DegradationSample,
    GroupLagSample,
    TransactionsSample,
)
from ottla.common.runtime.scheduler import paced
from ottla.coordinator.transactions.metadata import TransactionMetadata
from ottla.model.delays import Delays
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace
from ottla.model.replica_health import lagging_replicas, required_replicas

HISTORY_PARTITIONS_MAX: Final = 1_000
"""Lags per sample of the history, which is taken even if nobody looks at it."""

MEASURING_LAGS_MAX_MS: Final = 1_500
"""The time after which a scrape begins no further page of lags. Prometheus allows ten seconds."""


class BrokerSampler:
    """Samples the state of one broker whose logs are open."""

    def __init__(
        self, parts: BrokerParts, config: BrokerConfig, delivery: BrokerDeliveryService
    ) -> None:
        self._delivery = delivery
        self._parts = parts
        self._clock = parts.control.surroundings.clock
        self._meter = LagMeter(parts.replicas.by_topic_id, self._clock)
        self._sweep = Sweep()
        self._measure = lag_measure(parts.control, parts.replicas, partial(address_of, config))

    async def sample(self) -> BrokerSample:
        """Return the state; waits only for lags, and not for long."""
        parts = self._parts
        image = parts.control.metadata.image
        deadline_ms = self._clock.now_ms() + MEASURING_LAGS_MAX_MS
        groups = await sample_groups(
            parts.groups.shards.values(),
            image,
            self._measure,
            broker_id=parts.broker_id,
            sweep=self._sweep,
            has_time=lambda: self._clock.now_ms() < deadline_ms,
        )
        delivery = await sample_delivery(
            self._delivery.partitions(),
            self._meter,
            sessions=self._delivery.session_count,
            unloaded=await self._delivery.count_unloaded(),
        )
        return replace(
            await parts.description.sample(image),
            coordinator_memory_share=parts.coordinators.memory.used_share,
            failed_compactions=parts.compactor.failed_count,
            cluster=self._cluster(image),
            groups=groups,
            delivery=delivery,
            transactions=self._transactions(),
            scheduled=parts.scheduler.sample(),
            confirmation=parts.control.views.confirmation(),
            degradation=await self._degradation(image),
        )

    async def keep_history(self, history: History) -> None:
        """Add samples to ``history`` until cancelled."""
        for turn in count():
            history.add_traffic(*self._parts.description.transferred())
            if turn % (LAG_INTERVAL_MS // TRAFFIC_INTERVAL_MS) == 0:
                with suppress(OttlaError):  # leaves a gap in the chart
                    history.add_lags(await self._lags_for_history())
            await asyncio.sleep(TRAFFIC_INTERVAL_MS / 1000)

    async def _lags_for_history(self) -> Sequence[GroupLagSample]:
        parts = self._parts
        return await lags_for_history(
            parts.groups.shards.values(),
            parts.control.metadata.image,
            self._measure,
            broker_id=parts.broker_id,
            first=self._sweep.suspects,
            lags_max=HISTORY_PARTITIONS_MAX,
        )

    def _cluster(self, image: ClusterImage) -> ClusterSample:
        control = self._parts.control
        fenced = sum(broker.fenced for broker in image.brokers.values())
        return ClusterSample(
            is_controller=control.driver.is_active and control.majority.is_reached,
            serving_brokers=len(image.brokers) - fenced,
            fenced_brokers=fenced,
            leaderless_partitions=sum(
                partition.leader == NO_BROKER
                for topic in image.topics.values()
                for partition in topic.partitions
            ),
        )

    async def _degradation(self, image: ClusterImage) -> DegradationSample:
        broker_id, brokers = self._parts.broker_id, image.brokers
        demoted = {key for key, each in brokers.items() if each.demotion}
        under_replicated = 0
        async for topic in paced(image.topics.values() if demoted else ()):
            for each in topic.partitions:
                if each.leader == broker_id:
                    lagging = lagging_replicas(required_replicas(each), each.in_sync_replicas)
                    under_replicated += bool(lagging) and demoted.issuperset(lagging)
        return DegradationSample(
            broker_id=broker_id,
            causes={
                key: each.demotion.cause if each.demotion else None for key, each in brokers.items()
            },
            delays=self._parts.control.delays.medians() or Delays(),
            under_replicated_partitions=under_replicated,
        )

    def _transactions(self) -> TransactionsSample:
        found: list[tuple[str, TransactionMetadata]] = []
        for shard in self._parts.coordinators.transactions.shards.shards.values():
            with suppress(OttlaError):  # its log is being read, or another broker coordinates
                found += shard.transactions(states=(), producer_ids=(), older_than_ms=0)
        now_ms = self._clock.wall_ms()
        began_ms = min([now_ms, *(each.started_at_ms for _, each in found)])
        return TransactionsSample(
            open=len(found),
            overdue=sum(each.started_at_ms + each.timeout_ms < now_ms for _, each in found),
            oldest_seconds=(now_ms - began_ms) / 1000,
        )
