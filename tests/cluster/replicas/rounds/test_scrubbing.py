"""A record leaves the journal's files on request, or two checkpoints after it was written."""

import errno

import pytest

from ottla.model.errors import StorageError
from tests.cluster.replicas.rounds.test_rounds import end_after_start, running, with_topic
from tests.cluster.world import DIRECTORY
from tests.support.batches import batch

SECRET = b"ada@people.example"


def is_in_journal(disk):
    directory = DIRECTORY / "journal"
    return any(SECRET in disk.read(directory / name) for name in disk.list(directory))


async def with_secret(world):
    await with_topic(world)
    await world.begin(("web", 0, batch(SECRET))).wait()
    assert is_in_journal(world.disk)


async def test_scrubbed_record_is_only_in_its_log_after_a_power_cut():
    async with running() as world:
        await with_secret(world)

        await world.rounds.logs.scrub_journal()
    world.disk.crash()

    assert not is_in_journal(world.disk)
    assert await end_after_start(world.disk) == 2


async def test_periodic_scrubbing_waits_one_period_for_new_entries_to_do_its_work():
    async with running() as world:
        await with_secret(world)
        is_there = []

        for _ in range(2):
            await world.rounds.logs.checkpoint()
            await world.rounds.logs.checkpoints.scrub_aged()
            is_there.append(is_in_journal(world.disk))

        assert is_there == [True, False]


async def test_scrubbing_that_found_the_disk_full_is_continued_by_the_next_call():
    async with running() as world:
        await with_secret(world)
        await world.rounds.logs.checkpoint()
        world.disk.fail("overwrite", errno.ENOSPC)
        with pytest.raises(StorageError):
            await world.rounds.logs.scrub_journal()

        await world.rounds.logs.scrub_journal()

        assert not is_in_journal(world.disk)
