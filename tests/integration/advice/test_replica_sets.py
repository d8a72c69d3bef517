"""``ottla doctor`` finds scattered replicas, and its advice regroups them."""

from itertools import product

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.cluster_requests import QUICK

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

SERVERS = (0, 3), (1, 4), (2, 5)


def test_scattered_replicas_are_regrouped(user, tmp_path):
    settings = {**QUICK, "offsets.topic.num.partitions": "2"}
    racks = {broker: {"broker.rack": f"server-{broker % 3}"} for broker in range(6)}
    with ClusterProcesses(
        size=6, data_directory=tmp_path, settings=settings, settings_of=racks
    ) as cluster:
        user.connect_to(cluster.bootstrap)
        user.run("topic", "create", "web", "--partitions", "24")
        mixed = [[*each[n:], *each[:n]] for each in product(*SERVERS) for n in range(3)]
        with Admin(cluster.bootstrap) as admin:
            admin.reassign({TopicPartition("web", n): each for n, each in enumerate(mixed)})
        with Producer(cluster.bootstrap) as producer:
            for number in range(24):
                producer.send("web", b"x", partition=number)

        with user.resolving(
            "tools/health/load_checks.py:check_replica_sets",
            "cluster rebalance",
            "replicates to 4 others",
        ) as advice:
            advice.follow("--yes")

        with Admin(cluster.bootstrap) as admin:
            (topic,) = admin.describe_topics(["web"])
        assert {frozenset(each.replicas) for each in topic.partitions} == {
            frozenset({0, 1, 2}),
            frozenset({3, 4, 5}),
        }
