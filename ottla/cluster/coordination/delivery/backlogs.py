"""Tells retention and the size limit which jobs of a topic all its queues have finished."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.coordination.delivery.description import verify
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.config.brokers.share_settings import keeps_unfinished
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset
from ottla.model.queues import QueueIndex

LOAD_TIMEOUT_MS: Final = 1_000
"""How long a producer waits for a new leader to load a queue's state, before it must retry."""


class QueueBacklogs:
    """See :class:`~ottla.cluster.replicas.partitions.size_limits.Backlogs`."""

    def __init__(self, delivery: BrokerDeliveryService) -> None:
        self._delivery = delivery
        self._queues = QueueIndex()

    def finished_before(self, partition: Partition) -> Offset | None:
        name = partition.topic_partition
        group_configs = self._delivery.context.metadata.image.group_configs
        if not keeps_unfinished(group_configs.get(name.topic, {})):
            return Offset(0)
        for group in self.queues_of(name.topic):
            shared = self._delivery.partition(group, name)
            if shared is None or not (shared.state.is_read or shared.state.is_unstarted):
                return None
        return self.first_unfinished(partition)

    async def load(self, partition: Partition) -> None:
        name = partition.topic_partition
        with suppress(TimeoutError, OttlaError):
            async with asyncio.timeout(LOAD_TIMEOUT_MS / 1000):
                for group in self.queues_of(name.topic):
                    await verify(self._delivery.load(group, name))

    def first_unfinished(self, partition: Partition) -> Offset | None:
        """Return the lowest start offset of the partition's queues; ``None`` without any."""
        name, starts = partition.topic_partition, []
        for group in self.queues_of(name.topic):
            if (shared := self._delivery.partition(group, name)) is None:
                starts.append(Offset(0))
            elif group == name.topic or not shared.state.has_no_group:
                starts.append(shared.state.finished_before)
        return min(starts, default=None)

    def queues_of(self, topic: str) -> Sequence[str]:
        """Return the groups whose unfinished jobs the topic keeps."""
        return self._queues.of(topic, self._delivery.context.metadata.image.group_configs)
