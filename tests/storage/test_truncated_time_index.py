"""Retention keeps a segment whose time index has lost the entry of its newest record."""

from __future__ import annotations

import pytest

from ottla.model.ids import Offset
from ottla.storage.log.retention_plan import CheckBudget, carry_out, plan_retention
from tests.storage.world import NOW_MS, World, batch

OLD_MS = NOW_MS - 10_000
BATCHES, YOUNG = 400, 300


def with_young_batch(*, young_ms, closed, truncated):
    """The first batch is the second youngest, and the youngest is far from both ends."""
    world = World(retention_ms=1_000)
    for offset in range(BATCHES):
        at_ms = {0: OLD_MS + 1, YOUNG: young_ms}.get(offset, OLD_MS)
        world.append(batch(b"v" * 500, at_ms=at_ms))
    if closed:
        world.log.roll(now_ms=NOW_MS)
    world.log.close()
    world.checkpoint()
    if truncated:
        world.disk.open(world.file(0, ".timeindex")).truncate(12)
    world.log = world.open(clean=True)
    return world


def retain(world, *, wall_ms=NOW_MS):
    """Plan with the smallest budget until nothing is left to check; return the number of plans."""
    for count in range(1, 10):
        plan = plan_retention(
            world.log, high_watermark=Offset(BATCHES), wall_ms=wall_ms, budget=CheckBudget(0)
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
