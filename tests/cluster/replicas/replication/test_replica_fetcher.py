"""What a leader appends is on its follower's disk, and is the same under every leader."""

import asyncio
import errno
import random
from collections.abc import AsyncIterator

import pytest

from ottla.common.record.batch import split_batches
from ottla.model.errors import DiskFullError, OttlaError
from ottla.model.ids import NO_BROKER, BrokerEpoch, Offset, TopicPartition
from ottla.model.replacing import replace
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.replicas.replication.following import turns
from tests.cluster.world import DIRECTORY, ME, OTHER, broker, partition, until
from tests.support.batches import batch


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    pair = Pair()
    await pair.start()
    yield pair
    await pair.stop()


async def test_what_the_leader_appends_is_copied_and_committed(pair: Pair) -> None:
    await pair.put_orders()

    await pair.one.appended(batch(b"a", b"b"), name="orders")
    await pair.one.appended(batch(b"c"), name="orders")

    await pair.copied()
    assert pair.records(pair.two) == pair.records(pair.one)
    assert pair.two.partition("orders").log.durable_end_offset == 3


@pytest.mark.slow
async def test_batch_of_many_megabytes_is_copied_and_committed(pair: Pair) -> None:
    await pair.put_orders(max_message_bytes="40000000")

    await pair.one.appended(batch(random.Random(1).randbytes(20_000_000)), name="orders")
    await pair.one.appended(batch(b"small"), name="orders")

    await pair.copied()
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_large_batch_starts_again_after_a_broken_call(pair: Pair) -> None:
    await pair.put_orders(max_message_bytes="40000000")
    await pair.copied()
    produced = asyncio.create_task(pair.one.append(batch(bytes(20_000_000)), name="orders"))
    await until(lambda: pair.one.log_end("orders") == 1)
    await pair.two.disconnect()

    pair.two.connected.set()

    assert not isinstance(await produced, OttlaError)
    await pair.copied()
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_nothing_is_committed_before_the_followers_disk_has_it(pair: Pair) -> None:
    await pair.put_orders()
    pair.two.disk.hold()

    pending = asyncio.create_task(pair.one.append(name="orders"))
    await until(lambda: pair.two.log_end("orders") == 1 and pair.two.disk.waiting)
    await pair.one.flushed()
    assert pair.one.partition("orders").high_watermark == 0

    pair.two.disk.let_go()
    assert not isinstance(await pending, OttlaError)


async def test_with_write_caching_the_followers_memory_is_enough(pair: Pair) -> None:
    await pair.put_orders(write_caching="true")
    pair.two.disk.hold()

    await pair.one.appended(name="orders")

    assert pair.one.partition("orders").high_watermark == 1


async def test_follower_syncs_its_log_when_write_caching_is_switched_off(pair: Pair) -> None:
    """Records in the page cache are synced at once, not with the next append."""
    await pair.put_orders(write_caching="true")
    await pair.one.appended(name="orders")
    await pair.two.flushed()
    log = pair.two.partition("orders").log
    before = log.durable_end_offset

    await pair.put_orders(write_caching="false")
    await pair.two.flushed()

    assert (before, log.durable_end_offset) == (0, 1)


async def test_follower_acknowledges_only_synced_records_once_write_caching_is_off_again(
    pair: Pair,
) -> None:
    await pair.put_orders(write_caching="true")
    await pair.one.appended(name="orders")
    await pair.put_orders(write_caching="false")
    await pair.two.flushed()
    pair.two.disk.hold()

    await pair.one.appended(name="orders", acks=1)
    await until(lambda: pair.two.disk.waiting)
    await pair.one.flushed()
    await turns()

    assert pair.one.partition("orders").high_watermark == 1


async def test_write_caching_switched_off_while_there_is_no_leader_syncs_after_the_election(
    pair: Pair,
) -> None:
    await pair.put_orders(write_caching="true")
    await pair.one.appended(name="orders")
    await pair.change(leader=NO_BROKER)
    await pair.put_orders(part=pair.image.topics["orders"].partitions[0], write_caching="false")

    await pair.change(leader=OTHER)

    for world in (pair.one, pair.two):
        await world.flushed()
        assert world.partition("orders").log.durable_end_offset == 1


@pytest.mark.extended
async def test_many_partitions_begin_in_one_message(pair: Pair) -> None:
    await pair.put_orders(partitions=70)
    await until(lambda: sum(len(r.begin) for p in pair.two.pipes for r in p.requests) == 70)
    await pair.two.disconnect()

    pair.two.connected.set()
    await until(lambda: len(pair.two.pipes) > 1 and pair.two.pipes[-1].requests)

    first = pair.two.pipes[-1].requests[0]
    assert len(first.begin) == 70
    assert first.identity.broker_id == OTHER
    assert first.credit_bytes == 16 << 20


async def test_after_a_broken_call_copying_goes_on_where_it_was(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(name="orders")
    await pair.copied()
    await pair.two.disconnect()
    await pair.one.append(name="orders", acks=1)
    pair.two.connected.set()

    await pair.copied()
    assert pair.two.pipes[-1].requests[0].begin[0].fetch_offset == 1
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_who_followed_leads_with_what_it_has(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(batch(b"a"), name="orders")
    await pair.copied()

    await pair.change(leader=OTHER)
    await pair.two.appended(batch(b"b"), name="orders")

    await pair.copied()
    assert [b.header.partition_leader_epoch for b in split_batches(pair.records(pair.one))] == [
        0,
        1,
    ]
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_what_a_deposed_leader_alone_had_is_cut_off(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(batch(b"a"), name="orders")
    await pair.copied()
    await pair.two.disconnect()
    await pair.one.append(batch(b"lost"), name="orders", acks=1)
    await pair.change(leader=OTHER, to=(pair.two,))
    # Two, so that equal ends mean equal logs.
    await pair.two.append(batch(b"b", b"c"), name="orders", acks=1)
    await pair.change(to=(pair.one,))

    await pair.copied()
    assert pair.records(pair.one) == pair.records(pair.two)
    assert b"lost" not in pair.records(pair.one)


@pytest.mark.parametrize("election", [{"uncounted_holders": (ME,)}, {"unclean_epoch": 1}])
async def test_what_a_leader_lacks_that_was_elected_without_this_log_is_kept_beside_it(
    pair: Pair, election
) -> None:
    await pair.put_orders()
    await pair.one.appended(batch(b"a"), name="orders")
    await pair.copied()
    await pair.two.disconnect()
    for value in (b"only", b"here"):
        await pair.one.append(batch(value), name="orders", acks=1)
    await pair.change(leader=OTHER, **election, to=(pair.two,))
    await pair.two.append(batch(b"b", b"c", b"d"), name="orders", acks=1)

    await pair.change(to=(pair.one,))

    await pair.copied()
    assert pair.records(pair.one) == pair.records(pair.two)
    (kept,) = (name for name in pair.one.disk.list(DIRECTORY) if name.endswith("-truncated"))
    (file,) = (name for name in pair.one.disk.list(DIRECTORY / kept) if name.endswith(".log"))
    batches = split_batches(pair.one.disk.read(DIRECTORY / kept / file))
    assert [each.header.base_offset for each in batches] == [1, 2]
    assert file == f"{1:020d}.log"


async def test_who_is_elected_while_its_log_is_cut_leads_with_what_is_left(pair: Pair) -> None:
    await pair.put_orders()
    await pair.two.disconnect()
    await pair.one.append(batch(b"lost"), name="orders", acks=1)
    await pair.change(leader=OTHER, to=(pair.two,))
    await pair.two.append(batch(b"b"), name="orders", acks=1)
    # The barrier of the rounds keeps the cut waiting.
    pair.one.disk.hold()
    await pair.one.append(batch(b"lost too"), name="orders", acks=1)
    await pair.change(to=(pair.one,))
    cut = pair.one.partition("orders")
    await until(lambda: cut.is_truncating)

    electing = asyncio.create_task(pair.change(leader=ME))
    pair.one.disk.let_go()
    await electing

    assert cut.is_leader
    pair.two.connected.set()
    await pair.one.appended(batch(b"kept"), name="orders")
    await pair.copied()
    assert b"lost" not in pair.records(pair.one)


async def test_several_quick_elections_end_with_the_same_logs(pair: Pair) -> None:
    await pair.put_orders()
    await pair.two.disconnect()
    pair.one.connected.clear()
    for leader in (OTHER, ME, OTHER, ME, OTHER):
        leading = pair.two if leader == OTHER else pair.one
        await pair.change(leader=leader)
        await leading.append(batch(b"by %d" % leader), name="orders", acks=1)
    pair.one.connected.set()

    await pair.copied()
    assert pair.records(pair.one) == pair.records(pair.two)


async def test_who_starts_empty_begins_where_the_leaders_log_does(pair: Pair) -> None:
    await pair.put_orders(part=partition((ME,)))
    for _ in range(3):
        await pair.one.appended(name="orders")
    pair.one.partition("orders").delete_records_before(Offset(2))

    await pair.change(replicas=(ME, OTHER))

    await until(lambda: pair.two.replicas.partitions and pair.two.log_end("orders") == 3)
    log = pair.two.partition("orders").log
    assert (log.log_start_offset, log.log_end_offset) == (2, 3)


async def test_who_starts_empty_gets_the_batch_in_which_the_leaders_log_starts(
    pair: Pair,
) -> None:
    await pair.put_orders(part=partition((ME,)))
    await pair.one.appended(batch(b"a"), name="orders")
    await pair.one.appended(batch(b"b", b"c", b"d"), name="orders")
    pair.one.partition("orders").delete_records_before(Offset(2))

    await pair.change(replicas=(ME, OTHER))

    await until(lambda: pair.two.replicas.partitions and pair.two.log_end("orders") == 4)
    assert pair.two.partition("orders").log.log_start_offset == 2
    await pair.one.append(batch(b"e"), name="orders", acks=1)
    await until(lambda: pair.two.log_end("orders") == 5)


@pytest.mark.extended
async def test_the_log_start_follows_the_leaders(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(batch(b"a"), name="orders")
    await pair.one.appended(batch(b"b"), name="orders")
    await pair.copied()

    pair.one.partition("orders").delete_records_before(Offset(1))
    await pair.one.appended(batch(b"c"), name="orders")

    await until(lambda: pair.two.partition("orders").log.log_start_offset == 1)


@pytest.mark.extended
async def test_a_partition_that_moved_away_is_deleted_and_others_go_on(pair: Pair) -> None:
    await pair.put_orders(partitions=2)
    await pair.one.appended(name="orders", number=1)
    await pair.copied(1)
    calls = len(pair.two.pipes)

    await pair.change(replicas=(ME,), in_sync_replicas=(ME,))

    assert [tp.partition for tp in pair.two.replicas.partitions] == [1]
    assert "orders-0" not in pair.two.disk.list(DIRECTORY)
    await pair.one.appended(name="orders", number=1)
    await pair.copied(1)
    assert len(pair.two.pipes) == calls


async def test_a_follower_without_a_leader_keeps_its_log_and_waits(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(name="orders")
    await pair.copied()

    await pair.change(leader=NO_BROKER)
    assert not pair.two.partition("orders").is_follower
    assert pair.two.partition("orders").high_watermark == 1

    await pair.change(leader=ME)
    await pair.one.appended(name="orders")
    await pair.copied()


async def test_a_broker_registered_again_calls_again(pair: Pair) -> None:
    await pair.put_orders()
    await until(lambda: pair.two.pipes)
    await pair.register(replace(broker(OTHER), broker_epoch=BrokerEpoch(5)))

    await until(lambda: len(pair.two.pipes) > 1 and pair.two.pipes[-1].requests)
    assert pair.two.pipes[-1].requests[0].identity.broker_epoch == 5


async def test_a_disk_that_was_full_copies_on(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(name="orders")
    await pair.copied()
    pair.two.disk.fail("append", errno.ENOSPC, name_suffix=".log")
    await pair.one.append(name="orders", acks=1)
    await until(lambda: pair.two.directory.is_full)

    for _ in range(3):
        pair.two.clock.passed_ms += 5_000
        await pair.two.maintenance.run_due()

    await pair.copied()
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_leader_learns_when_the_disk_of_its_follower_is_full_and_when_it_is_not(
    pair: Pair,
) -> None:
    await pair.put_orders()
    await pair.copied()
    reports = pair.one.replicas.full_followers.rejected_uses

    pair.two.directory.fail(DiskFullError("no space left on device"))
    await until(lambda: OTHER in reports)
    pair.two.directory.has_room()
    await pair.one.appended(name="orders")

    await until(lambda: not reports)


async def test_a_disk_that_fails_ends_copying(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(name="orders")
    await pair.copied()
    pair.two.fail_syncs(errno.EIO)

    await pair.one.append(name="orders", acks=1)
    await until(lambda: pair.two.directory.failure is not None)
    await pair.one.append(name="orders", acks=1)
    await pair.one.flushed()

    assert pair.one.partition("orders").high_watermark == 1


@pytest.mark.extended
async def test_follower_knows_the_producers_of_what_it_has_copied(pair: Pair) -> None:
    await pair.put_orders()
    await pair.one.appended(batch(b"a", producer_id=7, producer_epoch=0, sequence=0), name="orders")
    await pair.copied()

    (producers,) = pair.two.produce.describe_producers([TopicPartition("orders", 0)])

    assert not isinstance(producers, OttlaError)
    assert [entry.producer_id for entry in producers] == [7]
