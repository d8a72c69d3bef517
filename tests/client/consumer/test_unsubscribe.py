"""``unsubscribe()`` ends reading and membership, and the consumer can be used again."""

import asyncio

import pytest

from ottla.client import Consumer
from ottla.client.admin.admin import Admin
from ottla.client.errors import ClientClosedError, RebalanceListenerError
from ottla.model.errors import InvalidRequestError
from ottla.model.ids import TopicPartition
from tests.client.blocking.test_blocking_groups import _fill, reader
from tests.client.blocking.test_blocking_groups import committed as committed_by
from tests.client.consumer.test_consumer import WEB_0, fill, offsets, reading, take
from tests.client.consumer.test_groups import ALL, Listener, committed, member, reads
from tests.client.served import ServedCluster


@pytest.mark.extended
async def test_member_commits_calls_its_listener_and_leaves(trio):
    await fill(trio, 10)
    listener = Listener()
    async with member(trio) as consumer, Admin(trio.bootstrap) as admin:
        consumer.subscribe("web", listener=listener)
        await take(consumer, 4)
        await consumer.getone()
        await consumer.unsubscribe()

        assert consumer.assignment() == set()
        assert listener.told == [("assigned", ALL), ("revoked", ALL)]
        assert (await committed(trio))[WEB_0] == 4
        assert not (await admin.describe_group("mine")).members


async def test_call_that_is_not_awaited_returns_no_more_records_and_can_be_followed_by_subscribe(
    trio,
):
    trio.create("other")
    await fill(trio, 10)
    async with member(trio, "web") as consumer:
        await take(consumer, 4)
        consumer.unsubscribe()
        consumer.subscribe("other")

        assert await consumer.getmany() == {}
        await reads(consumer, {TopicPartition("other", 0)})
        assert (await committed(trio))[WEB_0] == 4


async def test_stop_completes_a_call_that_was_not_awaited(trio):
    await fill(trio, 10)
    async with member(trio, "web") as consumer:
        await take(consumer, 4)
        await consumer.getone()
        consumer.unsubscribe()

    assert (await committed(trio))[WEB_0] == 4
    with pytest.raises(ClientClosedError):
        consumer.unsubscribe()


@pytest.mark.extended
async def test_cancelled_wait_does_not_interrupt_leaving(trio):
    async with member(trio, "web") as consumer:
        await reads(consumer, ALL)
        asyncio.ensure_future(consumer.unsubscribe()).cancel()

        await reads(consumer, set())


async def test_partitions_can_be_assigned_only_after_the_group_was_left(trio):
    await fill(trio, 3)
    async with member(trio, "web") as consumer:
        leaving = consumer.unsubscribe()
        with pytest.raises(InvalidRequestError, match="await unsubscribe"):
            consumer.assign([WEB_0])
        await leaving
        consumer.assign([WEB_0])

        assert offsets(await take(consumer, 3)) == [0, 1, 2]


@pytest.mark.extended
async def test_manually_assigned_partitions_are_dropped(trio):
    async with member(trio) as consumer:
        consumer.assign([WEB_0])
        await consumer.unsubscribe()
        consumer.subscribe("web")

        await reads(consumer, ALL)


async def test_rejected_subscription_leaves_the_assignment_changeable(trio):
    async with member(trio) as consumer:
        consumer.assign([WEB_0])
        with pytest.raises(InvalidRequestError, match="unsubscribe"):
            consumer.subscribe("web")
        consumer.assign(ALL)

        assert consumer.assignment() == ALL


async def test_topics_of_a_consumer_without_a_group_do_not_return_with_new_metadata(trio):
    async with reading(trio, "web") as consumer:
        await consumer.unsubscribe()
        await consumer.partitions_for_topic("web")

        assert consumer.assignment() == set()


async def test_consumer_that_is_unsubscribed_before_it_starts_joins_no_group(trio):
    consumer = member(trio, "web")
    await consumer.unsubscribe()

    async with consumer:
        assert consumer.group_metadata() == ("mine", "", -1)


async def test_call_in_a_listener_is_rejected_instead_of_waiting_for_itself(trio):
    class Leaving(Listener):
        async def on_partitions_assigned(self, _partitions):
            await consumer.unsubscribe()

    consumer = member(trio)
    consumer.subscribe("web", listener=Leaving())
    async with consumer:
        with pytest.raises(RebalanceListenerError, match="cannot be called in a rebalance"):
            await consumer.getone()


async def test_failure_of_the_listener_is_raised(trio):
    class Failing(Listener):
        async def on_partitions_revoked(self, _partitions):
            raise ValueError("no database")

    async with member(trio) as consumer:
        consumer.subscribe("web", listener=Failing())
        await reads(consumer, ALL)
        with pytest.raises(RebalanceListenerError, match="no database"):
            await consumer.unsubscribe()


def test_blocking_consumer_commits_only_the_processed_records():
    with ServedCluster() as served:
        served.do(lambda cluster: cluster.create("web"))
        _fill(served, 10)
        with reader(served, "web") as consumer:
            consumer.getone()
            consumer.getone()
            consumer.unsubscribe()

            assert (consumer.getmany(), committed_by(served)) == ({}, {WEB_0: 1})
            consumer.subscribe("web")
            assert consumer.getone().offset == 1


def test_list_of_topics_is_rejected_with_the_remedy():
    with pytest.raises(TypeError, match="not list; pass several topics as separate arguments"):
        Consumer(group_id="mine").subscribe(["web", "logs"])
