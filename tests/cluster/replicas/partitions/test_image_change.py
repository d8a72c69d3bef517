"""A new image gives roles to the partitions that it changes, and spends no time on the others."""

from ottla.cluster.replicas.partitions.image_change import ImageComparison
from tests.cluster.world import ME, OTHER, broker


async def touched_by(world, change):
    before = world.image
    await change
    comparison = ImageComparison(
        broker_id=ME,
        before=before,
        image=world.image,
        is_first=False,
        is_known_anew=False,
        hosted=world.replicas.partitions,
        offline={},
        logs=world.logs,
    )
    return sorted(comparison.touched())


async def test_change_of_one_partition_touches_no_other(world):
    assert await touched_by(world, world.change_partition("web", 1, leader_epoch=1)) == [("web", 1)]


async def test_change_of_settings_touches_the_partitions_of_that_topic(world):
    await world.create_topic("other")

    touched = await touched_by(world, world.alter_topic("web", retention_ms="5"))

    assert touched == [("web", 0), ("web", 1)]


async def test_image_without_changes_touches_nothing(world):
    assert await touched_by(world, world.publish()) == []


async def test_fenced_broker_touches_every_partition(world):
    brokers = {ME: broker(ME), OTHER: broker(OTHER, fenced=True)}

    assert await touched_by(world, world.publish(brokers=brokers)) == [("web", 0), ("web", 1)]
