"""A producer creates a topic only for a record, and forgets idle topics without losing records."""

import asyncio

import pytest

from ottla.client.producer.producer import Producer
from ottla.client.producer.session import UNLOADED_PARTITIONS_MAX
from ottla.model.errors import UnknownTopicOrPartitionError
from tests.support.polling import until

FORGETFUL = {"metadata_max_age_ms": 20, "retry_backoff_ms": 2, "retry_backoff_max_ms": 10}


@pytest.fixture(autouse=True)
def _brokers_create_topics(cluster):
    cluster.auto_create = True


def values(cluster):
    return [record.value for record in cluster.partition("web", 0).records()]


async def unloaded(producer, topic="web"):
    await until(lambda: topic not in producer._session.accumulator.topic_names())


async def test_refresh_does_not_create_a_deleted_topic(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await producer.send_and_wait("web", b"last")
        cluster.delete("web")
        await producer.send_and_wait("other", b"refreshes the metadata")

    assert list(cluster.topics) == ["other"]


async def test_cancelled_send_does_not_create_its_topic_later(cluster):
    async with Producer(cluster.bootstrap, **FORGETFUL) as producer:
        cluster.auto_create = False
        sending = asyncio.create_task(producer.send("new", b"x"))
        await until(lambda: cluster.calls["GetMetadata"])
        sending.cancel()
        await asyncio.wait([sending])
        await producer.send_and_wait("web", b"outlasts the requests in flight")
        cluster.auto_create = True
        await producer.send_and_wait("other", b"refreshes the metadata")

    assert "new" not in cluster.topics


async def test_record_that_waits_creates_its_deleted_topic(cluster):
    async with Producer(cluster.bootstrap) as producer:
        await producer.send_and_wait("web", b"before")
        handle = await producer.send("web", b"after")
        cluster.delete("web")
        await handle

    assert values(cluster) == [b"after"]


async def test_topic_that_is_created_again_with_fewer_partitions_gets_every_key(cluster):
    cluster.create("web", 6)
    async with asyncio.timeout(30), Producer(cluster.bootstrap) as producer:
        await producer.send_and_wait("web", b"before")
        cluster.delete("web")
        await unloaded(producer)
        for number in range(20):
            await producer.send("web", b"after", key=b"%d" % number)

    assert values(cluster) == [b"after"] * 20


@pytest.mark.slow
async def test_send_raises_for_a_deleted_topic_that_may_not_be_created(cluster):
    async with Producer(cluster.bootstrap, allow_auto_create_topics=False) as producer:
        await producer.send_and_wait("web", b"before")
        cluster.delete("web")
        await unloaded(producer)

        with pytest.raises(UnknownTopicOrPartitionError):
            await producer.send("web", b"after")


async def test_idle_topic_is_no_longer_watched(cluster):
    async with Producer(cluster.bootstrap, **FORGETFUL) as producer:
        await producer.send_and_wait("web", b"x")

        await until(lambda: cluster.calls["WatchMetadata"] and not cluster.watched_at)


async def test_records_after_an_idle_time_are_not_taken_for_duplicates(cluster):
    async with Producer(cluster.bootstrap, **FORGETFUL) as producer:
        await producer.send_and_wait("web", b"1")
        await unloaded(producer)
        await producer.send_and_wait("web", b"2")
        await unloaded(producer)
        await producer.send_nowait("web", b"3")

    assert values(cluster) == [b"1", b"2", b"3"]


@pytest.mark.extended
async def test_idle_topic_gets_a_record_that_is_sent_during_an_outage(cluster):
    async with Producer(cluster.bootstrap, max_block_ms=500, **FORGETFUL) as producer:
        await producer.send_and_wait("web", b"1")
        await unloaded(producer)
        await cluster.stop()
        handle = await producer.send("web", b"2")
        await cluster.start()
        await handle

    assert values(cluster) == [b"1", b"2"]


async def test_idle_topics_beyond_the_limit_are_freed_without_losing_later_records(cluster):
    cluster.create("wide", UNLOADED_PARTITIONS_MAX)
    async with Producer(cluster.bootstrap, **FORGETFUL) as producer:
        await producer.send_and_wait("web", b"1")
        await producer.partitions_for("wide")
        await until(lambda: producer._session.accumulator.last_known("web") is None)
        await producer.send_and_wait("web", b"2")

    assert values(cluster) == [b"1", b"2"]
