"""Clusters that start their own brokers give them a secret when rules are on."""

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.sandbox import OttlaCluster

pytestmark = [pytest.mark.integration, pytest.mark.slow]

RULES = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}


@pytest.mark.parametrize("kind", [ClusterProcesses, OttlaCluster])
def test_restricted_cluster_commits_a_transaction_on_all_brokers(kind):
    settings = {**RULES, "transaction.state.log.num.partitions": "1"}
    with kind(size=3, settings=settings) as cluster:
        servers = cluster.grpc if kind is OttlaCluster else cluster.bootstrap
        with Admin(servers) as admin:
            admin.create_topics([NewTopic("orders", 3)])

        with Producer(servers, transactional_id="shop") as producer:
            for _ in range(2):  # the second begins only when the first one's markers are written
                with producer.transaction():
                    for partition in range(3):
                        sent = producer.send_and_wait("orders", b"x", partition=partition)

    assert sent.offset == 2  # after the first transaction's record and marker
