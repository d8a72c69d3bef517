"""What ``Publish`` and ``Subscribe`` reach with three replicas, and what idle subscriptions cost.

All clients run in this process, and share the cores with the brokers. The clients of Kafka's
protocol send a ready-made request to the leader, which is the least that any client can do.
"""

from __future__ import annotations

import asyncio
import struct
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final

import grpc
import uvloop

from benchmarks.load.tool import BenchmarkError
from benchmarks.processes import cpu_s, resident_mb
from benchmarks.report import Figure
from benchmarks.sizes import Sizes
from ottla.client import Admin, NewTopic
from ottla.record.builder import BatchBuilder
from ottla.record.compression import Codec
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc

# ruff: noqa: ANN401 -- gRPC's stubs and streams

CLIENTS: Final = 64
PARTITIONS: Final = 3
ROUNDS: Final = 3
IDLE_SUBSCRIPTIONS: Final = 1_000
VALUE: Final = bytes(100)
_TOPIC: Final = b"single"
_NOT_LEADER: Final = 6


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Measure each figure for ``sizes.seconds`` per round."""
    with ClusterProcesses(data_directory=directory / "pubsub") as cluster:
        return uvloop.run(_measure(cluster, sizes.seconds))


async def _measure(cluster: ClusterProcesses, seconds: float) -> list[Figure]:
    names = ["idle", "single", *(f"stream-{number}" for number in range(ROUNDS))]
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_topics([NewTopic(name, partitions=PARTITIONS) for name in names])
    async with AsyncExitStack() as stack:

        async def stub(number: int) -> Any:
            address = cluster.running[number % len(cluster.running)].grpc_address
            channel = grpc.aio.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
            return pubsub_pb2_grpc.PubSubStub(await stack.enter_async_context(channel))

        figures = await _idle(cluster, [await stub(0) for _ in range(10)], 4 * seconds)
        request = pb.PublishRequest(topic="single", records=[{"value": VALUE}])
        stubs = [await stub(number) for number in range(CLIENTS)]
        publishers = [lambda each=each: each.Publish(request) for each in stubs]
        producers = [await _producer(cluster, n % PARTITIONS, stack) for n in range(CLIENTS)]
        pairs = [
            (await _rate(publishers, seconds), await _rate(producers, seconds))
            for _ in range(ROUNDS)
        ]
        streamed = [await _stream(stubs[0], stubs[1], name, seconds) for name in names[2:]]
    published, subscribed = zip(*streamed, strict=True)
    single = f"{CLIENTS} clients, one record at a time"
    shares = [100 * ours / kafka for ours, kafka in pairs]
    return [
        Figure(name=f"{single}, Publish", unit="records/s", rounds=[one for one, _ in pairs]),
        Figure(name="... Kafka's protocol", unit="records/s", rounds=[one for _, one in pairs]),
        Figure(name="... Publish", unit="% of Kafka's protocol", rounds=shares, goal=40),
        Figure(name="PublishStream, 100 bytes", unit="records/s", rounds=published, goal=50_000),
        Figure(name="Subscribe with a group", unit="records/s", rounds=subscribed, goal=50_000),
        *figures,
    ]


async def _rate(clients: list[Any], seconds: float) -> float:
    began_s = time.perf_counter()

    async def repeat(send: Callable[[], Awaitable[object]]) -> int:
        count = 0
        while time.perf_counter() < began_s + seconds:
            await send()
            count += 1
        return count

    return sum(await asyncio.gather(*map(repeat, clients))) / (time.perf_counter() - began_s)


async def _producer(
    cluster: ClusterProcesses, partition: int, stack: AsyncExitStack
) -> Callable[[], Awaitable[object]]:
    """Connect to a partition's leader; return what produces one record with ``acks=all``."""
    builder = BatchBuilder(Codec.NONE)
    builder.try_append(key=None, value=VALUE, headers=(), timestamp_ms=time.time_ns() // 10**6)
    batch = builder.build()
    head = struct.pack(">hhihhhiih", 0, 3, 0, -1, -1, -1, 30_000, 1, len(_TOPIC))  # Produce v3
    body = head + _TOPIC + struct.pack(">iii", 1, partition, len(batch)) + batch
    frame = struct.pack(">i", len(body)) + body
    for broker in cluster.running:
        host, _, port = broker.kafka_address.rpartition(":")
        reader, writer = await asyncio.open_connection(host, int(port))
        stack.callback(writer.close)

        async def send(reader: Any = reader, writer: Any = writer, allowed: int = 0) -> int:
            writer.write(frame)
            response = await reader.readexactly(int.from_bytes(await reader.readexactly(4)))
            (code,) = struct.unpack_from(">h", response, 18 + len(_TOPIC))
            if code not in {0, allowed}:
                raise BenchmarkError(f"a produce request failed with error code {code}")
            return int(code)

        if not await send(allowed=_NOT_LEADER):
            return send
    raise BenchmarkError(f"partition {partition} has no leader")


async def _stream(publisher: Any, subscriber: Any, topic: str, seconds: float) -> tuple[float, ...]:
    """Publish for a while, then read and acknowledge everything; return both rates."""
    request = pb.PublishRequest(topic=topic, records=[{"value": VALUE}] * 500)
    stream, in_flight = publisher.PublishStream(), asyncio.Semaphore(16)
    began_s, count = time.perf_counter(), 0

    async def write() -> None:
        while time.perf_counter() < began_s + seconds:
            await in_flight.acquire()
            await stream.write(request)
        await stream.done_writing()

    writing = asyncio.create_task(write())
    async for response in stream:
        count += len(response.records)
        in_flight.release()
    await writing
    published = count / (time.perf_counter() - began_s)
    subscription, left = subscriber.Subscribe(), count
    await subscription.write(pb.SubscribeRequest(topic=topic, group=topic))
    await subscription.read()
    began_s = time.perf_counter()
    while left:
        response = await subscription.read()
        left -= len(response.records)
        await subscription.write(pb.SubscribeRequest(ack=[response.ack_id]))
    subscription.cancel()
    return published, count / (time.perf_counter() - began_s)


async def _idle(cluster: ClusterProcesses, stubs: list[Any], seconds: float) -> list[Figure]:
    """Half of the subscriptions have no group, and each of the others has its own."""
    pids = [broker.pid for broker in cluster.running]

    async def subscribe(number: int) -> Any:
        stream = stubs[number % len(stubs)].Subscribe()
        await stream.write(pb.SubscribeRequest(topic="idle", group=f"g{number}" * (number % 2)))
        await stream.read()
        return stream

    async def usage() -> tuple[float, float]:
        await asyncio.sleep(1)
        before_s = cpu_s(pids)
        await asyncio.sleep(seconds)
        return sum(map(resident_mb, pids)), 100 * (cpu_s(pids) - before_s) / seconds

    (await subscribe(1)).cancel()  # The first group creates the offsets topic.
    memory_mb, cpu = await usage()
    streams = []
    for first in range(0, IDLE_SUBSCRIPTIONS, 50):
        streams += await asyncio.gather(*map(subscribe, range(first, first + 50)))
    idle_memory_mb, idle_cpu = await usage()
    for stream in streams:
        stream.cancel()
    await asyncio.sleep(2)
    name = f"{IDLE_SUBSCRIPTIONS:,} idle subscriptions, all brokers"
    return [
        Figure(name=name, unit=unit, rounds=[value], goal=goal, lower_is_better=True)
        for unit, value, goal in (
            ("MB", idle_memory_mb - memory_mb, 50),
            ("% of a core", idle_cpu - cpu, 2),
        )
    ]
