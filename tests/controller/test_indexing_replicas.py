"""Only a voluntary change of leader waits for a follower whose key index is far behind."""

import pytest

from ottla.controller.leaders import imbalanced
from ottla.controller.requests import NewTopic
from ottla.model.replacing import replace
from tests.controller.metadata import Metadata, brokers


def cluster(*replicas):
    metadata = Metadata()
    for broker in (1, 2, 3):
        metadata.start(broker, incarnation=broker)
    configs = {"min.insync.replicas": "1"}
    metadata.create_all(
        NewTopic(name="web", assignments=((0, brokers(*replicas)),), configs=configs)
    )
    return metadata


def propose(metadata, *isr, indexing=()):
    proposal = replace(metadata.proposal("web", *isr), indexing_replicas=brokers(*indexing))
    metadata.ask_leader("web", proposal)
    return metadata.partition("web")


def test_a_reassignment_completes_when_its_new_replica_is_indexed():
    metadata = cluster(1)
    metadata.reassign("web", 2)

    waiting = propose(metadata, 1, 2, indexing=[2])
    assert (waiting.leader, waiting.in_sync_replicas, waiting.is_reassigning) == (1, (2, 1), True)
    moved = propose(metadata, 1, 2)
    assert (moved.leader, moved.replicas) == (2, (2,))


def test_removing_the_leader_waits_for_the_index_of_a_remaining_replica():
    metadata = cluster(1, 2)
    propose(metadata, 1, 2, indexing=[2])
    metadata.reassign("web", 2)

    assert metadata.partition("web").leader == 1


def test_a_preferred_leader_is_elected_when_it_is_indexed():
    metadata = cluster(1, 2)
    metadata.fence(1)
    metadata.unfence(1)
    propose(metadata, 1, 2, indexing=[1])

    assert not imbalanced(metadata.machine.state)
    assert metadata.elect_leader("web") == "PREFERRED_LEADER_NOT_AVAILABLE"
    propose(metadata, 1, 2)
    metadata.elect_leader("web")
    assert metadata.partition("web").leader == 1


@pytest.mark.parametrize("leave", [Metadata.fence, Metadata.begin_shutdown, Metadata.demote])
@pytest.mark.parametrize(("indexing", "leader", "left"), [([2], 3, (2,)), ([2, 3], 2, (3,))])
def test_a_leader_that_must_go_is_replaced_at_once_and_if_possible_by_an_indexed_replica(
    leave, indexing, leader, left
):
    metadata = cluster(1, 2, 3)
    propose(metadata, 1, 2, 3, indexing=indexing)
    leave(metadata, 1)

    after = metadata.partition("web")
    assert (after.leader, after.indexing_replicas) == (leader, left)


def test_a_replica_that_leaves_the_in_sync_set_is_no_longer_indexing():
    metadata = cluster(1, 2, 3)
    propose(metadata, 1, 2, 3, indexing=[3])
    metadata.fence(3)

    assert metadata.partition("web").indexing_replicas == ()
