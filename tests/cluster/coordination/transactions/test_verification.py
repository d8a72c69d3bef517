"""A partition takes records of a transaction only while it takes part in that."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerEpochError,
    InvalidTransactionStateError,
    NotCoordinatorError,
    NotEnoughReplicasError,
    OttlaError,
    OutOfOrderSequenceError,
    ProducerFencedError,
    TransactionAbortableError,
)
from ottla.model.ids import TopicPartition
from tests.cluster.coordination.transactions.transactional_world import (
    WEB_0,
    WEB_1,
    TransactionalWorld,
    producer,
)
from tests.cluster.world import ME, OTHER, error_of, to_append, until
from tests.support.batches import batch


async def test_newer_requests_let_a_partition_take_part(world: TransactionalWorld) -> None:
    await world.written(adds=True)

    assert world.coordinator.taking_part == {("payments", producer(), WEB_0)}


async def test_older_requests_write_only_where_the_producer_has_asked_before(
    world: TransactionalWorld,
) -> None:
    world.coordinator.taking_part.add(("payments", producer(), WEB_1))

    await world.written(number=1, adds=False)

    assert error_of(await world.write(number=0, adds=False)) is TransactionAbortableError
    assert world.log_end() == 0


async def test_coordinator_is_asked_once_in_a_transaction(world: TransactionalWorld) -> None:
    for sequence in range(5):
        await world.written(sequence=sequence)

    assert world.coordinator.requested == 1


async def test_first_batch_of_a_transaction_needs_no_thread(world: TransactionalWorld) -> None:
    unusable = ThreadPoolExecutor(1)
    unusable.shutdown()
    asyncio.get_running_loop().set_default_executor(unusable)

    await world.written()

    assert world.log_end() == 1


async def test_no_coordinator_is_asked_about_batches_outside_of_transactions(
    world: TransactionalWorld,
) -> None:
    parts = to_append(("web", 0, batch(producer_id=7, producer_epoch=0, sequence=0)))

    assert world.produce.begin_produce(parts, acks=-1, timeout_ms=0) is not None


async def test_record_that_comes_after_the_marker_is_refused(world: TransactionalWorld) -> None:
    world.coordinator.may_answer.clear()
    writing = asyncio.create_task(world.write())
    await until(lambda: world.coordinator.requested)
    await world.end(commit=False)

    world.coordinator.may_answer.set()

    assert error_of(await writing) is InvalidTransactionStateError
    assert world.stable_end() == world.log_end() == 1


async def test_batch_verified_in_an_earlier_leader_epoch_can_be_retried(
    world: TransactionalWorld,
) -> None:
    world.coordinator.may_answer.clear()
    writing = asyncio.create_task(world.write())
    await until(lambda: world.coordinator.requested)
    await world.change_partition("web", 0, leader=OTHER)
    await world.change_partition("web", 0, leader=ME)

    world.coordinator.may_answer.set()

    assert error_of(await writing) is NotEnoughReplicasError
    assert (await world.written()).base_offset == 0


async def test_batch_whose_request_names_no_transactional_id_is_refused(
    world: TransactionalWorld,
) -> None:
    sent = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)

    assert error_of(await world.append(sent)) is InvalidTransactionStateError


async def test_verification_of_one_producer_does_not_let_another_write(
    world: TransactionalWorld,
) -> None:
    first = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)
    second = batch(producer_id=8, producer_epoch=0, sequence=0, transactional=True)
    part = world.in_transaction(first + second)

    (result,) = await world.appended_together([part])

    assert error_of(result) is InvalidTransactionStateError
    assert world.log_end() == 0


async def test_first_batch_that_is_lost_on_the_way_is_waited_for(
    world: TransactionalWorld,
) -> None:
    assert error_of(await world.write(sequence=3, adds=True)) is OutOfOrderSequenceError


@pytest.mark.parametrize(
    ("said", "told"),
    [
        (NotCoordinatorError("elsewhere"), NotEnoughReplicasError),
        (ConcurrentTransactionsError("being ended"), NotEnoughReplicasError),
        (ProducerFencedError("a newer one"), InvalidProducerEpochError),
    ],
)
async def test_producers_get_errors_that_they_know(
    world: TransactionalWorld, said: OttlaError, told: type[OttlaError]
) -> None:
    world.coordinator.failures = [said]

    assert error_of(await world.write()) is told


async def test_partitions_of_a_request_are_asked_about_together(
    world: TransactionalWorld,
) -> None:
    sent = batch(producer_id=7, producer_epoch=0, sequence=0, transactional=True)
    parts = [world.in_transaction(sent, TopicPartition("web", number)) for number in range(2)]

    results = await world.appended_together(parts)

    assert [isinstance(result, OttlaError) for result in results] == [False, False]
    assert world.coordinator.requested == 1
