"""A node says for how long it needs no tick."""

from ottla.controller.raft.settings import RaftSettings
from tests.controller.raft.cluster import Cluster


def at_rest():
    cluster = Cluster(3)
    cluster.elect(1)
    cluster.commit(1, "a")
    cluster.run(300)
    return cluster


def test_leader_is_idle_until_its_next_heartbeat_at_most():
    assert round(at_rest().engines[1].idle_ms()) <= RaftSettings().heartbeat_interval_ms


def test_follower_is_idle_until_it_would_campaign():
    assert 500 < at_rest().engines[2].idle_ms() <= 2_000


def test_follower_whose_leader_is_gone_wakes_for_the_campaign():
    cluster = at_rest()

    cluster.disconnect(2, 1)

    assert cluster.engines[2].idle_ms() <= 150


def test_leader_with_an_entry_under_way_is_not_idle():
    cluster = at_rest()

    cluster.propose(1, "b")

    assert cluster.engines[1].idle_ms() == 0
