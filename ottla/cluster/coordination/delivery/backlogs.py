"""Tells the size limit of a queue which jobs are finished, and so do not count."""

import asyncio
from contextlib import suppress
from typing import Final

from ottla.cluster.coordination.delivery.description import verify
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.config.brokers.share_settings import keeps_unfinished
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset

LOAD_TIMEOUT_MS: Final = 1_000
"""How long a producer waits for a new leader to load a queue's state, before it must retry."""


class QueueBacklogs:
    """See :class:`~ottla.cluster.replicas.partitions.size_limits.Backlogs`."""

    def __init__(self, delivery: BrokerDeliveryService) -> None:
        self._delivery = delivery

    def finished_before(self, partition: Partition) -> Offset | None:
        name = partition.topic_partition
        group_configs = self._delivery.context.metadata.image.group_configs
        if not keeps_unfinished(group_configs.get(name.topic, {})):
            return Offset(0)
        shared = self._delivery.partition(name.topic, name)
        if shared is None or not (shared.state.is_read or shared.state.is_unstarted):
            return None
        return shared.state.finished_before

    async def load(self, partition: Partition) -> None:
        name = partition.topic_partition
        with suppress(TimeoutError, OttlaError):
            async with asyncio.timeout(LOAD_TIMEOUT_MS / 1000):
                await verify(self._delivery.load(name.topic, name))
