"""The coordinator ends transactions despite a full disk, a late leader or a reload."""

import asyncio
import gc
import weakref

import pytest

from ottla.cluster.coordination.transactions.markers import MARKERS_LATE_MS
from ottla.coordinator.transactions.requests import AbortOpenTransaction
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    DiskFullError,
    NotCoordinatorError,
    ProducerFencedError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.model.transactions import TransactionState
from tests.cluster.coordination.transactions.transaction_world import TransactionWorld
from tests.cluster.world import ME, OTHER, until

WEB = TopicPartition("web", 0)
WEB_TOO = TopicPartition("web", 1)
ID = "payments"


@pytest.fixture
async def world():
    world = TransactionWorld()
    await world.start()
    yield world
    await world.stop()


@pytest.fixture
async def producer(world):
    producer = await world.transactions.init_producer(ID, timeout_ms=600_000)
    await world.transactions.add_partitions(ID, producer, (WEB, WEB_TOO))
    return producer


async def until_committed(world):
    await until(lambda: world.states() == [TransactionState.COMPLETE_COMMIT])


async def test_operator_aborts_an_open_transaction_and_fences_its_producer(world, producer):
    await world.transactions.abort(AbortOpenTransaction(transactional_id=ID))

    await until(lambda: world.leader(ME).markers)
    assert not world.leader(ME).markers[0].commit
    with pytest.raises(ProducerFencedError):
        await world.transactions.end(ID, producer, commit=True)


async def test_late_markers_are_logged_once(world, producer, caplog):
    leader = world.leader(ME)
    leader.is_there = False
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: len(leader.calls) == 2)
    assert caplog.messages == []

    world.clock.passed_ms += MARKERS_LATE_MS + 1
    await until(lambda: len(leader.calls) == 4)

    assert caplog.messages == ["transactions.markers_late"]


async def test_full_disk_rejects_changes_but_not_reads(world, producer):
    transactions = world.transactions
    world.directory.fail(DiskFullError("the disk is full"))

    assert len((await transactions.list_transactions()).entries) == 1
    assert (await transactions.describe_transaction(ID)).producer == producer
    assert await transactions.add_partitions(ID, producer, (WEB,), verify_only=True) == [None]
    await world.shards.shards[0].ended(ID)
    with pytest.raises(CoordinatorNotAvailableError):
        await transactions.end(ID, producer, commit=True)
    assert world.states() == [TransactionState.ONGOING]


async def test_completion_is_retried_until_the_disk_has_space(world, producer):
    leader = world.leader(ME)
    leader.lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: leader.calls)
    world.directory.fail(DiskFullError("the disk is full"))
    leader.lets_go.set()
    for _ in range(20):
        await asyncio.sleep(0)
    assert world.states() == [TransactionState.PREPARE_COMMIT]

    world.directory.has_room()

    await until_committed(world)
    assert len(leader.calls) == 1


async def test_reload_right_after_a_decision_does_not_stop_later_markers(world, producer):
    await world.transactions.end(ID, producer, commit=True)
    world.shards.shards[0].end(NotCoordinatorError("the log is read again"))
    await until_committed(world)

    await world.transactions.add_partitions(ID, producer, (WEB,))
    await world.transactions.end(ID, producer, commit=False)

    await until(lambda: world.states() == [TransactionState.COMPLETE_ABORT])


async def test_tasks_of_completed_transactions_are_not_retained(world, producer):
    before = asyncio.all_tasks()
    world.leader(ME).lets_go.clear()
    await world.transactions.end(ID, producer, commit=True)
    await until(lambda: world.leader(ME).calls)
    tasks = [weakref.ref(task) for task in asyncio.all_tasks() - before]
    world.leader(ME).lets_go.set()
    await until_committed(world)

    await world.transactions.add_partitions(ID, producer, (WEB,))
    await world.transactions.end(ID, producer, commit=False)
    await until(lambda: world.states() == [TransactionState.COMPLETE_ABORT])
    gc.collect()

    assert tasks
    assert [task() for task in tasks] == [None] * len(tasks)


@pytest.mark.usefixtures("no_collections", "producer")
async def test_former_coordinator_is_freed_without_a_garbage_collection(world):
    (machine,) = world.machines

    await world.change_partition(TRANSACTION_STATE, 0, leader=OTHER, replicas=(ME, OTHER))

    await until(lambda: machine() is None)


async def test_request_before_the_state_topic_exists_is_sent_to_find_the_coordinator(world):
    await world.delete_topic(TRANSACTION_STATE)

    with pytest.raises(NotCoordinatorError, match="find the coordinator"):
        await world.transactions.init_producer(ID, timeout_ms=60_000)


async def test_age_filter_lists_only_older_transactions(world, producer):
    world.clock.passed_ms += 1_000

    async def count(longer_than_ms):
        listed = await world.transactions.list_transactions(longer_than_ms=longer_than_ms)
        return len(listed.entries)

    assert [await count(0), await count(999), await count(1_000)] == [1, 1, 0]
    await world.transactions.end(ID, producer, commit=True)
    await until_committed(world)
    assert [await count(-1), await count(0)] == [1, 0]
