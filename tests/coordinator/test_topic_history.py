"""The shards of a broker share one history of topics, and do not disturb each other through it."""

import gc
import tracemalloc

import pytest

from ottla.coordinator.shard import GroupShard
from ottla.coordinator.topic_history import NEW_TOPICS_REMEMBERED_MS
from tests.coordinator.shell import Member, stable
from tests.coordinator.test_missed_partitions import Cluster
from tests.coordinator.test_new_partitions import begins


def neighbour(cluster):
    """Load an empty shard on the same broker."""
    shard = GroupShard(cluster.settings, new_member_id=str, history=cluster.history)
    shard.image_changed(cluster.image, cluster.now_ms)
    shard.loaded(cluster.now_ms)
    return shard


def bytes_kept_for_topics(shard_count):
    cluster = Cluster()
    shards, images = [neighbour(cluster) for _ in range(shard_count)], []
    for number in range(300):
        cluster.create(f"t{number}")
        images.append(cluster.metadata.machine.state.image)
        if number % 2:
            cluster.metadata.delete(f"t{number}")
            images.append(cluster.metadata.machine.state.image)
    tracemalloc.start()
    try:
        for image in images:
            for shard in shards:
                shard.image_changed(image, cluster.now_ms)
        gc.collect()
        kept = tracemalloc.take_snapshot().statistics("filename")
    finally:
        tracemalloc.stop()
    return sum(each.size for each in kept if "/ottla/coordinator/" in str(each.traceback))


@pytest.mark.extended
def test_new_and_deleted_topics_take_no_memory_per_shard():
    bounded_sightings_bytes = 10_000
    assert bytes_kept_for_topics(6) - bytes_kept_for_topics(1) < 5 * bounded_sightings_bytes


def test_loading_an_empty_shard_does_not_make_old_topics_new_for_other_shards():
    cluster = Cluster()
    cluster.commit("other", "t", 1)
    cluster.fail_over()
    stable(Member(cluster))
    cluster.wait(1_000)

    neighbour(cluster)

    assert begins(cluster, "t") == -1


def test_shard_that_sees_a_topic_late_does_not_change_its_creation_time():
    cluster = Cluster()
    late = neighbour(cluster)
    for name in ("a", "b"):
        cluster.create(name)
        cluster.notify()
    stable(Member(cluster))

    late.image_changed(cluster.image, cluster.now_ms + 1_000)

    assert begins(cluster, "a") == -1


def test_shard_that_sees_a_deletion_late_does_not_hide_a_later_deletion():
    cluster = Cluster()
    late = neighbour(cluster)
    cluster.metadata.delete("t")
    cluster.create("t")
    cluster.notify()
    second = cluster.topic_id("t")
    cluster.metadata.delete("t")
    cluster.notify()

    late.image_changed(cluster.image, cluster.now_ms)

    assert cluster.history.deleted_id("t") == second


def test_creation_time_expires():
    cluster = Cluster()
    assert cluster.history.created_ms(cluster.topic_id("t")) is not None
    cluster.wait(NEW_TOPICS_REMEMBERED_MS)

    cluster.create("later")
    cluster.notify()

    assert cluster.history.created_ms(cluster.topic_id("t")) is None
