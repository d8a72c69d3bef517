"""A restore leaves out the error of a job that was erased after its backup, and no other."""

import asyncio

import pytest

from ottla.client import Producer, Worker
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.tools.backup.test_erasures import tell_location

pytestmark = pytest.mark.slow


NAMES = ("ann", "bea", "cleo")


async def errors_in(cluster):
    stored = b"".join(each.value or b"" for each in await cluster.records(CONSUMER_OFFSETS))
    return {name for name in NAMES if f"no {name}".encode() in stored}


async def fail_once(cluster, queue, *names):
    waiting = set(names)

    async def fail(name: str):
        waiting.discard(name)
        if not waiting:
            worker.request_stop()
        raise ValueError(f"no {name}")

    await cluster.admin.create_queue(queue, partitions=1)
    async with Producer(cluster.address) as producer:
        for name in names:
            await producer.send(queue, name, key=name)
    worker = Worker(queue, fail, bootstrap_servers=cluster.address)
    await asyncio.wait_for(worker.run(), 30)


async def test_restored_queues_lack_only_the_error_of_an_erased_job(world, source):
    await fail_once(source, "jobs", "ann", "bea")
    await fail_once(source, "others", "cleo")
    await world.back_up(source)
    assert await errors_in(source) == set(NAMES)
    await source.admin.erase(["jobs"], keys=["ann"])
    await tell_location(world, source)

    assert await errors_in(await world.restored()) == {"bea", "cleo"}
