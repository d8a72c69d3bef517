"""Only a leader deletes by age or size, and only by a time and settings that are confirmed."""

import pytest

from ottla.common.record.batch import RecordBatch, with_header
from ottla.model.errors import InvalidTimestampError, OutOfOrderSequenceError
from ottla.model.replacing import replace
from ottla.replication.follower import LinkOpened
from tests.cluster.world import ME, OTHER, START_MS, receive, until
from tests.support.batches import batch

HOUR_MS = 3_600_000
YEAR_MS = 365 * 24 * HOUR_MS


async def check(world, after_ms=1_000):
    world.clock.passed_ms += after_ms
    await world.maintenance.run_due()
    return world.partition().log.log_start_offset


async def follow_with_one_record(world):
    both = ME, OTHER
    await world.change_partition("web", 0, replicas=both, in_sync_replicas=both, leader=OTHER)
    partition, sent = world.partition(), RecordBatch.at(batch())
    if partition.following.call is None:
        partition.following.step(LinkOpened())
    stored = with_header(replace(sent.header, partition_leader_epoch=1), sent.records)
    receive(partition.following, bytes(stored.view), high_watermark=1)
    await until(lambda: partition.high_watermark == 1)
    return partition


@pytest.mark.parametrize("limit", ["retention_ms", "retention_bytes"])
async def test_a_follower_deletes_nothing_by_its_own_retention(world, limit):
    await world.alter_topic("web", segment_ms="1000", **{limit: "0"})
    await follow_with_one_record(world)

    assert await check(world, YEAR_MS) == 0


async def test_a_follower_removes_the_segments_that_its_leader_has_deleted(world):
    partition = await follow_with_one_record(world)
    partition.log.delete_records_before(1)

    await check(world)

    assert partition.log.size_bytes == 0


async def test_a_leader_deletes_by_age_only_once_the_time_is_confirmed(world):
    await world.appended()
    world.clock.is_confirmed = False
    unconfirmed = await check(world, YEAR_MS)
    world.clock.is_confirmed = True

    assert (unconfirmed, await check(world)) == (0, 1)


async def test_a_leader_deletes_by_the_size_of_the_topic_without_a_confirmed_time(world):
    await world.alter_topic("web", segment_ms="1000", retention_bytes="0")
    await world.appended()
    world.clock.is_confirmed = False

    assert await check(world, 2_000) == 1


async def test_after_a_jump_records_expire_by_the_earlier_time(world):
    await world.alter_topic("web", retention_ms=str(HOUR_MS))
    await world.appended()
    world.clock.jumped_by_ms = YEAR_MS

    assert (await check(world), await check(world, HOUR_MS)) == (0, 1)


async def test_a_partition_gets_the_defaults_that_peers_confirm_later(world):
    world.static_settings["log.retention.ms"] = "5"

    world.replicas.defaults_changed()

    await until(lambda: world.partition().log.config.retention_ms == 5)


async def test_producers_do_not_expire_by_a_jump(world):
    await world.appended(batch(producer_id=7, producer_epoch=0, sequence=0))
    world.clock.jumped_by_ms = YEAR_MS

    await check(world, HOUR_MS)

    late = batch(producer_id=7, producer_epoch=0, sequence=55, timestamp_ms=-1)
    assert isinstance(await world.append(late), OutOfOrderSequenceError)


async def test_a_record_stamped_by_a_machine_that_has_just_woken_up_is_accepted(world):
    world.clock.machine_ahead_ms = 10 * HOUR_MS

    await world.appended(batch(timestamp_ms=START_MS + 10 * HOUR_MS))

    assert world.log_end() == 1


async def test_no_timestamp_is_rejected_by_a_clock_that_is_not_confirmed(world):
    world.clock.is_confirmed, world.clock.wall_set_by_ms = False, -YEAR_MS

    await world.appended(batch(timestamp_ms=START_MS))

    assert world.log_end() == 1


async def test_a_wrong_machine_clock_does_not_admit_other_wrong_timestamps(world):
    world.clock.machine_ahead_ms = -YEAR_MS

    result = await world.append(batch(timestamp_ms=START_MS + 2 * HOUR_MS))

    assert isinstance(result, InvalidTimestampError)
