"""A follower takes no bad batch, keeps committed records, and stops when its disk fails."""

import errno

import pytest

from ottla.common.record.batch import RecordBatch, restamped, with_header
from ottla.model.errors import InvalidRequestError, NotLeaderOrFollowerError
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.world import ME, OTHER, START_MS, receive, until
from tests.storage.world import marker
from tests.support.batches import batch


@pytest.fixture
async def pair():
    pair = Pair()
    await pair.start()
    await pair.put_orders()
    await pair.one.appended(name="orders")
    await pair.copied()
    yield pair
    await pair.stop()


def stored(sent):
    return b"".join(restamped(RecordBatch.at(sent), base_offset=1, leader_epoch=0))


def as_control(sent):
    return bytes(
        with_header(marker(producer=5, aborted=False).header, RecordBatch.at(sent).records).view
    )


async def until_begun(world, *, times):
    """Lets the follower's backoff pass until it has asked its leader so often."""

    def has_begun():
        world.clock.passed_ms += 1_000
        return sum(len(each.begin) for pipe in world.pipes for each in pipe.requests) >= times

    await until(has_begun)


@pytest.mark.parametrize(
    "records",
    [stored(batch())[:-1] + b"\xff", stored(as_control(batch()))],
    ids=["wrong checksum", "control batch without a marker"],
)
async def test_bad_batch_is_rejected_and_requested_again(pair, caplog, records):
    following = pair.two.partition("orders").following

    receive(following, records, high_watermark=1)

    await until_begun(pair.two, times=2)
    assert "replica.append_rejected" in caplog.messages
    assert pair.two.log_end("orders") == 1


@pytest.mark.parametrize(
    ("error", "logged"),
    [(NotLeaderOrFollowerError, []), (InvalidRequestError, ["replica.append_rejected"])],
)
async def test_rejection_is_retried_and_logged_unless_transient(pair, caplog, error, logged):
    following = pair.two.partition("orders").following

    following.rejected(error("no"), generation=following.next_generation - 1)

    await until_begun(pair.two, times=2)
    assert caplog.messages == logged


async def depose_with_one_more_record(pair):
    await pair.two.disconnect()
    await pair.one.appended(name="orders", acks=1)
    await pair.one.flushed()


async def test_committed_records_that_the_leader_lacks_are_kept_and_logged_once(pair, caplog):
    await depose_with_one_more_record(pair)
    await pair.change(in_sync_replicas=(ME,))

    await pair.change(leader=OTHER, in_sync_replicas=(OTHER,))
    await until(lambda: pair.one.partition("orders").following.committed_differs)
    await until_begun(pair.one, times=3)

    assert pair.one.log_end("orders") == 2
    assert caplog.messages.count("replica.committed_differs") == 1


async def test_truncation_that_fails_ends_copying_and_fails_the_directory(pair):
    await depose_with_one_more_record(pair)
    pair.one.disk.fail("truncate", errno.EIO, name_suffix=".log")

    await pair.change(leader=OTHER)

    await until(lambda: pair.one.directory.failure)
    assert pair.one.partition("orders").following.has_ended


async def test_sync_that_fails_ends_copying_at_once(pair):
    pair.two.fail_syncs(errno.EIO)

    await pair.one.appended(name="orders", acks=1)

    await until(lambda: pair.two.directory.failure)
    assert pair.two.partition("orders").following.has_ended


async def test_truncation_removes_the_files_of_whole_segments(pair):
    await depose_with_one_more_record(pair)
    log = pair.one.partition("orders").log
    log.roll(now_ms=START_MS)
    await pair.one.appended(name="orders", acks=1)

    await pair.change(leader=OTHER)
    await pair.copied()

    assert [name for name in pair.one.disk.list(log.directory) if f"{2:020d}.log" in name] == []
