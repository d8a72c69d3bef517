"""A Produce that repeats an accepted one has the rights of its own caller, at its own time."""

import pytest

from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.model.errors import TopicAuthorizationError
from tests.integration.access.secured_broker import TOPIC, exchange, rule
from tests.support.batches import batch

pytestmark = [
    pytest.mark.integration,
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.parametrize("version", [12, 13]),
]

DENIED = TopicAuthorizationError.code


async def produce(broker, client, version):
    data = [PartitionProduceData(records=batch())]
    topic = TopicProduceData(name=TOPIC, topic_id=broker.topic_id, partition_data=data)
    request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic])
    return (await exchange(client, request, version)).responses[0].partition_responses[0].error_code


@pytest.mark.extended
async def test_repeated_request_is_denied_once_its_acl_is_deleted(broker, version):
    await broker.set_rules(rule("write topic"))
    assert [await produce(broker, broker.kafka, version) for _ in range(2)] == [0, 0]

    await broker.set_rules()

    assert await produce(broker, broker.kafka, version) == DENIED


async def test_route_of_a_super_user_grants_nothing_to_another_user(broker, version):
    await broker.set_rules()
    assert await produce(broker, broker.admin_kafka, version) == 0

    assert await produce(broker, broker.kafka, version) == DENIED


async def test_reauthenticated_connection_has_the_rights_of_its_user(broker, version):
    await broker.set_rules(rule("write topic"))
    client = await broker.connect()
    for _ in range(2):
        assert (await broker.log_in(client)).error_code == 0
        assert await produce(broker, client, version) == 0

    await broker.set_rules()

    assert await produce(broker, client, version) == DENIED


async def test_repeated_request_is_not_served_after_a_failed_reauthentication(broker, version):
    await broker.set_rules(rule("write topic"))
    client = await broker.connect()
    await broker.log_in(client)
    assert await produce(broker, client, version) == 0

    assert (await broker.log_in(client, password="wrong")).error_code

    with pytest.raises((EOFError, ConnectionError)):
        await produce(broker, client, version)
