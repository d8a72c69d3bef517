"""Keeps retention and compaction from deleting the unfinished jobs of any queue.

Only the leader knows a queue's progress. It lets retention advance to the start offset that the
group's coordinator confirmed last. Followers delete only what their leader has deleted.

Without proof that records are finished, they stay: while the state is not loaded, before the first
member has joined, and after the group was deleted. Only a group that reads the topic of another
name releases it by its deletion. A confirmed start offset remains valid while the coordinator is
unavailable, so a disk that fills up still loses the finished records.

Where space is short, finished jobs go before their time, unless something else asks for them: a
limit of the topic's own, a brokers' default beyond the usual week, or another group that has not
read them. That is only for a queue that started at the first record, and so has run them all.
"""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.coordination.coordinator.unread import AskCoordinator, unread_in_cluster
from ottla.cluster.coordination.delivery.backlogs import QueueBacklogs
from ottla.cluster.coordination.delivery.partition import SharePartition
from ottla.cluster.coordination.delivery.service import BrokerDeliveryService
from ottla.cluster.coordination.delivery.tombstones import UnreadTombstones
from ottla.cluster.replicas.partitions.compaction_holds import Hold, Hosted
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.config.brokers.share_settings import keeps_unfinished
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
        self._tombstones = UnreadTombstones(ask)
        self._backlogs = QueueBacklogs(delivery)
        self.hold_compaction()

    async def refresh(self) -> None:
        """Verify the loaded state, because a reset makes finished records unfinished again."""
        checks = [shared.state.wait_stored() for _, shared in self._kept() if shared is not None]
        with suppress(TimeoutError):
            async with asyncio.timeout(VERIFICATION_TIMEOUT_MS / 1000):
                for result in await asyncio.gather(*checks, return_exceptions=True):
                    assert result is None or isinstance(result, OttlaError), result

    def first_needed(self) -> dict[TopicPartition, Offset]:
        return {
            name: max(hosted.start_offset, unfinished)
            for name, hosted in self._delivery.context.partitions.partitions.items()
            if (unfinished := self._backlogs.first_unfinished(hosted)) is not None
        }

    async def find_unread_tombstones(self) -> None:
        context = self._delivery.context
        await self._tombstones.refresh(
            context.partitions.partitions.values(),
            context.metadata.image,
            now_ms=context.clock.now_ms(),
            expiry_ms=context.clock.expiry_ms(),
        )

    def hold_compaction(self) -> None:
        context = self._delivery.context
        holds: dict[Hosted, Hold] = {}
        for name, hosted in context.partitions.partitions.items():
            if hosted.settings.is_compacted:
                needed_from = self._tombstones.needed_from(hosted, context.metadata.image)
                if (unfinished := self._backlogs.first_unfinished(hosted)) is not None:
                    needed_from = min(needed_from, unfinished)
                is_queue = bool(self._backlogs.queues_of(name.topic))
                holds[hosted] = Hold(Offset(needed_from), is_queue)
        context.partitions.compaction_holds.known = holds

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
        for name, hosted in self._delivery.context.partitions.partitions.items():
            for group in self._backlogs.queues_of(name.topic):
                yield hosted, self._delivery.partition(group, name)
