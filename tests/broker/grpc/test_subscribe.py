"""``Subscribe`` at a whole broker: its three modes, flow control, and the statuses that end it."""

import asyncio
import time
from contextlib import suppress

import grpc
import pytest

from ottla.client import Admin, ConfigChange, ConfigResource, Producer
from ottla.model.image import QuotaEntity
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc, topics_pb2
from tests.broker.grpc.running_broker import RunningBroker
from tests.support.polling import until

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


async def publish(broker, *values, partition=0, topic="web"):
    records = [{"value": value} for value in values]
    request = pb.PublishRequest(topic=topic, records=records, partition=partition)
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


async def attempts(stream, count):
    return [record.delivery_count for record in await receive(stream, count)]


async def test_jobs_that_are_given_back_keep_their_attempts(broker):
    await publish(broker, b"a")
    stream = await subscribe(broker, queue=True)
    (job,) = await receive(stream, 1)

    await stream.write(pb.SubscribeRequest(give_back=[job.ack_id]))

    assert await attempts(stream, 1) == [1]


@pytest.mark.parametrize(("is_orderly", "attempt"), [(True, 1), (False, 2)])
async def test_only_an_orderly_end_gives_the_unacknowledged_jobs_back(broker, is_orderly, attempt):
    await publish(broker, b"a")
    stream = await subscribe(broker, queue=True)
    await receive(stream, 1)

    if is_orderly:
        await stream.done_writing()
    else:
        stream.cancel()
    await stream.code()

    assert await attempts(await subscribe(broker, queue=True), 1) == [attempt]


@pytest.mark.parametrize("mode", [{"group": "g"}, {"queue": True}])
async def test_a_confirmed_acknowledgement_survives_a_loss_of_power(broker, mode):
    await publish(broker, b"a", b"b")
    stream = await subscribe(broker, **mode)
    first, _ = await receive(stream, 2)
    await stream.write(pb.SubscribeRequest(ack=[first.ack_id], confirm=True))
    assert (await stream.read()).stored_ack_ids == [first.ack_id]

    await broker.crash_and_start()

    assert await values(await subscribe(broker, **mode), 1) == [b"b"]


async def test_a_group_confirms_an_acknowledgement_only_after_the_earlier_ones(broker):
    await publish(broker, b"a", b"b")
    stream = await subscribe(broker, group="g", heartbeat_ms=1_000)
    first, second = await receive(stream, 2)
    await stream.write(pb.SubscribeRequest(ack=[second.ack_id], confirm=True))
    assert not (await stream.read()).stored_ack_ids

    await stream.write(pb.SubscribeRequest(ack=[first.ack_id]))

    while not (stored := (await stream.read()).stored_ack_ids):
        pass
    assert stored == [second.ack_id]


async def test_a_heartbeat_has_the_position_after_the_last_records(broker):
    await publish(broker, b"a")
    stream = await subscribe(broker, heartbeat_ms=1_000)
    while not (delivered := await stream.read()).records:
        pass

    heartbeat = await stream.read()

    assert (list(heartbeat.records), heartbeat.position) == ([], delivered.position)


@pytest.mark.parametrize(
    "mode", [{}, {"group": "g"}, {"queue": True}, {"queue": True, "group": "g"}]
)
async def test_a_stream_with_several_topics_continues_in_each(broker, mode):
    await broker.create_topic("app")

    async def read_one_of_each(value, position):
        for topic in ("web", "app"):
            await publish(broker, value, topic=topic)
        stream = await subscribe(broker, "", topics=["web", "app"], position=position, **mode)
        responses = [await stream.read() for _ in range(2)]
        await stream.write(pb.SubscribeRequest(ack=[each.ack_id for each in responses]))
        await stream.done_writing()
        if mode:
            assert await stream.code() is grpc.StatusCode.OK
        found = sorted((each.topic, it.value) for each in responses for it in each.records)
        return found, responses[-1].position

    first, position = await read_one_of_each(b"1", "")
    second, _ = await read_one_of_each(b"2", position)

    assert (first, second) == ([("app", b"1"), ("web", b"1")], [("app", b"2"), ("web", b"2")])


@pytest.mark.parametrize(
    ("fields", "status"),
    [
        ({"topic": "web", "topics": ["web"]}, "INVALID_ARGUMENT"),
        ({"topic": "", "topics": ["web"], "position": "of-one-topic"}, "INVALID_ARGUMENT"),
        ({"topic": "", "topics": ["web"] * 101}, "INVALID_ARGUMENT"),
        ({"topic": "", "topics": ["web", "missing"]}, "NOT_FOUND"),
        ({"heartbeat_ms": 5}, "INVALID_ARGUMENT"),
    ],
)
async def test_a_wrong_first_message_ends_the_call(broker, fields, status):
    assert await status_of(subscribe(broker, **fields)) == status


async def test_the_brokers_create_a_missing_dead_letter_topic_if_they_are_told_to(broker):
    creates = ConfigChange("errors.deadletterqueue.auto.create.topics.enable", "true")
    of_group = [
        ConfigChange("errors.deadletterqueue.topic.name", "dlq.new"),
        ConfigChange("errors.deadletterqueue.copy.record.enable", "true"),
        ConfigChange("share.auto.offset.reset", "earliest"),
        ConfigChange("share.assignment.interval.ms", "0"),
    ]
    async with Admin(str(broker.broker.grpc_address)) as admin:
        await admin.alter_configs(
            {ConfigResource.all_brokers(): [creates], ConfigResource.group("g"): of_group}
        )
    await publish(broker, b"bad")
    stream = await subscribe(broker, queue=True, group="g")

    await stream.write(pb.SubscribeRequest(reject=[(await stream.read()).ack_id]))

    await until(lambda: has_log(broker, "dlq.new-0"))
    assert await values(await subscribe(broker, "dlq.new"), 1) == [b"bad"]


async def has_log(broker, name):
    return name in await broker.log_ends()
