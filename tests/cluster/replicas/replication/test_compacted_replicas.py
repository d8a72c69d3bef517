"""A replica that was away while its leader compacted ends with the same table and transactions."""

import pytest

from ottla.model.ids import NO_BROKER, Offset
from tests.cluster.compactions import compactor_of
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.world import ME, OTHER, START_MS, IdleProgress, until
from tests.storage.compacting import keyed, records_in, table_of
from tests.storage.world import batches_in, marker


@pytest.fixture
async def pair():
    pair = Pair()
    await pair.start()
    await pair.put_orders(
        cleanup_policy="compact",
        delete_retention_ms="10",
        min_cleanable_dirty_ratio="0",
        min_insync_replicas="1",
    )
    yield pair
    await pair.stop()


def log_of(world):
    return world.partition("orders").log


async def write(pair, *batches):
    for batch in batches:
        pair.one.partition("orders").append([batch], acks=1)
    await pair.one.flushed()


def record(key, value, **producer):
    return keyed((key, value), at_ms=START_MS, **producer)


async def compact(world):
    """Compact everything, and again after every delete horizon."""
    log = log_of(world)
    log.roll(now_ms=world.clock.wall_ms())
    await world.flushed()
    log.flush()
    for _ in range(3):
        await compactor_of(world).run_due()
        world.clock.passed_ms += 100


async def leave(pair):
    await pair.copied()
    await pair.two.disconnect()
    await pair.change(in_sync_replicas=(ME,))


async def come_back(pair):
    pair.two.connected.set()
    await pair.copied()


async def abort_while_away(pair):
    await write(pair, record(b"a", b"aborted", producer=7, transactional=True))
    await leave(pair)
    await write(pair, marker(producer=7, aborted=True))
    log_of(pair.one).producer_states.clear()  # as if the producer had expired


async def compact_marker(pair):
    for _ in range(2):
        await write(pair, record(b"b", b"1"))
        await compact(pair.one)


def has_marker(world):
    return any(batch.header.is_control for batch in batches_in(log_of(world)))


async def test_tombstone_waits_for_the_replica_and_its_value_does_not(pair):
    await write(pair, record(b"a", b"private"))
    await leave(pair)
    await write(pair, record(b"a", None), record(b"b", b"1"))

    await compact(pair.one)
    assert records_in(log_of(pair.one))[0] == (1, b"a", None)

    await come_back(pair)
    assert table_of(log_of(pair.two)) == {b"b": b"1"}
    assert log_of(pair.two).cuts == 0


async def test_marker_waits_for_the_replica(pair):
    await abort_while_away(pair)
    await compact_marker(pair)

    await come_back(pair)

    log = log_of(pair.two)
    assert log.last_stable_offset(log.log_end_offset) == log.log_end_offset
    assert len(log.aborted_transactions(start_offset=0, end_offset=log.log_end_offset)) == 1


@pytest.mark.extended
async def test_follower_removes_a_tombstone_only_when_the_third_replica_is_gone(pair):
    await pair.change(replicas=(ME, OTHER, 3))
    await write(pair, record(b"a", None), record(b"b", b"1"))
    await pair.copied()

    await compact(pair.two)
    assert records_in(log_of(pair.two))[0] == (0, b"a", None)

    await pair.change(replicas=(ME, OTHER))
    await until(lambda: pair.two.partition("orders").removable_before == 2)
    await compact(pair.two)
    assert records_in(log_of(pair.two)) == [(1, b"b", b"1")]


async def test_replica_without_a_leader_removes_no_tombstone(pair):
    await write(pair, record(b"a", None), record(b"b", b"1"))
    await until(lambda: pair.two.partition("orders").removable_before == 2)

    await pair.change(leader=NO_BROKER)
    await compact(pair.two)

    assert records_in(log_of(pair.two))[0] == (0, b"a", None)


async def test_replica_that_missed_a_tombstone_is_rebuilt(pair):
    await write(pair, record(b"a", b"private"), record(b"b", b"1"))
    await leave(pair)
    await pair.change(replicas=(ME,), to=(pair.one,))
    await write(pair, record(b"a", None), record(b"b", b"1"))
    await compact(pair.one)
    assert records_in(log_of(pair.one)) == [(3, b"b", b"1")]

    await pair.change(replicas=(ME, OTHER))
    await come_back(pair)

    assert table_of(log_of(pair.two)) == {b"b": b"1"}
    assert log_of(pair.two).cuts == 1


async def test_replica_that_missed_a_marker_is_rebuilt(pair):
    await abort_while_away(pair)
    await pair.change(replicas=(ME,), to=(pair.one,))
    await compact_marker(pair)
    assert not has_marker(pair.one)

    await pair.change(replicas=(ME, OTHER))
    await come_back(pair)

    log = log_of(pair.two)
    assert table_of(log) == {b"b": b"1"}
    assert log.last_stable_offset(log.log_end_offset) == log.log_end_offset


@pytest.mark.extended
async def test_new_replica_is_not_sent_a_removed_value_that_the_leader_has_in_memory(pair):
    await until(lambda: pair.one.partition("orders").followers)
    followers = pair.one.partition("orders").followers
    followers[idle := IdleProgress()] = None
    await write(pair, record(b"a", b"private"))
    del followers[idle]
    await write(pair, record(b"a", None), record(b"b", b"1"))
    await pair.copied()
    await compact(pair.one)

    await pair.change(replicas=(ME,), in_sync_replicas=(ME,))
    await pair.change(replicas=(ME, OTHER))
    await pair.copied()

    assert records_in(log_of(pair.two)) == [(2, b"b", b"1")]


@pytest.mark.extended
async def test_transaction_whose_marker_was_deleted_does_not_stay_open_on_the_replica(pair):
    await abort_while_away(pair)
    await write(pair, record(b"b", b"1"))
    pair.one.partition("orders").delete_records_before(Offset(2))

    await come_back(pair)

    assert log_of(pair.two).last_stable_offset(Offset(3)) == 3
