"""A broker's list of groups names its shards, or fails if it knows that groups may be missing."""

import asyncio
from functools import partial

import pytest

from ottla.coordinator.requests import ListGroups
from ottla.model.errors import CoordinatorLoadInProgressError, CoordinatorNotAvailableError
from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.coordination.coordinator.group_world import GroupWorld
from tests.cluster.world import ME, OTHER, BusyReaders, broker

OF_KAFKA = ListGroups(reports_gaps=True)


@pytest.fixture
async def world():
    world = GroupWorld()
    await world.start()
    yield world
    await world.stop()


async def elect(world, leader, number=0):
    await world.change_partition(CONSUMER_OFFSETS, number, leader=leader, replicas=(ME, OTHER))


async def test_list_names_only_the_shards_that_it_has_read(world):
    await world.create_offsets_topic(partitions=3)
    await elect(world, OTHER, 1)

    listed = await world.groups.list_groups(ListGroups())

    assert (listed.shards, listed.shard_count) == ([0, 2], 3)


async def test_requests_wait_for_a_short_load(world):
    await world.create_offsets_topic()
    await world.commit(7)
    busy = BusyReaders(world.readers)
    await elect(world, OTHER)
    await elect(world, ME)

    both = asyncio.gather(world.groups.list_groups(ListGroups()), world.committed())
    await asyncio.sleep(0)
    busy.end()

    listed, offset = await both
    assert (len(listed.entries), offset) == (1, 7)


async def test_list_for_kafka_fails_just_after_a_shard_has_moved_away(world):
    await world.create_offsets_topic()
    world.unapplied.append(partial(elect, world, OTHER))

    with pytest.raises(CoordinatorLoadInProgressError, match="just moved"):
        await world.groups.list_groups(OF_KAFKA)


@pytest.mark.parametrize(
    ("is_first", "error"),
    [(True, CoordinatorNotAvailableError), (False, CoordinatorLoadInProgressError)],
)
async def test_first_serving_broker_reports_a_shard_without_a_leader(world, is_first, error):
    await world.create_offsets_topic()
    lower = BrokerId(0)
    await world.publish(brokers={lower: broker(lower, fenced=is_first), ME: broker(ME)})
    await elect(world, NO_BROKER)

    with pytest.raises(error):
        await world.groups.list_groups(OF_KAFKA)
