"""Servers that join and leave end with one voter each, and only removed ones are drained."""

import random
from contextlib import suppress

import pytest

from ottla.cli.deployment import plan as plans
from ottla.cli.deployment.membership import Changes, changes_for, offline_partitions
from ottla.cli.failure import CommandError
from ottla.model.image import BrokerImage, ClusterImage, PartitionImage, TopicImage


def image_of(servers, down=(), topics=None):
    return ClusterImage(
        cluster_id="",
        topics=topics or {},
        brokers={
            broker_id: BrokerImage(
                broker_id=broker_id,
                broker_epoch=1,
                host=each.name,
                grpc_port=7092,
                rack="",
                incarnation_id=b"",
                fenced=each.name in down,
            )
            for each in servers
            for broker_id in each.broker_ids(2)
        },
    )


def cluster_of(names, removed=""):
    plan = plans.new_plan("prod", list(names), now_ms=0)
    return plans.with_servers(plan, added=(), removed=list(removed)).cluster


@pytest.mark.parametrize("seed", range(30))
def test_installing_in_any_order_reaches_the_plan(seed):
    chance = random.Random(seed)
    plan = plans.new_plan("prod", ["s0"], now_ms=0)
    members, voters, replicas = set(plan.cluster.servers), {100}, 1
    for step in range(1, 12):
        added = [f"s{step}-{index}" for index in range(chance.randint(0, 2))]
        removed = chance.sample(plan.cluster.names, chance.randint(0, 1))
        with suppress(CommandError):
            plan = plans.with_servers(plan, added=added, removed=removed)
        cluster = plan.cluster
        down = [each.name for each in cluster.removed if chance.random() < 0.5]
        for server in chance.sample(cluster.servers, len(cluster.servers)):
            is_joining = server not in members
            members.add(server)
            changes = changes_for(cluster, image_of(members, down), voters, is_joining=is_joining)
            leaving = {each for each in members if each.number * 100 in changes.leaving}

            assert leaving <= set(cluster.removed)
            assert not leaving or members >= set(cluster.servers)
            assert len(changes.leaving) == 2 * len(leaving)
            assert len(changes.voters) != len(voters) or voters - changes.voters <= {
                *changes.leaving
            }
            members -= leaving
            voters, replicas = changes.voters, max(replicas, changes.replicas)

        count = len(cluster.servers)
        assert members == set(cluster.servers)
        assert voters <= {each.number * 100 for each in members}
        assert len(voters) == (1 if count < 3 else 3 if count < 5 else 5)
        assert replicas == min(count, 3)


def test_renewal_keeps_the_voters_that_an_operator_has_chosen():
    cluster = cluster_of("abc")

    changes = changes_for(cluster, image_of(cluster.servers), {101}, is_joining=False)

    assert changes == Changes(voters=frozenset({101}))


def test_fourth_server_changes_neither_voters_nor_topics():
    cluster, voters = cluster_of("abcd"), frozenset({100, 200, 300})

    for down in ("", "a"):
        image = image_of(cluster.servers, down)
        changes = changes_for(cluster, image, voters, is_joining=True)
        assert (changes.replicas, changes.leaving, len(changes.voters)) == (0, (), 3)


def test_server_that_is_down_does_not_become_a_voter():
    cluster = cluster_of("abcde")

    changes = changes_for(cluster, image_of(cluster.servers, "d"), {100, 200, 300}, is_joining=True)

    assert changes.voters == {100, 200, 300}


def test_voter_is_not_removed_while_its_successor_is_down():
    cluster = cluster_of("abcd", removed="c")
    image = image_of(cluster.servers + cluster.removed, down="d")

    with pytest.raises(CommandError, match="cannot be removed while d is unavailable"):
        changes_for(cluster, image, {100, 200, 300}, is_joining=False)


def test_only_leaderless_partitions_of_leaving_brokers_prevent_a_drain():
    partitions = tuple(
        PartitionImage(
            replicas=(replica,),
            in_sync_replicas=(replica,),
            eligible_leader_replicas=(),
            leader=leader,
            leader_epoch=0,
            partition_epoch=0,
        )
        for replica, leader in ((100, -1), (200, -1), (200, 200))
    )
    topic = TopicImage(topic_id=None, name="web", partitions=partitions, configs={})

    assert offline_partitions(image_of((), topics={"web": topic}), [200]) == [("web", 1)]
