"""The compactor reports each kind of failure to the right place, and retries it later."""

import asyncio
import errno

import pytest

from ottla.cluster.replicas.compaction.compactor import COMPACTION_RETRY_MS
from ottla.cluster.replicas.compaction.messages import GroupCompacted, JobFinished
from tests.cluster.compactions import (
    CompactionsHere,
    compactor_of,
    fill,
    fill_more,
    keys_in,
)
from tests.cluster.world import ME, OTHER, until

COMPACTED = [(1, b"b"), (2, b"a"), (3, b"a")]


@pytest.fixture
async def compactions(world):
    await fill(world, b"a", b"b", b"a", b"a")
    return CompactionsHere(world.disk)


def before(compactions, kind, action):
    """Performs ``action`` once, before the first report of ``kind`` arrives."""

    def between(report):
        if isinstance(report, kind):
            compactions.between = lambda _: None
            action()

    compactions.between = between


def first_file(world, suffix):
    return world.partition("table").log.directory / f"{0:020d}{suffix}"


async def test_running_compactor_finds_new_work_and_stops_its_process_at_the_end(world):
    compactions = CompactionsHere(world.disk)
    running = asyncio.create_task(compactor_of(world, compactions).run())
    await until(lambda: compactions.stops)
    await fill(world, b"a", b"a", b"a")
    await until(lambda: world.counted.compactions)
    stops = compactions.stops

    running.cancel()
    await asyncio.wait([running])

    assert compactions.stops > stops


async def test_log_with_one_closed_segment_is_compacted(world):
    await fill(world, b"a", b"a")

    await compactor_of(world).run_due()

    assert len(world.counted.compactions) == 1


async def test_round_after_a_starved_one_gives_way_again(world, compactions):
    compactor = compactor_of(world, compactions)
    compactions.is_starved = True
    await compactor.run_due()
    compactions.is_starved = False
    await fill_more(world, b"a", b"a", b"a")

    await compactor.run_due()

    assert compactions.gave_way == [True, False, True]


@pytest.mark.parametrize("failing", ["segment", "checkpoint"])
async def test_failure_is_counted_until_the_retry_succeeds(world, compactions, caplog, failing):
    kind = JobFinished if failing == "checkpoint" else object
    before(compactions, kind, lambda: world.disk.fail("append", errno.ENOSPC))
    compactor = compactor_of(world, compactions)

    await compactor.run_due()
    world.clock.passed_ms += COMPACTION_RETRY_MS - 1
    await compactor.run_due()
    assert (compactor.failed_count, len(compactions.gave_way)) == (1, 1)
    assert caplog.messages.count("compaction.failed") == 1

    world.clock.passed_ms += 1
    await compactor.run_due()
    assert (compactor.failed_count, keys_in(world)) == (0, COMPACTED)


async def test_new_log_does_not_wait_because_an_earlier_one_of_its_name_failed(world, compactions):
    world.disk.fail("append", errno.ENOSPC)
    compactor = compactor_of(world, compactions)
    await compactor.run_due()
    await world.delete_topic("table")
    await fill(world, b"a", b"b", b"a", b"a")

    await compactor.run_due()

    assert keys_in(world) == COMPACTED


async def test_deleted_topic_has_neither_a_failure_nor_progress(world, compactions):
    world.disk.fail("append", errno.ENOSPC)
    compactor = compactor_of(world, compactions)
    await compactor.run_due()
    assert world.directory.compaction

    await world.delete_topic("table")

    assert compactor.failed_count == 0
    await compactor.run_due()
    assert world.directory.compaction == {}


async def test_swap_on_a_full_disk_stops_writes_and_is_finished(world, compactions):
    before(compactions, GroupCompacted, lambda: world.disk.fail("rename", errno.ENOSPC))

    await compactor_of(world, compactions).run_due()

    assert world.directory.is_full
    assert keys_in(world) == COMPACTED


async def test_swap_on_a_failing_disk_fails_the_directory(world, compactions):
    before(compactions, GroupCompacted, lambda: world.disk.fail("rename", errno.EIO))

    await compactor_of(world, compactions).run_due()

    assert world.directory.failure is not None
    assert world.counted.compactions == []


async def test_damage_in_a_segment_takes_the_replica_offline(world, compactions):
    await world.change_partition("table", 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    world.disk.flip_bit(first_file(world, ".log"), 1_000)

    await compactor_of(world, compactions).run_due()

    assert [str(partition) for partition in world.replicas.offline] == ["table-0"]


async def test_damaged_only_replica_is_not_read_again_at_once(world, compactions):
    world.disk.flip_bit(first_file(world, ".log"), 1_000)

    await compactor_of(world, compactions).run_due()

    assert len(compactions.gave_way) == 1


async def test_damage_found_while_planning_takes_the_replica_offline(world, compactions):
    await world.change_partition("table", 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER))
    segment = world.partition("table").log.segments.all[0]
    segment._indexes_checked = False  # as after a restart
    world.disk.open(first_file(world, ".timeindex")).append([b"torn"])
    world.disk.flip_bit(first_file(world, ".log"), 16)

    await compactor_of(world, compactions).run_due()

    assert [str(partition) for partition in world.replicas.offline] == ["table-0"]
    assert compactions.gave_way == []


@pytest.mark.extended
async def test_failure_is_forgotten_as_soon_as_the_retry_has_finished(world, compactions):
    world.disk.fail("append", errno.ENOSPC)
    compactor = compactor_of(world, compactions)
    await compactor.run_due()
    world.clock.passed_ms += COMPACTION_RETRY_MS

    retry = asyncio.create_task(compactor.run_due())
    await until(lambda: world.counted.compactions)

    assert compactor.failed_count == 0
    await retry
