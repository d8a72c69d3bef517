"""A restore does not assume that the target has the source's brokers or defaults."""

import pytest

from ottla.client import ConfigChange, ConfigResource

pytestmark = pytest.mark.slow

DEFAULTS = ConfigResource.all_brokers()


async def setting_of(cluster, topic, key):
    resource = ConfigResource.topic(topic)
    (entry,) = (await cluster.admin.describe_configs([resource], keys=[key]))[resource]
    return entry.value


@pytest.mark.parametrize(
    ("key", "in_source", "in_target", "expected"),
    [
        ("retention.ms", "-1", "1000", "-1"),
        ("retention.ms", "5000", "1000", "5000"),
        ("retention.ms", "1000", "-1", "-1"),
        ("retention.bytes", "-1", "1000000", "-1"),
        ("cleanup.policy", "delete", "compact", "delete"),
        ("cleanup.policy", "compact,delete", "delete", "compact,delete"),
    ],
)
async def test_restored_topic_keeps_what_either_cluster_keeps(
    world, key, in_source, in_target, expected
):
    source = await world.start()
    await source.create("web")
    await source.admin.alter_configs({DEFAULTS: [ConfigChange(f"log.{key}", in_source)]})
    await world.back_up(source)
    target = await world.start(**{f"log.{key}": in_target})

    await world.restore_topic(target, "web", "web")

    assert await setting_of(target, "web", key) == expected


async def test_topic_compacted_by_the_brokers_files_stays_compacted(world):
    source = await world.start(log_cleanup_policy="compact")
    await source.create("table")
    await world.back_up(source)

    assert await setting_of(await world.restored(), "table", "cleanup.policy") == "compact"


async def test_cluster_with_fewer_brokers_can_create_topics(world, source):
    await source.admin.alter_configs({DEFAULTS: [ConfigChange("default.replication.factor", "3")]})
    await world.back_up(source)
    restored = await world.restored()

    await restored.create("new")

    (topic,) = await restored.admin.describe_topics(["new"])
    assert topic.partitions[0].replicas == (0,)
