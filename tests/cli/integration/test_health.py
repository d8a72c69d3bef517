"""``ottla health`` finds the broker wherever it listens, and knows whether it can decide."""

import os
from collections.abc import Iterator

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


@pytest.fixture(scope="module")
def cluster() -> Iterator[ClusterProcesses]:
    with ClusterProcesses() as processes:
        yield processes


def health(broker: BrokerProcess, *arguments: str) -> tuple[int, str]:
    command = ("health", *arguments)
    if not arguments:
        command += ("--of-process", str(broker.pid))
    ended = run_ottla(*command, status=None)
    return ended.returncode, ended.stdout + ended.stderr


def configure(cluster, *arguments):
    run_ottla("cluster", "config", *arguments, "--bootstrap", cluster.bootstrap)


def test_port_is_the_one_of_the_command_line(cluster: ClusterProcesses) -> None:
    assert health(cluster.brokers[0]) == (0, "ok\n")


def test_port_is_the_one_that_is_set(cluster: ClusterProcesses) -> None:
    broker = cluster.brokers[0]
    setting = f"http.listen=0.0.0.0:{broker.http_port}"

    assert health(broker, "--set", setting) == (0, "ok\n")


def test_port_without_a_broker_is_unhealthy(cluster: ClusterProcesses) -> None:
    status, said = health(cluster.brokers[0], "--set", "http.listen=127.0.0.1:1")

    assert (status, "no broker responds at http://127.0.0.1:1/readyz" in said) == (1, True)


def test_restarted_broker_is_ready_at_once_but_synced_only_after_catching_up(cluster):
    rate = "leader.replication.throttled.rate"
    broker, synced = cluster.brokers[2], ("--synced", "--set")
    synced += (f"http.listen=127.0.0.1:{broker.http_port}",)
    with Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("web", partitions=1)])
    broker.stop()
    with Producer(cluster.bootstrap) as producer:
        for _ in range(100):
            producer.send("web", os.urandom(100_000))
    configure(cluster, "set", f"{rate}=1000")
    broker.start()

    assert health(broker) == (0, "ok\n")
    status, said = health(broker, *synced)
    assert (status, "is not yet in sync for 1 partition." in said) == (1, True)

    configure(cluster, "unset", rate)
    assert any(health(broker, *synced) == (0, "ok\n") for _ in range(20))

    with Admin(broker.grpc_address) as admin:
        assert 2 in admin.describe_topics(["web"])[0].partitions[0].in_sync_replicas


def test_broker_without_a_majority_is_unhealthy(cluster: ClusterProcesses) -> None:
    for broker in cluster.brokers[1:]:
        broker.kill()

    status, said = health(cluster.brokers[0])

    assert (status, "cannot reach a majority of the voters" in said) == (1, True)
