"""Keeps retention from deleting unfinished jobs, for ``share.retention.keep.unfinished``.

Only the leader knows a queue's progress. It lets retention advance to the start offset that the
group's coordinator confirmed last. Followers delete only what their leader has deleted.

Without proof that records are finished, they stay: while the state is not loaded, before the first
member has joined, and after the group was deleted. A confirmed start offset remains valid while the
coordinator is unavailable, so a disk that fills up still loses the finished records.

Where space is short, finished jobs go before their time, unless something else asks for them: a
limit of the topic's own, a brokers' default beyond the usual week, or another group that has not
read them. That is only for a queue that started at the first record, and so has run them all.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.coordination.coordinator.unread import AskCoordinator, unread_in_cluster
from ottla.cluster.coordination.delivery.partition import SharePartition
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.config.share_settings import keeps_unfinished
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.queues import COPY_RECORD
from ottla.storage.log_config import LogConfig

VERIFICATION_TIMEOUT_MS: Final = 1_000
"""The other maintenance of the logs waits this long for a coordinator that does not respond."""

_OWN_LIMITS: Final = frozenset({"retention.ms", "retention.bytes"})
_DEFAULT_RETENTION_MS: Final = LogConfig().retention_ms


class QueueRetention:
    """See :class:`~ottla.cluster.replicas.partitions.maintenance.RetentionGuard`."""

    def __init__(self, delivery: BrokerDeliveryService, ask: AskCoordinator) -> None:
        self._delivery = delivery
        self._ask = ask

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

    async def unneeded_before(self, short: Sequence[Partition]) -> dict[TopicPartition, int]:
        queues = [hosted for hosted in short if self._finished_before(hosted) > hosted.start_offset]
        if not queues:
            return {}
        topics = sorted({hosted.topic_partition.topic for hosted in queues})
        unread = await unread_in_cluster(topics, self._delivery.context.metadata.image, self._ask)
        if unread is None:
            return {}
        finished = {hosted.topic_partition: self._finished_before(hosted) for hosted in queues}
        return {name: min(offset, unread.get(name, offset)) for name, offset in finished.items()}

    def _finished_before(self, hosted: Partition) -> int:
        """Return the end of the finished jobs, or 0 if the settings keep them."""
        name, image = hosted.topic_partition, self._delivery.context.metadata.image
        group, topic = image.group_configs.get(name.topic, {}), image.topics.get(name.topic)
        shared, config = self._delivery.partition(name.topic, name), hosted.log.config
        is_queue = (
            keeps_unfinished(group)
            and COPY_RECORD in group
            and group.get("share.auto.offset.reset") == "earliest"
        )
        if shared is None or topic is None or not is_queue:
            return 0
        is_kept = (
            not _OWN_LIMITS.isdisjoint(topic.configs)
            or not 0 <= config.retention_ms <= _DEFAULT_RETENTION_MS
            or config.compaction is not None
            or hosted.settings.has_key_index
            or hosted.archive_limit is not None
        )
        return 0 if is_kept else shared.state.finished_before

    def _kept(self) -> Iterator[tuple[Partition, SharePartition | None]]:
        context = self._delivery.context
        group_configs = context.metadata.image.group_configs
        for topic_partition, hosted in context.partitions.partitions.items():
            if keeps_unfinished(group_configs.get(topic_partition.topic, {})):
                yield hosted, self._delivery.partition(topic_partition.topic, topic_partition)
