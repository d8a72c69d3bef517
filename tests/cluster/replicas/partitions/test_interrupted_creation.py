"""A change of leader does not wait until a slow disk has created many logs."""

import asyncio
from concurrent.futures import Executor, Future

import pytest

from ottla.cluster.replicas.rounds.log_syncs import LogSyncs
from ottla.cluster.replicas.rounds.rounds import Rounds
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.model.ids import TopicPartition
from simulation.loop import let_pass, now_ms
from tests.cluster.replicas.rounds.test_round_steps import Stepped
from tests.cluster.world import ME, OTHER, World, broker
from tests.support.virtual_time import in_virtual_time

JOB_MS = 60
PARTITIONS = 80


class SlowThread(Executor):
    def submit(self, fn, /, *args):
        future = Future()
        loop = asyncio.get_running_loop()
        loop.call_later(JOB_MS / 1000, lambda: future.set_result(fn(*args)))
        return future


class SlowWorld(World):
    journal_file_bytes = ()

    def make_thread(self):
        return SlowThread()

    def make_rounds(self):
        syncs = LogSyncs(instruments=self.counted, worker=Stepped(), threads=1)
        return Rounds(instruments=self.counted, syncs=syncs, worker=Stepped())

    @property
    def created(self):
        return sum(name.topic == "wide" for name in self.replicas.partitions)


async def world_that_creates():
    """Another broker leads ``web-0``, and the first logs of ``wide`` exist."""
    world = SlowWorld()
    await world.start()
    await world.create_topic("web", partitions=2)
    await world.change_partition("web", 0, replicas=(OTHER, ME), leader=OTHER)
    await world.change_partition("web", 1, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    world.creating = asyncio.create_task(world.create_topic("wide", partitions=PARTITIONS))
    await let_pass(2 * JOB_MS + 1)
    return world


@pytest.mark.parametrize(
    "change",
    [
        lambda world: world.change_partition("web", 0, leader=ME),
        lambda world: world.change_partition("web", 1, in_sync_replicas=(ME,)),
        lambda world: world.publish(brokers={ME: broker(ME), OTHER: broker(OTHER, fenced=True)}),
    ],
    ids=["leader", "smaller in-sync set", "fenced broker"],
)
@in_virtual_time
async def test_urgent_image_waits_only_for_the_running_job_and_creation_continues(change):
    world = await world_that_creates()
    began_ms = now_ms()

    await change(world)
    assert now_ms() - began_ms <= JOB_MS
    await let_pass(PARTITIONS * JOB_MS)

    assert all(world.partition("wide", number).is_leader for number in range(PARTITIONS))


@in_virtual_time
async def test_other_images_are_published_only_when_all_logs_exist():
    world = await world_that_creates()

    await world.alter_topic("web", retention_ms="1000")

    assert world.created == PARTITIONS


@in_virtual_time
async def test_request_for_a_partition_that_is_not_created_yet_may_be_retried():
    world = await world_that_creates()
    await world.change_partition("web", 0, leader=ME)

    with pytest.raises(NotLeaderOrFollowerError, match="still creating wide-79"):
        world.replicas.led(TopicPartition("wide", PARTITIONS - 1))


@in_virtual_time
async def test_listeners_are_told_when_an_interrupted_creation_has_ended():
    world, seen = await world_that_creates(), []
    await world.change_partition("web", 0, leader=ME)
    world.metadata.subscribe(lambda _: seen.append(world.created))

    await let_pass(PARTITIONS * JOB_MS)

    assert seen == [PARTITIONS]


@in_virtual_time
async def test_creation_advances_however_often_leaders_change():
    world = await world_that_creates()

    for number in range(PARTITIONS // 8):
        await world.change_partition("web", 0, leader=(ME, OTHER)[number % 2])

    assert world.created == PARTITIONS


@pytest.mark.extended
@in_virtual_time
async def test_topic_that_is_deleted_during_an_interruption_leaves_no_log():
    world = await world_that_creates()
    await world.change_partition("web", 0, leader=ME)

    await world.delete_topic("wide")
    await let_pass(PARTITIONS * JOB_MS)

    assert {name.topic for name in world.logs.logs} == {"web"}
