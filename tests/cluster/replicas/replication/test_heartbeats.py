"""A heartbeat of an idle follower skips the leader's step, but never hides a change."""

import asyncio
from unittest.mock import ANY

import pytest

from ottla.cluster.replicas.replication.send_progress import SendProgress
from ottla.model.errors import NotLeaderOrFollowerError
from ottla.replication.leader import IsrMember
from ottla.v1.replication_pb2 import FollowPartition
from tests.cluster.replicas.replication.following import THIRD, append, turns
from tests.cluster.world import ME, OTHER, until

MANY = 50


async def idle_follower(leading, broker_id=OTHER):
    """Return a follower that has acknowledged all three records of partition 0."""
    follower = leading.follower(broker_id)
    follower.begin(0)
    await follower.has(3)
    follower.acknowledge(3)
    await turns()
    return follower


async def stop_reading(leading, follower):
    """Block the stream's writer, so that only a heartbeat can end a partition."""
    follower.reads.clear()
    append(leading, number=1)
    await turns()


async def followed_counts(partitions):
    """Return how many partitions are followed, as another task sees it over some turns."""
    counts = []
    for _ in range(20):
        counts.append(sum(bool(partition.followers) for partition in partitions))
        await asyncio.sleep(0)
    return list(dict.fromkeys(counts))


async def many_partitions(leading):
    await leading.delete_topic("orders")
    await leading.put_orders(partitions=MANY)
    return [leading.partition("orders", number) for number in range(MANY)]


async def test_heartbeat_skips_the_step_only_while_nothing_is_new(leading):
    progress = SendProgress(
        leading.partition("orders"),
        FollowPartition(),
        IsrMember(OTHER, 1),
        changes=None,
        updates=None,
        sent_rounds=None,
    )
    progress.begin(None)
    progress.put([], None)
    assert progress.fetched_again()

    append(leading)

    assert not progress.fetched_again()


async def test_idle_follower_learns_the_log_start_that_retention_has_raised(leading):
    for _ in range(3):
        append(leading)
    follower = await idle_follower(leading)
    leading.partition("orders").log.delete_records_before(2)

    follower.say(alive=True)

    await follower.heard(lambda: follower.entries[-1].log_start_offset == 2)


async def test_idle_follower_learns_that_the_last_replica_has_caught_up(leading):
    append(leading, b"a", b"b", b"c")
    await leading.alter_topic("orders", cleanup_policy="compact")
    await leading.change_partition("orders", 0, in_sync_replicas=(ME, OTHER))
    follower = await idle_follower(leading)
    await follower.heard(lambda: follower.high_watermark() == 3)
    assert follower.entries[-1].replicated_offset == 0
    await idle_follower(leading, THIRD)

    follower.say(alive=True)

    await follower.heard(lambda: follower.entries[-1].replicated_offset == 3)


async def test_heartbeat_after_a_resignation_ends_that_partition_and_not_the_stream(leading):
    follower = leading.follower()
    follower.begin(0, 1)
    await follower.heard(lambda: len(follower.entries) == 2)
    await stop_reading(leading, follower)
    await leading.change_partition("orders", 0, leader=OTHER)

    follower.say(alive=True)
    await turns()
    follower.reads.set()

    assert isinstance(await follower.refused(0), NotLeaderOrFollowerError)
    assert not follower.call.done()


async def test_other_tasks_run_while_many_partitions_begin(leading):
    partitions = await many_partitions(leading)

    leading.follower().begin(*range(MANY))

    assert await followed_counts(partitions) == [0, ANY, MANY]


@pytest.mark.extended
async def test_other_tasks_run_during_a_heartbeat_for_many_partitions(leading):
    partitions = await many_partitions(leading)
    follower = leading.follower()
    follower.begin(*range(MANY))
    await until(lambda: len(follower.entries) == MANY)
    await stop_reading(leading, follower)
    await leading.delete_topic("orders")

    follower.say(alive=True)

    counts = await followed_counts(partitions)
    follower.reads.set()
    assert counts == [MANY, ANY, 0]
