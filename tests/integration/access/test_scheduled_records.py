"""Scheduling by both protocols, on a broker with ACLs: it works, and only for permitted targets."""

import asyncio
from base64 import b64encode
from datetime import UTC, datetime, timedelta

import grpc
import pytest

from ottla.client import Consumer, NewTopic, Producer, blocking
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.key_hash import partition_for_key
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.model.errors import (
    InvalidRecordError,
    InvalidRequestError,
    InvalidTopicError,
    MessageTooLargeError,
    PolicyViolationError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.v1.pubsub_pb2 import PublishRequest
from ottla.v1.pubsub_pb2_grpc import PubSubStub
from tests.integration.access.secured_broker import (
    PASSWORD,
    TOPIC,
    TRANSACTIONAL_ID,
    USER,
    exchange,
    rule,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

LOGIN = {"username": USER, "password": PASSWORD}
RIGHTS = (rule("all topic"), rule("all topic", SCHEDULED_RECORDS), rule("all transactional_id"))
HOUR = b"3600000"


@pytest.fixture(scope="module")
def settings():
    return {"scheduled.records.max": "20"}


async def prepared(broker):
    """Return the address, once the user has its rights and the internal topic exists."""
    await broker.set_rules(*RIGHTS)
    address = str(broker.broker.grpc_address)
    async with Producer(address, **LOGIN) as producer:
        await producer.partitions_for(SCHEDULED_RECORDS)
    return address


async def first_records(address, topic, count):
    records = []
    async with Consumer(topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        async for record in consumer:
            records.append(record)
            if len(records) == count:
                return records
    raise AssertionError


async def by_kafka(broker, *records, transactional_id=None, **options):
    """Send records, each a target, an id and a value; return the partition's response."""
    builder = BatchBuilder(**options)
    for topic, key, value in records:
        headers = [("schedule.topic", topic.encode()), ("schedule.delay.ms", HOUR)]
        builder.append(key=key, value=value, headers=headers, timestamp_ms=1)
    data = PartitionProduceData(index=0, records=builder.build())
    request = ProduceRequest(
        transactional_id=transactional_id,
        acks=-1,
        timeout_ms=5_000,
        topic_data=[TopicProduceData(name=SCHEDULED_RECORDS, partition_data=[data])],
    )
    return (await exchange(broker.kafka, request, 12)).responses[0].partition_responses[0]


@pytest.mark.extended
async def test_only_the_latest_version_of_a_record_that_is_not_cancelled_arrives(broker):
    address, topic = await prepared(broker), broker.unused_topic_name()
    await broker.admin.create_topics([NewTopic(topic, partitions=3)])
    due = datetime.now(UTC) + timedelta(milliseconds=50)
    async with Producer(address, **LOGIN) as producer:
        await producer.send(topic, b"cancelled", key=b"k", delay=60, schedule_id="a")
        await producer.send(topic, b"replaced", key=b"k", delay=60, schedule_id="b")
        await producer.cancel_scheduled(topic, "a")
        await producer.send_and_wait(
            topic, b"new", key=b"k", headers=[("h", b"1")], not_before=due, schedule_id="b"
        )
    (record,) = await first_records(address, topic, 1)
    assert (record.key, record.value) == (b"k", b"new")
    assert list(record.headers) == [("h", b"1"), ("schedule.id", b"b")]
    assert record.partition == partition_for_key(b"k", 3)
    assert record.timestamp_ms >= due.timestamp() * 1000


async def test_the_blocking_producer_schedules_a_tombstone_and_cancels(broker):
    address, topic = await prepared(broker), broker.unused_topic_name()
    await broker.create_topic(topic)

    def send():
        with blocking.Producer(address, **LOGIN) as producer:
            producer.send(topic, b"v", delay=timedelta(hours=1), schedule_id=b"a")
            producer.cancel_scheduled(topic, b"a")
            producer.send_and_wait(topic, None, key=b"k", delay=0.01)

    await asyncio.to_thread(send)
    (record,) = await first_records(address, topic, 1)
    assert (record.key, record.value) == (b"k", None)


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"schedule_id": "a"}, InvalidRequestError),
        ({"delay": 1, "not_before": 1}, InvalidRequestError),
        ({"delay": 1, "timestamp_ms": 1}, InvalidRequestError),
        ({"delay": float("nan")}, InvalidRequestError),
        ({"delay": "1"}, TypeError),
        ({"delay": timedelta(days=900)}, InvalidRecordError),
        ({"not_before": datetime.fromisoformat("2030-01-01")}, InvalidRecordError),
        ({"delay": 1, "partition": 9}, UnknownTopicOrPartitionError),
    ],
)
async def test_the_client_rejects_a_bad_record_before_it_shares_a_batch(broker, options, error):
    async with Producer(str(broker.broker.grpc_address)) as producer:
        with pytest.raises(error):
            await producer.send(TOPIC, b"v", **options)


@pytest.mark.parametrize("value", [bytes(500), None], ids=["schedule", "cancel"])
@pytest.mark.parametrize("codec", [Codec.NONE, Codec.GZIP])
async def test_every_record_needs_the_right_to_write_to_its_target(broker, value, codec):
    await prepared(broker)
    await broker.set_rules(*RIGHTS, rule("read topic", "payroll"))
    response = await by_kafka(
        broker, (TOPIC, b"a", bytes(500)), ("payroll", b"a", value), codec=codec
    )
    assert response.error_code == TopicAuthorizationError.code
    assert "may not write the topic payroll" in response.error_message


async def test_grpc_checks_the_target_too(broker):
    async with Producer(await prepared(broker), **LOGIN) as producer:
        with pytest.raises(TopicAuthorizationError, match="payroll"):
            await producer.cancel_scheduled("payroll", "a")


async def test_scheduling_needs_the_right_to_write_to_the_internal_topic(broker):
    await prepared(broker)
    await broker.set_rules(rule("all topic"))
    assert (await by_kafka(broker, (TOPIC, b"a", b"v"))).error_code == TopicAuthorizationError.code


async def test_no_rule_allows_reading_the_internal_topic(broker):
    address = await prepared(broker)
    consumer = Consumer(
        SCHEDULED_RECORDS, bootstrap_servers=address, auto_offset_reset="earliest", **LOGIN
    )
    with pytest.raises(TopicAuthorizationError, match=r"only super\.users"):
        async with consumer:
            await anext(aiter(consumer))


async def test_consumer_without_the_right_to_read_fails_before_any_record_arrives(broker):
    await broker.set_rules(rule("describe topic"))
    address = str(broker.broker.grpc_address)
    consumer = Consumer(TOPIC, bootstrap_servers=address, auto_offset_reset="latest", **LOGIN)

    with pytest.raises(TopicAuthorizationError, match="may not read"):
        async with consumer:
            await anext(aiter(consumer))


async def test_a_client_cannot_create_the_internal_topic(broker):
    with pytest.raises(InvalidTopicError, match="first use"):
        await broker.create_topic(SCHEDULED_RECORDS)


@pytest.mark.parametrize("transactional_id", [TRANSACTIONAL_ID, None])
async def test_a_transactional_batch_is_rejected(broker, transactional_id):
    await prepared(broker)
    producer = {"producer_id": 5, "producer_epoch": 0, "base_sequence": 0, "is_transactional": True}
    response = await by_kafka(
        broker, (TOPIC, b"a", b"v"), transactional_id=transactional_id, **producer
    )
    assert "cannot be part of a transaction" in response.error_message


@pytest.mark.parametrize(
    ("configs", "error"),
    [
        ({"cleanup.policy": "compact"}, InvalidRecordError),
        ({"max.message.bytes": "1024"}, MessageTooLargeError),
    ],
)
async def test_a_record_that_the_target_would_reject_is_not_scheduled(broker, configs, error):
    await prepared(broker)
    topic = broker.unused_topic_name()
    await broker.admin.create_topics([NewTopic(topic, partitions=1, configs=configs)])
    response = await by_kafka(broker, (topic, b"a", bytes(2_000)), codec=Codec.GZIP)
    assert (response.error_code, topic in response.error_message) == (error.code, True)


@pytest.mark.slow
async def test_an_unknown_target_is_rejected_with_the_index_of_its_record(broker):
    await prepared(broker)
    response = await by_kafka(broker, (TOPIC, b"a", b"v"), (f"{TOPIC}-none", b"a", b"v"))
    assert "does not exist" in response.error_message
    assert [each.batch_index for each in response.record_errors] == [1]


async def test_at_the_limit_only_replacing_and_cancelling_are_accepted(broker):
    await prepared(broker)
    ids = [b"%d" % number for number in range(20)]
    assert (await by_kafka(broker, *((TOPIC, key, b"v") for key in ids))).error_code == 0
    rejected = await by_kafka(broker, (TOPIC, b"more", b"v"))
    assert rejected.error_code == PolicyViolationError.code
    assert "scheduled.records.max" in rejected.error_message
    assert (await by_kafka(broker, (TOPIC, ids[0], b"new"))).error_code == 0
    assert (await by_kafka(broker, *((TOPIC, key, None) for key in ids))).error_code == 0
    assert (await by_kafka(broker, (TOPIC, b"more", b"v"), (TOPIC, b"more", None))).error_code == 0


@pytest.mark.parametrize(
    ("allowed", "status"),
    [
        ([TOPIC, SCHEDULED_RECORDS], "OK"),
        ([TOPIC], "PERMISSION_DENIED"),
        ([SCHEDULED_RECORDS], "PERMISSION_DENIED"),
    ],
)
async def test_publish_schedules_only_with_both_rights(broker, allowed, status):
    await broker.set_rules(*(rule("write topic", each) for each in allowed))
    request = PublishRequest(topic=TOPIC, schedule={"cancel": True, "id": "of-publish"})
    login = [("authorization", "Basic " + b64encode(f"{USER}:{PASSWORD}".encode()).decode())]

    async with grpc.aio.insecure_channel(str(broker.broker.grpc_address)) as channel:
        call = PubSubStub(channel).Publish(request, metadata=login)

        assert (await call.code()).name == status
