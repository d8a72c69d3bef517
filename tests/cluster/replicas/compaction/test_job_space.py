"""A compaction claims space for one segment at a time, and borrows only to free much more."""

import random

import pytest

from ottla.cluster.replicas.compaction.space import (
    EARLY_ROLL_BYTES_MIN,
    NEARLY_FULL_DIRTY_RATIO,
    SMALL_SEGMENT_BYTES,
    JobSpace,
    early_dirty_ratio,
    roll_early,
)
from ottla.cluster.replicas.partitions.spare_space import SpareSpace
from ottla.model.limits import MIB
from ottla.storage.compaction.space import SegmentPlanned
from tests.cluster.small_disk import KEPT, RESERVE, SmallWorld
from tests.cluster.world import START_MS
from tests.storage.compacting import keyed


@pytest.mark.parametrize("seed", range(20))
def test_segment_gets_the_space_that_it_may_take_and_the_smallest_shortfall_is_kept(seed):
    chance, free_bytes = random.Random(seed), 8 * MIB + seed * MIB // 2
    spare = SpareSpace(lambda: (free_bytes, 8 * MIB))
    available = {each: spare.available_bytes(may_borrow=each) for each in (False, True)}
    job, rejected_sizes = JobSpace(spare, "a compaction"), []

    for base_offset in range(15):
        size_bytes = chance.choice([1, 2, 4, 8, 16]) * MIB // 2
        planned = SegmentPlanned(
            base_offset=base_offset,
            size_bytes=size_bytes,
            replaced_bytes=chance.choice([size_bytes, 2 * size_bytes - 1, 2 * size_bytes]),
            is_measured=chance.random() < 0.8,
        )
        is_worth_it = size_bytes <= SMALL_SEGMENT_BYTES or planned.replaced_bytes == 2 * size_bytes
        fits = size_bytes <= available[planned.is_measured and is_worth_it]
        rejected_sizes += [size_bytes] * (planned.is_measured and not fits)

        assert job.ask(planned) == fits
        assert [each.size_bytes for each in spare.claims] == [size_bytes] * fits
        assert job.unfinished == (base_offset if fits else None)
        assert (job.shortfall and job.shortfall.size_bytes) == min(rejected_sizes, default=None)


@pytest.fixture
async def world():
    running = SmallWorld()
    await running.start()
    await running.create_topic("table", cleanup_policy="compact")
    yield running
    await running.stop()


async def test_less_dirt_makes_a_log_due_as_its_disk_fills_up(world):
    ratios = []
    for free_bytes in (2 * RESERVE, KEPT, RESERVE // 2):
        world.leave_free(free_bytes)
        ratios.append(early_dirty_ratio(world.directory))

    assert ratios == [None, NEARLY_FULL_DIRTY_RATIO, 0]


async def test_active_segment_is_closed_early_once_it_has_the_dirty_share_of_its_log(world):
    log, rolled = world.partition("table").log, []
    for _ in range(8):
        batch = keyed((b"key", bytes(EARLY_ROLL_BYTES_MIN)), at_ms=START_MS)
        await world.appended(bytes(batch.view), name="table")
        rolled.append(roll_early(log, dirty_ratio=0.45, wall_ms=START_MS))

    assert [number for number, did in enumerate(rolled, start=1) if did] == [1, 2, 4, 8]
