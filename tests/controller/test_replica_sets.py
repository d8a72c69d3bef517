"""On generated clusters of one to ten servers, leaders keep few followers through every change."""

import random
from collections import defaultdict
from statistics import mean

import pytest

from ottla.controller.regrouping import is_scattered
from ottla.model.moves import MoveGoalKind
from tests.controller.generated_clusters import MB, Cluster, broker, gap

_, _, DRAIN, REBALANCE, FILL = MoveGoalKind

EQUAL = [(12,), (4, 4), (2, 2, 2), (4, 4, 4), (3,) * 4, (4,) * 4, (4,) * 5, (4,) * 6, (4,) * 10]
UNEQUAL = [(4, 4, 2), (4, 3, 3), (4, 4, 4, 1), (6, 4, 4, 3, 2)]


def shapes(*listed):
    cases = [pytest.param(it, marks=pytest.mark.slow if sum(it) > 20 else ()) for it in listed]
    return pytest.mark.parametrize("servers", cases, ids=str)


def cluster_of(servers):
    """Return a cluster without topics, whose servers have these numbers of brokers."""
    rows = range(max(servers))
    names = [f"server-{n}" for row in rows for n, count in enumerate(servers) if row < count]
    return Cluster(dict(enumerate(names)))


def with_topics(cluster, *, factors=(3,), sizes=(0, 20 * MB, 300 * MB, 4_000 * MB)):
    chance = random.Random(len(cluster.racks))
    for number, count in enumerate([50, *chance.choices([1, 1, 2, 3, 4, 6, 12, 24], k=20)]):
        size = chance.choice(sizes)
        partitions = [int(size * chance.uniform(0.9, 1.1)) for _ in range(count)]
        cluster.create(f"t{number}", partitions, chance.choice(factors), chance.getrandbits(128))
    return cluster


def scattered(servers, **options):
    """Return a cluster as 0.6.0 left it: each replica is on any broker of its server."""
    cluster, chance = with_topics(cluster_of(servers), **options), random.Random(1)
    for name, replicas in cluster.replicas.items():
        moved = []
        for replica in replicas:
            alike = [b for b, rack in cluster.racks.items() if rack == cluster.racks[replica]]
            moved.append(chance.choice([each for each in alike if each not in moved]))
        cluster.replicas[name] = tuple(moved)
    return cluster


def is_reported(cluster):
    brokers = [broker(*each) for each in cluster.racks.items()]
    return is_scattered(list(cluster.replicas.values()), brokers)


def brokers_of(cluster, server):
    return [each for each, rack in cluster.racks.items() if rack == f"server-{server}"]


# --- New topics ---


@pytest.mark.parametrize("count", [2, 4, 8])
def test_three_equal_servers_form_fixed_sets(count):
    cluster = with_topics(cluster_of((count,) * 3))

    assert len(set(map(frozenset, cluster.replicas.values()))) == count


@shapes(*EQUAL)
def test_leader_of_new_topics_has_at_most_four_followers(servers):
    assert max(with_topics(cluster_of(servers)).followers().values()) <= 4


@pytest.mark.extended
@shapes(*UNEQUAL)
def test_leaders_on_unequal_servers_have_few_followers(servers):
    assert mean(with_topics(cluster_of(servers)).followers().values()) <= 5


@shapes((8, 8, 8), (4,) * 5, (4,) * 10)
@pytest.mark.parametrize("factors", [(1,), (2,), (4,), (5,), (1, 2, 3)], ids=str)
def test_followers_grow_with_the_replication_factor_and_not_with_the_cluster(servers, factors):
    followers = with_topics(cluster_of(servers), factors=factors).followers()

    assert followers.total() / sum(servers) <= 2.5 * (max(factors) - 1)


@shapes(*EQUAL)
@pytest.mark.parametrize("factor", [1, 2, 3, 4])
def test_new_topics_have_even_replicas_and_leaders(servers, factor):
    cluster = with_topics(cluster_of(servers), factors=[factor])

    for topic in cluster.topics():
        assert max(gap(cluster.held(topic)), gap(cluster.held(topic, led=True))) <= 1


@pytest.mark.parametrize("count", range(2, 11))
@pytest.mark.parametrize("brokers", [1, 2, 4])
def test_failed_server_hands_its_partitions_to_all_others(count, brokers):
    cluster, successors = cluster_of((brokers,) * count), defaultdict(set)
    cluster.create("web", [0] * 48 * len(cluster.racks), min(3, count))
    for leader, successor, *_ in cluster.replicas.values():
        successors[cluster.racks[leader]].add(cluster.racks[successor])

    assert set(map(len, successors.values())) == {count - 1}


@pytest.mark.extended
@shapes(*EQUAL, *UNEQUAL)
def test_new_topics_are_not_reported_as_scattered_even_after_a_rebalance(servers):
    cluster = with_topics(cluster_of(servers), factors=(2, 3, 3))

    cluster.reach(REBALANCE)

    assert not is_reported(cluster)


# --- Clusters of earlier releases ---


@pytest.mark.extended
@shapes((12,), (2, 2, 2), (4, 4, 4), (3,) * 4, (4,) * 4, (4,) * 5, (4,) * 6, (8, 7, 2))
def test_rebalance_regroups_scattered_replicas_once(servers):
    cluster = scattered(servers)
    assert is_reported(cluster)
    racks = cluster.racks_in_use()

    cluster.reach(REBALANCE)

    assert not is_reported(cluster)
    assert cluster.racks_in_use() == racks
    assert cluster.plan(REBALANCE) == []


@pytest.mark.extended
@shapes((4, 4, 4), (4,) * 5)
def test_regrouped_cluster_is_even(servers):
    cluster = scattered(servers)

    cluster.reach(REBALANCE)

    for topic in cluster.topics():
        assert max(gap(cluster.held(topic)), gap(cluster.held(topic, led=True))) <= 1
    held = cluster.held(in_bytes=True)
    assert max(held.values()) <= 1.1 * held.total() / len(held) + max(cluster.sizes.values())


def test_regrouping_keeps_about_half_of_the_replicas_in_place():
    cluster = scattered((4, 4, 4))

    assert cluster.reach(REBALANCE) < 0.6 * 3 * len(cluster.replicas)


def test_servers_with_one_broker_are_never_scattered():
    cluster, chance = with_topics(cluster_of((1,) * 30)), random.Random(1)
    cluster.replicas = {name: tuple(chance.sample(range(30), 3)) for name in cluster.replicas}

    assert not is_reported(cluster)


# --- Growing and shrinking ---


@pytest.mark.extended
@shapes((4, 4, 4), (8, 8, 8), (4,) * 4, (4,) * 5)
def test_filling_the_further_brokers_of_each_server_keeps_followers_few(servers):
    cluster = cluster_of(servers)
    cluster.new_brokers = list(cluster.racks)[sum(servers) // 2 :]
    with_topics(cluster)

    for move in cluster.plan(FILL, *cluster.new_brokers):
        assert set(move.replicas) <= {*move.replicas_before, *cluster.new_brokers}
    cluster.reach(FILL, *cluster.new_brokers)

    assert not is_reported(cluster)


@pytest.mark.extended
@shapes((4,) * 4, (4,) * 5, (4,) * 10)
def test_filling_a_new_server_keeps_followers_few(servers):
    cluster = cluster_of(servers)
    cluster.new_brokers = brokers_of(cluster, len(servers) - 1)

    with_topics(cluster).reach(FILL, *cluster.new_brokers)

    assert mean(cluster.followers().values()) <= 6


@pytest.mark.extended
@shapes((4,) * 4, (4,) * 5, (4,) * 10)
def test_draining_a_server_keeps_followers_few(servers):
    cluster = with_topics(cluster_of(servers))
    cluster.draining = brokers_of(cluster, 1)

    while cluster.reach(DRAIN, *cluster.draining):  # One plan moves a partition for one goal.
        pass

    assert not any(cluster.held()[each] for each in cluster.draining)
    assert mean(cluster.followers().values()) <= 7
