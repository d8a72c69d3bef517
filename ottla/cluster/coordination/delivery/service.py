"""The delivery service: sessions, and the state of the groups in the partitions that it leads.

A group's state in a partition is loaded when a session or an operator first needs it, and dropped
when it has been idle for a while. The state of a *queue*, which is a share group that has settings
and the name of a topic, is always loaded, also in other topics that keep its jobs. So a queue that
nobody works on still has metrics, and its dead letters are written after a change of leader.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from ottla.cluster.api.gate import Gate
from ottla.cluster.api.request_errors import check_partitions
from ottla.cluster.api.share import DeliveryDescription, PartitionToShare
from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.cluster.coordination.delivery.description import describe_partitions
from ottla.cluster.coordination.delivery.group import DeliveryGroup
from ottla.cluster.coordination.delivery.partition import SharePartition
from ottla.cluster.coordination.delivery.session import BrokerShareSession
from ottla.cluster.replicas.erasure.progress import key_of
from ottla.common.runtime.scheduler import paced
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.delivery.history import AttemptHistory
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.model.errors import (
    BrokerNotAvailableError,
    InvalidGroupIdError,
    InvalidRequestError,
    OttlaError,
    Result,
    ShareSessionLimitReachedError,
    UnknownTopicIdError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.jobs import MinuteCounts
from ottla.model.limits import GROUP_STRING_BYTES_MAX
from ottla.model.multimap import MultiMap
from ottla.model.queues import held_topics
from ottla.model.shared_map import changed_keys

SHARE_PARTITIONS_MAX: Final = 20_000
"""Pairs of share group and partition whose state one broker keeps; each takes a few kilobytes."""

SWEEP_INTERVAL_MS: Final = 5_000
"""How often idle state is dropped, and the state of queues is loaded."""

IDLE_STATE_MS: Final = 60_000
"""State without sessions is dropped after this time. That of a queue is verified instead, because
its offsets may have been reset.
"""


class BrokerDeliveryService:
    """A broker's service for share groups (:class:`ottla.cluster.api.share.DeliveryService`)."""

    def __init__(self, context: DeliveryContext, gate: Gate) -> None:
        self.context: Final = context
        self._gate = gate
        self._groups: dict[str, DeliveryGroup] = {}
        self._partitions: dict[tuple[str, TopicPartition], SharePartition] = {}
        self._by_topic: MultiMap[str, SharePartition] = MultiMap()
        self._by_group: MultiMap[str, SharePartition] = MultiMap()
        self._image = context.metadata.image
        self._history = AttemptHistory()
        self._session_count = 0
        self._tasks = TaskSupervisor(self._fail)
        self._failure: BaseException | None = None
        self._sweep_now = asyncio.Event()
        context.metadata.subscribe(self._metadata_changed)

    @property
    def session_count(self) -> int:
        """The open sessions of both protocols."""
        return self._session_count

    def partitions(self) -> list[SharePartition]:
        """Return the state that is loaded."""
        return list(self._partitions.values())

    async def count_unloaded(self) -> int:
        """Return how many partitions of queues are led here without their state being loaded."""
        return sum([each not in self._partitions async for each in paced(self._queue_partitions())])

    def partition(self, group_id: str, topic_partition: TopicPartition) -> SharePartition | None:
        """Return the state of a group in a partition that this broker leads, if it is loaded."""
        partition = self._partitions.get((group_id, topic_partition))
        return partition if partition is not None and partition.check_leadership() else None

    def open_session(
        self, group_id: str, member_id: str, *, defaults: Mapping[str, str] | None = None
    ) -> BrokerShareSession:
        self.check_group(group_id)
        if not 0 < len(member_id.encode(errors="replace")) <= GROUP_STRING_BYTES_MAX:
            raise InvalidRequestError(
                f"the member id has {len(member_id)} characters; use the id from the heartbeats"
            )
        sessions_max = self.context.settings.sessions_max
        if self._session_count >= sessions_max:
            raise ShareSessionLimitReachedError(
                f"the broker has reached its limit of {sessions_max} share sessions; retry, or "
                "raise group.share.max.share.sessions"
            )
        group = self._group(group_id)
        if defaults and defaults != group.defaults:
            group.defaults = defaults
            group.refresh_settings()
            for partition in self.partitions():
                if partition.group is group:
                    partition.metadata_changed()
        group.session_count += 1
        self._session_count += 1
        session = BrokerShareSession(
            group, self._gate, load=partial(self._load, group), closed=partial(self._closed, group)
        )
        session.name = member_id
        return session

    def _closed(self, group: DeliveryGroup) -> None:
        group.session_count -= 1
        self._session_count -= 1
        self._forget_if_unused(group)

    async def describe(
        self, group_id: str, partitions: Sequence[TopicPartition]
    ) -> list[Result[DeliveryDescription]]:
        self.check_group(group_id)
        check_partitions(partitions)
        group = self._group(group_id)
        loaded: list[Result[SharePartition]] = []
        for topic_partition in partitions:
            try:
                loaded.append(self._load(group, PartitionToShare(topic_partition)))
            except OttlaError as error:
                loaded.append(error)
        self._forget_if_unused(group)
        return await describe_partitions(loaded, self.context)

    def load(self, group_id: str, topic_partition: TopicPartition) -> SharePartition:
        """Return a group's state in a partition that this broker leads; it may be unread."""
        self.check_group(group_id)
        group = self._group(group_id)
        try:
            return self._load(group, PartitionToShare(topic_partition))
        finally:
            self._forget_if_unused(group)

    def history(self, group_id: str, topic: str) -> list[MinuteCounts]:
        """Return the attempts of a group in a topic that ended on this broker."""
        self.check_group(group_id)
        if (found := self.context.metadata.image.topics.get(topic)) is None:
            return []
        for number in range(len(found.partitions)):
            if partition := self._partitions.get((group_id, TopicPartition(topic, number))):
                self._count_attempts(partition)
        return self._history.of((group_id, found.topic_id), wall_ms=self.context.clock.wall_ms())

    async def holdings(self, erasures: Sequence[Erasure]) -> list[Holding]:
        """Return the partitions whose errors of jobs have yet to be checked against an erasure."""
        index, ids = self.context.metadata.erasures, {each.erasure_id for each in erasures}
        return [
            Holding(
                erasure_id=reach.erasure.erasure_id,
                place=HolderKind.REPLICA,
                topic=each.topic_partition.topic,
                partition=each.topic_partition.partition,
                reason=each.errors.failure or "the errors of its jobs are being checked",
            )
            async for each in paced(self.partitions())
            if each.state.machine is not None
            for reach in index.of(key_of(each.hosted), first=each.errors.erasures_applied)
            if reach.erasure.erasure_id in ids
        ]

    def _count_attempts(self, partition: SharePartition) -> None:
        if (machine := partition.state.machine) is not None:
            key = partition.group.group_id, partition.hosted.topic_id
            self._history.add(key, *machine.take_attempts(), wall_ms=self.context.clock.wall_ms())

    def check_group(self, group_id: str) -> None:
        if not 0 < len(group_id.encode(errors="replace")) <= GROUP_STRING_BYTES_MAX:
            raise InvalidGroupIdError(
                f"the group id has {len(group_id)} characters; use 1 to {GROUP_STRING_BYTES_MAX} "
                "bytes"
            )

    # --- Loading and dropping ---

    def _group(self, group_id: str) -> DeliveryGroup:
        group = self._groups.get(group_id)
        if group is None:
            group = self._groups[group_id] = DeliveryGroup(group_id, self.context, self._tasks)
        return group

    def _forget_if_unused(self, group: DeliveryGroup) -> None:
        if group.is_unused:
            self._groups.pop(group.group_id, None)

    def _load(self, group: DeliveryGroup, requested: PartitionToShare) -> SharePartition:
        topic_partition = requested.topic_partition
        partition = self._partitions.get((group.group_id, topic_partition))
        if partition is not None and not partition.check_leadership():
            partition = None
        hosted = self.context.partitions.led(topic_partition)
        if requested.topic_id is not None and requested.topic_id != hosted.topic_id:
            raise UnknownTopicIdError(
                f"no topic has the id {requested.topic_id}; refresh the metadata"
            )
        if partition is None:
            if len(self._partitions) >= SHARE_PARTITIONS_MAX:
                raise ShareSessionLimitReachedError(
                    f"the broker delivers {SHARE_PARTITIONS_MAX} partitions to share groups, which "
                    "is its limit; stop unused groups, or add brokers"
                )
            partition = SharePartition(group, hosted, self._ended)
            self._partitions[group.group_id, topic_partition] = partition
            self._by_topic.add(topic_partition.topic, partition)
            self._by_group.add(group.group_id, partition)
            group.partition_count += 1
        return partition

    def _ended(self, partition: SharePartition) -> None:
        del self._partitions[partition.group.group_id, partition.topic_partition]
        self._by_topic.discard(partition.topic_partition.topic, partition)
        self._by_group.discard(partition.group.group_id, partition)
        partition.group.partition_count -= 1
        self._count_attempts(partition)

    def _metadata_changed(self, image: ClusterImage) -> None:
        before, self._image = self._image, image
        for retry in self.context.dead_letter_retries:
            retry.set()
        if (
            before.brokers is not image.brokers
            or before.broker_configs is not image.broker_configs
            or len(before.erasures) != len(image.erasures)
        ):
            self._refresh_all()
            return
        group_ids = changed_keys(before.group_configs, image.group_configs)
        for group_id in group_ids:
            if group_id in self._groups:
                self._groups[group_id].refresh_settings()
        topics = changed_keys(before.topics, image.topics)
        for partition in (*self._by_group.of(group_ids), *self._by_topic.of(topics)):
            partition.metadata_changed()

    def _refresh_all(self) -> None:
        for group in self._groups.values():
            group.refresh_settings()
        for partition in self.partitions():
            partition.metadata_changed()

    async def run(self) -> None:
        """Load and drop state until cancelled; raises if a background task has failed."""
        try:
            while self._failure is None:
                if not self._gate.is_closing:
                    self.sweep()
                await wait_for_event(self._sweep_now, SWEEP_INTERVAL_MS)
            raise self._failure
        finally:
            for partition in self.partitions():
                partition.end(BrokerNotAvailableError("the broker is stopping; retry on another"))
            self._tasks.cancel_all()

    def _fail(self, _task: str, error: BaseException) -> None:
        self._failure = error
        self._sweep_now.set()

    def sweep(self) -> None:
        """Drop idle state, and load or verify that of queues."""
        now_ms = self.context.clock.now_ms()
        # Peers confirm a broker's settings without a change of the metadata.
        if any(group.refresh_settings() for group in self._groups.values()):
            self._refresh_all()
        queues = dict.fromkeys(self._queue_partitions())
        self._share_memory()
        for partition in self.partitions():
            partition.changed()
            machine = partition.state.machine
            self._count_attempts(partition)
            if (
                partition.members
                or now_ms - partition.used_at_ms < IDLE_STATE_MS
                or not partition.state.is_settled
            ):
                continue
            partition.drop_windows()
            is_queue = (partition.group.group_id, partition.topic_partition) in queues
            if is_queue or (machine is not None and machine.archiving_records):
                partition.used_at_ms = now_ms
                partition.state.request(lambda _error: None)  # A caller forces the call.
            else:
                partition.end(BrokerNotAvailableError("the idle state was dropped; retry"))
        for group_id, topic_partition in queues:
            group = self._group(group_id)
            if (group_id, topic_partition) not in self._partitions:
                with suppress(OttlaError):  # Too many are loaded.
                    self._load(group, PartitionToShare(topic_partition)).state.request()
        for group in list(self._groups.values()):
            self._forget_if_unused(group)

    def _share_memory(self) -> None:
        """Keep unfinished records within their budget.

        Retries first do without their tracebacks. Then each partition gets an equal share.
        """
        machines = [each.state.machine for each in self.partitions() if each.state.machine]
        sizes = [size for each in machines if (size := each.memory_bytes)]
        bytes_max = self.context.unfinished_bytes_max
        share_bytes = max(1, bytes_max // len(sizes)) if sum(sizes) > bytes_max else None
        keeps_tracebacks = sum(sizes) + sum(each.cause_bytes for each in machines) <= bytes_max
        for machine in machines:
            machine.bytes_max, machine.keeps_tracebacks = share_bytes, keeps_tracebacks

    def _queue_partitions(self) -> Iterator[tuple[str, TopicPartition]]:
        """Yield the partitions of queues that this broker leads."""
        image, hosted = self.context.metadata.image, self.context.partitions.partitions
        for group_id, configs in image.group_configs.items():
            if not any(key.startswith(("share.", "errors.")) for key in configs):
                continue
            for name in filter(
                image.topics.__contains__, sorted({group_id, *held_topics(group_id, configs)})
            ):
                for number in range(len(image.topics[name].partitions)):
                    partition = hosted.get(TopicPartition(name, number))
                    if partition is not None and partition.is_leader:
                        yield group_id, partition.topic_partition
