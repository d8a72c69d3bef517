"""A transaction that is decided gets its markers into every partition, whatever fails meanwhile."""

import asyncio
from collections.abc import AsyncIterator

import pytest

from ottla.cluster.api.transactions import Leadership, TransactionListing, TransactionMarker
from ottla.cluster.coordination.transactions.service import TRANSACTION_END_WAIT_MS
from ottla.model.errors import (
    ConcurrentTransactionsError,
    InvalidProducerEpochError,
    InvalidRegularExpressionError,
    InvalidRequestError,
    NotCoordinatorError,
    NotLeaderOrFollowerError,
    OperationNotAttemptedError,
    UnknownTopicOrPartitionError,
)
from ottla.model.ids import NO_BROKER, BrokerId, ProducerEpoch, ProducerId, TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.model.transactions import ProducerIdentity, TransactionState
from tests.cluster.coordination.transactions.transaction_world import TransactionWorld
from tests.cluster.world import ME, OTHER, until

WEB = TopicPartition("web", 0)
WEB_TOO = TopicPartition("web", 1)
ID = "payments"


@pytest.fixture
async def world() -> AsyncIterator[TransactionWorld]:
    world = TransactionWorld()
    await world.start()
    yield world
    await world.stop()


@pytest.fixture
async def patient_world():
    """A world in which a commit waits for its markers for longer than any test."""
    world = TransactionWorld(commit_wait_ms=3_600_000)
    await world.start()
    yield world
    await world.stop()


async def begun(world: TransactionWorld, *partitions: TopicPartition) -> ProducerIdentity:
    producer = await world.transactions.init_producer(ID, timeout_ms=60_000)
    added = await world.transactions.add_partitions(ID, producer, partitions or (WEB,))
    assert added == [None] * len(added)
    return producer


async def state(world: TransactionWorld) -> TransactionState:
    return (await world.transactions.describe_transaction(ID)).state


async def until_completed(world: TransactionWorld) -> None:
    await until(lambda: any(state.value.startswith("Complete") for state in world.states()))


async def test_leaders_learn_the_outcome(world: TransactionWorld) -> None:
    await world.change_partition("web", 1, leader=OTHER, replicas=(ME, OTHER))
    producer = await begun(world, WEB, WEB_TOO)

    await world.transactions.end(ID, producer, commit=True)
    await until_completed(world)

    (mine,), (others,) = world.leader(ME).markers, world.leader(OTHER).markers
    assert (mine.partitions, others.partitions) == ([WEB], [WEB_TOO])
    assert mine.commit
    assert mine.producer == producer
    assert await state(world) is TransactionState.COMPLETE_COMMIT


@pytest.mark.parametrize("raise_epoch", [False, True])
async def test_marker_says_whether_the_epoch_was_raised(
    world: TransactionWorld, *, raise_epoch: bool
) -> None:
    """A leader needs this to keep a late duplicate from ending the next transaction."""
    producer = await begun(world)

    following = await world.transactions.end(ID, producer, commit=True, raise_epoch=raise_epoch)
    await until_completed(world)

    (marker,) = world.leader(ME).markers
    assert (marker.producer, marker.epoch_is_raised) == (following, raise_epoch)


async def test_no_leader_gets_an_answer_before_the_outcome_is_committed(
    world: TransactionWorld,
) -> None:
    producer = await begun(world)
    world.disk.hold()
    ending = asyncio.ensure_future(world.transactions.end(ID, producer, commit=True))
    await until(lambda: world.disk.waiting)
    assert world.leader(ME).calls == []

    world.disk.let_go()
    await ending
    await until(lambda: world.leader(ME).calls)


async def test_partition_that_refuses_is_asked_until_it_takes_the_marker(
    world: TransactionWorld,
) -> None:
    producer = await begun(world, WEB, WEB_TOO)
    world.leader(ME).refuses[WEB] = NotLeaderOrFollowerError("it moves")
    await world.transactions.end(ID, producer, commit=False)
    await until(lambda: len(world.leader(ME).calls) > 1)
    assert world.leader(ME).calls[1][0].partitions == [WEB]
    assert await state(world) is TransactionState.PREPARE_ABORT

    await world.change_partition("web", 0, leader=OTHER, replicas=(ME, OTHER))
    await until_completed(world)

    assert [marker.partitions for marker in world.leader(OTHER).markers] == [[WEB]]


async def test_partition_without_a_leader_gets_its_marker_once_it_has_one(
    world: TransactionWorld,
) -> None:
    """A transaction is not complete while one of its partitions is offline."""
    producer = await begun(world, WEB, WEB_TOO)
    await world.change_partition("web", 0, leader=NO_BROKER)
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: world.leader(ME).calls)

    await world.change_partition("web", 0, leader=ME)
    await until_completed(world)

    assert [marker.partitions for marker in world.leader(ME).markers] == [[WEB_TOO], [WEB]]


async def test_broker_that_is_away_is_asked_again(world: TransactionWorld) -> None:
    producer = await begun(world)
    world.leader(ME).is_there = False
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: len(world.leader(ME).calls) > 1)

    world.leader(ME).is_there = True

    await until_completed(world)


async def test_later_epoch_and_deleted_topic_need_no_marker(world: TransactionWorld) -> None:
    await world.create_topic("gone")
    producer = await begun(world, WEB, TopicPartition("gone", 0))
    await world.delete_topic("gone")
    world.leader(ME).refuses[WEB] = InvalidProducerEpochError("a later one was there")

    await world.transactions.end(ID, producer, commit=True)
    await until_completed(world)

    assert [marker.partitions for marker in world.leader(ME).markers] == [[WEB]]


async def test_next_coordinator_writes_markers_that_are_missing(world: TransactionWorld) -> None:
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: world.leader(ME).calls)

    await world.change_partition(TRANSACTION_STATE, 0, leader=OTHER, replicas=(ME, OTHER))
    with pytest.raises(NotCoordinatorError):
        await state(world)
    world.leader(ME).lets_go.set()
    await world.change_partition(TRANSACTION_STATE, 0, leader=ME)
    await world.led()
    await until_completed(world)

    first, *_, last = world.leader(ME).markers
    assert last.commit
    assert last.coordinator_epoch > first.coordinator_epoch


async def test_marker_names_its_coordinator_and_the_leadership_that_it_is_sent_to(world):
    await world.change_partition("web", 0, leader=OTHER, replicas=(ME, OTHER))

    await world.transactions.end(ID, await begun(world), commit=True)
    await until_completed(world)

    (marker,) = world.leader(OTHER).markers
    assert marker.leaderships == (Leadership(world.image.topics["web"].topic_id, 1),)
    assert marker.coordinator_partition == 0


async def test_marker_turns_to_a_new_leader_while_all_calls_hang(world):
    third = BrokerId(3)
    await world.change_partition("web", 1, leader=third, replicas=(ME, third))
    producer = await begun(world, WEB, WEB_TOO)
    world.leader(ME).lets_go.clear()
    world.leader(third).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: world.leader(ME).calls and world.leader(third).calls)

    await world.change_partition("web", 0, leader=OTHER, replicas=(ME, OTHER))
    await until(lambda: world.leader(OTHER).calls)

    assert [marker.partitions for marker in world.leader(OTHER).markers] == [[WEB]]
    assert await state(world) is TransactionState.PREPARE_COMMIT


async def test_marker_that_waits_for_its_turn_turns_to_a_new_leader(world):
    world.leader(ME).lets_go.clear()
    first, second = (
        TransactionMarker(ProducerIdentity(number, 0), 0, commit=True, partitions=[partition])
        for number, partition in enumerate((WEB, WEB_TOO))
    )
    hanging = asyncio.ensure_future(world.writer.write(first))
    await until(lambda: world.leader(ME).calls)
    waiting = asyncio.ensure_future(world.writer.write(second))

    await world.change_partition("web", 1, leader=OTHER, replicas=(ME, OTHER))

    await waiting
    world.leader(ME).lets_go.set()
    await hanging
    assert [marker.partitions for marker in world.leader(ME).markers] == [[WEB]]


async def test_hanging_call_is_abandoned_when_its_topic_is_deleted(world):
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: world.leader(ME).calls)

    await world.delete_topic("web")

    await until_completed(world)


async def test_commit_is_acknowledged_after_its_markers(patient_world):
    world = patient_world
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    ending = asyncio.ensure_future(world.transactions.end(ID, producer, commit=True))
    await until(lambda: world.leader(ME).calls)
    assert await state(world) is TransactionState.PREPARE_COMMIT
    assert not ending.done()

    world.leader(ME).lets_go.set()

    assert await ending == producer


async def test_decided_commit_succeeds_though_its_coordinator_is_deposed(patient_world):
    world = patient_world
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    ending = asyncio.ensure_future(world.transactions.end(ID, producer, commit=True))
    await until(lambda: world.leader(ME).calls)

    await world.change_partition(TRANSACTION_STATE, 0, leader=OTHER, replicas=(ME, OTHER))

    assert await ending == producer


@pytest.mark.extended
async def test_abort_does_not_wait_for_its_markers(patient_world):
    producer = await begun(patient_world)
    patient_world.leader(ME).lets_go.clear()

    assert await patient_world.transactions.end(ID, producer, commit=False) == producer


async def test_markers_that_come_together_go_together(world: TransactionWorld) -> None:
    markers = [
        TransactionMarker(
            producer=ProducerIdentity(ProducerId(number), ProducerEpoch(0)),
            coordinator_epoch=0,
            commit=True,
            partitions=[WEB],
        )
        for number in range(5)
    ]
    world.leader(ME).lets_go.clear()
    writing = asyncio.gather(*map(world.writer.write, markers))
    await until(lambda: world.leader(ME).calls)

    world.leader(ME).lets_go.set()
    await writing

    assert [len(call) for call in world.leader(ME).calls] == [1, 4]


async def test_producer_that_goes_on_waits_for_the_markers(world: TransactionWorld) -> None:
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    adding = asyncio.ensure_future(world.transactions.add_partitions(ID, producer, (WEB,)))
    await until(lambda: world.leader(ME).calls)
    assert not adding.done()

    world.leader(ME).lets_go.set()

    assert await adding == [None]


@pytest.mark.extended
async def test_producer_that_goes_on_does_not_wait_for_ever(world: TransactionWorld) -> None:
    producer = await begun(world)
    world.leader(ME).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    adding = asyncio.ensure_future(world.transactions.add_partitions(ID, producer, (WEB,)))
    await until(lambda: world.leader(ME).calls)

    world.clock.passed_ms += TRANSACTION_END_WAIT_MS

    with pytest.raises(ConcurrentTransactionsError):
        await adding


async def test_offsets_of_a_group_take_part(world: TransactionWorld) -> None:
    producer = await world.transactions.init_producer(ID, timeout_ms=60_000)

    await world.transactions.add_group(ID, producer, "readers")

    described = await world.transactions.describe_transaction(ID)
    assert described.partitions == [TopicPartition(CONSUMER_OFFSETS, 0)]
    assert described.started_at_ms > 0


async def test_nothing_takes_part_if_a_partition_does_not_exist(world: TransactionWorld) -> None:
    producer = await begun(world)

    unknown, other = await world.transactions.add_partitions(
        ID, producer, (TopicPartition("nowhere", 0), WEB_TOO)
    )

    assert isinstance(unknown, UnknownTopicOrPartitionError)
    assert isinstance(other, OperationNotAttemptedError)
    assert (await world.transactions.describe_transaction(ID)).partitions == [WEB]


async def test_ids_are_listed(world: TransactionWorld) -> None:
    producer = await begun(world)

    (listing,) = (await world.transactions.list_transactions(states=["Ongoing"])).entries

    assert listing == TransactionListing(ID, producer.producer_id, TransactionState.ONGOING)
    assert (await world.transactions.list_transactions(longer_than_ms=1_000)).entries == []


async def test_ids_are_listed_by_pattern(world: TransactionWorld) -> None:
    await begun(world)

    async def matching(pattern: str) -> list[str]:
        listed = await world.transactions.list_transactions(pattern=pattern)
        return [each.transactional_id for each in listed.entries]

    assert await matching(f"{ID[:2]}.*") == [ID]
    assert await matching(ID[:2]) == []
    with pytest.raises(InvalidRegularExpressionError):
        await matching("(")


async def test_empty_id_has_no_coordinator(world: TransactionWorld) -> None:
    with pytest.raises(InvalidRequestError):
        await world.transactions.coordinator_of("")
