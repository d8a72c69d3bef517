"""Ports for tests are free, and none is given twice."""

import socket
import sys

import pytest

from ottla.client import ConfigResource
from ottla.client.blocking import Admin
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from ottla.testing.ports import HeldPort
from ottla.testing.sandbox import OttlaCluster


def test_no_port_is_given_twice() -> None:
    # Of 18,000: if one could come again it would, in all but one run of a hundred.
    ports = [free_port() for _ in range(400)]

    assert len(set(ports)) == len(ports)


@pytest.mark.integration
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can hold a port")
def test_port_of_a_killed_broker_is_not_given_to_another_process():
    with ClusterProcesses(size=1, launcher=launch) as cluster, socket.socket() as other:
        cluster.kill()

        with pytest.raises(OSError, match="in use"):
            other.bind(("127.0.0.1", cluster.brokers[0].http_port))


def replication_address(bootstrap):
    with Admin(bootstrap) as admin:
        (entries,) = admin.describe_configs([ConfigResource.broker(0)]).values()
    return next(entry.value for entry in entries if entry.key == "grpc.replication.listen")


@pytest.mark.integration
def test_broker_of_cluster_processes_has_a_replication_port():
    with ClusterProcesses(size=1, launcher=launch) as cluster:
        assert replication_address(cluster.bootstrap).startswith("127.0.0.1:")


@pytest.mark.integration
def test_sandbox_has_no_replication_port_that_would_bypass_its_links():
    with OttlaCluster(size=1, settings={"grpc.replication.listen": "127.0.0.1:0"}) as cluster:
        assert not replication_address(cluster.grpc)


def test_repr_of_a_held_port_shows_its_number():
    held = HeldPort()
    held.release()

    assert repr(held) == f"<HeldPort {held.port}>"
