"""Growing changes only what a cluster lacks, and waits for replicas before it requires them."""

import json

from ottla.cli.cluster.grow import _print_plan
from ottla.cli.cluster.growth import plan_growth, short_of_in_sync_replicas
from ottla.cli.cluster.reassignment import plan_for
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoal, MoveGoalKind
from tests.controller.metadata import Metadata

SINGLE = {"default.replication.factor": 1, "min.insync.replicas": 1}
GROWN = {"default.replication.factor": 3, "min.insync.replicas": 2}


def growth(metadata, *, voters=(1,), settings=(SINGLE,), topics=None):
    return plan_growth(
        metadata.machine.image,
        voters=voters,
        broker_settings=settings,
        topic_min_insync=topics or {},
    )


def test_new_voters_are_running_brokers_in_other_racks():
    metadata = Metadata()
    for broker, rack in enumerate("aabbbcc", start=1):
        metadata.start(broker, rack=rack)
    metadata.fence(3)
    metadata.drain(6)

    assert growth(metadata).voters == [1, 4, 7]


def test_growth_that_was_interrupted_adds_the_missing_voter():
    assert growth(Metadata(brokers=4), voters=(1, 4)).voters == [1, 2, 4]


def test_default_is_raised_if_any_broker_has_a_lower_one():
    assert growth(Metadata(brokers=3), settings=(GROWN, SINGLE)).defaults == {
        "default.replication.factor": (1, 3),
        "min.insync.replicas": (1, 2),
    }


def test_larger_cluster_is_left_as_it_is():
    larger = {"default.replication.factor": 5, "min.insync.replicas": 3}

    assert growth(Metadata(brokers=5), voters=range(1, 6), settings=(larger,)).is_empty


def test_only_internal_topics_lose_their_own_lower_minimum():
    planned = growth(Metadata(brokers=3), topics={"__transaction_state": 1, "web": 1, "pay": 3})

    assert (planned.internal_topics, planned.kept_topics) == (["__transaction_state"], ["web"])


def test_partition_with_one_replica_in_sync_is_not_ready_for_a_higher_minimum():
    metadata = Metadata(brokers=3)
    metadata.create("web", partitions=1, replication_factor=3)
    metadata.fence(2)
    assert short_of_in_sync_replicas(metadata.machine.image) == []

    metadata.fence(3)

    assert short_of_in_sync_replicas(metadata.machine.image) == [TopicPartition("web", 0)]


def test_plan_as_json_has_the_voters_and_the_new_settings(capsys):
    metadata = Metadata(brokers=3)
    goal = MoveGoal(MoveGoalKind.GROW, replication_factor=3)
    planned = growth(metadata, topics={"__transaction_state": 1, "web": 1})

    _print_plan(planned, plan_for(goal, metadata.machine.image, {}), as_json=True)

    document = json.loads(capsys.readouterr().out)
    assert (document["voters_before"], document["voters"]) == ([1], [1, 2, 3])
    assert document["settings"] == GROWN
    assert document["topic_settings"] == {"__transaction_state": {"min.insync.replicas": 2}}
