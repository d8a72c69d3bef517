"""A restarted log reports it if the leader's producers cannot be stored, and starts anyway."""

import errno

import pytest

from tests.cluster.replicas.partitions.test_truncated_high_watermark import (
    truncate,
    with_five_committed_records,
)
from tests.storage.test_cutting import producers_before


@pytest.mark.parametrize("is_full", [False, True])
async def test_producers_that_cannot_be_stored_are_logged(caplog, is_full):
    world = await with_five_committed_records()
    if is_full:
        world.disk.fail("append", errno.ENOSPC, name_suffix=".snapshot")

    error = await truncate(world, 3, restarts=True, producers=producers_before(3))
    await world.stop()

    assert (error, "replica.producers_not_stored" in caplog.messages) == (None, is_full)
