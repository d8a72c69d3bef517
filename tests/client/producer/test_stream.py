"""A stream writes at once when it is idle or a batch is urgent; other batches wait for the round.

The broker is a queue in memory, and the tests count turns of the event loop instead of time.
"""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.client.addresses import Address
from ottla.client.cluster_metadata import PartitionLeader
from ottla.client.errors import BufferFullError
from ottla.client.producer.accumulator import Accumulator
from ottla.client.producer.delivery import RecordHandle
from ottla.client.producer.ledger import Ledger
from ottla.client.producer.sender import Sender
from ottla.client.settings import ProducerSettings
from ottla.v1.cluster_pb2 import DescribeClusterResponse


class SilentCall:
    """A call that takes every request and never responds."""

    def __init__(self):
        self.requests = []
        self._ended = asyncio.Event()

    async def write(self, request):
        self.requests.append([each.partition for each in request.partitions])

    def cancel(self):
        self._ended.set()

    def __aiter__(self):
        return self

    async def __anext__(self):
        await self._ended.wait()
        raise StopAsyncIteration


async def describe_cluster(_request, **_):
    return DescribeClusterResponse()


class Line:
    """An accumulator and a sender, with one broker that leads four partitions."""

    def __init__(self):
        self.call = SilentCall()
        settings = ProducerSettings(batch_size=1_000, buffer_memory=3_000, linger_ms=60_000)
        address = Address("broker", 1)
        log = SimpleNamespace(ProduceStream=lambda request_iterator: self.call)
        cluster = SimpleNamespace(DescribeCluster=describe_cluster)
        connection = SimpleNamespace(address=address, log=log, cluster=cluster)
        leader = PartitionLeader(0, 0)
        snapshot = SimpleNamespace(brokers={0: address}, leader_of=lambda _: leader)
        self.accumulator = Accumulator(
            settings,
            wake=self.wake,
            settled=lambda: None,
            handle_type=RecordHandle,
            ledger=Ledger(),
        )
        self.sender = Sender(
            self.accumulator,
            SimpleNamespace(to=lambda _: connection),
            SimpleNamespace(
                snapshot=snapshot,
                request_refresh=lambda: None,
                stream_ended=lambda _, reason: reason,
            ),
            settings,
        )
        self.topic = self.accumulator.update_topic("web", partition_count=4, available=range(4))

    def wake(self):
        self.sender.wake()

    def add(self, partition, size=100):
        return self.accumulator.append(
            self.topic, None, bytes(size), headers=(), partition=partition, timestamp_ms=5
        )

    async def send(self, partition):
        self.sender.send_soon(self.add(partition).batch)
        return await self.requests()

    async def requests(self):
        for _ in range(5):
            await asyncio.sleep(0)
        return self.call.requests


@pytest.fixture
async def line():
    made = Line()
    yield made
    await made.sender.stop()


async def test_idle_stream_writes_at_once(line):
    assert await line.send(0) == [[0]]


async def test_waiting_batch_is_written_at_once_when_it_fills_up(line):
    await line.send(0)
    await line.send(1)

    line.add(1, size=900)

    assert await line.requests() == [[0], [1]]


async def test_waiting_batch_is_written_at_once_when_it_is_flushed(line):
    await line.send(0)
    await line.send(1)

    line.accumulator.make_everything_due()
    line.wake()

    assert await line.requests() == [[0], [1]]


async def test_waiting_batches_are_written_at_once_when_memory_is_used_up(line):
    for partition in range(3):
        await line.send(partition)

    with pytest.raises(BufferFullError):
        line.add(3)

    assert [each for request in await line.requests() for each in request] == [0, 1, 2]
