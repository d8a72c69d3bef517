"""What one more small batch in a round costs three brokers, from the socket to the response.

Times are too noisy to hold, so this counts calls: of Python's functions and of those in C.
"""

import asyncio
import gc
import sys
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from ottla.client import Admin, NewTopic
from ottla.testing.broker_process import free_port
from ottla.wire.api_keys import ApiKey
from ottla.wire.frames import write_request_frame
from ottla.wire.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tests.cluster.world import batch, until
from tests.grpc_api.running_broker import DIRECTORY, RunningBroker

pytestmark = pytest.mark.integration

FEW, MANY = 4, 36
ROUNDS = 12

CALLS_PER_PARTITION_MAX = 430
"""For a batch to one more partition, in the same request."""
CALLS_PER_REQUEST_MAX = 340
"""For one more request, to the same partition. Some of them are the test's and asyncio's."""


class Producer:
    """An idempotent one, that writes to the partitions of one leader."""

    def __init__(self, brokers, led, reader, writer):
        self._led = led
        self.disks = [each.disk for each in brokers]
        self._reader, self._writer = reader, writer
        self._sequences = Counter()

    def request(self, partitions):
        data = []
        for number in partitions:
            sequence, self._sequences[number] = self._sequences[number], self._sequences[number] + 1
            records = batch(bytes(500), producer_id=1, producer_epoch=0, sequence=sequence)
            data.append(PartitionProduceData(index=self._led[number], records=records))
        topic = TopicProduceData(name="web", partition_data=data)
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic])
        return b"".join(write_request_frame(ApiKey.PRODUCE, 9, 1, "test", request))

    async def round(self, requests):
        """Return the calls and the writes to the disks until all requests are answered."""
        calls = Counter()

        def count(frame, event, argument):
            if event == "call":
                calls[frame.f_code.co_qualname] += 1
            elif event == "c_call":
                calls[argument.__qualname__] += 1

        writes = sum(disk.operations for disk in self.disks)
        self._writer.write(b"".join(requests))
        gc.disable()
        sys.setprofile(count)
        try:
            for _ in requests:
                await self._reader.readexactly(int.from_bytes(await self._reader.readexactly(4)))
        finally:
            sys.setprofile(None)
            gc.enable()
        return calls, sum(disk.operations for disk in self.disks) - writes

    async def least(self, make_requests):
        """Heartbeats and timers add to some rounds, so the cheapest one counts."""
        rounds = [await self.round(make_requests()) for _ in range(ROUNDS)]
        return min((calls for calls, _ in rounds), key=Counter.total), min(n for _, n in rounds)


@asynccontextmanager
async def three_brokers():
    ports = [free_port() for _ in range(6)]
    voters = ",".join(f"{number}@127.0.0.1:{ports[number]}" for number in range(3))
    brokers = [
        RunningBroker(
            node__id=str(number),
            controller__quorum__voters=voters,
            grpc__listen=f"127.0.0.1:{ports[number]}",
            listeners=f"PLAINTEXT://127.0.0.1:{ports[3 + number]}",
        )
        for number in range(3)
    ]
    async with AsyncExitStack() as stack:
        await asyncio.gather(*(each.start() for each in brokers))
        stack.push_async_callback(lambda: asyncio.gather(*(each.end() for each in brokers)))
        async with Admin(f"127.0.0.1:{ports[0]}") as admin:
            await admin.create_topics([NewTopic("web", 3 * MANY, 3)])
            (topic,) = await admin.describe_topics(["web"])
        led = [number for number, each in enumerate(topic.partitions) if each.leader == 0]
        await until(
            lambda: all(each.disk.exists(DIRECTORY / f"web-{3 * MANY - 1}") for each in brokers)
        )
        reader, writer = await asyncio.open_connection("127.0.0.1", ports[3])
        stack.callback(writer.close)
        yield Producer(brokers, led, reader, writer)


async def test_one_more_batch_costs_few_calls_and_no_write():
    async with three_brokers() as producer:
        await producer.least(lambda: [producer.request(range(MANY))])
        few, few_writes = await producer.least(lambda: [producer.request(range(FEW))])
        many, many_writes = await producer.least(lambda: [producer.request(range(MANY))])
        one, _ = await producer.least(lambda: [producer.request([0])])
        five, _ = await producer.least(lambda: [producer.request([0]) for _ in range(5)])

    assert few_writes == many_writes == 3
    for cost, calls_max in (
        ((many.total() - few.total()) / (MANY - FEW), CALLS_PER_PARTITION_MAX),
        ((five.total() - one.total()) / 4, CALLS_PER_REQUEST_MAX),
    ):
        assert cost <= calls_max
