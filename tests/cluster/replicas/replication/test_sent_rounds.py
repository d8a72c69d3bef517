"""A leader builds a round once, and commits it when its followers have acknowledged its number."""

import pytest

from ottla.cluster.replicas.rounds.sent import ROUNDS_IN_FLIGHT_MAX
from ottla.model.errors import InvalidRequestError
from ottla.v1.replication_pb2 import ExcludedPart
from tests.cluster.replicas.replication.following import THIRD, turns
from tests.cluster.world import ME, OTHER, until
from tests.support.batches import batch


@pytest.fixture
async def followers(leading):
    """Brokers 2 and 3, which have the first record of three partitions."""
    leading.sent_rounds.are_on = True
    for number in range(3):
        await leading.appended(name="orders", number=number, acks=1)
    await leading.flushed()
    followers = [leading.follower(broker_id) for broker_id in (OTHER, THIRD)]
    for follower in followers:
        follower.begin(0, 1, 2, fetch_offset=1, durable_end_offset=1, last_fetched_epoch=0)
    await until(lambda: committed(leading) == [1, 1, 1])
    return followers


def committed(leading):
    return [leading.partition("orders", number).high_watermark for number in range(3)]


async def send_round(leading, followers, *numbers):
    count = len(followers[0].rounds)
    leading.begin(*[("orders", number, batch()) for number in numbers], acks=1)
    await until(lambda: all(len(each.rounds) > count for each in followers))
    await leading.flushed()


async def test_followers_get_the_same_bytes(leading, followers):
    await send_round(leading, followers, 0, 1, 2)

    second, third = (each.rounds[0] for each in followers)
    assert second.body == third.body
    assert second.offsets == [(1, 2)] * 3


async def test_round_is_committed_by_its_last_acknowledgement(leading, followers):
    await send_round(leading, followers, 0, 1)

    followers[0].say(acknowledged_round=1)
    await turns()
    assert committed(leading) == [1, 1, 1]
    followers[1].say(acknowledged_round=1)
    await turns()
    assert committed(leading) == [2, 2, 1]


async def test_excluded_part_is_committed_by_its_own_acknowledgement(leading, followers):
    await send_round(leading, followers, 0, 1)

    followers[0].say(acknowledged_round=1)
    followers[1].say(acknowledged_round=1, excluded=[ExcludedPart(round=1, handle=1)])
    await turns()
    assert committed(leading) == [2, 1, 1]
    followers[1].acknowledge(2, handle=1)
    await turns()
    assert committed(leading) == [2, 2, 1]


async def test_slow_follower_does_not_hold_up_a_partition_that_it_lacks(leading, followers):
    await leading.change_partition("orders", 1, in_sync_replicas=(ME, OTHER))
    followers[1].say(end=[1])
    await leading.change_partition("orders", 1, replicas=(ME, OTHER))
    await send_round(leading, followers, 0)
    followers[0].say(acknowledged_round=1)

    await send_round(leading, followers[:1], 1)
    followers[0].say(acknowledged_round=2)

    await until(lambda: committed(leading) == [1, 2, 1])


async def test_smaller_in_sync_set_commits_what_waited(leading, followers):
    await send_round(leading, followers, 0)
    followers[0].say(acknowledged_round=1)
    await turns()

    await leading.change_partition("orders", 0, in_sync_replicas=(ME, OTHER))

    await until(lambda: committed(leading) == [2, 1, 1])


async def test_follower_that_leaves_does_not_commit_a_round(leading, followers):
    await send_round(leading, followers, 0)
    followers[0].say(acknowledged_round=1)

    await followers[1].leave()

    assert committed(leading) == [1, 1, 1]
    assert leading.partition("orders").leader.statistics().follower_end_offsets[OTHER] == 2


async def test_silent_follower_is_sent_a_bounded_number_of_rounds(leading, followers):
    for number in range(1, ROUNDS_IN_FLIGHT_MAX + 3):
        await leading.appended(name="orders", acks=1)
        await leading.flushed()  # begins the round without waiting for the silent follower
        await until(lambda number=number: len(followers[0].rounds) == number)
        followers[0].say(acknowledged_round=number)

    assert len(followers[1].rounds) == ROUNDS_IN_FLIGHT_MAX


async def test_acknowledgement_to_an_earlier_leadership_commits_nothing(leading, followers):
    await send_round(leading, followers, 0)
    await leading.change_partition("orders", 0, leader_epoch=1)

    for follower in followers:
        follower.say(acknowledged_round=1)
    await turns()

    assert committed(leading) == [1, 1, 1]


@pytest.mark.parametrize("number", [2, 9])
async def test_acknowledgement_of_a_round_that_was_not_sent_ends_the_call(
    leading, followers, number
):
    await send_round(leading, followers, 0)

    followers[0].say(acknowledged_round=number)

    assert isinstance(await followers[0].ended(), InvalidRequestError)


async def test_rounds_that_precede_a_slow_journal_are_committed_only_once_it_has_them(
    leading, followers
):
    leading.disk.hold(journal_only=True)
    await send_without_journal(leading, followers, 0)
    leading.rounds.outgoing.overlap.is_worthwhile = True
    for count in (2, 3):
        leading.begin(("orders", 0, batch()), acks=1)
        await until(lambda count=count: all(len(each.rounds) == count for each in followers))
    leading.rounds.outgoing.overlap.is_worthwhile = False
    leading.begin(("orders", 0, batch()), acks=1)
    for follower in followers:
        follower.say(acknowledged_round=3)
    await turns()
    assert committed(leading)[0] == 1

    leading.disk.let_go()
    await until(lambda: committed(leading)[0] == 4 and len(followers[0].rounds) == 4)

    assert [each.offsets for each in followers[0].rounds] == [[(n, n + 1)] for n in range(1, 5)]


async def send_without_journal(leading, followers, number):
    leading.begin(("orders", number, batch()), acks=1)
    await until(lambda: all(each.rounds for each in followers))
