"""Who deletes records is answered when no crash, and no other leader, can bring them back."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import Offset, TopicPartition
from ottla.storage.log_config import LogConfig
from tests.cluster.replicas.replication.copying import Pair
from tests.cluster.world import World, error_of, until

ORDERS = TopicPartition("orders", 0)


@pytest.fixture
async def pair() -> AsyncIterator[Pair]:
    """Two brokers that have three records of ``orders``."""
    pair = Pair()
    await pair.start()
    await pair.put_orders()
    for _ in range(3):
        await pair.one.appended(name="orders")
    await pair.copied()
    yield pair
    await pair.stop()


def log_start_after_crash(world: World, partition: TopicPartition) -> int:
    """Lose what was not synced, and open the logs again."""
    world.disk.crash()
    again = World(disk=world.disk, broker_id=world.broker_id)
    again.logs.open_all(lambda _partition: LogConfig(), wall_ms=0)
    log = again.logs.get(partition)
    assert log is not None
    return log.log_start_offset


async def test_deleted_records_are_not_back_after_a_crash(world: World) -> None:
    for _ in range(3):
        await world.appended()

    await world.offsets.delete_records([(TopicPartition("web", 0), Offset(2))])

    assert log_start_after_crash(world, TopicPartition("web", 0)) == 2


@pytest.mark.extended
async def test_followers_have_deleted_the_records_for_good_when_it_is_answered(pair: Pair) -> None:
    assert await pair.one.offsets.delete_records([(ORDERS, Offset(2))]) == [2]

    assert log_start_after_crash(pair.two, ORDERS) == 2


async def test_it_is_not_answered_while_a_follower_in_sync_has_the_records(pair: Pair) -> None:
    await pair.two.disconnect()

    deleting = asyncio.ensure_future(
        pair.one.offsets.delete_records([(ORDERS, Offset(2))], timeout_ms=1_000)
    )
    await until(lambda: len(pair.one.waiters.deletions))
    pair.one.clock.passed_ms += 1_000
    pair.one.waiters.deletions.expire_due()

    (result,) = await deleting
    assert error_of(result) is RequestTimedOutError


@pytest.mark.extended
async def test_asking_again_waits_again(pair: Pair) -> None:
    await pair.two.disconnect()
    pair.one.partition("orders").delete_records_before(Offset(2))

    deleting = asyncio.ensure_future(pair.one.offsets.delete_records([(ORDERS, Offset(2))]))
    await until(lambda: len(pair.one.waiters.deletions))
    pair.two.connected.set()

    assert await deleting == [2]


@pytest.mark.extended
async def test_new_leader_makes_up_for_the_deletion_that_its_election_names(pair: Pair) -> None:
    await pair.change(leader=pair.two.broker_id, deleted_before=2)

    assert pair.two.partition("orders").log.log_start_offset == 2
