"""``Subscribe`` at a whole broker: its three modes, flow control, and the statuses that end it."""

import asyncio
import time
from contextlib import suppress

import grpc
import pytest

from ottla.client import Admin, Producer
from ottla.model.image import QuotaEntity
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc, topics_pb2
from tests.broker.grpc.running_broker import RunningBroker

SETTINGS = {
    "transaction.state.log.num.partitions": "1",
    "offsets.topic.num.partitions": "1",
    "group.consumer.assignment.interval.ms": "0",
    "group.initial.rebalance.delay.ms": "0",
}


@pytest.fixture
async def broker(request):
    running = await RunningBroker(**SETTINGS, **getattr(request, "param", {})).start()
    await running.create_topic()
    yield running
    await running.end()


async def publish(broker, *values, partition=0):
    records = [{"value": value} for value in values]
    request = pb.PublishRequest(topic="web", records=records, partition=partition)
    await pubsub_pb2_grpc.PubSubStub(broker.channel).Publish(request)


async def subscribe(broker, topic="web", **fields):
    stream = pubsub_pb2_grpc.PubSubStub(broker.channel).Subscribe(timeout=10)
    await stream.write(pb.SubscribeRequest(topic=topic, **fields))
    stream.position = (await stream.read()).position
    return stream


async def receive(stream, count):
    records = []
    while len(records) < count:
        records += (await stream.read()).records
    return records


async def values(stream, count):
    return [record.value for record in await receive(stream, count)]


async def status_of(work):
    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await work
    return raised.value.code().name


async def test_the_first_position_of_latest_resumes_without_loss(broker):
    await publish(broker, b"old")
    first = await subscribe(broker, latest=True)
    first.cancel()
    await publish(broker, b"new")
    assert await values(await subscribe(broker, position=first.position), 1) == [b"new"]


async def test_null_empty_and_repeated_headers_are_delivered_as_published(broker):
    headers = [{"key": "é", "value": b"1"}, {"key": "é", "value": b""}, {"key": "null"}]
    request = pb.PublishRequest(topic="web", records=[{"headers": headers}])
    await pubsub_pb2_grpc.PubSubStub(broker.channel).Publish(request)
    (record,) = await receive(await subscribe(broker), 1)
    assert list(record.headers) == list(request.records[0].headers)


async def test_a_successor_gets_exactly_the_unacknowledged_records(broker):
    await publish(broker, b"a", b"b", b"c")
    first = await subscribe(broker, group="g", max_unacknowledged=2)
    done, _ = await receive(first, 2)
    await first.write(pb.SubscribeRequest(ack=["", done.ack_id]))
    assert await values(first, 1) == [b"c"]
    second = await subscribe(broker, group="g", position=first.position)
    assert await values(second, 2) == [b"b", b"c"]
    await second.write(pb.SubscribeRequest(ack=[done.ack_id]))
    assert (await second.read()).expired_ack_ids == [done.ack_id]
    await second.done_writing()
    assert await second.code() is grpc.StatusCode.OK


@pytest.mark.extended
async def test_a_queue_starts_at_the_earliest_record_and_repeats_only_retries(broker):
    await publish(broker, b"done", b"again", b"bad")
    stream = await subscribe(broker, queue=True)
    done, again, bad = (record.ack_id for record in await receive(stream, 3))
    await stream.write(pb.SubscribeRequest(ack=[done], retry=[again], reject=[bad]))
    assert [(r.value, r.delivery_count) for r in await receive(stream, 1)] == [(b"again", 2)]


@pytest.mark.slow
async def test_each_failure_has_its_status(broker):
    await publish(broker, b"a")
    beyond = await subscribe(broker, offsets={"by_partition": {0: 5}})
    late = await subscribe(broker, group="late", ack_timeout_ms=1)
    bad = await subscribe(broker, group="bad")
    await bad.write(pb.SubscribeRequest(ack=["nonsense"]))
    assert await status_of(receive(beyond, 9)) == "OUT_OF_RANGE"
    assert await status_of(receive(late, 9)) == "DEADLINE_EXCEEDED"
    assert await status_of(receive(bad, 9)) == "INVALID_ARGUMENT"
    deleted = await subscribe(broker)
    await broker.topics.DeleteTopics(topics_pb2.DeleteTopicsRequest(names=["web"]))
    assert await status_of(receive(deleted, 9)) == "NOT_FOUND"


@pytest.mark.slow
async def test_large_records_come_in_responses_that_fit_a_default_channel(broker):
    for _ in range(6):
        await publish(broker, bytes(900_000))
    stream = await subscribe(broker)
    assert [len((await stream.read()).records) for _ in range(6)] == [1] * 6


@pytest.mark.slow
@pytest.mark.parametrize(
    ("broker", "protocol"),
    [
        ({}, "classic"),
        ({"group.consumer.migration.policy": "disabled"}, "classic"),
        ({}, "consumer"),
    ],
    indirect=["broker"],
)
async def test_a_subscriber_shares_its_group_with_a_kafka_consumer(broker, protocol):
    confluent_kafka = pytest.importorskip("confluent_kafka")
    stream = await subscribe(broker, group="g")
    listener = broker.broker.addresses.kafka["PLAINTEXT"]
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": f"{listener.host}:{listener.port}",
            "group.id": "g",
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe(["web"])
    try:
        async with asyncio.timeout(9):
            while len(consumer.assignment()) != 1:
                await asyncio.to_thread(consumer.poll, 0.05)
        theirs = consumer.assignment()[0].partition
        await publish(broker, b"theirs", partition=theirs)
        await publish(broker, b"ours", partition=1 - theirs)
        assert await values(stream, 1) == [b"ours"]
        assert (await asyncio.to_thread(consumer.poll, 5)).value() == b"theirs"
    finally:
        await asyncio.to_thread(consumer.close)


@pytest.mark.slow
async def test_records_of_aborted_transactions_come_only_on_request(broker):
    async with Producer(str(broker.broker.grpc_address), transactional_id="t") as producer:
        with suppress(KeyError):
            async with producer.transaction():
                await producer.send_and_wait("web", b"aborted", partition=0)
                raise KeyError
    await publish(broker, b"kept")
    assert await values(await subscribe(broker), 1) == [b"kept"]
    assert await values(await subscribe(broker, read_uncommitted=True), 2) == [b"aborted", b"kept"]


@pytest.mark.slow
async def test_a_fetch_quota_slows_a_subscriber_down():
    broker = await RunningBroker(**SETTINGS, **{"quota.window.num": "1"}).start()
    try:
        await broker.create_topic()
        await publish(broker, *[bytes(10_000)] * 30)
        async with Admin(str(broker.broker.grpc_address)) as admin:
            await admin.alter_quotas(QuotaEntity("ANONYMOUS"), {"consumer_byte_rate": 100_000})
        began_s = time.monotonic()
        await receive(await subscribe(broker), 30)
        assert time.monotonic() - began_s > 1
    finally:
        await broker.end()
