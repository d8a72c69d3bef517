"""Appends that just fill a segment, that follow a failure, or that have no records."""

import errno

import pytest

from ottla.common.record.batch import with_header
from ottla.common.record.rewriting import gap
from ottla.model.errors import RecordListTooLargeError, StorageError
from ottla.model.replacing import replace
from tests.storage.world import NOW_MS, World, batch, marker

SIZE = len(batch().view)


def at(offset, placed=None, epoch=0):
    placed = placed or batch()
    return with_header(
        replace(placed.header, base_offset=offset, partition_leader_epoch=epoch), placed.records
    )


def test_batches_of_a_leader_may_fill_a_segment_exactly():
    world = World(segment_bytes=2 * SIZE)

    assert world.append(batch(), batch()).end_offset == 2
    with pytest.raises(RecordListTooLargeError):
        world.append(batch(bytes(2 * SIZE)))


def test_follower_fills_each_segment_exactly_and_takes_one_batch_of_any_size():
    world = World(segment_bytes=2 * SIZE)

    world.log.append_replicated([at(offset) for offset in range(5)], now_ms=NOW_MS)
    world.log.append_replicated([at(5, batch(bytes(2 * SIZE)))], now_ms=NOW_MS)

    assert world.segment_bases() == [0, 2, 4, 5]


def test_epoch_0_is_entered_and_a_missing_epoch_is_not():
    world = World()

    world.log.append_replicated(
        [at(0, epoch=-1), at(1), at(2, gap(0, 1, leader_epoch=0), 2)], now_ms=NOW_MS
    )

    assert world.epochs() == [(0, 1), (2, 2)]


def test_first_producer_id_has_transactions_like_any_other():
    world = World()
    world.append(batch(producer=0, transactional=True))
    assert world.log.last_stable_offset(1) == 0

    world.append(marker(producer=0, aborted=True))

    (aborted,) = world.log.aborted_transactions(start_offset=0, end_offset=2)
    assert (aborted.producer_id, aborted.first_offset, aborted.last_offset) == (0, 0, 1)


def test_follower_appends_nothing_after_its_disk_has_failed():
    world = World()
    world.disk.fail("append", errno.EIO)

    for _ in range(2):
        with pytest.raises(StorageError):
            world.log.append_replicated([at(0)], now_ms=NOW_MS)

    assert world.log.log_end_offset == 0
