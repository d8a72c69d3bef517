"""Tenants that write large records as fast as default settings allow, and count the megabytes."""

import asyncio
import itertools
import os
from typing import Final

import confluent_kafka

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import Target
from ottla.client import Producer

_VALUE: Final = os.urandom(10_000)
_MEGABYTES: Final = len(_VALUE) / 1e6
_UNACKNOWLEDGED_MAX: Final = 8_000
"""80 MB, which is more than either client has in flight."""


def kafka_bulk(target: Target, tally: Tally) -> None:
    """Write to ``target.count`` partitions with librdkafka."""

    def report(error: confluent_kafka.KafkaError | None, _: object) -> None:
        if error:
            raise confluent_kafka.KafkaException(error)
        tally.advance(_MEGABYTES)

    producer = confluent_kafka.Producer(target.librdkafka() | {"on_delivery": report})
    for partition in itertools.cycle(range(target.count)):
        producer.produce(target.topic, _VALUE, partition=partition)
        producer.poll(0)
        while len(producer) > _UNACKNOWLEDGED_MAX:
            producer.poll(0.01)


async def ottla_bulk(target: Target, tally: Tally) -> None:
    """Write to ``target.count`` partitions with ``ottla.client``."""
    unacknowledged = asyncio.Queue(_UNACKNOWLEDGED_MAX)

    async def count() -> None:
        while True:
            await (await unacknowledged.get())
            tally.advance(_MEGABYTES)

    async with Producer(**target.ottla()) as producer, asyncio.TaskGroup() as tasks:
        tasks.create_task(count())
        for partition in itertools.cycle(range(target.count)):
            await unacknowledged.put(await producer.send(target.topic, _VALUE, partition=partition))
