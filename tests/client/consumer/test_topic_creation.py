"""A consumer waits for a missing topic. On request it creates one, but never a deleted one."""

import asyncio

import pytest

from ottla.client.admin.admin import Admin
from ottla.client.admin.queue_creation import own_configs
from ottla.client.consumer.consumer import Consumer
from ottla.client.errors import LogTruncatedError
from ottla.client.producer.producer import Producer
from ottla.model.administration import ConfigResource
from ottla.model.errors import UnknownTopicOrPartitionError
from ottla.model.ids import TopicPartition
from tests.broker.grpc.running_broker import RunningBroker
from tests.client.consumer.test_groups import StoppedConsumer
from tests.support.polling import until


@pytest.fixture
async def address():
    broker = await RunningBroker(
        offsets__topic__num__partitions="1", group__consumer__assignment__interval__ms="0"
    ).start()
    yield str(broker.broker.grpc_address)
    await broker.end()


async def topics(address):
    async with Admin(address) as admin:
        return await admin.list_topics()


@pytest.mark.extended
@pytest.mark.parametrize("how", ["named", "subscribed", "assigned", "matched"])
async def test_deleted_topic_stays_deleted(address, how):
    group_id = "mine" if how in {"subscribed", "matched"} else None
    named = ["web"] if how in {"named", "subscribed"} else []
    consumer = Consumer(
        *named, bootstrap_servers=address, group_id=group_id, allow_auto_create_topics=True
    )
    async with consumer, Admin(address) as admin:
        if how == "assigned":
            consumer.assign([TopicPartition("web", 0)])
        if how == "matched":
            await consumer.partitions_for_topic("web")
            consumer.subscribe(pattern="w.*")
        await until(consumer.assignment)
        await consumer.position(TopicPartition("web", 0))
        await admin.delete_topics(["web"])

        await consumer.partitions_for_topic("other")  # refreshes the metadata of all its topics

    assert await topics(address) == ["other"]


async def write(address, *values):
    async with Producer(address) as producer:
        for value in values:
            await producer.send("web", value, partition=0)


async def recreate_after_the_error(consumer, address):
    await write(address, b"old")
    consumer.assign([TopicPartition("web", 0)])
    consumer.seek(TopicPartition("web", 0), 0)
    await consumer.getone()
    async with Admin(address) as admin:
        await admin.delete_topics(["web"])
    with pytest.raises(UnknownTopicOrPartitionError):
        await consumer.getone()
    await write(address, b"first", b"second")


@pytest.mark.extended
async def test_topic_that_is_created_again_is_read_from_its_start(address):
    consumer = Consumer(bootstrap_servers=address, request_timeout_ms=1_000)
    async with asyncio.timeout(30), consumer:
        await recreate_after_the_error(consumer, address)

        assert (await consumer.getone()).value == b"first"


@pytest.mark.extended
async def test_topic_that_is_created_again_is_an_error_without_a_reset_policy(address):
    options = {"request_timeout_ms": 1_000, "auto_offset_reset": "none"}
    async with asyncio.timeout(30), Consumer(bootstrap_servers=address, **options) as consumer:
        await recreate_after_the_error(consumer, address)

        with pytest.raises(LogTruncatedError, match="created again"):
            await consumer.getone()


async def test_topic_that_is_created_again_during_a_pause_is_read_from_its_start(address):
    consumer = Consumer(bootstrap_servers=address, allow_auto_create_topics=True)
    async with asyncio.timeout(30), consumer:
        await write(address, b"old")
        consumer.assign([web := TopicPartition("web", 0)])
        consumer.seek(web, 0)
        await consumer.getone()
        consumer.pause(web)
        async with Admin(address) as admin:
            await admin.delete_topics(["web"])
        await write(address, b"first", b"second")
        await consumer.partitions_for_topic("other")  # refreshes the metadata of all its topics

        consumer.resume(web)

        assert (await consumer.getone()).value == b"first"


async def start_reading(address, how, **options):
    group_id = "mine" if how in {"member", "subscribed"} else None
    named = ["web"] if how in {"named", "member"} else []
    consumer = StoppedConsumer(*named, bootstrap_servers=address, group_id=group_id, **options)
    await consumer.start()
    if how == "subscribed":
        consumer.subscribe("web")
    if how == "assigned":
        consumer.assign([TopicPartition("web", 0)])
    return consumer


@pytest.mark.extended
@pytest.mark.parametrize("how", ["named", "member", "subscribed", "assigned"])
async def test_missing_topic_is_logged_once_and_not_created(address, how, caplog):
    async with await start_reading(address, how) as consumer:
        await until(lambda: caplog.text.count("topic 'web' does not exist"))
        assert await consumer.getmany(timeout_ms=100) == {}

    assert caplog.text.count("topic 'web' does not exist") == 1
    assert await topics(address) == []


@pytest.mark.extended
@pytest.mark.parametrize("how", ["named", "member", "subscribed", "assigned"])
async def test_topic_that_is_created_later_is_read_from_its_start(address, how, caplog):
    reading = start_reading(address, how, auto_offset_reset="latest")
    async with asyncio.timeout(30), await reading as consumer:
        await until(lambda: "topic 'web' does not exist" in caplog.text)
        assert await consumer.getmany(timeout_ms=100) == {}
        await write(address, b"first", b"second")

        assert (await consumer.getone()).value == b"first"


@pytest.mark.extended
async def test_group_without_offsets_reads_the_records_that_wait(address):
    await write(address, b"first", b"second")

    async with asyncio.timeout(30), await start_reading(address, "member") as consumer:
        assert (await consumer.getone()).value == b"first"


@pytest.mark.extended
async def test_dead_letter_topic_is_created_without_retention(address):
    await write(address, b"bad", 1)
    options = {"value_type": int, "dead_letter_topic": "aside"}
    async with asyncio.timeout(30), await start_reading(address, "member", **options) as consumer:
        await consumer.getone()

    async with Admin(address) as admin:
        configs = await own_configs(admin, ConfigResource.topic("aside"))
    assert (configs["retention.ms"], configs["retention.bytes"]) == ("-1", "-1")
