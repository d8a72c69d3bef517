"""A key index takes only spare space to be built or merged, and keeps up with producers."""

import pytest

from ottla.model.replacing import replace
from ottla.storage.keys.merging import due_merge
from ottla.storage.keys.runs import Run
from tests.cluster.serving.keys.test_index import COMPACTED, SIZES, Indexed, until
from tests.cluster.small_disk import KEPT, RESERVE, SmallWorld


@pytest.fixture
async def table(tmp_path):
    world = SmallWorld()
    await world.start()
    indexed = Indexed(world, tmp_path)
    yield indexed
    await indexed.stop()
    await world.stop()


async def failure(table):
    await until(lambda: table.partition.key_index.failure)
    return table.partition.key_index.failure


async def test_build_waits_for_spare_space_and_then_finishes(table):
    sizes = replace(SIZES, lag_offsets=1)
    await table.create(sizes)
    await table.stop()
    for _ in range(10):
        await table.put(b"a", b"b", b"c", b"d")
    table.world.leave_free(KEPT)
    table.start(sizes)

    assert "a flush is waiting for free space" in await failure(table)
    assert not table.file.exists()
    table.world.leave_free(4 * RESERVE)
    await until(lambda: table.index.end_offset == 40 and not table.partition.key_index.failure)


async def test_index_keeps_up_with_producers_without_spare_space(table):
    await table.create()
    table.world.leave_free(KEPT)

    for key in (b"a", b"b"):
        await table.flush(key)

    await until(lambda: table.index.run_count == 1)


async def test_merge_waits_on_a_full_disk(table):
    await table.create(**COMPACTED)
    await table.put(b"a")
    await table.roll()
    await table.checkpointed()
    await table.put(b"b")
    table.world.leave_free(RESERVE // 2)

    await table.roll()

    assert "a merge is waiting for free space" in await failure(table)
    assert (table.index.run_count, await table.offset_of(b"a")) == (2, 0)
    table.world.leave_free(4 * RESERVE)
    await until(lambda: table.index.run_count == 1 and not table.partition.key_index.failure)


async def test_index_on_a_full_disk_does_not_hold_compaction_back(table):
    await table.create(**COMPACTED)
    await table.put(b"a", b"a")
    table.world.leave_free(RESERVE // 2)

    await table.roll()

    await table.checkpointed()


def test_merge_that_does_not_fit_gives_way_to_one_of_newer_runs():
    runs = [
        Run(run_id=b"", start_offset=start, end_offset=end, entry_count=end - start)
        for start, end in ((0, 20), (20, 30), (30, 40))
    ]

    assert due_merge(runs, log_start_offset=0) == runs
    assert due_merge(runs, log_start_offset=0, fits=lambda some: len(some) < 3) == runs[1:]
