"""On generated clusters, each kind of goal moves what it is for, and a transfer is a cheapest."""

import random
from collections import Counter

import pytest

from ottla.controller.balancing import Holdings, even_out
from ottla.controller.rebalancing import plan_moves
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoal, MoveGoalKind, added_replicas
from tests.controller.generated_clusters import MB, Cluster

seeds = pytest.mark.parametrize("seed", range(8))


def small_cluster(chance, count, *, new=0, topics=("a", "b")):
    racks = {number: f"server-{number}" for number in range(count + new)}
    cluster = Cluster(racks, new_brokers=list(range(count, count + new)))
    for topic in topics:
        factor = count if topic.startswith("__") else chance.randint(1, count)
        cluster.create(topic, [0] * chance.randint(4, 9), factor, chance.randrange(9))
    return cluster


def plan(cluster, *goals):
    return plan_moves(cluster._image(), dict.fromkeys(goals, ()), {})


@seeds
def test_topic_gets_its_replication_factor_as_far_as_there_are_brokers(seed):
    chance = random.Random(seed)
    cluster, factor = small_cluster(chance, 4), 1 + seed % 6
    goal = MoveGoal(MoveGoalKind.REPLICATION_FACTOR, topic="a", replication_factor=factor)

    moved = {move.topic_partition: move.replicas for move in plan(cluster, goal)[goal]}

    for name, before in cluster.replicas.items():
        after = moved.get(name, before)
        assert len(set(after)) == (min(factor, 4) if name.topic == "a" else len(before))
        assert after[0] == before[0]


@seeds
def test_drain_shrinks_internal_topics_only_if_nothing_else_keeps_the_broker(seed):
    chance = random.Random(seed)
    cluster = small_cluster(chance, 3, topics=("__consumer_offsets", "a"))
    is_kept = len(cluster.replicas[TopicPartition("a", 0)]) == 3

    cluster.reach(MoveGoalKind.DRAIN, 0)

    kept = cluster.held("__consumer_offsets")
    assert kept[0] == (kept[1] if is_kept else 0)


@seeds
def test_move_that_fills_a_broker_belongs_to_the_goal_of_that_broker(seed):
    cluster = small_cluster(random.Random(seed), 3, new=2)

    planned = plan(cluster, *(MoveGoal(MoveGoalKind.FILL, brokers=(each,)) for each in (3, 4)))

    filled = [
        goal.broker_id in added_replicas(move)
        for goal, moves in planned.items()
        for move in moves
        if added_replicas(move)
    ]
    assert set(filled) == {True}


class PricedTransfers:
    def __init__(self, holdings, costs):
        self.holdings, self.costs, self.moved = holdings, costs, []

    def allows(self, transfer):
        return True

    def cost(self, transfer):
        return self.costs[transfer.name]

    def distance(self, transfer):
        return 0

    def perform(self, transfer):
        self.holdings.remove(transfer.name, transfer.donor)
        self.holdings.add(transfer.name, transfer.receiver)
        self.moved.append(transfer.name)


def first_transfers(weights, costs):
    """Even out two brokers, of which one has all partitions."""
    holdings = Holdings(Counter(weights))
    for name in costs:
        holdings.add(name, 0)
    transfers = PricedTransfers(holdings, costs)
    even_out(holdings, [0, 1], transfers)
    return transfers.moved[: len(costs) // 2]


@seeds
def test_cheapest_partitions_are_transferred(seed):
    chance = random.Random(seed)
    costs = {TopicPartition("a", n): cost for n, cost in enumerate(chance.sample(range(99), 10))}

    assert first_transfers({}, costs) == sorted(costs, key=costs.get)[:5]


@seeds
def test_of_equally_cheap_partitions_one_of_the_mean_weight_is_transferred(seed):
    chance = random.Random(seed)
    weights = {TopicPartition("a", n): chance.randrange(999 * MB) for n in range(10)}
    mean = sum(weights.values()) / len(weights)

    first, *_ = first_transfers(weights, dict.fromkeys(weights, 0))

    assert first == min(weights, key=lambda name: abs(weights[name] - mean))
