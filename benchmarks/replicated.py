"""How much goes through three brokers that replicate everything, on one machine?

Replication factor 3, ``acks=all``, synced on every in-sync replica before it is acknowledged: every
byte is written, synced and sent over loopback three times, and the load generator shares the cores.
"""

import asyncio
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import uvloop

from benchmarks.batches import ready_made_batch
from benchmarks.grpc_streams import CHANNEL_OPTIONS
from benchmarks.report import Figure
from ottla.client import Admin, NewTopic, Producer
from ottla.common.record.batch import RecordBatch, with_header
from ottla.common.record.records import record_bytes
from ottla.model.replacing import replace
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import log_pb2, log_pb2_grpc

PARTITIONS = 12
REQUESTS = 750
UNANSWERED_MAX = 16
LATENCY_RECORDS = 2_000
TURNS = 81
REQUESTS_OF_A_TURN = 32


def measure(directory: Path) -> list[Figure]:
    """Throughput of ready-made batches, then the latency of single records."""
    rates: list[float] = []
    with ClusterProcesses(data_directory=directory / "replicated") as cluster:
        for number in range(4):
            rate = uvloop.run(_produce(cluster.bootstrap, f"round-{number}"))
            if number:  # the first is to warm up
                rates.append(rate)
        latencies_ms = sorted(uvloop.run(_latencies_ms(cluster.bootstrap)))
    return [
        Figure(
            name="ProduceStream, 1 KB records in 64 KiB batches, RF 3, acks=all, synced",
            unit="MB/s",
            rounds=rates,
            goal=60,
        ),
        Figure(
            name="one record, RF 3, send to acknowledgement, p50",
            unit="ms",
            rounds=[latencies_ms[len(latencies_ms) // 2]],
            goal=4,
            lower_is_better=True,
        ),
        Figure(
            name="... p99",
            unit="ms",
            rounds=[latencies_ms[len(latencies_ms) * 99 // 100]],
            lower_is_better=True,
        ),
    ]


def measure_idempotence(directory: Path) -> list[Figure]:
    """The same batches with and without sequence numbers, in many short turns."""
    with ClusterProcesses(data_directory=directory / "idempotence") as cluster:
        shares = uvloop.run(_idempotent_shares(cluster.bootstrap))
    name = "ProduceStream, RF 3, idempotent"
    return [Figure(name=name, unit="% of the speed without", rounds=shares[1:], goal=95)]


async def _idempotent_shares(bootstrap: str) -> list[float]:
    led = await _create(bootstrap, "turns")
    plain = RecordBatch.at(_batch())
    shares = []
    for turn in range(TURNS):
        headers = (
            replace(
                plain.header,
                producer_id=turn,
                producer_epoch=0,
                base_sequence=each * plain.header.record_count,
            )
            for each in range(REQUESTS_OF_A_TURN)
        )
        kinds = {
            "with": [bytes(with_header(each, record_bytes(plain)).view) for each in headers],
            "without": [bytes(plain.view) for _ in range(REQUESTS_OF_A_TURN)],
        }
        order = sorted(kinds, reverse=turn % 2 == 0)
        rates = {kind: await _rate(led, "turns", kinds[kind]) for kind in order}
        shares.append(100 * rates["with"] / rates["without"])
    return shares


def _batch() -> bytes:
    return ready_made_batch(batch_bytes=64 << 10, record_bytes=1_000)[0]


async def _produce(bootstrap: str, topic: str) -> float:
    return await _rate(await _create(bootstrap, topic), topic, [_batch()] * REQUESTS)


async def _create(bootstrap: str, topic: str) -> dict[str, list[int]]:
    """Create a topic; return its partitions by the address of their leader."""
    async with Admin(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic(topic, partitions=PARTITIONS, replication_factor=3)])
        (description,) = await admin.describe_topics([topic])
        brokers = {
            broker.broker_id: str(broker.address)
            for broker in (await admin.describe_cluster()).brokers
        }
    for address in brokers.values():
        await _wait_known(address, topic)
    led: dict[str, list[int]] = defaultdict(list)
    for partition in description.partitions:
        led[brokers[partition.leader]].append(partition.partition)
    return led


async def _rate(led: dict[str, list[int]], topic: str, batches: list[bytes]) -> float:
    started = time.perf_counter()
    await asyncio.gather(
        *(_produce_to(address, topic, partitions, batches) for address, partitions in led.items())
    )
    return PARTITIONS * sum(map(len, batches)) / (time.perf_counter() - started) / 1e6


async def _wait_known(address: str, topic: str) -> None:
    """Wait until one broker knows the topic: this benchmark does not retry as clients do."""
    async with asyncio.timeout(10), Admin(bootstrap_servers=address) as admin:
        while True:
            if topic in [description.name for description in await admin.describe_topics()]:
                return
            await asyncio.sleep(0.01)


async def _produce_to(
    address: str, topic: str, partitions: list[int], batches: list[bytes]
) -> None:
    """Send a broker, in each request, one batch for every partition that it leads."""
    window = asyncio.Semaphore(UNANSWERED_MAX)

    async def requests() -> AsyncIterator[log_pb2.ProduceRequest]:
        for number, batch in enumerate(batches):
            await window.acquire()
            yield log_pb2.ProduceRequest(
                acks=-1,
                correlation_id=number,
                partitions=[
                    log_pb2.PartitionRecords(topic=topic, partition=partition, batches=batch)
                    for partition in partitions
                ],
            )

    async with grpc.aio.insecure_channel(address, options=CHANNEL_OPTIONS) as channel:
        async for response in log_pb2_grpc.LogStub(channel).ProduceStream(requests()):
            assert not any(result.error.code for result in response.partitions), response
            window.release()


async def _latencies_ms(bootstrap: str) -> list[float]:
    found = []
    async with Admin(bootstrap_servers=bootstrap) as admin:
        await admin.create_topics([NewTopic("latency", partitions=1, replication_factor=3)])
    async with Producer(bootstrap_servers=bootstrap, linger_ms=0) as producer:
        for number in range(LATENCY_RECORDS + 200):
            started = time.perf_counter()
            await producer.send_and_wait("latency", b"v" * 1_000)
            if number >= 200:
                found.append((time.perf_counter() - started) * 1e3)
    return found
