"""A broker that coordinates transactions, on a simulated disk, and leaders that take markers."""

import asyncio
import weakref
from collections.abc import Sequence

from ottla.cluster.api.transactions import Outcome, TransactionMarker
from ottla.cluster.coordination.coordinator.coordinator_topic import (
    CoordinatorTopic,
    CoordinatorTopicConfig,
)
from ottla.cluster.coordination.coordinator.log import GroupLog, GroupLogContext
from ottla.cluster.coordination.coordinator.pending import WaitingRequests
from ottla.cluster.coordination.coordinator.shard import ShardContext
from ottla.cluster.coordination.coordinator.shards import CoordinatorShards
from ottla.cluster.coordination.transactions.markers import MarkerWriter
from ottla.cluster.coordination.transactions.service import BrokerTransactionsService
from ottla.cluster.coordination.transactions.shard import HostedTransactions
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.services.producer_ids import BrokerProducerIdsService
from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.errors import BrokerNotAvailableError, OttlaError
from ottla.model.ids import BrokerEpoch, BrokerId, TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.model.transactions import TransactionState
from tests.broker.kafka.data.server import Controller
from tests.cluster.coordination.coordinator.group_world import LeaseOfTest, TopicsOfWorld
from tests.cluster.world import World, until


class LeaderOfTest:
    """Takes markers, unless a test lets it refuse or hold them."""

    def __init__(self) -> None:
        self.calls: list[list[TransactionMarker]] = []
        self.is_there = True
        self.refuses: dict[TopicPartition, OttlaError] = {}
        self.lets_go = asyncio.Event()
        self.lets_go.set()

    async def write_markers(self, markers: Sequence[TransactionMarker]) -> list[list[Outcome]]:
        self.calls.append(list(markers))
        await self.lets_go.wait()
        if not self.is_there:
            raise BrokerNotAvailableError("it is away")
        return [[self.refuses.get(one) for one in marker.partitions] for marker in markers]

    @property
    def markers(self) -> list[TransactionMarker]:
        return [marker for call in self.calls for marker in call]


class TransactionWorld(World):
    """One broker that leads both partitions of ``__transaction_state``."""

    def __init__(self, *, commit_wait_ms: int = 0) -> None:
        super().__init__()
        self.leaders: dict[BrokerId, LeaderOfTest] = {}
        self.lease = LeaseOfTest()
        self.waiting = WaitingRequests()
        self.machines: list[weakref.ref[TransactionShard]] = []
        context = ShardContext(
            new_machine=self._new_machine,
            waiting=self.waiting,
            clock=self.clock,
            image=lambda: self.metadata.image,
            lease=self.lease,
            may_read=asyncio.Semaphore(2),
            may_shorten=asyncio.Semaphore(1),
            commit_timeout_ms=5_000,
            coordinated="transactional id",
        )
        log_context = GroupLogContext(
            commits=self.waiters.commits,
            readers=self.readers,
            clock=self.clock,
            remove_later=self.maintenance.remove_later,
        )
        self.writer = writer = MarkerWriter(self.metadata, markers_at=self.leader, clock=self.clock)

        def new_shard(partition: Partition) -> HostedTransactions:
            return HostedTransactions(GroupLog(partition, log_context), context, writer)

        self.shards = CoordinatorShards(
            broker_id=self.broker_id,
            metadata=self.metadata,
            partitions=self.replicas,
            topic=TRANSACTION_STATE,
            new_shard=new_shard,
            catch_up=lambda: asyncio.sleep(0),
        )
        topics = TopicsOfWorld(self)

        def topic(name: str) -> CoordinatorTopic:
            config = CoordinatorTopicConfig(
                name=name, partitions=1, replication_factor=1, segment_bytes=1 << 20
            )
            return CoordinatorTopic(topics, self.metadata, config)

        self.transactions = BrokerTransactionsService(
            self.shards,
            self.metadata,
            topic=topic(TRANSACTION_STATE),
            offsets_topic=topic(CONSUMER_OFFSETS),
            producer_ids=BrokerProducerIdsService(
                Controller(), broker_id=self.broker_id, broker_epoch=lambda: BrokerEpoch(1)
            ),
            lease=self.lease,
            clock=self.clock,
            commit_wait_ms=commit_wait_ms,
        )
        self._running: asyncio.Task[None] | None = None

    def _new_machine(self) -> TransactionShard:
        machine = TransactionShard(TransactionSettings())
        self.machines.append(weakref.ref(machine))
        return machine

    def leader(self, broker_id: BrokerId) -> LeaderOfTest:
        return self.leaders.setdefault(broker_id, LeaderOfTest())

    async def start(self) -> None:
        await super().start()
        await self.create_topic("web", partitions=2)
        self._running = asyncio.create_task(self.shards.run())
        await self.transactions.coordinator_of("payments")
        await self.led()

    async def stop(self) -> None:
        running = self._running
        assert running is not None
        running.cancel()
        await asyncio.wait([running])
        await super().stop()
        if not running.cancelled():
            running.result()

    def states(self) -> list[TransactionState]:
        """Return those of all ids; none while the log is being read."""
        shard = self.shards.shards.get(0)
        if shard is None or not shard.is_ready:
            return []
        all_ids = shard.transactions(states=(), producer_ids=(), older_than_ms=None)
        return [metadata.state for _, metadata in all_ids]

    async def led(self) -> None:
        """Wait until the log of the coordinator has been read."""
        shards = self.shards.shards
        await until(lambda: 0 in shards and shards[0].is_ready)
