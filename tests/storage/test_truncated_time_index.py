"""Lookups and retention find the newest record of a segment whose index has lost its end."""

import pytest

from ottla.model.ids import Offset
from ottla.storage.log.retention_plan import CheckBudget, carry_out, plan_retention
from tests.storage.world import NOW_MS, World, batch

OLD_MS = NOW_MS - 10_000
BATCHES, YOUNG = 400, 300


def with_young_batch(*, young_ms, closed, truncated, value_bytes=500):
    """The first batch is the second youngest, and the youngest is far from both ends."""
    world = World(retention_ms=1_000)
    for offset in range(BATCHES):
        at_ms = {0: OLD_MS + 1, YOUNG: young_ms}.get(offset, OLD_MS)
        world.append(batch(b"v" * value_bytes, at_ms=at_ms))
    if closed:
        world.log.roll(now_ms=NOW_MS)
    restart(world, truncated={".timeindex": 12} if truncated else {})
    return world


def restart(world, *, truncated):
    world.log.close()
    world.checkpoint()
    world.disk.modified_at_ms = OLD_MS  # so only a timestamp can keep a record
    for suffix, size_bytes in truncated.items():
        world.disk.open(world.file(0, suffix)).truncate(size_bytes)
    world.log = world.open(clean=True)


def by_time(world):
    return world.log.offset_for_timestamp(NOW_MS, end_offset=world.log.log_end_offset)


def newest(world):
    return world.log.record_with_max_timestamp(end_offset=world.log.log_end_offset)


def retain(world, *, wall_ms=NOW_MS):
    """Plan with the smallest budget until nothing is left to check; return the number of plans."""
    for count in range(1, 10):
        plan = plan_retention(
            world.log,
            high_watermark=world.log.log_end_offset,
            wall_ms=wall_ms,
            budget=CheckBudget(0),
        )
        if plan is not None:
            carry_out(plan, wall_ms=wall_ms)
        if plan is None or not plan.is_partial:
            return count
    raise AssertionError("the check does not end")


@pytest.mark.parametrize("closed", [True, False], ids=["closed", "active"])
def test_segment_expires_with_the_record_that_its_index_has_lost(closed):
    world = with_young_batch(young_ms=NOW_MS, closed=closed, truncated=True)

    retain(world)
    assert world.log.log_start_offset == 0

    retain(world, wall_ms=NOW_MS + 1_001)
    assert world.log.log_start_offset == BATCHES


def test_segment_with_unordered_timestamps_is_checked_in_steps_and_then_expires():
    world = with_young_batch(young_ms=OLD_MS, closed=True, truncated=False)

    assert retain(world) == 4
    assert world.log.log_start_offset == BATCHES


def test_corrupt_timestamp_does_not_keep_a_segment():
    world = with_young_batch(young_ms=OLD_MS, closed=True, truncated=False)
    batch_bytes = len(world.content(0, ".log")) // BATCHES
    world.disk.flip_bit(world.file(0, ".log"), YOUNG * batch_bytes + 36)

    retain(world)

    assert world.log.log_start_offset == BATCHES


@pytest.mark.parametrize("find", [by_time, newest])
@pytest.mark.parametrize("closed", [True, False], ids=["closed", "active"])
@pytest.mark.parametrize("truncated", [{".timeindex": 12}, {".index": 8}], ids=["time", "offset"])
def test_lookup_finds_the_record_that_an_index_has_lost(find, closed, truncated):
    world = with_young_batch(young_ms=NOW_MS, closed=closed, truncated=False)
    restart(world, truncated=truncated)

    assert find(world).offset == YOUNG


@pytest.mark.parametrize(
    ("closed", "value_bytes"),
    [(False, 50), (False, 500), (True, 500)],
    ids=["active", "with a restart point", "active again"],
)
def test_later_entries_do_not_hide_the_loss(closed, value_bytes):
    world = with_young_batch(
        young_ms=NOW_MS, closed=closed, truncated=True, value_bytes=value_bytes
    )
    if closed:
        world.log.truncate_to(Offset(BATCHES - 1), now_ms=NOW_MS)
    world.append(batch(b"v", at_ms=OLD_MS + 2))
    restart(world, truncated={})

    retain(world)

    assert world.log.log_start_offset == 0
    assert by_time(world).offset == YOUNG
