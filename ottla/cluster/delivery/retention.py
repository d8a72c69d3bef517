"""Keeps retention from deleting unfinished jobs, for ``share.retention.keep.unfinished``.

Only the leader knows a queue's progress. It lets retention advance to the start offset that the
group's coordinator confirmed last. Followers delete only what their leader has deleted.

Without proof that records are finished, they stay: while the state is not loaded, before the first
member has joined, and after the group was deleted. A confirmed start offset remains valid while the
coordinator is unavailable, so a disk that fills up still loses the finished records.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from ottla.cluster.delivery.partition import SharePartition
from ottla.cluster.delivery.service import BrokerDeliveryService
from ottla.cluster.partitions.partition import Partition
from ottla.config.share_settings import keeps_unfinished
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition

VERIFICATION_TIMEOUT_MS: Final = 1_000
"""The other maintenance of the logs waits this long for a coordinator that does not respond."""


class QueueRetention:
    """See :class:`~ottla.cluster.partitions.maintenance.RetentionGuard`."""

    def __init__(self, delivery: BrokerDeliveryService) -> None:
        self._delivery = delivery

    async def refresh(self) -> None:
        """Verify the loaded state, because a reset makes finished records unfinished again."""
        checks = [shared.state.wait_stored() for _, shared in self._kept() if shared is not None]
        with suppress(TimeoutError):
            async with asyncio.timeout(VERIFICATION_TIMEOUT_MS / 1000):
                for result in await asyncio.gather(*checks, return_exceptions=True):
                    assert result is None or isinstance(result, OttlaError), result

    def first_needed(self) -> dict[TopicPartition, Offset]:
        return {
            hosted.topic_partition: max(
                hosted.start_offset,
                Offset(0) if shared is None else shared.state.finished_before,
            )
            for hosted, shared in self._kept()
        }

    def _kept(self) -> Iterator[tuple[Partition, SharePartition | None]]:
        context = self._delivery.context
        group_configs = context.metadata.image.group_configs
        for topic_partition, hosted in context.partitions.partitions.items():
            if keeps_unfinished(group_configs.get(topic_partition.topic, {})):
                yield hosted, self._delivery.partition(topic_partition.topic, topic_partition)
