"""On full disks, a partition rejects producers and replicates what it needs in the reserve."""

import pytest

from ottla.cluster.replicas.partitions.data_directory import DataDirectory, Use
from ottla.cluster.replicas.partitions.follower import PAUSE_WHILE_FULL_MS
from ottla.model.errors import DiskFullError
from ottla.model.limits import KIB
from simulation.loop import let_pass
from tests.cluster.replicas.partitions.lone_partition import BOTH, LonePartition, image_of
from tests.cluster.replicas.partitions.test_partition_roles import leader_sends
from tests.cluster.world import DIRECTORY, ME, OTHER
from tests.storage.test_append_edges import at
from tests.storage.world import batch
from tests.support.virtual_time import in_virtual_time

RESERVE_BYTES = 80 * KIB


def on_full_disk(*, free_bytes=RESERVE_BYTES // 2, **configs):
    directory = DataDirectory(
        DIRECTORY, space=lambda: (free_bytes, 100 * RESERVE_BYTES), reserve_bytes=RESERVE_BYTES
    )
    directory.look()
    return LonePartition(directory=directory, **configs)


def follow(lone, isr):
    image = image_of(leader=OTHER, isr=isr)
    lone.partition.follow(image, broker_id=ME, serving=frozenset(BOTH))


def is_appended(lone, **fields):
    leader_sends(lone, records=bytes(at(3).view), **fields)
    return lone.log.log_end_offset == 4


@in_virtual_time
async def test_full_leader_rejects_producers_but_not_coordinators():
    lone = on_full_disk()
    lone.lead()

    with pytest.raises(DiskFullError):
        lone.append()
    lone.partition.append([batch()], acks=1, use=Use.COORDINATION)

    assert lone.log.log_end_offset == 4


@in_virtual_time
async def test_leader_rejects_what_a_needed_follower_has_no_space_for():
    lone = LonePartition(min_insync_replicas=2)
    lone.lead()
    lone.context.full_followers.report(OTHER, 1)

    with pytest.raises(DiskFullError, match=f"the disk of broker {OTHER} is full"):
        lone.append()
    lone.partition.append([batch()], acks=1, use=Use.COPIES)
    lone.context.full_followers.report(OTHER, 0)
    lone.append()

    assert lone.log.log_end_offset == 5


@in_virtual_time
async def test_leader_ignores_a_full_follower_that_it_does_not_need():
    lone = LonePartition(min_insync_replicas=1)
    lone.lead()
    lone.context.full_followers.report(OTHER, 1)

    assert lone.append().end_offset == 4


@pytest.mark.parametrize("isr", [BOTH, (OTHER,)])
@pytest.mark.parametrize(("minimum", "expected"), [(1, False), (2, True)])
@in_virtual_time
async def test_full_follower_replicates_only_where_it_is_needed(isr, minimum, expected):
    lone = on_full_disk(min_insync_replicas=minimum)
    follow(lone, isr)

    assert is_appended(lone, high_watermark=4) is expected


@in_virtual_time
async def test_full_follower_that_cannot_catch_up_does_not_spend_the_reserve():
    lone = on_full_disk(min_insync_replicas=2)
    follow(lone, (OTHER,))

    assert not is_appended(lone, high_watermark=10_000)


@pytest.mark.parametrize(("high_watermark", "expected"), [(3, True), (4, False)])
@in_virtual_time
async def test_follower_with_all_committed_records_rejoins_after_copies_took_their_share(
    high_watermark, expected
):
    lone = on_full_disk(free_bytes=RESERVE_BYTES * 3 // 8, min_insync_replicas=2)
    follow(lone, (OTHER,))

    assert is_appended(lone, high_watermark=high_watermark) is expected


@in_virtual_time
async def test_paused_follower_still_deletes_what_its_leader_deletes():
    lone = on_full_disk(min_insync_replicas=1)
    follow(lone, (OTHER,))
    assert not is_appended(lone, high_watermark=4)
    assert not lone.fetcher.assigned

    await let_pass(PAUSE_WHILE_FULL_MS + 1)
    assert not is_appended(lone, high_watermark=4, log_start_offset=2)

    assert lone.log.log_start_offset == 2
    assert lone.context.directory.rejected_uses == 2


@in_virtual_time
async def test_paused_follower_continues_as_soon_as_it_is_needed():
    lone = on_full_disk(min_insync_replicas=1)
    follow(lone, BOTH)
    assert not is_appended(lone)

    lone.partition.follow(image_of(leader=OTHER), broker_id=ME, serving=frozenset())

    assert is_appended(lone)
