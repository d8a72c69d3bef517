"""Brokers with full disks count as stopping: they lead and are in sync where no other can."""

from ottla.model.ids import NO_BROKER
from tests.controller.metadata import brokers
from tests.controller.test_log_reports import Cluster


def filled(cluster, *full):
    for broker in full:
        cluster.begin_shutdown(broker)
    return cluster


def state(cluster, name="web"):
    partition = cluster.partition(name)
    return partition.leader, partition.in_sync_replicas


def crashed():
    cluster = Cluster()
    cluster.begin_all()
    assert cluster.leader == NO_BROKER
    return cluster


def test_single_full_broker_hands_over_and_stays_out_of_the_in_sync_set():
    cluster = filled(Cluster(), 1)

    assert cluster.propose("web", 1, 2, 3) == "INELIGIBLE_REPLICA"
    assert state(cluster) == (2, brokers(2, 3))


def test_most_complete_log_leads_after_a_crash_although_all_are_full():
    cluster = filled(crashed(), 1, 2, 3)

    for broker, end in (1, 10), (2, 12), (3, 12):
        cluster.report(broker, cluster.held(end))

    assert state(cluster) == (2, brokers(2, 3))


def test_broker_with_space_is_preferred_among_equal_logs():
    cluster = filled(crashed(), 1, 2)

    for broker in 1, 2, 3:
        cluster.report(broker, cluster.held(10))

    assert cluster.leader == 3


def test_full_broker_joins_an_in_sync_set_that_has_too_few_brokers_with_space():
    cluster = filled(Cluster(), 1, 2)

    assert cluster.propose("web", 1, 2, 3) == "NONE"
    assert state(cluster) == (3, brokers(1, 2, 3))


def test_full_broker_leaves_the_in_sync_set_when_another_has_space_again():
    cluster = filled(Cluster(), 1, 2)
    cluster.propose("web", 1, 2, 3)

    cluster.unfence(2)

    assert state(cluster) == (3, brokers(2, 3))


def test_full_broker_leaves_the_in_sync_set_when_another_has_caught_up():
    cluster = Cluster()
    cluster.propose("web", 1, 2)
    filled(cluster, 2)

    assert cluster.propose("web", 1, 2, 3) == "NONE"
    assert state(cluster) == (1, brokers(1, 3))


def test_topic_is_created_although_all_are_full():
    cluster = filled(Cluster(), 1, 2, 3)

    cluster.create("first", replication_factor=3)

    leader, in_sync = state(cluster, "first")
    assert (leader in in_sync, sorted(in_sync)) == (True, [1, 2, 3])
