"""A restore does not bring back the error of a job that was erased after its backup."""

import asyncio

import pytest

from ottla.client import Producer, Worker
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.backup.test_erasures import tell_location

pytestmark = pytest.mark.slow


async def has_error(cluster):
    return any(b"no ann" in (each.value or b"") for each in await cluster.records(CONSUMER_OFFSETS))


async def test_restored_state_of_a_queue_lacks_the_error_of_an_erased_job(world, source):
    async def fail(name: str):
        worker.request_stop()
        raise ValueError(f"no {name}")

    await source.admin.create_queue("jobs", partitions=1)
    async with Producer(source.address) as producer:
        await producer.send("jobs", "ann", key="ann")
    worker = Worker("jobs", fail, bootstrap_servers=source.address)
    await asyncio.wait_for(worker.run(), 30)
    await world.back_up(source)
    assert await has_error(source)
    await source.admin.erase(["jobs"], keys=["ann"])
    await tell_location(world, source)

    assert not await has_error(await world.restored())
