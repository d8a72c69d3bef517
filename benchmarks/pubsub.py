"""What a pipelined ``PublishStream`` and a group reach, and what idle subscriptions cost.

The clients run in this process. :mod:`benchmarks.interfaces` has the other uses of these calls.
"""

import asyncio
import time
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final

import grpc
import uvloop

from benchmarks.processes import cpu_s, resident_mb
from benchmarks.report import Figure
from benchmarks.sizes import Sizes
from ottla.client import Admin, NewTopic
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc

# ruff: noqa: ANN401 -- gRPC's stubs and streams

PARTITIONS: Final = 3
ROUNDS: Final = 3
IDLE_SUBSCRIPTIONS: Final = 1_000
VALUE: Final = bytes(100)


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Measure each figure for ``sizes.seconds`` per round."""
    with ClusterProcesses(data_directory=directory / "pubsub") as cluster:
        return uvloop.run(_streams(cluster, sizes.seconds))


async def _streams(cluster: ClusterProcesses, seconds: float) -> list[Figure]:
    names = ["idle", *(f"stream-{number}" for number in range(ROUNDS))]
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_topics([NewTopic(name, partitions=PARTITIONS) for name in names])
    async with AsyncExitStack() as stack:

        async def stub(number: int) -> Any:
            address = cluster.running[number].grpc_address
            channel = grpc.aio.insecure_channel(address, [("grpc.use_local_subchannel_pool", 1)])
            return pubsub_pb2_grpc.PubSubStub(await stack.enter_async_context(channel))

        idle = await _idle(cluster, [await stub(0) for _ in range(10)], 4 * seconds)
        publisher, subscriber = await stub(0), await stub(1)
        streamed = [await _stream(publisher, subscriber, name, seconds) for name in names[1:]]
    published, subscribed = zip(*streamed, strict=True)
    return [
        Figure(name="PublishStream, 100 bytes", unit="records/s", rounds=published, goal=50_000),
        Figure(name="Subscribe with a group", unit="records/s", rounds=subscribed, goal=50_000),
        *idle,
    ]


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
