"""A transaction's coordinator knows whether announced offsets have reached their group."""

from collections.abc import AsyncIterator, Callable

import pytest

from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.model.transactions import ProducerIdentity
from tests.cluster.coordination.transactions.transaction_world import TransactionWorld
from tests.cluster.world import ME, OTHER, broker

ID = "payments"
OFFSETS = TopicPartition(CONSUMER_OFFSETS, 0)


class Producing:
    """A producer, and the leaders that receive what it sends."""

    def __init__(self, world: TransactionWorld, producer: ProducerIdentity) -> None:
        self.world = world
        self.producer = producer

    async def announce(self) -> Callable[[], bool]:
        return await self.world.transactions.add_group(ID, self.producer, "readers")

    async def arrive(self, partition: TopicPartition = OFFSETS) -> None:
        await self.world.transactions.add_partitions(
            ID, self.producer, [partition], verify_only=True
        )

    async def end(self, *, commit: bool) -> None:
        await self.world.transactions.end(ID, self.producer, commit=commit)


@pytest.fixture
async def producing() -> AsyncIterator[Producing]:
    world = TransactionWorld()
    await world.start()
    yield Producing(world, await world.transactions.init_producer(ID, timeout_ms=60_000))
    await world.stop()


async def test_offsets_are_missing_until_their_coordinator_asks(producing: Producing) -> None:
    are_missing = await producing.announce()
    assert are_missing()

    await producing.arrive()

    assert not are_missing()


async def test_records_do_not_count_as_offsets(producing: Producing) -> None:
    are_missing = await producing.announce()

    await producing.arrive(TopicPartition("web", 0))

    assert are_missing()


async def test_offsets_of_an_aborted_transaction_are_not_missed(producing: Producing) -> None:
    are_missing = await producing.announce()

    await producing.end(commit=False)

    assert not are_missing()


async def test_offsets_of_a_fenced_producer_are_not_missed(producing: Producing) -> None:
    are_missing = await producing.announce()

    await producing.world.transactions.init_producer(ID, timeout_ms=60_000)

    assert not are_missing()


async def test_each_transaction_has_offsets_of_its_own(producing: Producing) -> None:
    first_are_missing = await producing.announce()
    await producing.arrive()
    await producing.end(commit=True)

    are_missing = await producing.announce()

    assert (first_are_missing(), are_missing()) == (False, True)


async def test_more_offsets_are_not_missed_while_the_group_stays(producing: Producing) -> None:
    first_are_missing = await producing.announce()
    await producing.arrive()

    are_missing = await producing.announce()

    assert (first_are_missing(), are_missing()) == (False, False)


async def test_more_offsets_are_missed_once_the_group_has_moved(producing: Producing) -> None:
    are_missing = await producing.announce()
    await producing.arrive()
    await producing.world.publish(brokers={each: broker(each) for each in (ME, OTHER)})
    await producing.world.change_partition(
        CONSUMER_OFFSETS, 0, replicas=(ME, OTHER), in_sync_replicas=(ME, OTHER), leader=OTHER
    )

    are_missing = await producing.announce()

    assert are_missing()
