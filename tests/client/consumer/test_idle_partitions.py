"""The cost of reading a record does not grow with the number of partitions that are idle."""

import pytest

from ottla.client.consumer.consumer import Consumer
from ottla.client.producer.producer import Producer
from tests.client.call_count import CallCount


async def read_one(consumer):
    await consumer.getone()


async def read_many(consumer):
    assert await consumer.getmany(timeout_ms=30_000)


@pytest.mark.extended
@pytest.mark.parametrize("read", [read_one, read_many])
async def test_record_costs_fewer_calls_than_there_are_partitions(cluster, read):
    cluster.create("web", 200)
    async with (
        Producer(cluster.bootstrap) as producer,
        Consumer(
            "web", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest"
        ) as consumer,
    ):
        await producer.send_and_wait("web", b"first")
        await read(consumer)
        with CallCount("ottla/client/consumer/") as calls:
            for partition in range(0, 200, 20):
                await producer.send("web", b"x", partition=partition)
                await read(consumer)

    assert calls.total / 10 < 100
