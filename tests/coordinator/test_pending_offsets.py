"""Offsets of a transaction that is open when the log is loaded count only if it commits."""

import pytest

from ottla.model.ids import TopicPartition
from ottla.model.transactions import ProducerIdentity
from tests.coordinator.shell import Shell

PRODUCER = ProducerIdentity(7, 0)


def committed_after(*, commit, is_deleted):
    shell = Shell()
    shell.make_topics(t=1)
    shell.commit("g", "t", 5)
    key, value, _ = shell.log[-1]
    shell.shard = shell.replayed([])
    shell.shard.replay_pending(PRODUCER, key, value)
    if is_deleted:
        shell.shard.replay_pending(PRODUCER, key, None)
    shell.perform(shell.shard.loaded(shell.now_ms))

    shell.perform(shell.shard.end_transaction(7, commit=commit, now_ms=shell.now_ms))
    return shell.committed("g")


@pytest.mark.parametrize(("commit", "expected"), [(True, {TopicPartition("t", 0): 5}), (False, {})])
def test_loaded_offset_follows_the_outcome_of_its_transaction(commit, expected):
    assert committed_after(commit=commit, is_deleted=False) == expected


def test_offset_that_was_deleted_while_it_was_pending_does_not_return_with_the_commit():
    assert committed_after(commit=True, is_deleted=True) == {}
