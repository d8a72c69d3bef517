"""A new leader whose log does not continue the archive begins anew at the archive's end."""

import errno

import pytest

from ottla.common.record.batch import split_batches
from ottla.model.archive import Archive, ArchivedEpoch
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.world import DIRECTORY, OTHER, until
from tests.support.batches import batch

RESTARTED = "replica.restarted_at_archive_end"


@pytest.fixture
async def pair():
    """Both replicas have three records of epoch 0."""
    running = Pair()
    await running.start()
    await running.put_orders()
    for value in (b"a", b"b", b"c"):
        await running.one.appended(batch(value), name="orders")
    await running.copied()
    yield running
    await running.stop()


async def elect_follower(pair, *, archived_to, last_epoch):
    epochs = (ArchivedEpoch(epoch=last_epoch, start_offset=0),)
    archive = Archive(start_offset=0, end_offset=archived_to, epochs=epochs)
    await pair.change(
        leader=OTHER, in_sync_replicas=(OTHER,), unclean_epoch=1, archive=archive, to=(pair.two,)
    )


def kept_offsets(disk):
    return [
        each.header.base_offset
        for name in disk.list(DIRECTORY)
        if name.endswith("-truncated")
        for file in disk.list(DIRECTORY / name)
        if file.endswith(".log")
        for each in split_batches(disk.read(DIRECTORY / name / file))
    ]


async def next_offset(world):
    return (await world.appended(batch(b"new"), name="orders", acks=1)).base_offset


@pytest.mark.extended
async def test_log_that_continues_the_archive_is_kept(pair, events):
    await elect_follower(pair, archived_to=2, last_epoch=0)

    assert (await next_offset(pair.two), events(RESTARTED)) == (3, [])


async def test_log_that_ends_before_the_archive_does_not_reuse_archived_offsets(pair, events):
    await elect_follower(pair, archived_to=5, last_epoch=0)

    assert (await next_offset(pair.two), len(events(RESTARTED))) == (5, 1)


@pytest.mark.extended
async def test_log_with_another_history_keeps_its_later_records_aside(pair):
    await elect_follower(pair, archived_to=1, last_epoch=1)

    assert (await next_offset(pair.two), kept_offsets(pair.two.disk)) == (1, [1, 2])


@pytest.mark.extended
async def test_log_that_restarts_before_its_start_has_the_new_start_as_its_low_watermark(pair):
    hosted = pair.two.partition("orders")
    hosted.apply_journaled()
    hosted.delete_records_before(2)
    hosted.log_start_kept(2)

    await elect_follower(pair, archived_to=1, last_epoch=1)

    assert (hosted.local_start_offset, hosted.leader.low_watermark) == (1, 1)


async def test_replica_leads_only_when_it_has_had_space_to_keep_its_records(pair):
    pair.two.disk.fail("make_directory", errno.ENOSPC, name_suffix="-truncated")
    await elect_follower(pair, archived_to=1, last_epoch=1)
    assert (pair.two.partition("orders").is_leader, pair.two.log_end("orders")) == (False, 3)

    pair.two.directory.has_room()
    pair.two.replicas.resume()

    await until(lambda: pair.two.partition("orders").is_leader)
    assert (await next_offset(pair.two), kept_offsets(pair.two.disk)) == (1, [1, 2])
