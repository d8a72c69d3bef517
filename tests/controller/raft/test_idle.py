"""A node says for how long it needs no tick, and an idle tick is cheap."""

from collections import Counter

from ottla.controller.raft.settings import RaftSettings
from tests.client.call_count import CallCount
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


def test_a_leaders_tick_between_heartbeats_does_not_grow_with_the_observers():
    def calls_with(observers):
        cluster = Cluster(3, observers=observers)
        cluster.elect(1)
        cluster.run(300)
        cluster.engines[1].tick()
        with CallCount("ottla/") as calls:
            cluster.engines[1].tick()
        return calls.total

    assert calls_with(20) == calls_with(2)


def test_an_idle_observer_gets_half_the_heartbeats_and_always_knows_the_leader():
    cluster, sent, leaders = Cluster(3, observers=1, settings=RaftSettings()), Counter(), set()
    cluster.elect(1)
    cluster.run(1_000)
    cluster.spies.append(lambda sender, peer, _: sent.update([peer] * (sender == 1)))
    for _ in range(100):
        cluster.run(50)
        leaders.add(cluster.engines[4].leader)

    assert (sent, leaders) == ({2: 20, 3: 20, 4: 10}, {1})


def test_an_observer_learns_of_a_commit_without_waiting_for_a_heartbeat():
    cluster = Cluster(3, observers=1)
    cluster.elect(1)
    cluster.run(1_000)

    cluster.propose(1, "a")
    for _ in range(4):
        cluster.tick(*cluster.engines)
        cluster.deliver_all()

    assert cluster.machines[4].texts() == ["a"]


def test_an_observer_waits_one_heartbeat_longer_before_it_forgets_a_silent_leader():
    cluster = Cluster(3, observers=1, settings=RaftSettings())
    cluster.elect(1)
    cluster.commit(1, "a")
    known = []
    for silence_ms in (1_100, 200):
        cluster.clock.advance(silence_ms)
        known.append(cluster.engines[4].leader)

    assert known == [1, None]
