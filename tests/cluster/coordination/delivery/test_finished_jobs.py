"""Finished jobs leave a short disk before their time, unless a setting or a group needs them."""

import pytest

from ottla.cluster.coordination.coordinator.unread import Unread
from ottla.cluster.replicas.partitions.reclaiming import URGENT_MS
from ottla.controller.disk_usage import DiskUsage, ReplicaSize
from ottla.model.errors import DiskFullError
from ottla.model.limits import MIB
from ottla.model.queues import COPY_RECORD, KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.model.share_delivery import AcknowledgeType
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.coordination.delivery.sharing import JOBS, Sharing
from tests.cluster.replicas.partitions.test_reclaiming import RESERVE_BYTES, WithFreeSpace
from tests.cluster.world import OTHER, broker
from tests.support.batches import batch

QUEUE = {KEEP_UNFINISHED: "true", COPY_RECORD: "true"}


class Queue(WithFreeSpace, Sharing):
    async def start_after_finishing_three_of_five(self):
        await self.finish_three_of_five()
        return await self.start_after_maintenance()

    async def finish_three_of_five(self):
        for _ in range(5):
            await self.send(batch(b"job", timestamp_ms=self.clock.wall_ms()))
        worker = self.member(group_id="jobs")
        await worker.take()
        await worker.acknowledge(0, 3, AcknowledgeType.ACCEPT)

    async def start_after_maintenance(self):
        await self.maintain()
        return self.partition("jobs").log.log_start_offset


@pytest.fixture
async def queue():
    running = Queue()
    await running.start()
    running.store.groups.add("jobs")
    running.free_bytes = RESERVE_BYTES * 3 // 2
    await running.create_topic(CONSUMER_OFFSETS)
    await running.configure("jobs", **QUEUE)
    yield running
    await running.stop()


async def test_finished_jobs_leave_a_short_disk(queue):
    assert await queue.start_after_finishing_three_of_five() == 3


@pytest.mark.parametrize(("passed_ms", "start"), [(0, 3), (URGENT_MS, 0)])
async def test_rest_of_a_backlog_is_freed_for_a_while_after_the_shortage(queue, passed_ms, start):
    await queue.maintain()
    queue.free_bytes *= 100
    await queue.maintain(passed_ms)

    assert await queue.start_after_finishing_three_of_five() == start


@pytest.mark.parametrize(("free_eighths", "start"), [(12, 0), (7, 0), (5, 3)])
async def test_disk_must_also_be_short_with_the_confirmed_reserve(queue, free_eighths, start):
    queue.maintenance.reclaimer.confirmed_reserve_bytes = lambda: RESERVE_BYTES * 3 // 8
    await queue.finish_three_of_five()
    queue.free_bytes = RESERVE_BYTES * free_eighths // 8

    assert await queue.start_after_maintenance() == start


async def test_disk_that_has_run_out_is_short_with_any_reserve(queue):
    queue.maintenance.reclaimer.confirmed_reserve_bytes = lambda: 0
    await queue.finish_three_of_five()
    queue.free_bytes = 0
    queue.directory.fail(DiskFullError("no space left on device"))
    queue.maintenance.reclaimer.watch()

    assert queue.maintenance.reclaimer.is_short_of_space(queue.partition("jobs"))


@pytest.mark.parametrize(("free_bytes", "start"), [(90 * MIB, 0), (MIB, 3)])
async def test_full_follower_must_also_be_full_with_the_confirmed_reserve(queue, free_bytes, start):
    async def measure(_broker, partitions):
        return DiskUsage(
            usable_bytes=free_bytes,
            withheld_bytes=free_bytes,
            total_bytes=1000 * MIB,
            replicas=dict.fromkeys(partitions, ReplicaSize(0, 0)),
        )

    queue.free_bytes *= 100
    await queue.finish_three_of_five()
    queue.maintenance.reclaimer.measure_peer = measure
    leaving = replace(broker(OTHER), shutting_down=True)
    await queue.publish(brokers={**queue.image.brokers, OTHER: leaving})
    await queue.maintain()

    assert await queue.start_after_maintenance() == start


async def test_finished_jobs_stay_while_there_is_space(queue):
    queue.free_bytes *= 100

    assert await queue.start_after_finishing_three_of_five() == 0


@pytest.mark.parametrize(
    "own",
    [{"retention_ms": "86400000"}, {"retention_bytes": "1000000"}],
)
async def test_finished_jobs_stay_if_the_topic_has_its_own_retention(queue, own):
    await queue.alter_topic("jobs", **own)

    assert await queue.start_after_finishing_three_of_five() == 0


async def test_finished_jobs_stay_if_the_brokers_keep_records_longer_than_usual(queue):
    await queue.publish(broker_configs={None: {"log.retention.ms": str(30 * 86_400_000)}})

    assert await queue.start_after_finishing_three_of_five() == 0


@pytest.mark.parametrize("missing", QUEUE)
async def test_topic_that_merely_has_a_share_group_keeps_its_records(queue, missing):
    await queue.configure("jobs", **{key: "true" for key in QUEUE if key != missing})

    assert await queue.start_after_finishing_three_of_five() == 0


@pytest.mark.extended
@pytest.mark.parametrize(("position", "start"), [(1, 1), (5, 3)])
async def test_jobs_stay_from_the_position_of_another_group_on(queue, position, start):
    queue.unread = Unread([0], {JOBS: position})

    assert await queue.start_after_finishing_three_of_five() == start


async def test_finished_jobs_stay_while_a_coordinator_does_not_respond(queue):
    queue.unread = Unread()

    assert await queue.start_after_finishing_three_of_five() == 0
