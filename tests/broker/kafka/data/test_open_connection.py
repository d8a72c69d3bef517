"""What a broker caches for a connection never outlives a header, rule, quota or topic."""

import asyncio

import pytest

from ottla.client import Admin, NewTopic
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.errors import TopicAuthorizationError, UnknownTopicIdError
from ottla.model.image import QuotaEntity
from ottla.testing.broker_process import free_port
from tests.broker.grpc.running_broker import RunningBroker
from tests.broker.kafka.network.servers import Client
from tests.support.batches import batch


class Producer:
    """A connection that has already appended one record to ``web``."""

    def __init__(self, admin, client, topic_id):
        self.admin, self._client, self._topic_id = admin, client, topic_id

    async def produce(self, *, version=13, client_id="first", value=b"v"):
        data = [PartitionProduceData(index=0, records=batch(value))]
        topic = TopicProduceData(name="web", topic_id=self._topic_id, partition_data=data)
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic])
        sent_id = self._client.send(request, version, client_id=client_id)
        correlation_id, response = await self._client.receive(ApiKey.PRODUCE, version)
        assert correlation_id == sent_id
        return response

    async def result(self, **how):
        return (await self.produce(**how)).responses[0].partition_responses[0]


@pytest.fixture
async def producer():
    port = free_port()
    running = await RunningBroker(
        listeners=f"PLAINTEXT://127.0.0.1:{port}",
        authorizer__enable="true",
        allow__everyone__if__no__acl__found="true",
        quota__window__num="1",
    ).start()
    async with Admin(str(running.broker.grpc_address)) as admin:
        await admin.create_topics([NewTopic("web", 1, 1)])
        client = Client(*await asyncio.open_connection("127.0.0.1", port))
        (topic,) = await admin.describe_topics(["web"])
        made = Producer(admin, client, topic.topic_id)
        assert (await made.result()).base_offset == 0
        yield made
        client.writer.close()
    await running.end()


async def test_new_rule_applies_to_the_next_request(producer):
    denial = Acl(
        ResourceType.TOPIC,
        "web",
        PatternType.LITERAL,
        "User:*",
        "*",
        Operation.WRITE,
        Permission.DENY,
    )

    await producer.admin.create_acls([denial])

    assert (await producer.result()).error_code == TopicAuthorizationError.code


@pytest.mark.extended
async def test_new_quota_applies_to_the_next_request(producer):
    await producer.admin.alter_quotas(QuotaEntity(client_id="first"), {"producer_byte_rate": 1_000})

    assert (await producer.produce(value=bytes(5_000))).throttle_time_ms > 0


@pytest.mark.extended
async def test_quota_follows_the_client_id_of_each_request(producer):
    await producer.admin.alter_quotas(QuotaEntity(client_id="other"), {"producer_byte_rate": 1_000})

    assert (await producer.produce(value=bytes(5_000))).throttle_time_ms == 0
    assert (await producer.produce(value=bytes(5_000), client_id="other")).throttle_time_ms > 0


async def test_id_of_a_deleted_topic_does_not_reach_a_new_topic_of_the_same_name(producer):
    await producer.admin.delete_topics(["web"])
    await producer.admin.create_topics([NewTopic("web", 1, 1)])

    assert (await producer.result()).error_code == UnknownTopicIdError.code
    assert (await producer.result(version=12)).base_offset == 0


@pytest.mark.extended
async def test_version_and_client_id_may_change_with_every_request(producer):
    headers = [(13, None), (3, None), (9, "c" * 2_000), (9, "c" * 2_000), (9, "c"), (13, "c")]

    results = [await producer.result(version=each, client_id=name) for each, name in headers]

    assert [result.base_offset for result in results] == [1, 2, 3, 4, 5, 6]
