"""Tenants that observe an overloaded cluster.

A writer prints the time at which a record is due, and later that time with the time of the
acknowledgement. So a write that fails or never completes is seen too.
"""

import asyncio
import itertools
import time
from collections.abc import Iterable
from functools import partial

import confluent_kafka

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import PROBE, Target
from ottla.client import Admin, OttlaError, Producer


def kafka_writer(target: Target, tally: Tally) -> None:
    """Write at a fixed rate with an idempotent librdkafka producer."""

    def report(due_s: float, error: object, _: object) -> None:
        if error is None:
            print(due_s, time.monotonic(), flush=True)
            tally.advance()

    producer = confluent_kafka.Producer(target.librdkafka() | {"enable.idempotence": True})
    for due_s in itertools.count(time.monotonic(), 1 / target.count):
        while (left_s := due_s - time.monotonic()) > 0:
            producer.poll(max(left_s, 0.001))
        print(due_s, flush=True)
        producer.produce(PROBE, b"probe", str(due_s), on_delivery=partial(report, due_s))


async def ottla_writer(target: Target, tally: Tally) -> None:
    """Write at a fixed rate with ``ottla.client``."""

    async def write(due_s: float) -> None:
        print(due_s, flush=True)
        try:
            await producer.send_and_wait(PROBE, b"probe", key=str(due_s).encode())
        except OttlaError:
            return
        print(due_s, time.monotonic(), flush=True)
        tally.advance()

    async with Producer(**target.ottla()) as producer, asyncio.TaskGroup() as writes:
        for due_s in itertools.count(time.monotonic(), 1 / target.count):
            await asyncio.sleep(due_s - time.monotonic())
            writes.create_task(write(due_s))


def writes_in(lines: Iterable[str]) -> dict[float, float | None]:
    """Return when each record of a writer was acknowledged, by the time when it was due."""
    times = (map(float, line.split()) for line in lines)
    return {next(each): next(each, None) for each in times}


async def in_sync_watcher(target: Target, tally: Tally) -> None:
    """Count the partitions whose in-sync set has lacked a replica at any time."""
    shrunk = set()
    async with Admin(**target.ottla()) as admin:
        topics = [each.name for each in await admin.describe_topics(include_internal=True)]
        async for change in admin.watch_metadata(topics):
            shrunk |= {
                (topic.name, each.partition)
                for topic in change.topics
                for each in topic.partitions
                if len(each.in_sync_replicas) < len(each.replicas)
            }
            tally.add(len(shrunk) - tally.done)
            tally.begin()
