"""Tenants that are many consumers or workers of ``ottla.client``, with default settings."""

import asyncio
import itertools
import uuid
from collections.abc import Awaitable, Sequence
from typing import Final

from benchmarks.load.tenants.groups import SERVICE_TOPICS
from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import PROBE, Target
from ottla.client import Admin, Consumer, Job, Producer, RebalanceListener, TopicPartition, Worker

_JOBS_PER_S: Final = 10
_JOB_S: Final = 1.0


class _Member(RebalanceListener):
    def __init__(self, target: Target, tally: Tally) -> None:
        self.is_assigned = asyncio.Event()
        self._consumer = Consumer(
            **target.ottla(), group_id=uuid.uuid4().hex, auto_offset_reset="latest"
        )
        self._tally = tally
        self._has_lost = False

    async def read(self, *topics: str) -> None:
        await self._consumer.start()
        self._consumer.subscribe(*topics, listener=self)
        batches = self._consumer.batches()
        self._tally.add(len(await anext(batches)))
        self._tally.served += 1
        while True:
            self._tally.add(len(await anext(batches)))

    async def on_partitions_assigned(self, partitions: Sequence[TopicPartition]) -> None:
        if partitions:
            self.is_assigned.set()

    async def on_partitions_lost(self, partitions: Sequence[TopicPartition]) -> None:
        del partitions
        self._tally.lost += not self._has_lost
        self._has_lost = True


async def python_fanout(target: Target, tally: Tally) -> None:
    """Read the probe's topic, each consumer in its own group."""
    members = [_Member(target, tally) for _ in range(target.count)]

    async def announce() -> None:
        for member in members:
            await member.is_assigned.wait()
        tally.begin()

    await asyncio.gather(announce(), *(member.read(PROBE) for member in members))


async def python_services(target: Target, tally: Tally) -> None:
    """Start at once, each on the probe's topic and some quiet ones."""
    quiet = (target.team_topics(SERVICE_TOPICS, each) for each in range(target.count))
    await asyncio.gather(*(_Member(target, tally).read(PROBE, *topics) for topics in quiet))


async def idle_workers(target: Target, tally: Tally) -> None:
    """Wait for jobs. The tenant is ready when all workers are members of their queues."""

    async def announce() -> None:
        async with Admin(**target.ottla()) as admin:
            while not tally.is_ready:
                await asyncio.sleep(0.3)
                queues = await asyncio.gather(*map(admin.describe_queue, target.queues()))
                if sum(len(queue.members) for queue in queues) == target.count:
                    tally.begin()

    await asyncio.gather(announce(), *_workers(target, tally, job_s=0))


async def busy_workers(target: Target, tally: Tally) -> None:
    """Start at once, and run a steady flow of jobs."""

    async def feed() -> None:
        async with Producer(**target.ottla()) as producer:
            for queue in itertools.cycle(target.queues()):
                await producer.send(queue, b"job")
                await asyncio.sleep(1 / _JOBS_PER_S)

    await asyncio.gather(feed(), *_workers(target, tally, job_s=_JOB_S))


def _workers(target: Target, tally: Tally, *, job_s: float) -> list[Awaitable[None]]:
    async def run(_: bytes, job: Job) -> None:
        tally.repeated += job.attempt > 1
        await asyncio.sleep(job_s)
        tally.add(1)

    queues = itertools.islice(itertools.cycle(target.queues()), target.count)
    return [Worker(queue, run, **target.ottla()).run(handle_signals=False) for queue in queues]
