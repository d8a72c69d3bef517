"""Offsets that were committed in a transaction count once it is committed, and not before."""

import random
from collections.abc import AsyncIterator

import pytest

from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    InvalidProducerEpochError,
    NotCoordinatorError,
    UnstableOffsetCommitError,
)
from ottla.model.topic_names import CONSUMER_OFFSETS
from tests.cluster.coordination.transactions.transactional_groups import TransactionalGroups
from tests.cluster.coordination.transactions.transactional_world import producer
from tests.cluster.world import ME, OTHER, BusyReaders, error_of, until
from tests.support.seeds import seeds


@pytest.fixture
async def groups() -> AsyncIterator[TransactionalGroups]:
    """A broker that rewrites the logs of its groups when they have 40 records."""
    running = TransactionalGroups(log_records_min=40)
    await running.start()
    yield running
    await running.stop()


async def test_offset_is_seen_when_its_transaction_is_committed(
    groups: TransactionalGroups,
) -> None:
    await groups.commit(3)
    await groups.commit_in_transaction(8)
    assert await groups.committed() == 3

    assert await groups.end() is None

    assert await groups.committed() == 8


async def test_offset_of_an_aborted_transaction_is_forgotten(groups: TransactionalGroups) -> None:
    await groups.commit(3)
    await groups.commit_in_transaction(8)

    await groups.end(commit=False)

    assert await groups.stable() == 3


async def test_reader_that_wants_certainty_has_to_wait(groups: TransactionalGroups) -> None:
    await groups.commit(3)
    await groups.commit_in_transaction(8)

    assert await groups.stable() is UnstableOffsetCommitError
    assert await groups.committed() == 3


async def test_next_coordinator_knows_what_is_pending(groups: TransactionalGroups) -> None:
    await groups.commit(3)
    await groups.commit_in_transaction(8)

    await groups.lead_again()

    assert await groups.stable() is UnstableOffsetCommitError
    await groups.end()
    assert await groups.stable() == 8
    await groups.lead_again()
    assert await groups.stable() == 8


async def test_group_that_has_only_pending_offsets_is_there(groups: TransactionalGroups) -> None:
    await groups.commit_in_transaction(8)
    await groups.lead_again()

    await groups.end()

    assert await groups.committed() == 8


async def test_later_plain_commit_outlives_the_end_of_the_transaction(
    groups: TransactionalGroups,
) -> None:
    await groups.commit_in_transaction(8)
    await groups.commit(5)
    await groups.lead_again()

    await groups.end()

    assert await groups.stable() == 5
    await groups.lead_again()
    assert await groups.stable() == 5


async def test_deleted_group_does_not_come_back_with_a_transaction(
    groups: TransactionalGroups,
) -> None:
    await groups.commit(1)
    await groups.commit_in_transaction(8)

    await groups.delete_group()
    await groups.end()

    assert await groups.stable() == -1
    await groups.lead_again()
    assert await groups.stable() == -1


async def test_producer_that_was_replaced_commits_nothing(groups: TransactionalGroups) -> None:
    await groups.commit_in_transaction(8, by=producer(epoch=1))

    with pytest.raises(InvalidProducerEpochError):
        await groups.commit_in_transaction(9, by=producer(epoch=0))

    await groups.end(by=producer(epoch=1))
    assert await groups.stable() == 8


async def test_marker_for_groups_that_are_being_read_is_to_be_written_again(
    groups: TransactionalGroups,
) -> None:
    await groups.commit_in_transaction(8)
    disk = BusyReaders(groups.readers)
    await groups.change_partition(CONSUMER_OFFSETS, 0, leader=OTHER, replicas=(ME, OTHER))
    await groups.change_partition(CONSUMER_OFFSETS, 0, leader=ME)

    assert error_of(await groups.end()) is CoordinatorLoadInProgressError
    assert groups.log_end(CONSUMER_OFFSETS) == 1

    disk.end()
    await groups.led()
    assert await groups.end() is None


async def test_marker_for_groups_of_another_broker_is_refused(
    groups: TransactionalGroups,
) -> None:
    groups.shards.close()

    assert error_of(await groups.end()) is NotCoordinatorError


async def test_log_that_is_rewritten_keeps_what_is_pending(
    groups: TransactionalGroups,
) -> None:
    for offset in range(30):
        await groups.commit(offset)
    await groups.commit_in_transaction(99)
    for offset in range(60):
        await groups.commit(offset, group_id="other")
    await until(lambda: groups.partition(CONSUMER_OFFSETS).log.log_start_offset > 0)

    await groups.lead_again()

    assert groups.partition(CONSUMER_OFFSETS).log.log_start_offset == 30
    assert await groups.stable() is UnstableOffsetCommitError
    await groups.end()
    assert await groups.stable() == 99


async def test_log_is_not_rewritten_where_a_transaction_keeps_it_from_being_shorter(
    groups: TransactionalGroups,
) -> None:
    await groups.commit_in_transaction(99)
    for offset in range(90):
        await groups.commit(offset, group_id="other")

    assert groups.log_end(CONSUMER_OFFSETS) == 91
    await groups.end()
    for offset in range(60):
        await groups.commit(offset, group_id="other")
    await until(lambda: groups.partition(CONSUMER_OFFSETS).log.log_start_offset > 0)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(10, quick=3))
async def test_any_history_leaves_what_a_dictionary_beside_it_says(
    groups: TransactionalGroups, seed: int
) -> None:
    rng = random.Random(seed)
    committed: dict[str, int] = {}
    pending: dict[int, dict[str, int]] = {}
    for offset in range(150):
        group_id = f"group-{rng.randrange(3)}"
        # Two transactions never have offsets of one group: its members would wait for each other.
        who = int(group_id[-1])
        choice = rng.random()
        if choice < 0.4:
            await groups.commit(offset, group_id=group_id)
            committed[group_id] = offset
            if group_id in pending.get(who, {}):
                pending[who][group_id] = offset
        elif choice < 0.7:
            await groups.commit_in_transaction(offset, by=producer(who), group_id=group_id)
            pending.setdefault(who, {})[group_id] = offset
        elif choice < 0.95:
            commit = rng.random() < 0.6
            await groups.end(by=producer(who), commit=commit)
            if commit:
                committed |= pending.get(who, {})
            pending.pop(who, None)
        else:
            await groups.lead_again()
        for name in (f"group-{number}" for number in range(3)):
            assert await groups.committed(group_id=name) == committed.get(name, -1)


@pytest.mark.extended
@pytest.mark.parametrize("changes_leader", [False, True])
async def test_compaction_keeps_an_offset_that_was_pending_while_the_log_was_rewritten(
    groups: TransactionalGroups, *, changes_leader: bool
) -> None:
    for _ in range(38):
        await groups.commit(3)
    await groups.commit_in_transaction(8)
    await groups.commit(1, group_id="other")
    await until(lambda: groups.partition(CONSUMER_OFFSETS).log.log_start_offset > 0)
    if changes_leader:
        await groups.lead_again()
    await groups.end()

    await groups.compact()
    await groups.lead_again()

    assert groups.counted.compactions
    assert await groups.stable() == 8


async def test_offset_of_an_aborted_transaction_is_not_repeated_by_the_next(
    groups: TransactionalGroups,
) -> None:
    await groups.commit_in_transaction(8)
    await groups.end(commit=False)
    await groups.commit(5)
    await groups.commit_in_transaction(1, group_id="other")
    await groups.end()

    await groups.lead_again()

    assert await groups.stable() == 5


async def test_offset_that_nothing_overtook_is_written_once(groups: TransactionalGroups) -> None:
    await groups.commit_in_transaction(8)

    await groups.end()

    assert groups.log_end(CONSUMER_OFFSETS) == 2


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(6, quick=2))
async def test_compaction_changes_nothing_that_the_next_coordinator_answers(
    groups: TransactionalGroups, seed: int
) -> None:
    chance = random.Random(seed)
    producers = [producer(number) for number in range(3)]
    for offset in range(10, 160, 10):
        for by in chance.sample(producers, k=3):
            await groups.commit_in_transaction(offset + by.producer_id, by=by)
            if chance.random() < 0.2:
                await groups.commit(offset + 5)
        for by in chance.sample(producers, k=3):
            await groups.end(by=by, commit=chance.random() < 0.8)
        before = await groups.stable()

        await groups.compact()
        await groups.lead_again()

        assert await groups.stable() == before
