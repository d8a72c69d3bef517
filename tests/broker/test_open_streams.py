"""A connection or stream that has already appended obeys a new rule, quota or leader at once."""

import asyncio
from contextlib import AsyncExitStack, suppress

import grpc
import pytest
import pytest_asyncio

from ottla.client import Admin, NewTopic
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import (
    ElectionNotNeededError,
    NotLeaderOrFollowerError,
    TopicAuthorizationError,
)
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from ottla.testing.broker_process import free_port
from ottla.v1 import log_pb2, pubsub_pb2, pubsub_pb2_grpc, types_pb2
from tests.broker.grpc.running_broker import RunningBroker
from tests.broker.kafka.network.servers import Client
from tests.cluster.world import until
from tests.support.batches import batch

pytestmark = [pytest.mark.integration, pytest.mark.asyncio(loop_scope="module")]

DENIED = TopicAuthorizationError.code


class Cluster:
    """Two brokers. Clients talk to broker 0, which first leads every topic."""

    def __init__(self, brokers, admin, kafka_port):
        self.brokers, self.admin, self.kafka_port = brokers, admin, kafka_port

    @property
    def image(self):
        return self.brokers[0].broker._image()

    async def lead(self, topic, leader):
        partition = TopicPartition(topic, 0)
        if self.image.partition(partition).leader != leader:
            await until(lambda: len(self.image.partition(partition).in_sync_replicas) == 2)
            await self.admin.reassign({partition: [leader, 1 - leader]})
            with suppress(ElectionNotNeededError):  # the controller's own balancing was first
                await self.admin.elect_leaders([partition])
        await until(lambda: self.image.partition(partition).leader == leader)


async def kafka_connection(cluster, topic, stack):
    client = Client(*await asyncio.open_connection("127.0.0.1", cluster.kafka_port))
    stack.callback(client.writer.close)

    async def append(value):
        data = [PartitionProduceData(index=0, records=batch(value))]
        topics = [TopicProduceData(name=topic, partition_data=data)]
        client.send(ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics), 12)
        _, response = await client.receive(ApiKey.PRODUCE, 12)
        return response.responses[0].partition_responses[0].error_code

    return append


async def produce_stream(cluster, topic, stack):
    call = cluster.brokers[0].produce_stream()
    stack.callback(call.cancel)

    async def append(value):
        records = log_pb2.PartitionRecords(topic=topic, batches=bytes(batch(value)))
        await call.write(log_pb2.ProduceRequest(acks=-1, partitions=[records]))
        return (await call.read()).partitions[0].error.code

    return append


async def publish_stream(cluster, topic, stack):
    call = pubsub_pb2_grpc.PubSubStub(cluster.brokers[0].channel).PublishStream()
    stack.callback(call.cancel)

    async def append(value):
        records = [types_pb2.Record(value=value)]
        await call.write(pubsub_pb2.PublishRequest(topic=topic, records=records))
        try:
            assert (await call.read()).records
        except grpc.aio.AioRpcError as error:
            if error.code() is not grpc.StatusCode.PERMISSION_DENIED:
                raise
            return DENIED
        return 0

    return append


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def cluster(tmp_path_factory):
    secret = tmp_path_factory.mktemp("brokers") / "secret"
    secret.write_text("0123456789abcdef" * 4)
    secret.chmod(0o600)
    ports = [free_port() for _ in range(4)]
    brokers = [
        RunningBroker(
            node__id=str(number),
            controller__quorum__voters=f"0@127.0.0.1:{ports[0]}",
            grpc__listen=f"127.0.0.1:{ports[number]}",
            listeners=f"PLAINTEXT://127.0.0.1:{ports[2 + number]}",
            inter__broker__secret__location=str(secret),
            authorizer__enable="true",
            allow__everyone__if__no__acl__found="true",
            quota__window__num="1",
        )
        for number in range(2)
    ]
    await asyncio.gather(*(each.start() for each in brokers))
    async with Admin(f"127.0.0.1:{ports[0]}") as admin:
        yield Cluster(brokers, admin, ports[2])
    await asyncio.gather(*(each.end() for each in brokers))


@pytest.fixture
def topic(request):
    return request.node.name.replace("[", "-").removesuffix("]")


@pytest_asyncio.fixture(
    loop_scope="module", params=[kafka_connection, produce_stream, publish_stream]
)
async def append(request, cluster, topic):
    """Append a value on a connection or stream that was used before; return the error code."""
    await cluster.admin.create_topics([NewTopic(topic, 1, 2)])
    await until(lambda: topic in cluster.image.topics)
    await cluster.lead(topic, 0)
    async with AsyncExitStack() as stack:
        append = await request.param(cluster, topic, stack)
        assert await append(b"first") == 0
        yield append


async def test_new_rule_denies_the_next_request(cluster, topic, append):
    denial = Acl(
        ResourceType.TOPIC,
        topic,
        PatternType.LITERAL,
        "User:*",
        "*",
        Operation.WRITE,
        Permission.DENY,
    )

    await cluster.admin.create_acls([denial])
    await until(lambda: denial in cluster.image.acls)

    assert await append(b"second") == DENIED


@pytest.mark.extended
async def test_new_quota_delays_the_next_requests(cluster, topic, append):
    entity, loop = QuotaEntity(topic_prefix=topic), asyncio.get_running_loop()
    await cluster.admin.alter_quotas(entity, {"producer_byte_rate": 10_000})
    await until(lambda: entity in cluster.image.client_quotas)
    began_s = loop.time()

    assert [await append(bytes(3_000)), await append(b"third")] == [0, 0]

    assert loop.time() - began_s > 0.25


@pytest.mark.extended
async def test_next_request_is_not_appended_by_a_former_leader(cluster, topic, append, request):
    await cluster.lead(topic, 1)

    code = await append(b"second")

    is_forwarded = request.node.callspec.params["append"] is publish_stream
    assert code == (0 if is_forwarded else NotLeaderOrFollowerError.code)
