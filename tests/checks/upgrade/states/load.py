"""Write and read while a cluster is upgraded, until standard input ends; then print the account.

    python load.py GRPC KAFKA NAME LEVEL [REPLICAS]

Runs with the interpreter of each version, for applications are upgraded before or after brokers. By
gRPC it is the workload of :mod:`tests.support.workload`; by Kafka's protocol an idempotent producer
and a group of two consumers. From metadata level 2 on, a producer also commits and aborts
transactions.
"""

import asyncio
import json
import os
import sys
import threading
import time
import traceback
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import Consumer, Producer
from levels import additions

from ottla.client import LATEST, Admin, NewTopic, TopicPartition
from ottla.model.errors import OttlaError
from tests.support.workload import Workload

PER_SECOND = 50
PARTITIONS = 4
PATIENCE_S = 60.0
NO_REBOOTSTRAP = {"metadata.recovery.strategy": "none"}
"""librdkafka 2.16.0 can deadlock when it bootstraps again; see docs/kafka.md."""


def produce(kafka: str, topic: str, stop: threading.Event, found: dict[str, Any]) -> None:
    """Send numbers, each to the partition of its remainder."""
    errors: Counter[str] = Counter()
    pauses = found["longest pause"]

    def delivered(error: Any, message: Any) -> None:
        # Not the start, when librdkafka tries bootstrap addresses and waits for its producer id.
        if loaded_s := found.get("loaded at"):
            pause_s = min(message.latency() or 0, time.monotonic() - loaded_s)
            pauses["kafka"] = max(pauses["kafka"], pause_s)
        if error is not None:
            errors[str(error)] += 1

    producer = Producer(
        {"bootstrap.servers": kafka, "enable.idempotence": True, "delivery.timeout.ms": 60_000}
    )
    number = 0
    while not stop.wait(1 / PER_SECOND):
        producer.produce(
            topic, b"%d" % number, partition=number % PARTITIONS, on_delivery=delivered
        )
        producer.poll(0)
        number += 1
    found["unsent"] = producer.flush(60)
    found["kafka sent"] = number
    found["kafka errors"] = dict(errors)


@dataclass
class Reading:
    """What the consumers of one group have got, and where each partition ends once all is sent."""

    records: list[tuple[int, int, int]] = field(default_factory=list)
    """Partition, offset, value."""
    positions: dict[int, int] = field(default_factory=dict)
    ends: dict[int, int] | None = None

    def add(self, partition: int, offset: int, value: int) -> None:
        self.records.append((partition, offset, value))
        self.positions[partition] = max(offset + 1, self.positions.get(partition, 0))


def consume(kafka: str, topic: str, group: str, reading: Reading) -> None:
    """Read as one of a group until all is read, or nothing comes for a minute after the end."""
    consumer = Consumer(
        {"bootstrap.servers": kafka, "group.id": group, "auto.offset.reset": "earliest"}
        | NO_REBOOTSTRAP
    )
    consumer.subscribe([topic])
    heard_s = time.monotonic()
    while reading.positions != reading.ends and time.monotonic() - heard_s < PATIENCE_S:
        message = consumer.poll(0.2)
        if message is not None and message.error() is None:
            reading.add(message.partition(), message.offset(), int(message.value()))
        if message is not None or reading.ends is None:
            heard_s = time.monotonic()
    consumer.close()


async def ends_of(servers: str, topic: str) -> dict[int, int]:
    """Return where each partition ends, those without a record left out."""
    async with Admin(servers) as admin:
        places = {TopicPartition(topic, partition): LATEST for partition in range(PARTITIONS)}
        found = await admin.list_offsets(places)
    return {place.partition: end.offset for place, end in found.items() if end.offset}


async def load(
    servers: str, kafka: str, name: str, level: int, replicas: int = 3
) -> dict[str, Any]:
    found: dict[str, Any] = {"longest pause": {"grpc": 0.0, "kafka": 0.0}}
    stop = threading.Event()
    topic, by_group = f"{name}-kafka", Reading()
    async with Workload(
        servers,
        topic=f"{name}-grpc",
        partitions=PARTITIONS,
        replication_factor=replicas,
        records_per_second=PER_SECOND,
    ) as workload:
        await make_topic(servers, topic, replicas)
        producing = asyncio.create_task(asyncio.to_thread(produce, kafka, topic, stop, found))
        members = [
            asyncio.create_task(asyncio.to_thread(consume, kafka, topic, f"{name}-group", by_group))
            for _ in range(2)
        ]
        others = [
            asyncio.create_task(a.load(servers, name, stop, replicas)) for a in additions(level)
        ]
        # On brokers of 0.2.0, a consumer whose coordinator moves during its start never reads.
        async with asyncio.timeout(PATIENCE_S):
            while len(by_group.positions) < PARTITIONS:  # noqa: ASYNC110 - set by other threads
                await asyncio.sleep(0.05)
        found["loaded at"] = time.monotonic()
        print("loaded", flush=True)
        ended = asyncio.create_task(asyncio.to_thread(sys.stdin.read))
        while not (await asyncio.wait([ended], timeout=0.05))[0]:
            # Of the slowest partition: when its newest acknowledged record was sent.
            sent_s = min(workload.history.acknowledged_of_s.values(), default=time.monotonic())
            pauses = found["longest pause"]
            pauses["grpc"] = max(pauses["grpc"], time.monotonic() - sent_s)
        stop.set()
        await producing
        found["other loads wrong"] = [wrong for wrong in await asyncio.gather(*others) if wrong]
        ends = await ends_of(servers, topic)
        by_group.ends = ends
        await asyncio.gather(*members)
        alone = Reading(ends=ends)
        await asyncio.to_thread(consume, kafka, topic, f"{name}-alone", alone)
        findings = await workload.finish()
        found["longest silence"] = round(workload.history.longest_silence_s(), 2)
    found["grpc"] = dict(findings.counts)
    found["grpc wrong"] = {kind: examples[:3] for kind, examples in findings.wrong.items()}
    found["kafka wrong"] = compare(found["kafka sent"], alone, by_group)
    return found


def compare(sent: int, alone: Reading, by_group: Reading) -> dict[str, Any]:
    """Say what is not as it was sent: how many, and the first of them."""
    times = Counter(value for *_, value in alone.records)
    seen = {value for *_, value in by_group.records}
    in_order = sorted(alone.records, key=lambda record: (record[0], record[2]))
    wrong = {
        "lost": [value for value in range(sent) if value not in times],
        "repeated": [value for value, count in times.items() if count > 1],
        "not seen by the group": [value for value in range(sent) if value not in seen],
        "out of order": [
            a[2] for a, b in zip(sorted(alone.records), in_order, strict=True) if a != b
        ],
    }
    return {what: (len(values), values[:5]) for what, values in wrong.items() if values}


async def make_topic(servers: str, topic: str, replicas: int) -> None:
    async with Admin(servers) as admin:
        await admin.create_topics([NewTopic(topic, PARTITIONS, replicas)])


async def main() -> None:
    try:
        print(json.dumps(await load(*sys.argv[1:4], *map(int, sys.argv[4:]))))
    except OttlaError:
        traceback.print_exc()
        os._exit(1)  # An orderly exit would wait for the consumers' threads forever.


if __name__ == "__main__":
    asyncio.run(main())
