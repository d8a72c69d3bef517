"""The coordinator shards that this broker currently leads.

The cluster image says which partitions of the coordinator's topic this broker leads, and in which
epoch; by the time it is published, the partitions have their roles. Each has a
:class:`~ottla.cluster.coordination.coordinator.shard.HostedShard` for as long as this broker leads
it. A new epoch gets a new shard, because the state from the previous one may be stale.

A *list* of groups or transactions is made of one part per broker. It has a gap if a shard has no
leader, or moves between two of the requests. So each part names its shards, for the client to check
(:mod:`ottla.client.admin.lists`). Kafka's protocol has no field for that. There, a broker first
catches up with the metadata, and fails the request if it knows of a gap.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.lists import Listed
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.transactions import TransactionMarker
from ottla.cluster.coordination.coordinator.group_partitions import group_partition
from ottla.cluster.coordination.coordinator.group_shard import HostedGroups
from ottla.cluster.coordination.coordinator.log import GroupLog, GroupLogContext
from ottla.cluster.coordination.coordinator.machine import GroupMachine
from ottla.cluster.coordination.coordinator.shard import HostedShard, ShardContext
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    CoordinatorNotAvailableError,
    NotCoordinatorError,
    OttlaError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.topic_names import CONSUMER_OFFSETS

CLOCK_CHECK_MS: Final = 1_000
"""Shards follow a jump of the wall clock within this time."""

HAND_OVER_MS: Final = 250
"""A client's requests for one list arrive within this time. So it may have asked the new leader of
a shard too early, if the old one gave it up less than this ago."""


class CoordinatorShards[Shard: HostedShard[Any]]:
    """Begins and ends shards as the cluster changes. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        metadata: MetadataCache,
        partitions: ReplicaManager,
        topic: str,
        new_shard: Callable[[Partition], Shard],
        catch_up: Callable[[], Awaitable[object]],
    ) -> None:
        """Follow ``metadata`` from now on; shards live while :meth:`run` does.

        There is one for each partition of ``topic`` that this broker leads. ``catch_up`` waits,
        within a bound, until ``metadata`` is current.
        """
        self._catch_up = catch_up
        self._hand_over: Deadline | None = None
        self._broker_id = broker_id
        self._metadata = metadata
        self._partitions = partitions
        self._topic = topic
        self._new_shard = new_shard
        self._shards: dict[int, Shard] = {}
        self._lives: dict[Shard, asyncio.Task[None]] = {}
        self._is_running = False
        self._is_closed = False
        self._seen: ClusterImage | None = None
        """The image whose topics and settings of groups every shard has received."""
        self._changed = asyncio.Event()
        metadata.subscribe(self._image_published)

    @property
    def shards(self) -> Mapping[int, Shard]:
        """By partition number; not to be changed."""
        return self._shards

    def leads(self, number: int) -> bool:
        """Whether the shard of a partition is ours."""
        return number in self._shards

    def find(self, number: int) -> Shard:
        """Return the shard of a partition; :exc:`NotCoordinatorError` if it is not ours."""
        shard = self._shards.get(number)
        if shard is None:
            raise NotCoordinatorError(
                f"broker {self._broker_id} does not lead partition {number} of {self._topic}; "
                "find the coordinator again"
            )
        return shard

    # --- Lists ---

    async def listed[T](
        self, entries_of: Callable[[Shard], Iterable[T]], *, reports_gaps: bool
    ) -> Listed[T]:
        """Return this broker's part of a list; raises what ``entries_of`` does."""
        if reports_gaps:
            await self._catch_up()
        for shard in list(self._shards.values()):
            await shard.wait_ready()
        topic = self._metadata.image.topics.get(self._topic)
        leaders = [] if topic is None else [each.leader for each in topic.partitions]
        if reports_gaps:
            self._check_no_gap(leaders)
        entries = [entry for shard in self._shards.values() for entry in entries_of(shard)]
        return Listed(entries, shards=sorted(self._shards), shard_count=len(leaders))

    def _check_no_gap(self, leaders: list[BrokerId]) -> None:
        # Clients drop the entries of a broker that fails, so only one reports a missing leader.
        serving = (key for key, each in self._metadata.image.brokers.items() if not each.fenced)
        is_first = self._broker_id == min(serving, default=self._broker_id)
        for number, leader in enumerate(leaders):
            is_mine = leader == self._broker_id or (leader == NO_BROKER and is_first)
            if is_mine and number not in self._shards:
                raise CoordinatorNotAvailableError(
                    f"partition {number} of {self._topic} has no coordinator; retry"
                )
        if self._hand_over is not None and self._hand_over.left_ms:
            raise CoordinatorLoadInProgressError(
                f"a partition of {self._topic} has just moved to another broker; retry"
            )

    # --- Start and end ---

    async def run(self) -> None:
        """Let shards live until cancelled; they end with it."""
        self._is_running = True
        try:
            async with asyncio.TaskGroup() as runs:
                self._follow(self._metadata.image)
                while True:
                    for shard in self._shards.values():
                        if shard not in self._lives:
                            name = f"shard of {shard.log.topic_partition}"
                            self._lives[shard] = runs.create_task(shard.run(), name=name)
                    self._changed.clear()
                    while not await wait_for_event(self._changed, CLOCK_CHECK_MS):
                        for shard in self._shards.values():
                            shard.follow_clock()
        finally:
            self._is_running = False
            self.close()

    def close(self) -> None:
        """Coordinate nothing any more; waiting requests fail with ``NOT_COORDINATOR``."""
        self._is_closed = True
        for number in list(self._shards):
            self._end(number, self._stopping())

    def _stopping(self) -> OttlaError:
        return NotCoordinatorError(
            f"broker {self._broker_id} is stopping; find the coordinator again"
        )

    def _end(self, number: int, error: OttlaError) -> None:
        shard = self._shards.pop(number)
        shard.end(error)
        run = self._lives.pop(shard, None)
        if run is not None:
            run.cancel()

    # --- Following the metadata ---

    def _image_published(self, image: ClusterImage) -> None:
        if self._is_running and (self._has_changed(image) or not self._all_begun(image)):
            self._follow(image)

    def _has_changed(self, image: ClusterImage) -> bool:
        seen = self._seen
        return (
            seen is None
            or image.topics is not seen.topics
            or image.group_configs is not seen.group_configs
            or image.brokers is not seen.brokers
            or image.metadata_level != seen.metadata_level
            or len(image.erasures) != len(seen.erasures)
        )

    def _all_begun(self, image: ClusterImage) -> bool:
        return self._wanted(image).keys() == self._shards.keys()

    def _follow(self, image: ClusterImage) -> None:
        wanted = self._wanted(image)
        for number, shard in list(self._shards.items()):
            if number not in wanted or not shard.log.is_ours:
                self._end(number, self._leads_no_more(number))
            if number not in wanted:
                self._hand_over = Deadline(HAND_OVER_MS)
        if self._has_changed(image):
            self._seen = image
            for shard in self._shards.values():
                shard.image_changed(image)
        for number, partition in wanted.items():
            if number not in self._shards:
                self._shards[number] = self._new_shard(partition)
                self._changed.set()

    def _wanted(self, image: ClusterImage) -> dict[int, Partition]:
        """Return the partitions that this broker leads."""
        topic = image.topics.get(self._topic)
        if topic is None or self._is_closed:
            return {}
        wanted: dict[int, Partition] = {}
        for number, part in enumerate(topic.partitions):
            if part.leader == self._broker_id:
                hosted = self._partitions.partitions.get(TopicPartition(self._topic, number))
                if hosted is not None and hosted.is_leader:
                    wanted[number] = hosted
        return wanted

    def _leads_no_more(self, number: int) -> OttlaError:
        return NotCoordinatorError(
            f"broker {self._broker_id} no longer leads partition {number} of {self._topic}, or "
            "leads it in another epoch; find the coordinator again"
        )


class GroupShards(CoordinatorShards[HostedGroups]):
    """Those of ``__consumer_offsets``."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        metadata: MetadataCache,
        partitions: ReplicaManager,
        log_context: GroupLogContext,
        shard_context: ShardContext[GroupMachine],
        catch_up: Callable[[], Awaitable[object]],
    ) -> None:
        """Follow ``metadata`` from now on; shards live while :meth:`run` does."""
        super().__init__(
            broker_id=broker_id,
            metadata=metadata,
            partitions=partitions,
            topic=CONSUMER_OFFSETS,
            catch_up=catch_up,
            new_shard=lambda partition: HostedGroups(
                GroupLog(partition, log_context), shard_context
            ),
        )

    def of_group(self, group_id: str) -> HostedGroups:
        """Return the shard of a group; :exc:`NotCoordinatorError` if it is not ours."""
        partition = group_partition(group_id, self._metadata.image)
        if partition is None:
            raise NotCoordinatorError(
                f"the topic {CONSUMER_OFFSETS} does not exist yet; find the coordinator first, "
                "which creates it"
            )
        return self.find(partition.partition)

    def end_transaction(self, partition: int, marker: TransactionMarker) -> None:
        """See ``GroupTransactions`` in ``transactions/transaction_markers.py``."""
        self.find(partition).end_transaction(marker)
