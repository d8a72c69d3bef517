"""Whole brokers, in virtual time, agree on a topic's hash, also while some of them are down."""

import pytest

from ottla.cluster.api.publish import Publication, RecordToPublish
from ottla.common.record.key_hash import crc32_partition, partition_for_key
from ottla.model.ids import TopicPartition
from tests.simulation.small_cluster import running_cluster
from tests.support.batches import batch

KEYS = [b"key %d" % number for number in range(30)]


def write_like_librdkafka(cluster, topic):
    for key in KEYS:
        cluster.produce(TopicPartition(topic, crc32_partition(key, 3)), batch(key=key))
    cluster.wait(500)


def published_partitions(cluster, machine, topic, keys):
    process, results = machine.process, []

    async def publish():
        request = Publication(topic, [RecordToPublish(key) for key in keys])
        results.append(await process.broker.services.publish.publish(request))

    process.run("publish", lambda: process.spawn(publish()))
    cluster.until(lambda: results, 20_000)
    return [partition for partition, _ in results[0].positions]


@pytest.mark.extended
def test_any_broker_follows_the_keys_at_other_leaders_and_stores_their_hash():
    with running_cluster() as cluster:
        write_like_librdkafka(cluster, "web")

        found = published_partitions(cluster, cluster.machines[0], "web", KEYS)

        assert found == [crc32_partition(key, 3) for key in KEYS]
        assert cluster.image.topics["web"].configs["key.hash"] == "crc32"


@pytest.mark.extended
def test_hash_is_followed_without_a_controller_and_with_offline_partitions():
    with running_cluster() as cluster:
        write_like_librdkafka(cluster, "lone")
        survivor = cluster.choose(controller=False)
        (own,) = cluster.led_by(survivor, "lone")
        keys = [key for key in KEYS if crc32_partition(key, 3) == own.partition]
        assert any(partition_for_key(key, 3) != own.partition for key in keys)
        for machine in cluster.machines:
            if machine is not survivor:
                machine.kill(power=False)

        assert set(published_partitions(cluster, survivor, "lone", keys)) == {own.partition}
