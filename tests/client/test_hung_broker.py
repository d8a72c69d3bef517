"""A call to a broker that hangs fails early enough to be retried at another."""

import pytest

from ottla.client.addresses import parse_addresses
from ottla.client.connections import Connections
from ottla.client.errors import BrokerUnavailableError
from ottla.client.rpc import call
from ottla.client.settings import ConnectionSettings, read_settings
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1.cluster_pb2 import DescribeClusterRequest

pytestmark = [pytest.mark.integration, pytest.mark.slow]


async def test_unanswered_ping_ends_a_call_before_its_deadline():
    with ClusterProcesses(size=1) as cluster:
        (address,) = parse_addresses(cluster.bootstrap)
        connections = Connections(read_settings(ConnectionSettings, cluster.bootstrap, {}))
        describe = connections.to(address).cluster.DescribeCluster
        await call(describe, DescribeClusterRequest(), address=address, timeout_ms=30_000)
        cluster.brokers[0].pause()
        try:
            with pytest.raises(BrokerUnavailableError):
                await call(describe, DescribeClusterRequest(), address=address, timeout_ms=30_000)
        finally:
            cluster.brokers[0].resume()
            await connections.close()
