"""Records that must be saved before a truncation are saved only if they fit, and never in part."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.partitions.spare_space import NoSpareSpaceError
from ottla.cluster.replicas.partitions.truncation import LogTruncator, PlannedTruncation
from ottla.model.errors import DiskFullError
from tests.cluster.small_disk import RESERVE, SmallWorld
from tests.cluster.world import DIRECTORY, NO_BROKER
from tests.support.batches import batch


@pytest.fixture
async def world():
    world = SmallWorld()
    await world.start()
    await world.create_topic("web")
    for _ in range(5):
        await world.appended(batch(b"v" * (RESERVE // 4)))
    await world.change_partition("web", 0, leader=NO_BROKER)
    yield world
    await world.stop()


async def truncate(world, offset):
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
            log=log, offset=offset, restarts=False, keeps_records=True, done=done.set_result
        )
    )
    running = asyncio.create_task(truncator.run())
    try:
        return await done
    finally:
        running.cancel()


def kept(world):
    return [name for name in world.disk.list(DIRECTORY) if name.endswith("-truncated")]


async def test_truncation_waits_if_its_records_cannot_be_saved(world):
    world.leave_free(RESERVE)

    assert isinstance(await truncate(world, 1), NoSpareSpaceError)
    assert (world.log_end(), kept(world)) == (5, [])


async def test_few_records_are_saved_in_the_reserve(world):
    world.leave_free(RESERVE - 1)

    assert await truncate(world, 4) is None
    assert (world.log_end(), len(kept(world))) == (4, 1)


async def test_failed_copy_is_removed(world):
    await world.rounds.logs.release([world.partition().log])
    world.disk.fail("append", errno.ENOSPC)

    assert isinstance(await truncate(world, 1), DiskFullError)
    assert kept(world) == []
