"""Clients that repeat one operation, with all its retries, and note how long each takes."""

from collections.abc import Callable
from functools import partial
from itertools import cycle
from typing import Final, NamedTuple

from ottla.client import Keys
from ottla.client.keys.session import KeysSession
from ottla.cluster.api.services import Services
from ottla.cluster.api.share import AcquireLimits, PartitionToAcknowledge, PartitionToShare
from ottla.common.record.builder import BatchBuilder
from ottla.coordinator.requests import CommitOffsets, ConsumerJoin, OffsetToCommit
from ottla.coordinator.share.requests import ShareHeartbeat
from ottla.model.ids import Offset, TopicPartition
from ottla.model.share_delivery import Acknowledgement, AcknowledgeType
from ottla.replication.leader import ACKS_ALL
from simulation.checks.history import History
from simulation.checks.transactions import Transaction
from simulation.machines.network import Network
from simulation.machines.rpc import address_of
from simulation.workloads.clients.admin_client import SimulatedConnections
from simulation.workloads.clients.applications import Coordinator, CoroutineClient
from simulation.workloads.clients.conversation import Ask, Produce
from simulation.workloads.clients.producers_consumers import CALL_TIMEOUT_MS
from simulation.workloads.clients.transactional_producer import TransactionalProducer
from simulation.workloads.workload import Site

PAUSE_MS: Final = (50, 350)
PATIENT_MS: Final = 60_000
VALUE_BYTES: Final = (10, 10, 10, 2_000)
"""Some records are larger than a packet."""


class Operation(NamedTuple):
    """When one began and ended."""

    began_ms: int
    ended_ms: int


class TimedClient(CoroutineClient):
    """Uses each partition of its topic in turn."""

    lost_answers = 0.0
    topic: str

    def __init__(self, site: Site) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self.finished: list[Operation] = []
        self._began_ms: int | None = None

    def operations(self) -> list[Operation]:
        """Return all so far; an unfinished one counts with its age."""
        if self._began_ms is None:
            return self.finished
        return [*self.finished, Operation(self._began_ms, self.world.now_ms)]

    @property
    def call_timeout_ms(self) -> int:
        """The timeout grows with the operation's age: one slow sync may outlast the usual one."""
        age_ms = 0 if self._began_ms is None else self.world.now_ms - self._began_ms
        return max(CALL_TIMEOUT_MS, age_ms)

    async def live(self) -> None:
        for number in cycle(range(len(self._brokers))):
            await self.wait(*PAUSE_MS)
            if self.ending:
                return
            self._began_ms = began_ms = self.world.now_ms
            await self._operate(TopicPartition(self.topic, number))
            self._began_ms = None
            self.finished.append(Operation(began_ms, self.world.now_ms))

    async def _operate(self, partition: TopicPartition) -> None:
        raise NotImplementedError

    async def _ask_leader(self, partition: TopicPartition, request: Callable[[], object]) -> object:
        async def ask() -> object | None:
            leader = self.leader_of(partition)
            answer = None if leader is None else await self.ask(leader, request())
            if not isinstance(answer, int):
                self.ask_metadata()
            return answer

        return await self.insist(ask)

    async def _write(self, partition: TopicPartition) -> None:
        builder, value = BatchBuilder(), bytes(self.world.random.choice(VALUE_BYTES))
        builder.append(key=None, value=value, timestamp_ms=self.clock.wall_ms())
        request = partial(Produce, partition, builder.build(), ACKS_ALL)
        await self._ask_leader(partition, lambda: request(self.call_timeout_ms * 2 // 3))


class TimedWriter(TimedClient):
    """Writes a record."""

    topic = "writes"

    async def _operate(self, partition: TopicPartition) -> None:
        await self._write(partition)


class TimedCommitter(TimedClient):
    """Commits an offset."""

    topic = "commits"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self._coordinator = Coordinator(self, lambda each: each.groups.coordinator_of(self.topic))

    async def _operate(self, partition: TopicPartition) -> None:
        offset = OffsetToCommit(topic_partition=partition, offset=Offset(len(self.finished)))
        request = CommitOffsets(group_id=self.topic, offsets=[offset])

        async def commit(services: Services) -> object:
            (error,) = await services.groups.submit(request)
            return error or True

        await self.insist(partial(self._coordinator.ask, commit))


class TimedWorker(TimedClient):
    """Sends a job, acquires it, and accepts it."""

    topic = "jobs"

    async def live(self) -> None:
        group = self.topic
        coordinator = Coordinator(self, lambda each: each.groups.coordinator_of(group))
        join = ShareHeartbeat(
            group_id=group,
            member_id=self.name,
            member_epoch=ConsumerJoin.JOIN,
            subscribed_topic_names=[self.topic],
        )
        await self.insist(lambda: coordinator.ask(lambda each: each.groups.submit(join)))
        await super().live()

    async def _operate(self, partition: TopicPartition) -> None:
        accepted: object = 0
        while not accepted:
            await self._write(partition)
            accepted = await self._ask_leader(
                partition, partial(Ask, partial(self._work, partition))
            )

    async def _work(self, partition: TopicPartition, services: Services) -> object:
        """On the leader: return how many ranges of jobs were accepted, or an error."""
        # Each attempt has a new session, so the wait must cover the leader's verification of it.
        wait_ms = self.call_timeout_ms // 3
        limits = AcquireLimits(max_wait_ms=wait_ms, max_records=20, max_bytes=20_000)
        session = services.delivery.open_session(self.topic, self.name)
        try:
            session.update([PartitionToShare(partition)], [])
            for result in await session.acquire(limits):
                if result.error is not None or not result.acquired:
                    return result.error or 0
                accepts = [
                    Acknowledgement(each.first_offset, each.end_offset, AcknowledgeType.ACCEPT)
                    for each in result.acquired
                ]
                (answer,) = await session.acknowledge([PartitionToAcknowledge(partition, accepts)])
                return answer.error or len(accepts)
            return 0
        finally:
            session.close()


class TimedTransactions(TimedClient):
    """Commits a transaction of one record."""

    topic = "transactions"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self._producer = TransactionalProducer(
            self, self.topic, History(), second=True, timeout_ms=PATIENT_MS
        )

    async def _operate(self, partition: TopicPartition) -> None:
        await self._producer.write(Transaction({partition: [self._producer.new_value()]}))


class _Keys(Keys):
    def __init__(self, client: TimedClient, network: Network, brokers: list[int]) -> None:
        servers = [str(address_of(each)) for each in brokers]
        super().__init__(client.topic, servers, request_timeout_ms=PATIENT_MS)
        connections = SimulatedConnections(self._settings, network, client)
        self._session = KeysSession(client.topic, self._settings, connections, client.topic)


class TimedKeys(TimedClient):
    """Writes a key and reads it, with the production client."""

    topic = "keys"

    async def live(self) -> None:
        self._keys = _Keys(self, self._network, self._brokers)
        await super().live()

    async def _operate(self, partition: TopicPartition) -> None:
        key = f"key{partition.partition}"
        await self._keys.put(key, b"value")
        await self._keys.get(key)
