"""What one more small batch in a round costs three brokers, from the socket to the response.

Times are too noisy to hold, so this counts calls of Python functions, and allows 8 % more.
"""

import asyncio
import gc
import sys
from collections import Counter
from contextlib import AsyncExitStack, asynccontextmanager
from functools import reduce
from operator import and_

import pytest

from ottla.client import Admin, NewTopic
from ottla.cluster.replicas.rounds.write_behind import WriteBehind
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.frames import write_request_frame
from ottla.common.wire.messages.produce import (
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from ottla.testing.broker_process import free_port
from simulation.machines.disk import SimulatedDisk
from tests.broker.grpc.running_broker import DIRECTORY, RunningBroker
from tests.cluster.world import until
from tests.support.batches import batch

pytestmark = pytest.mark.integration

FEW, MANY = 4, 36
CLIENTS = 9
ROUNDS = 12
SERIES_MAX = 20
"""A busy machine can split the requests of every round in a series, which then cost more."""

CALLS_PER_PARTITION_MAX = 75
"""For a batch to one more partition, in the same request: 75."""
CALLS_PER_CLIENT_MAX = 134
"""For the request of one more client, to the same partition: 124, with those of the test."""


class Producer:
    """An idempotent one, that writes to the partitions of one leader."""

    def __init__(self, producer_id, led, reader, writer):
        self._producer_id = producer_id
        self._led = led
        self._reader, self._writer = reader, writer
        self._sequences = Counter()

    def send(self, partitions):
        data = []
        for number in range(partitions):
            sequence, self._sequences[number] = self._sequences[number], self._sequences[number] + 1
            records = batch(
                bytes(500), producer_id=self._producer_id, producer_epoch=0, sequence=sequence
            )
            data.append(PartitionProduceData(index=self._led[number], records=records))
        topic = TopicProduceData(name="web", partition_data=data)
        request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic])
        self._writer.writelines(write_request_frame(ApiKey.PRODUCE, 9, 1, "test", request))

    async def receive(self):
        await self._reader.readexactly(int.from_bytes(await self._reader.readexactly(4)))


class Meter:
    def __init__(self, brokers, producers):
        self._disks = [each.disk for each in brokers]
        self._producers = producers

    async def round(self, clients, partitions):
        """Return the calls and the writes to the disks until all requests are answered.

        Writing behind is left out: it goes by the clock, and a slow machine has it in every round.
        """
        calls, writes, is_counting = Counter(), -self._operations(), True

        def count(frame, event, _argument):
            nonlocal writes, is_counting
            if frame.f_code is WriteBehind.run.__code__ and event in ("call", "return"):
                is_counting = event == "return"
            elif not is_counting:
                writes -= event == "call" and frame.f_code is SimulatedDisk.append.__code__
            elif frame.f_code is asyncio.TimerHandle.__lt__.__code__:
                return  # it depends on how many timers earlier rounds have left
            elif event == "call":
                calls[frame.f_code.co_qualname] += 1

        for producer in self._producers[:clients]:
            producer.send(partitions)
        gc.disable()
        sys.setprofile(count)
        try:
            for producer in self._producers[:clients]:
                await producer.receive()
        finally:
            sys.setprofile(None)
            gc.enable()
        return calls, writes + self._operations()

    def _operations(self):
        """The journal's witness is left out: it is written after the response, and not synced."""
        counts = (each for disk in self._disks for each in disk.counts.copy().items())
        return sum(count for kind, count in counts if kind != "overwrite_cached")

    async def least(self, *, clients, partitions):
        """Heartbeats and timers add to some rounds, so each function's fewest calls count."""
        rounds = [await self.round(clients, partitions) for _ in range(ROUNDS)]
        return reduce(and_, (calls for calls, _ in rounds)), min(n for _, n in rounds)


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
        producers = []
        for producer_id in range(CLIENTS):
            reader, writer = await asyncio.open_connection("127.0.0.1", ports[3])
            stack.callback(writer.close)
            producers.append(Producer(producer_id, led, reader, writer))
        yield Meter(brokers, producers)


def calls_for_each(smaller, larger, additional):
    """Rounding leaves out the event loop's extra iterations, which depend on the machine's load."""
    return sum(round(calls / additional) for calls in (larger - smaller).values())


async def least_for_each(meter, smaller, additional, calls_max, **shape):
    """Return the calls for each addition, and the writes. More rounds can only lower them."""
    larger, writes = await meter.least(**shape)
    for _ in range(SERIES_MAX):
        if calls_for_each(smaller, larger, additional) > calls_max:
            larger &= (await meter.least(**shape))[0]
    return calls_for_each(smaller, larger, additional), writes


async def test_one_more_batch_costs_few_calls_and_no_write():
    async with three_brokers() as meter:
        await meter.round(CLIENTS, 1)  # a connection that has never been used would expire
        await meter.least(clients=1, partitions=MANY)
        few, few_writes = await meter.least(clients=1, partitions=FEW)
        per_partition, many_writes = await least_for_each(
            meter, few, MANY - FEW, CALLS_PER_PARTITION_MAX, clients=1, partitions=MANY
        )
        one, _ = await meter.least(clients=1, partitions=1)
        per_client, _ = await least_for_each(
            meter, one, CLIENTS - 1, CALLS_PER_CLIENT_MAX, clients=CLIENTS, partitions=1
        )

    assert few_writes == many_writes == 3
    assert per_partition <= CALLS_PER_PARTITION_MAX
    assert per_client <= CALLS_PER_CLIENT_MAX
