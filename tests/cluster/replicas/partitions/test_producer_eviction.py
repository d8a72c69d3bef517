"""A broker evicts the producers of its partitions, and reports that with their clients."""

import pytest

from ottla.cluster.replicas.partitions.producer_eviction import ProducerEviction
from ottla.common.metrics.producers import COUNTED_CLIENTS_MAX, PERIOD_MS, ProducerMeter
from ottla.common.runtime.scheduler import work_for
from ottla.model.producers import VARIOUS
from tests.cluster.world import ME, OTHER
from tests.storage.test_producer_budget import budget_of
from tests.support.batches import batch


@pytest.fixture
def eviction(world):
    meter = world.counted.producers
    return ProducerEviction(world.replicas.partitions, budget_of(4), meter, world.clock)


async def run_jobs(world, client_id, producers):
    work_for("User:ann", client_id, "10.0.0.1")
    for each in producers:
        await world.appended(batch(producer_id=each, producer_epoch=0, sequence=0))


async def test_eviction_is_reported_with_the_client_that_created_most_producers(world, eviction):
    await run_jobs(world, "shop", [1, 1])
    await run_jobs(world, "cron", range(2, 8))
    world.clock.passed_ms += 60_000

    await eviction.run_once()

    found = world.counted.producers.describe()
    assert (found.states, found.evicted, found.idle_ms // 10_000) == (4, 3, 6)
    assert [(it.client_id, it.states) for it in found.creators] == [("cron", 6), ("shop", 1)]


async def test_follower_evicts_too(world, eviction):
    await run_jobs(world, "cron", range(8))
    both = ME, OTHER
    await world.change_partition("web", 0, replicas=both, in_sync_replicas=both, leader=OTHER)

    await eviction.run_once()

    assert len(world.partition().log.producer_states) == 4


async def test_report_of_an_eviction_ends_after_two_periods(world, eviction):
    await run_jobs(world, "cron", range(8))
    evicted = []

    for _ in range(3):
        await eviction.run_once()
        evicted.append(world.counted.producers.describe().evicted)
        world.clock.passed_ms += PERIOD_MS

    assert evicted == [4, 4, 0]


async def test_jobs_with_a_client_id_each_are_reported_by_their_host():
    meter = ProducerMeter([])

    for number in range(COUNTED_CLIENTS_MAX + 9):
        work_for("User:ann", f"job-{number}", "10.0.0.1")
        meter.created()

    most = meter.describe().creators[0]
    assert (most.client_id, most.host, most.states) == (VARIOUS, "10.0.0.1", 9)


async def test_publisher_is_counted_once():
    meter = ProducerMeter([])

    for publisher_id in (1, 2, 1):
        meter.published(publisher_id)

    assert meter.describe().creators[0].states == 2
