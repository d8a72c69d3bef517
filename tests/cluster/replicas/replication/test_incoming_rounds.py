"""A follower acknowledges a round from its journal, and appends it before anything needs it."""

import errno

import pytest

from ottla.cluster.api.services import FetchLimits, PartitionToFetch
from ottla.cluster.replicas.rounds.incoming import UNAPPLIED_BYTES_MAX, IncomingRounds
from ottla.cluster.replicas.rounds.write_behind import WriteBehind
from ottla.common.record.batch import RecordBatch, restamped, split_batches
from ottla.model.errors import StorageError
from ottla.model.ids import NO_BROKER, LeaderEpoch, TopicPartition
from ottla.model.limits import TAIL_APPEND_BYTES_MAX
from ottla.storage.journal.entries import NO_EPOCH, Part, log_key
from tests.cluster.replicas.replication.copying import ORDERS, Pair
from tests.cluster.world import OTHER, World, until
from tests.support.batches import batch

pytestmark = pytest.mark.extended


@pytest.fixture
async def pair():
    """Two partitions whose first record, which is synced with its segment's name, is committed."""
    pair = Pair()
    await pair.start()
    await pair.put_orders(partitions=2)
    for number in range(2):
        await pair.one.appended(name="orders", number=number)
        await pair.copied(number)
    yield pair
    if pair.two.is_running:
        await pair.two.stop()
    await pair.one.stop()


def acknowledgements(pair):
    return [each for each in pair.two.pipes[-1].requests if each.acknowledged_round]


async def acknowledged(pair, *numbers):
    """Produce to these partitions; return the follower's acknowledgement of that round."""
    before = len(acknowledgements(pair))
    pair.one.begin(*[("orders", number, batch()) for number in numbers or (0,)], acks=1)
    await until(lambda: len(acknowledgements(pair)) > before)
    return acknowledgements(pair)[-1]


async def end_after_power_loss(world):
    await world.stop()
    world.disk.crash()
    restarted = World(disk=world.disk, broker_id=OTHER)
    restarted.image = world.image
    await restarted.start()
    end_offset = restarted.log_end("orders")
    await restarted.stop()
    return end_offset


def part(base_offset, *, previous_epoch=NO_EPOCH):
    stored = restamped(RecordBatch.at(batch()), base_offset=base_offset, leader_epoch=0)
    records = memoryview(b"".join(stored))
    return Part(log_key(ORDERS, 0), previous_epoch, 0, base_offset, base_offset + 1, records)


async def test_round_is_acknowledged_by_its_number_alone(pair):
    request = await acknowledged(pair, 0, 1)

    assert not request.excluded
    assert not request.packed_acknowledgements


async def test_segments_get_a_round_without_further_traffic(pair):
    await acknowledged(pair)

    await pair.copied()

    assert pair.two.partition("orders").log.unwritten_bytes == 0
    assert pair.records(pair.two) == pair.records(pair.one)


async def test_round_is_not_acknowledged_before_the_journal_has_it(pair):
    before = len(acknowledgements(pair))
    pair.two.disk.hold()

    await pair.one.appended(name="orders", acks=1)
    await until(lambda: pair.two.disk.waiting)
    await pair.one.flushed()

    assert len(acknowledgements(pair)) == before
    assert pair.one.partition("orders").high_watermark == 1


# --- The barrier ---


@pytest.mark.parametrize(
    "change",
    [{"leader": OTHER}, {"leader": NO_BROKER}, {"leader_epoch": LeaderEpoch(1)}],
    ids=["leads", "reports its log end", "changes epoch"],
)
async def test_log_has_what_was_acknowledged_after_a_change_of_role(pair, change):
    await acknowledged(pair)

    await pair.change(to=(pair.two,), **change)

    assert pair.two.log_end("orders") == 2


async def test_follower_begins_again_after_what_it_has_acknowledged(pair):
    await acknowledged(pair)

    await pair.two.disconnect()
    pair.two.connected.set()

    await until(lambda: len(pair.two.pipes) == 2 and pair.two.pipes[1].requests)
    assert [each.fetch_offset for each in pair.two.pipes[1].requests[0].begin] == [2, 1]


async def test_reader_of_a_follower_finds_what_was_acknowledged(pair):
    await acknowledged(pair)
    requested = PartitionToFetch(TopicPartition("orders", 0), 0, from_follower=True)

    await pair.two.fetch.fetch(
        [requested], FetchLimits(max_wait_ms=0, min_bytes=0, max_bytes=1_000)
    )

    assert pair.two.log_end("orders") == 2


async def test_follower_with_readers_appends_at_once(pair):
    pair.two.partition("orders").following.serve_readers()

    await acknowledged(pair)

    assert pair.two.log_end("orders") == 2


async def test_follower_that_stops_has_appended_what_it_acknowledged(pair):
    await acknowledged(pair)
    log = pair.two.partition("orders").log

    await pair.two.stop()

    assert log.log_end_offset == 2


async def test_acknowledged_round_survives_a_power_loss(pair):
    await acknowledged(pair)

    assert await end_after_power_loss(pair.two) == 2


async def test_checkpoint_appends_and_syncs_the_rounds_that_it_releases(pair):
    await acknowledged(pair)

    await pair.two.rounds.logs.checkpoint()

    assert pair.two.partition("orders").log.recovery_point == 2


# --- Fencing and order ---


async def test_part_of_a_deposed_leader_is_excluded_and_the_others_commit(pair):
    pair.two.pipes[-1].delivers.clear()
    await pair.change(to=(pair.two,), leader=OTHER)
    handle = pair.two.partition("orders", 1).following.handle - 1

    request = await acknowledged(pair, 0, 1)
    pair.two.pipes[-1].delivers.set()

    await pair.copied(1)
    assert [each.handle for each in request.excluded] == [handle]
    assert pair.one.partition("orders").high_watermark == pair.two.log_end("orders") == 1


@pytest.mark.parametrize(
    ("generations_ago", "offered", "is_accepted"),
    [
        (0, part(1), True),
        (1, part(1), False),
        (0, part(0), False),
        (0, part(2), False),
        (0, part(1, previous_epoch=5), False),
    ],
    ids=["next", "stale generation", "repeated", "after a gap", "after another epoch"],
)
async def test_part_is_accepted_only_if_it_is_current_and_next(
    pair, generations_ago, offered, is_accepted
):
    following = pair.two.partition("orders").following
    generation = following.next_generation - 1 - generations_ago

    assert following.rounds.accepts(offered, generation, 1) is is_accepted


async def test_large_batches_and_rounds_keep_their_order(pair):
    values = [b"a", bytes(2 * TAIL_APPEND_BYTES_MAX), b"b", b"c", bytes(2 * TAIL_APPEND_BYTES_MAX)]

    for value in values:
        await pair.one.appended(batch(value), name="orders", acks=1)
    await pair.copied()

    assert pair.records(pair.two) == pair.records(pair.one)
    assert len(split_batches(pair.records(pair.two))) == 1 + len(values)


async def test_part_after_a_batch_that_is_not_durable_is_not_accepted(pair):
    pair.two.disk.hold()
    await pair.one.appended(batch(bytes(2 * TAIL_APPEND_BYTES_MAX)), name="orders", acks=1)
    await until(lambda: pair.two.log_end("orders") == 2)
    following = pair.two.partition("orders").following

    assert not following.rounds.accepts(part(2), following.next_generation - 1, 1)


# --- Failures ---


@pytest.mark.parametrize("error_number", [errno.ENOSPC, errno.EIO])
async def test_log_that_cannot_be_written_shows_what_it_acknowledged_and_follows_no_more(
    pair, error_number
):
    pair.two.disk.fail("append", error_number, name_suffix=".log", times=1_000)

    await acknowledged(pair)

    await until(lambda: pair.two.partition("orders").following.has_ended)
    assert pair.two.log_end("orders") == 2


async def test_round_that_cannot_be_applied_stays_in_the_journal(pair):
    pair.two.disk.fail("append", errno.EIO, name_suffix=".log")
    await acknowledged(pair)

    with pytest.raises(StorageError, match="Input/output error"):
        await pair.two.rounds.logs.checkpoint()

    assert await end_after_power_loss(pair.two) == 2


async def test_round_that_the_journal_cannot_take_is_excluded(pair):
    pair.two.disk.fail("overwrite", errno.EIO)

    request = await acknowledged(pair)

    assert len(request.excluded) == 1


async def test_follower_whose_journal_fails_syncs_the_parts_of_rounds(pair):
    pair.two.disk.fail("overwrite", errno.EIO)

    await pair.one.appended(name="orders")

    assert pair.two.partition("orders").log.recovery_point == 2


async def test_no_more_parts_are_accepted_while_too_many_bytes_wait(pair):
    behind = WriteBehind(apply=None, failed=None)
    incoming = IncomingRounds(behind)
    log = pair.two.partition("orders").log

    behind.add(log, UNAPPLIED_BYTES_MAX - 1)
    assert incoming.has_room
    behind.add(log, 1)
    assert not incoming.has_room
