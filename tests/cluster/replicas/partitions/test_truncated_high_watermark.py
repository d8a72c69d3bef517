"""Records that replace truncated, committed ones do not count as committed after a crash."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.partitions.truncation import LogTruncator, PlannedTruncation
from ottla.common.record.batch import split_batches
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from tests.cluster.world import NO_BROKER, START_MS, World
from tests.support.batches import batch

WEB = TopicPartition("web", 0)

pytestmark = pytest.mark.parametrize("restarts", [False, True], ids=["truncated", "emptied"])


async def with_five_committed_records():
    world = World()
    await world.start()
    await world.create_topic("web")
    for _ in range(5):
        await world.appended()
    await world.change_partition(*WEB, leader=NO_BROKER)
    world.logs.checkpoint({WEB: 5})
    return world


async def truncate(world, offset, *, restarts, producers=None):
    """Return the error, if there is one."""
    truncator = LogTruncator(
        logs=world.logs,
        rounds=world.rounds,
        spare=world.directory.spare,
        clock=world.clock,
        log_thread=world.log_thread,
    )
    done, log = asyncio.get_running_loop().create_future(), world.partition().log
    truncator.truncate(
        PlannedTruncation(
            log=log,
            offset=offset,
            restarts=restarts,
            producers=producers,
            keeps_records=False,
            done=done.set_result,
        )
    )
    running = asyncio.create_task(truncator.run())
    try:
        return await done
    finally:
        running.cancel()


async def high_watermark_and_end_after_a_crash(world):
    await world.stop()
    world.disk.crash()
    restarted = World(disk=world.disk)
    restarted.image = world.image
    await restarted.start()
    found = restarted.logs.known_high_watermark(WEB), restarted.logs.get(WEB).log_end_offset
    await restarted.stop()
    return found


async def test_truncation_lowers_the_checkpointed_high_watermark(restarts):
    world = await with_five_committed_records()

    error = await truncate(world, 2, restarts=restarts)

    log = world.partition().log
    log.append(split_batches(batch(b"a", b"b", b"c", b"d")), leader_epoch=2, now_ms=START_MS)
    log.write_behind()
    log.flush()
    assert (await high_watermark_and_end_after_a_crash(world), error) == ((2, 6), None)


async def test_log_is_not_truncated_if_its_high_watermark_cannot_be_lowered(restarts):
    world = await with_five_committed_records()
    world.disk.fail("rename", errno.EIO, name_suffix="replication-offset-checkpoint.tmp")

    error = await truncate(world, 2, restarts=restarts)

    assert await high_watermark_and_end_after_a_crash(world) == (5, 5)
    assert isinstance(error, StorageError)
