"""A marker ends a transaction once, however often it is written, and outlives its leader."""

import asyncio
from uuid import UUID

import pytest

from ottla.cluster.api.transactions import Leadership
from ottla.model.errors import (
    InvalidProducerEpochError,
    NotLeaderOrFollowerError,
    RequestTimedOutError,
    TransactionCoordinatorFencedError,
    UnknownTopicOrPartitionError,
)
from ottla.model.limits import MARKER_COMMIT_TIMEOUT_MS
from ottla.model.topic_names import TRANSACTION_STATE
from tests.cluster.coordination.transactions.transactional_world import TransactionalWorld, producer
from tests.cluster.world import ME, OTHER, error_of, until


async def test_marker_lets_readers_of_committed_records_go_on(world: TransactionalWorld) -> None:
    await world.written(b"a", b"b")
    assert world.stable_end() == 0

    assert await world.end() == [None]

    assert world.stable_end() == 3


async def test_each_partition_has_its_own_outcome(world: TransactionalWorld) -> None:
    await world.written()

    outcomes = await world.end(numbers=[0, 5])

    assert outcomes[0] is None
    assert error_of(outcomes[1]) is UnknownTopicOrPartitionError


async def test_marker_is_answered_when_the_in_sync_replicas_have_it(
    world: TransactionalWorld,
) -> None:
    await world.written()
    world.disk.hold()

    ending = asyncio.create_task(world.end())
    await until(lambda: world.disk.waiting)

    assert not ending.done()
    world.disk.let_go()
    assert await ending == [None]


async def test_marker_that_is_not_committed_in_time_is_to_be_written_again(
    world: TransactionalWorld,
) -> None:
    await world.written()
    world.disk.hold()
    ending = asyncio.create_task(world.end())
    await until(lambda: len(world.waiters.commits))

    world.clock.passed_ms += MARKER_COMMIT_TIMEOUT_MS
    world.waiters.commits.expire_due()

    (outcome,) = await ending
    assert error_of(outcome) is RequestTimedOutError
    world.disk.let_go()
    assert await world.end() == [None]
    assert world.log_end() == 2


async def test_marker_that_is_there_already_is_not_appended_again(
    world: TransactionalWorld,
) -> None:
    await world.written()
    await world.end()

    assert await world.end() == [None]

    assert world.log_end() == 2


async def test_marker_of_an_older_coordinator_is_refused(world: TransactionalWorld) -> None:
    await world.written()
    await world.end(coordinator_epoch=5)
    await world.written(sequence=1)

    (outcome,) = await world.end(coordinator_epoch=4)

    assert error_of(outcome) is TransactionCoordinatorFencedError
    assert world.stable_end() == 2


async def test_marker_of_an_older_epoch_of_the_producer_is_refused(
    world: TransactionalWorld,
) -> None:
    await world.written(by=producer(epoch=2))

    (outcome,) = await world.end(by=producer(epoch=1))

    assert error_of(outcome) is InvalidProducerEpochError


async def test_late_copy_of_a_marker_leaves_the_next_transaction_alone(
    world: TransactionalWorld,
) -> None:
    await world.written(by=producer(epoch=0))
    await world.end(by=producer(epoch=1), epoch_is_raised=True)
    await world.written(by=producer(epoch=1))

    assert await world.end(by=producer(epoch=1), epoch_is_raised=True) == [None]

    assert world.stable_end() == 2
    await world.end(by=producer(epoch=2), epoch_is_raised=True)
    assert world.stable_end() == 4


async def test_marker_fences_a_producer_that_has_not_written_yet(
    world: TransactionalWorld,
) -> None:
    await world.end(by=producer(epoch=1), commit=False)

    assert error_of(await world.write(by=producer(epoch=0))) is InvalidProducerEpochError


async def test_marker_for_a_partition_that_is_led_elsewhere_is_refused(
    world: TransactionalWorld,
) -> None:
    await world.written()
    await world.change_partition("web", 0, leader=OTHER)

    (outcome,) = await world.end()

    assert error_of(outcome) is NotLeaderOrFollowerError


@pytest.mark.parametrize("commit", [True, False])
async def test_repetition_by_the_next_coordinator_fences_the_deposed_one(world, commit):
    await world.written()
    await world.end(coordinator_epoch=4, commit=commit)
    await world.end(coordinator_epoch=5, commit=commit)
    await world.written(sequence=1)

    (outcome,) = await world.end(coordinator_epoch=4, commit=commit)

    assert error_of(outcome) is TransactionCoordinatorFencedError
    assert world.stable_end() == 3


async def test_repetition_by_the_next_coordinator_leaves_the_next_epoch_alone(world):
    await world.written(by=producer(epoch=0))
    await world.end(by=producer(epoch=1), epoch_is_raised=True, coordinator_epoch=4)
    await world.written(by=producer(epoch=1))

    await world.end(by=producer(epoch=1), epoch_is_raised=True, coordinator_epoch=5)

    assert world.stable_end() == 2


@pytest.mark.parametrize(
    ("coordinator_epoch", "is_taken"), [(0, False), (1, True), (2, True)], ids=str
)
async def test_metadata_fences_a_coordinator_that_the_log_does_not_remember(
    world, coordinator_epoch, is_taken
):
    await world.create_topic(TRANSACTION_STATE)
    await world.change_partition(TRANSACTION_STATE, 0, leader=OTHER, replicas=(ME, OTHER))
    await world.written()

    (outcome,) = await world.end(coordinator_epoch=coordinator_epoch, coordinator_partition=0)

    assert outcome is None if is_taken else error_of(outcome) is TransactionCoordinatorFencedError
    assert world.stable_end() == (2 if is_taken else 0)


async def test_marker_for_the_current_leadership_is_appended(world):
    await world.written()

    assert await world.end(leaderships=[Leadership(world.partition().topic_id, 0)]) == [None]

    assert world.stable_end() == 2


async def test_marker_for_an_earlier_leadership_of_this_broker_is_rejected(world):
    earlier = Leadership(world.partition().topic_id, 0)
    await world.change_partition("web", 0, leader_epoch=2)
    await world.written()

    (outcome,) = await world.end(leaderships=[earlier])

    assert error_of(outcome) is NotLeaderOrFollowerError
    assert world.stable_end() == 0


@pytest.mark.extended
async def test_marker_for_an_earlier_topic_of_that_name_is_rejected(world):
    await world.written()

    (outcome,) = await world.end(leaderships=[Leadership(UUID(int=12345), 0)])

    assert error_of(outcome) is NotLeaderOrFollowerError
