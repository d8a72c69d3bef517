"""Who catches up is sent no more in a second than it wants, and others do not wait for it."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest

from ottla.cluster.replicas.replication.replica_fetcher import share_of
from ottla.cluster.replicas.replication.send_queue import FOLLOW_COLD_READS_MAX
from ottla.cluster.replicas.replication.throttle import FILL_S, PORTION_BYTES, ByteRate
from ottla.common.record.batch import split_batches
from ottla.model.errors import InvalidRequestError
from ottla.model.limits import FOLLOW_CREDIT_BYTES
from ottla.storage.format import segment_file
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.replicas.replication.following import THIRD, Leading, turns
from tests.cluster.world import DIRECTORY, ME, OTHER, BusyReaders, partition, until
from tests.support.batches import batch

RATE = 2_000_000
BATCH_BYTES = 100_000

# --- The bucket -----------------------------------------------------------------------


def test_without_a_limit_there_is_any_number_of_bytes() -> None:
    rate = ByteRate()
    rate.spend(10**9)

    assert rate.available(now_s=0) is None


@pytest.mark.parametrize("bytes_per_second", [1, 1_000, RATE, 10**9])
def test_in_the_long_run_the_rate_is_kept(bytes_per_second: int) -> None:
    rate = ByteRate()
    now_s, spent = 5.0, 0
    rate.limit(bytes_per_second, now_s)
    while now_s < 5 + 20 or spent == 0:
        available = rate.available(now_s)
        assert available is not None
        if available:
            rate.spend(BATCH_BYTES)
            spent += BATCH_BYTES
        now_s += max(rate.wait_s(), 0.001)

    at_most = bytes_per_second * (now_s - 5) + bytes_per_second * FILL_S + BATCH_BYTES
    assert spent <= at_most
    if bytes_per_second > 1_000:
        assert spent >= 0.9 * min(at_most, 20 / 0.001 * BATCH_BYTES)


def test_who_was_idle_may_not_make_up_for_it() -> None:
    rate = ByteRate()
    rate.limit(RATE, 0)

    assert rate.available(now_s=3_600) == RATE * FILL_S


def test_what_is_not_worth_a_message_is_not_given() -> None:
    rate = ByteRate()
    rate.limit(10**9, 0)
    rate.available(now_s=1)
    rate.spend(10**8)

    assert rate.available(now_s=1 + 1e-6) == 0
    assert rate.wait_s() == pytest.approx(PORTION_BYTES / 10**9, rel=0.01)


def test_rate_shows_its_limit():
    rate = ByteRate()
    assert "no limit" in repr(rate)

    rate.limit(500, 0)

    assert "500 bytes" in repr(rate)


# --- The leader's side ----------------------------------------------------------------


@pytest.fixture
async def leading() -> AsyncIterator[Leading]:
    running = Leading()
    await running.start()
    yield running
    await running.stop()


def append(leading: Leading, count: int, *, number: int = 0) -> None:
    for _ in range(count):
        leading.begin(("orders", number, batch(bytes(BATCH_BYTES))), acks=1)


async def commit_alone(leading, count, *, number=0):
    """Commit batches while no follower is in sync."""
    await leading.change_partition("orders", number, in_sync_replicas=(ME,))
    append(leading, count, number=number)
    await until(lambda: leading.partition("orders", number).high_watermark == count)


@pytest.mark.extended
@pytest.mark.parametrize("is_cold", [False, True], ids=["from memory", "from the disk"])
async def test_who_catches_up_is_sent_what_it_wants_in_a_second(
    leading: Leading, *, is_cold: bool
) -> None:
    await commit_alone(leading, 8)
    if is_cold:
        await leading.flushed()
        leading.make_cold(segment_file(DIRECTORY / "orders-0", 0, ".log"))
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=RATE)
    began_s = asyncio.get_running_loop().time()

    follower.begin(0, catching_up=True)
    await follower.has(8)

    # A bucket and a batch are ahead of the rate.
    least_s = (8 * BATCH_BYTES - RATE * FILL_S - BATCH_BYTES) / RATE
    assert asyncio.get_running_loop().time() - began_s >= least_s


async def test_batch_that_is_larger_than_the_bucket_goes_alone(leading: Leading) -> None:
    await commit_alone(leading, 8)
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=BATCH_BYTES)

    follower.begin(0, catching_up=True)
    await follower.has(1)

    first = next(entry.records for entry in follower.of(0) if entry.records)
    assert len(split_batches(first)) == 1


async def test_those_in_step_are_not_held_back(leading: Leading) -> None:
    await commit_alone(leading, 3)
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=1)
    follower.begin(0, catching_up=True)
    follower.begin(1)

    append(leading, 5, number=1)

    await follower.has(5, 1)
    assert follower.end_offset(0) <= 1


async def test_follower_that_began_with_nothing_to_catch_up_on_is_not_throttled(leading):
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=1)
    follower.begin(0, catching_up=True)
    await follower.heard(lambda: follower.of(0))

    append(leading, 5)

    await follower.has(5)


async def throttled_follower(leading, *numbers, **position):
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=1)
    follower.begin(*numbers, catching_up=True, **position)
    await turns()
    return follower


async def test_follower_that_is_in_sync_without_knowing_it_is_not_throttled(leading):
    append(leading, 5)

    follower = await throttled_follower(leading, 0)

    await follower.has(5)


async def test_throttle_ends_with_the_acknowledgement_that_lets_a_follower_join(leading):
    await commit_alone(leading, 1)
    await leading.change_partition("orders", 0, in_sync_replicas=(ME, THIRD))
    append(leading, 4)
    follower = await throttled_follower(leading, 0, fetch_offset=1, last_fetched_epoch=0)
    assert follower.end_offset() < 5

    follower.acknowledge(1)

    await follower.has(5)


@pytest.mark.parametrize("is_cold", [False, True], ids=["from memory", "from the disk"])
async def test_follower_that_joins_passes_those_that_stay_throttled(leading, is_cold):
    numbers = range(FOLLOW_COLD_READS_MAX + 1)
    await leading.put_orders(partitions=len(numbers))
    for number in numbers:
        await commit_alone(leading, 3, number=number)
        if is_cold:
            leading.make_cold(segment_file(DIRECTORY / f"orders-{number}", 0, ".log"))
    follower = await throttled_follower(leading, *numbers)

    for number in (numbers[-1], numbers[1]):
        await leading.change_partition("orders", number, in_sync_replicas=(ME, OTHER))
        follower.say(alive=True)
        await follower.has(3, number)

    assert follower.end_offset(0) <= 1


async def test_follower_that_joins_during_a_read_from_the_disk_is_not_throttled(leading):
    await commit_alone(leading, 3)
    leading.make_cold(segment_file(DIRECTORY / "orders-0", 0, ".log"))
    busy = BusyReaders(leading.readers)
    follower = leading.follower()
    follower.begin(0, catching_up=True)
    await turns()
    await leading.change_partition("orders", 0, in_sync_replicas=(ME, OTHER))
    follower.say(catch_up_bytes_per_second=1)
    await turns()
    assert follower.end_offset() == 0

    busy.end()

    await follower.has(3)


@pytest.mark.parametrize("is_in_sync", [True, False])
async def test_throttle_does_not_delay_the_news_that_the_leader_has_resigned(leading, is_in_sync):
    if not is_in_sync:
        await commit_alone(leading, 3)
    follower = await throttled_follower(leading, 0)

    await leading.change_partition("orders", 0, leader=THIRD)
    await turns()

    assert any(entry.HasField("error") for entry in follower.entries)


async def test_follower_that_left_the_in_sync_set_is_throttled_again(leading):
    follower = await throttled_follower(leading, 0, 1)

    await commit_alone(leading, 5)

    append(leading, 1, number=1)
    await follower.has(1, 1)
    assert follower.end_offset(0) <= 1


async def test_limit_is_lifted_at_once(leading: Leading) -> None:
    await commit_alone(leading, 5)
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=1)
    follower.begin(0, catching_up=True)
    append(leading, 1, number=1)
    follower.begin(1)
    await follower.has(1, 1)

    follower.say(catch_up_bytes_per_second=0)

    await follower.has(5)


@pytest.mark.extended
@pytest.mark.parametrize("rate", [None, 1_000_000])
async def test_throttle_of_the_leader_that_is_removed_or_raised_ends_the_wait(leading, rate):
    leading.sending_rate = 1
    await leading.publish()
    await commit_alone(leading, 5)
    follower = leading.follower()
    follower.begin(0, catching_up=True)
    await follower.has(1)
    await turns()

    leading.sending_rate = rate
    await leading.publish()

    await follower.has(5)


async def test_leader_sends_all_who_catch_up_no_more_than_it_wants_in_a_second(
    leading: Leading,
) -> None:
    leading.sending_rate = 1
    await leading.publish()
    await commit_alone(leading, 5)
    append(leading, 1, number=1)
    follower = leading.follower()
    follower.begin(0, catching_up=True)
    follower.begin(1)
    await follower.has(1, 1)
    assert follower.end_offset(0) <= 1

    leading.sending_rate = None
    await leading.publish()

    await follower.has(5)


async def test_rate_that_makes_no_sense_ends_the_call(leading: Leading) -> None:
    follower = leading.follower()
    follower.say(catch_up_bytes_per_second=-1)

    assert isinstance(await follower.ended(), InvalidRequestError)


# --- The follower's side --------------------------------------------------------------


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    pair = Pair()
    await pair.start()
    yield pair
    await pair.stop()


@dataclass
class Link:
    is_catching_up: bool


@pytest.mark.parametrize(
    ("rate", "behind", "share"), [(900, 3, 300), (900, 1, 900), (900, 0, 900), (2, 3, 1)]
)
def test_links_that_are_behind_share_the_rate(rate: int, behind: int, share: int) -> None:
    links = [Link(is_catching_up=False)] * 5 + [Link(is_catching_up=True)] * behind

    assert share_of(rate, links) == share


async def test_link_says_the_rate_with_its_first_message(pair: Pair) -> None:
    pair.two.catch_up_rate = RATE
    await pair.put_orders(part=partition((ME, OTHER), isr=(ME,)))
    await until(lambda: pair.two.pipes and pair.two.pipes[0].requests)

    assert pair.two.pipes[0].requests[0].catch_up_bytes_per_second == RATE


async def test_link_without_a_limit_says_nothing_of_it(pair: Pair) -> None:
    await pair.put_orders()
    await until(lambda: pair.two.pipes and pair.two.pipes[0].requests)

    assert not pair.two.pipes[0].requests[0].HasField("catch_up_bytes_per_second")


async def test_changed_rate_is_said_with_the_image_that_changes_it(pair: Pair) -> None:
    await pair.put_orders()
    await until(lambda: pair.two.pipes and pair.two.pipes[0].requests)

    for rate, said in ((7, 7), (None, 0)):
        pair.two.catch_up_rate = rate
        await pair.put()
        await _said(pair, said)


async def _said(pair: Pair, rate: int) -> None:
    def is_said() -> bool:
        return any(
            request.HasField("catch_up_bytes_per_second")
            and request.catch_up_bytes_per_second == rate
            for request in pair.two.pipes[0].requests
        )

    await until(is_said)


@pytest.mark.extended
async def test_copying_goes_on_beyond_the_first_credit(pair: Pair) -> None:
    await pair.put_orders(max_message_bytes="4000000")
    large = batch(bytes(3_000_000))

    for _ in range(2 * FOLLOW_CREDIT_BYTES // len(large)):
        await pair.one.append(large, name="orders", acks=1)
        await pair.copied()
