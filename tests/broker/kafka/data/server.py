"""The data APIs in front of one broker's partitions on a simulated disk, asked without a socket.

What tests ask by methods goes through the codec of its version, there and back.
"""

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any
from uuid import UUID

from ottla.broker.kafka.data.current_leaders import CurrentLeaders
from ottla.broker.kafka.data.delete_records import DeleteRecordsHandler
from ottla.broker.kafka.data.describe_producers import DescribeProducersHandler
from ottla.broker.kafka.data.fetch import FetchHandler
from ottla.broker.kafka.data.fetch_sessions import FetchSessions
from ottla.broker.kafka.data.init_producer_id import InitProducerIdHandler
from ottla.broker.kafka.data.list_offsets import ListOffsetsHandler
from ottla.broker.kafka.data.offset_for_leader_epoch import OffsetForLeaderEpochHandler
from ottla.broker.kafka.data.produce import ProduceHandler
from ottla.broker.kafka.handling import Begun, Connection, RequestContext, Throttled
from ottla.cluster.serving.services.client_rates import QuotaWindows
from ottla.cluster.serving.services.producer_ids import BrokerProducerIdsService
from ottla.cluster.serving.services.quotas import BrokerQuotasService
from ottla.common.config.addresses import Address
from ottla.common.wire.codec import read_message, read_request, write_message
from ottla.common.wire.frames import EncodedResponse
from ottla.common.wire.messages.fetch import (
    FetchPartition,
    FetchRequest,
    FetchResponse,
    FetchTopic,
    ForgottenTopic,
    PartitionData,
)
from ottla.common.wire.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsTopic,
)
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    PartitionProduceResponse,
    ProduceRequest,
    ProduceResponse,
    TopicProduceData,
)
from ottla.common.wire.schema import Message
from ottla.controller.requests import AllocateProducerIds, ProducerIdBlock
from ottla.model.errors import NotControllerError
from ottla.model.ids import BrokerEpoch, BrokerId, ProducerId
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.replacing import replace
from tests.broker.kafka.transactions.scripted import ScriptedTransactions
from tests.cluster.replicas.replication.following import Leading
from tests.cluster.world import ME, OTHER, ManualClock, World, broker
from tests.support.batches import batch

PRODUCE_NEWEST, FETCH_NEWEST, LIST_OFFSETS_NEWEST = 13, 18, 11
FETCH_BYTES_MAX = 55 << 20


class Controller:
    """Gives out blocks of ten producer ids."""

    def __init__(self) -> None:
        self.next = 1_000
        self.is_there = True

    async def submit(self, request: AllocateProducerIds, *, timeout_ms: int) -> ProducerIdBlock:
        del request, timeout_ms
        if not self.is_there:
            raise NotControllerError("there is no controller at the moment")
        self.next += 10
        return ProducerIdBlock(first=ProducerId(self.next - 10), count=10)


def connection(number: int = 1, principal: str = "User:ANONYMOUS") -> Connection:
    return Connection(
        listener="PLAINTEXT",
        client=Address("127.0.0.1", 50_000),
        local=Address("127.0.0.1", 9092),
        principal=principal,
        number=number,
    )


def context(api_version: int, *, principal: str = "User:ANONYMOUS") -> RequestContext:
    return RequestContext(
        api_version=api_version, client_id="test", connection=connection(principal=principal)
    )


def address_of(broker: BrokerImage, connection: Connection) -> Address | None:
    """Every broker but 3 has a listener that the client can reach."""
    del connection
    return None if broker.broker_id == 3 else Address(broker.host, 9092 + broker.broker_id)


class DataServer:
    """Handlers in front of a world; the topic ``web`` has two partitions."""

    def __init__(self, world: World, **session_limits: int) -> None:
        self.world = world
        self.sessions = FetchSessions(new_id=self._new_id, **session_limits)
        self.session_ids = self.connections = 100
        leaders = CurrentLeaders(world.metadata, address_of)
        self.quotas = BrokerQuotasService(
            world.metadata, windows=QuotaWindows(samples=2, size_ms=1_000), clock=world.clock
        )
        self.brokers = Brokers()
        self.produce_handler = producing(
            world.produce,
            world.metadata,
            leaders,
            self.quotas,
            brokers=self.brokers,
            clock=world.clock,
        )
        self.fetch_handler = FetchHandler(
            world.fetch,
            world.metadata,
            leaders,
            self.quotas,
            sessions=self.sessions,
            response_bytes_max=FETCH_BYTES_MAX,
            clock=world.clock,
        )
        self.list_offsets_handler = ListOffsetsHandler(world.offsets)
        self.offset_for_leader_epoch = OffsetForLeaderEpochHandler(world.offsets)
        self.delete_records = DeleteRecordsHandler(world.offsets)
        self.describe_producers = DescribeProducersHandler(world.produce)
        self.controller = Controller()
        self.transactions = ScriptedTransactions()
        self.init_producer_id = InitProducerIdHandler(
            BrokerProducerIdsService(
                self.controller, broker_id=ME, broker_epoch=lambda: BrokerEpoch(1)
            ),
            self.transactions,
        )

    def _new_id(self) -> int:
        self.session_ids += 1
        return self.session_ids

    def topic_id(self, name: str) -> UUID:
        topic = self.world.image.topics.get(name)
        return UUID(int=0xDEAD) if topic is None else topic.topic_id

    # --- Produce ---

    def begin(
        self,
        *entries: tuple[str, int, Any],
        version: int = PRODUCE_NEWEST,
        acks: int = -1,
        timeout_ms: int = 30_000,
        transactional_id: str | None = None,
        on: RequestContext | None = None,
    ) -> Awaitable[Any]:
        """Have a request handled; what is returned gives the response."""
        request = ProduceRequest(
            transactional_id=transactional_id,
            acks=acks,
            timeout_ms=timeout_ms,
            topic_data=[
                TopicProduceData(
                    topic_id=self.topic_id(name),
                    name=name if version < 13 else "",
                    partition_data=[PartitionProduceData(index=index, records=records)],
                )
                for name, index, records in entries
            ],
        )
        handled = self.produce_handler(on or context(version), request)
        answer = handled.response() if isinstance(handled, Begun) else handled
        return answered(answer, version)

    async def produced(
        self,
        records: Any = None,
        *,
        name: str = "web",
        index: int = 0,
        **how: Any,
    ) -> PartitionProduceResponse:
        """Produce one entry; a batch of one record if nothing else is given."""
        entry = name, index, batch() if records is None else records
        response = await self.begin(entry, **how)
        assert isinstance(response, ProduceResponse), response
        return response.responses[0].partition_responses[0]

    # --- Fetch ---

    async def fetch(
        self,
        *partitions: tuple[str, FetchPartition],
        version: int = FETCH_NEWEST,
        forgotten: Sequence[tuple[str, int]] = (),
        principal: str = "User:ANONYMOUS",
        **request: Any,
    ) -> FetchResponse:
        """Fetch from partitions of topics; ``request`` are fields of the request."""
        by_id = version >= 13
        body = write_message(
            FetchRequest(
                topics=[
                    FetchTopic(topic=name, topic_id=self.topic_id(name), partitions=[partition])
                    for name, partition in partitions
                ],
                forgotten_topics_data=[
                    ForgottenTopic(
                        topic="" if by_id else name,
                        topic_id=self.topic_id(name),
                        partitions=[number],
                    )
                    for name, number in forgotten
                ],
                **({"min_bytes": 1} | request),
            ),
            version,
        )
        self.connections += 1
        on = replace(context(version), connection=connection(self.connections, principal))
        try:
            response = await self.fetch_handler(on, body)
        finally:
            disconnect(on.connection)
        return read_message(FetchResponse, version, encoded(response, version))

    async def fetched(
        self,
        offset: int = 0,
        *,
        name: str = "web",
        index: int = 0,
        partition: dict[str, Any] | None = None,
        **request: Any,
    ) -> PartitionData:
        """Fetch from one partition; ``partition`` are further fields of it."""
        requested = FetchPartition(
            partition=index,
            fetch_offset=offset,
            **({"partition_max_bytes": 1 << 20} | (partition or {})),
        )
        response = await self.fetch((name, requested), **request)
        assert response.error_code == 0, response
        return response.responses[0].partitions[0]

    # --- ListOffsets ---

    async def listed(
        self,
        timestamp: int,
        *,
        name: str = "web",
        index: int = 0,
        epoch: int = -1,
        version: int = LIST_OFFSETS_NEWEST,
        isolation_level: int = 0,
    ) -> ListOffsetsPartitionResponse:
        request = arrived(
            ListOffsetsRequest(
                isolation_level=isolation_level,
                topics=[
                    ListOffsetsTopic(
                        name=name,
                        partitions=[
                            ListOffsetsPartition(
                                partition_index=index,
                                current_leader_epoch=epoch,
                                timestamp=timestamp,
                            )
                        ],
                    )
                ],
            ),
            version,
        )
        outcome = self.list_offsets_handler(context(version), request)
        response = await (outcome.response() if isinstance(outcome, Begun) else outcome)
        return received(response, version).topics[0].partitions[0]

    # --- The world ---

    async def lose_leadership(self, name: str = "web", index: int = 0, to: int = OTHER) -> None:
        """Let a partition be another broker's."""
        await self.world.change_partition(
            name, index, leader=BrokerId(to), replicas=(BrokerId(to),)
        )

    async def follow(self, name: str = "web", index: int = 0) -> None:
        """Let another broker lead a partition, and this one follow."""
        await self.world.change_partition(name, index, leader=OTHER, replicas=(ME, OTHER))

    async def lead_in_epoch(self, epoch: int, name: str = "web", index: int = 0) -> None:
        await self.world.change_partition(name, index, leader_epoch=epoch)


def arrived[M: Message](request: M, version: int) -> M:
    """Return a request as it comes out of the bytes that a client sends."""
    sent = memoryview(write_message(request, version))
    read = read_request(request.API_KEY, version, sent, 0)
    assert isinstance(read, type(request))
    return read


def encoded(response, version):
    """Return the body of a response."""
    if isinstance(response, EncodedResponse):
        return b"".join([response.head, response.throttle_time_ms.to_bytes(4), *response.parts])
    return write_message(response, version)


def disconnect(connection):
    while connection.on_close:
        connection.on_close.popitem()[1]()


def received[M: Message](response: M, version: int) -> M:
    """Return a response as a client reads it."""
    return read_message(type(response), version, write_message(response, version))


async def answered(answer: Awaitable[Any], version: int) -> Any:
    response = await answer
    if isinstance(response, Begun):
        response = await response.response()
    if isinstance(response, Throttled):
        return Throttled(produce_response(response.response, version), response.mute_ms)
    return produce_response(response, version)


def produce_response(response, version=12):
    """Return a response of the Produce handler as a client reads it."""
    return response and read_message(ProduceResponse, version, encoded(response, version))


class Brokers:
    """The brokers that a client's metadata would list."""

    def __init__(self):
        self.image = ClusterImage(cluster_id="c", brokers={n: broker(n) for n in (ME, OTHER)})
        self.still_listed = []

    def just_fenced(self):
        return self.still_listed


def producing(*parts, brokers=None, clock=None):
    """Return a Produce handler that is called with messages, which it gets as bytes."""
    handler = ProduceHandler(*parts, brokers=brokers or Brokers(), clock=clock or ManualClock())
    return lambda on, request: handler(on, memoryview(write_message(request, on.api_version)))


class LeadingServer(DataServer):
    """The same where other brokers, in other racks, follow the topic ``orders``."""

    def __init__(self, world: Leading) -> None:
        super().__init__(world)


async def begun(task: asyncio.Task[Any]) -> None:
    """Let a task go on until it waits for something that only the test can bring about."""
    for _ in range(50):
        await asyncio.sleep(0)
    assert not task.done(), task


def in_rack(broker_id: BrokerId, rack: str) -> BrokerImage:
    return replace(broker(broker_id), rack=rack)
