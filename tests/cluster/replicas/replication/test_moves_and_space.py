"""A replica that a move adds pauses before its disk is full, and continues when there is space."""

import pytest

from tests.cluster.replicas.replication.copying import CopyingWorld, Pair
from tests.cluster.small_disk import KEPT, RESERVE, SmallDisk
from tests.cluster.world import ME, OTHER, partition, until
from tests.support.batches import batch


class SmallCopyingWorld(SmallDisk, CopyingWorld):
    pass


@pytest.fixture
async def pair():
    pair = Pair()
    pair.one.remote = pair.two = SmallCopyingWorld(OTHER)
    pair.two.remote = pair.one
    await pair.start()
    await pair.put_orders(part=partition((ME,)))
    await pair.one.appended(batch(b"v" * (RESERVE // 8)), name="orders")
    pair.two.leave_free(KEPT + RESERVE // 16)
    yield pair
    await pair.stop()


async def test_added_replica_waits_for_spare_space_with_a_warning(pair, caplog):
    await pair.change(replicas=(ME, OTHER), adding_replicas=(OTHER,))
    added = pair.two.partition("orders")

    await until(lambda: added.following.is_paused)
    assert (added.log.log_end_offset, pair.two.directory.is_full) == (0, False)
    assert "replica.waiting_for_space" in caplog.messages

    pair.two.leave_free(2 * RESERVE)
    added.resume()
    await pair.copied()


async def test_replica_that_the_partition_already_has_catches_up_in_the_margin(pair):
    await pair.change(replicas=(ME, OTHER))

    await pair.copied()
