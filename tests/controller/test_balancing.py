"""On generated clusters, moves even out each topic, then bytes, then totals, and copy little."""

import random
from collections import Counter

import pytest

from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoalKind
from tests.controller.generated_clusters import MB, Cluster, gap, grown, peak

_, _, DRAIN, REBALANCE, FILL = MoveGoalKind

seeds = pytest.mark.parametrize(
    "seed", [*range(4), *(pytest.param(each, marks=pytest.mark.slow) for each in range(4, 8))]
)
growth = pytest.mark.parametrize("kind", [REBALANCE, FILL], ids=["rebalance", "fill"])


def grow(cluster, kind):
    return cluster.reach(kind, *(cluster.new_brokers if kind is FILL else []))


def scrambled(seed):
    """Return a cluster with unequal racks, whose replicas were placed at random."""
    cluster, chance = grown(seed, equal_racks=False), random.Random(seed)
    for name, replicas in cluster.replicas.items():
        cluster.replicas[name] = tuple(chance.sample(sorted(cluster.racks), len(replicas)))
    return cluster


def separate_servers(count, *, new=0):
    racks = {number: f"server-{number}" for number in range(count)}
    return Cluster(racks, new_brokers=list(range(count - new, count)))


# --- Each topic ---


@pytest.mark.extended
@seeds
@growth
def test_every_topic_has_even_replicas_and_leaders(seed, kind):
    cluster = grown(seed)

    grow(cluster, kind)

    for topic in cluster.topics():
        assert gap(cluster.held(topic)) <= 1
        assert gap(cluster.held(topic, led=True)) <= 1


@seeds
def test_drain_spreads_every_topic_over_the_remaining_brokers(seed):
    cluster = separate_servers(4 + 2 * seed)
    for number, partitions in enumerate([50, 36, 12, 12, 6, 1]):
        cluster.create(f"topic-{number}", [number * 100 * MB] * partitions, 3, number * seed)
    held = cluster.held()[0]

    assert cluster.reach(DRAIN, 0) == held

    del cluster.racks[0]
    for topic in cluster.topics():
        assert gap(cluster.held(topic)) <= 1
        assert gap(cluster.held(topic, led=True)) <= 1


@seeds
def test_new_topic_is_even_without_a_rebalance(seed):
    cluster = Cluster(grown(seed).racks)

    for partitions in (2, 6, 12, 25):
        cluster.create(f"of-{partitions}", [0] * partitions, 3, seed)

    assert max(gap(cluster.held(topic)) for topic in cluster.topics()) <= 1


# --- Bytes ---


@pytest.mark.extended
@seeds
@growth
def test_no_broker_exceeds_the_mean_bytes_by_more_than_a_partition(seed, kind):
    cluster = grown(seed)

    grow(cluster, kind)

    held = cluster.held(in_bytes=True)
    assert max(held.values()) <= 1.1 * held.total() / len(held) + max(cluster.sizes.values())


def test_large_partitions_of_one_topic_are_exchanged_for_small_ones():
    cluster = separate_servers(2)
    cluster.create("skewed", [1_000 * MB, 10 * MB] * 4, 1)

    assert cluster.reach(REBALANCE) == 4
    assert gap(cluster.held(in_bytes=True)) == 0


@pytest.mark.parametrize("brokers", [4, 6, 9, 18])
def test_busy_topics_of_one_partition_are_led_evenly_beside_idle_ones(brokers):
    cluster = separate_servers(brokers, new=brokers - 3)
    chance = random.Random(brokers)
    for number in range(4 * brokers):
        size = chance.randint(990, 1_010) * MB if number % 4 == 0 else 0
        cluster.create(f"topic-{number}", [size], 3, chance.randrange(3))

    cluster.reach(REBALANCE)

    assert peak(cluster.held(in_bytes=True)) < 1.05
    assert peak(cluster.held(in_bytes=True, led=True)) < 1.05


def test_slightly_uneven_bytes_are_not_worth_a_move():
    cluster = separate_servers(2)
    for number in range(40):
        cluster.create(f"topic-{number}", [(1_060 if number % 2 else 1_000) * MB], 1, number)
    cluster.create("small", [300 * MB], 1, 1)

    assert cluster.plan(REBALANCE) == []


def test_small_partitions_do_not_flee_from_a_huge_one():
    cluster = separate_servers(2)
    for number in range(40):
        cluster.create(f"topic-{number}", [5 * MB if number else 100_000 * MB], 1, number)

    assert cluster.plan(REBALANCE) == []


# --- Totals ---


@pytest.mark.extended
@seeds
def test_totals_are_even_if_bytes_do_not_matter(seed):
    cluster = grown(seed, sized=False)

    cluster.reach(REBALANCE)

    assert gap(cluster.held()) <= 1
    assert gap(cluster.held(led=True)) <= 2  # a single replica has no choice of leader


def test_idle_topics_of_one_partition_are_spread_by_number():
    cluster = separate_servers(6, new=3)
    for number in range(12):
        cluster.create(f"topic-{number}", [0], 3)

    assert cluster.reach(REBALANCE) == 18
    assert (gap(cluster.held()), gap(cluster.held(led=True))) == (0, 0)


# --- Few moves ---


@pytest.mark.extended
@seeds
@growth
def test_no_broker_gives_away_and_receives_the_same_topic(seed, kind):
    cluster = grown(seed, sized=False)
    before = cluster.copy()

    # A rebalance that lists its brokers does not regroup, which would be worth further copies.
    copies = cluster.reach(kind, *(cluster.new_brokers if kind is FILL else cluster.racks))

    assert copies == sum((cluster.held(t) - before.held(t)).total() for t in cluster.topics())


@pytest.mark.extended
@seeds
def test_filling_copies_only_to_the_new_brokers(seed):
    cluster = grown(seed)

    for move in cluster.plan(FILL, *cluster.new_brokers):
        assert set(move.replicas) <= {*move.replicas_before, *cluster.new_brokers}


def test_filling_keeps_the_leaders_of_topics_that_do_not_move():
    cluster = separate_servers(4, new=1)
    cluster.create("web", [0] * 4, 3)
    cluster.replicas |= {TopicPartition("pinned", n): (0, 1, 2, 3) for n in range(4)}

    assert {move.topic_partition.topic for move in cluster.plan(FILL, 3)} == {"web"}


@pytest.mark.extended
@seeds
@pytest.mark.parametrize("generate", [grown, scrambled])
def test_second_rebalance_moves_nothing_also_after_some_growth(seed, generate):
    cluster = generate(seed)
    cluster.reach(REBALANCE)
    assert cluster.plan(REBALANCE) == []

    cluster.sizes = {name: int(size * 1.02) + 10_000 for name, size in cluster.sizes.items()}

    assert cluster.plan(REBALANCE) == []


# --- Racks ---


@pytest.mark.extended
@seeds
def test_rebalance_puts_every_partition_into_as_many_racks_as_possible(seed):
    cluster = scrambled(seed)
    racks = len(set(cluster.racks.values()))

    cluster.reach(REBALANCE)

    assert cluster.racks_in_use() == {n: min(racks, len(on)) for n, on in cluster.replicas.items()}


@pytest.mark.extended
@seeds
def test_filling_never_reduces_the_spread_over_racks(seed):
    cluster = scrambled(seed)
    before = Counter(cluster.racks_in_use())

    grow(cluster, FILL)

    assert before <= Counter(cluster.racks_in_use())
