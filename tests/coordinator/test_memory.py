"""The group and transaction shards of a broker share one budget."""

import pytest

from ottla.coordinator.memory import CoordinatorMemory
from ottla.coordinator.requests import DeleteGroup
from ottla.model.errors import (
    GroupMaxSizeReachedError,
    InvalidCommitOffsetSizeError,
    NotCoordinatorError,
    PolicyViolationError,
)
from tests.coordinator.shell import Member, Shell, commit_of, stable
from tests.coordinator.transactions.coordinator import Coordinator

BUDGET_BYTES = 60_000


@pytest.fixture
def memory():
    return CoordinatorMemory(BUDGET_BYTES)


def full_of_groups(memory):
    shell = Shell(memory=memory)
    while memory.free_bytes(for_newcomer=True) > 0:
        shell.commit(f"job-{len(shell.log)}", "t", 1)
    return shell


def test_groups_of_one_shard_count_against_new_groups_of_another(memory):
    full_of_groups(memory)

    with pytest.raises(GroupMaxSizeReachedError, match="delete unused groups"):
        Shell(memory=memory).commit("new", "t", 1)


def test_existing_group_takes_members_and_offsets_while_new_groups_are_rejected(memory):
    shell = Shell(memory=memory)
    shell.commit("g", "t", 1)
    full_of_groups(memory)

    member = Member(shell)
    stable(member)
    member.commit("other", 2)

    assert len(shell.committed("g")) == 2


def test_one_commit_cannot_exceed_the_budget(memory):
    shell = Shell(memory=memory)

    outcomes = shell.answered(commit_of("g", *(("t", number, 1) for number in range(1_000))))

    assert outcomes[0] is None
    assert isinstance(outcomes[-1], InvalidCommitOffsetSizeError)
    assert memory.free_bytes() > -1_000


def test_full_budget_lets_offsets_advance_but_not_their_metadata_grow(memory):
    shell = Shell(memory=memory)
    shell.answered(commit_of("g", *(("t", number, 1) for number in range(1_000))))

    shell.commit("g", "t", 2, metadata="short")
    with pytest.raises(InvalidCommitOffsetSizeError):
        shell.commit("g", "t", 3, metadata="x" * 4_000)


def test_deleted_group_frees_its_memory(memory):
    shell = Shell(memory=memory)
    shell.commit("g", "t", 1)

    shell.answered(DeleteGroup(group_id="g"))

    assert memory.free_bytes() == BUDGET_BYTES


def test_shards_that_resign_free_their_memory(memory):
    transactions = Coordinator(memory=memory)
    transactions.init()

    for each in (full_of_groups(memory), transactions):
        each.shard.resign(NotCoordinatorError("moved"))

    assert memory.free_bytes() == BUDGET_BYTES


def test_full_budget_rejects_only_new_transactional_ids(memory):
    coordinator = Coordinator(memory=memory)
    coordinator.init("payments")
    full_of_groups(memory)

    coordinator.init("payments")
    with pytest.raises(PolicyViolationError, match="reuse group ids and transactional ids"):
        coordinator.init("new")


def test_transactional_id_counts_until_it_expires_also_after_a_failover():
    coordinator = Coordinator()
    coordinator.init()
    size_bytes = coordinator.shard.memory_bytes

    coordinator.fail_over()
    assert coordinator.shard.memory_bytes == size_bytes > 0
    coordinator.wait(2 * coordinator.settings.id_expiration_ms)

    assert coordinator.shard.memory_bytes == 0
