"""A gRPC client gets the addresses of the listener that it uses, in every answer."""

from collections.abc import AsyncIterator
from pathlib import Path

import grpc
import pytest

from ottla.broker.lifecycle import Broker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.testing.broker_process import free_port
from ottla.v1 import cluster_pb2, cluster_pb2_grpc, groups_pb2, groups_pb2_grpc


class TwoNetworks:
    """A broker that is called one thing inside and another thing outside."""

    def __init__(self, directory: Path) -> None:
        self.inside, self.outside = free_port(), free_port()
        self.broker = Broker(
            broker_config(
                {
                    "grpc.listen": f"IN://127.0.0.1:{self.inside},OUT://127.0.0.1:{self.outside}",
                    "grpc.advertised": "IN://broker-0:7092,OUT://example.org:443",
                    "http.listen": "127.0.0.1:0",
                    "listeners": "",
                    "log.dir": str(directory),
                    "log.ephemeral": "true",
                }
            )
        )


@pytest.fixture
async def networks(tmp_path: Path) -> AsyncIterator[TwoNetworks]:
    networks = TwoNetworks(tmp_path)
    await networks.broker.start()
    yield networks
    await networks.broker.stop()


async def told(port: int) -> set[tuple[str, int]]:
    async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
        cluster = cluster_pb2_grpc.ClusterStub(channel)
        metadata = await cluster.GetMetadata(cluster_pb2.GetMetadataRequest())
        description = await cluster.DescribeCluster(cluster_pb2.DescribeClusterRequest())
        watch = cluster.WatchMetadata(cluster_pb2.WatchMetadataRequest())
        change = await watch.read()
        watch.cancel()
        coordinator = await groups_pb2_grpc.GroupsStub(channel).FindCoordinator(
            groups_pb2.FindCoordinatorRequest(group_id="g")
        )
    answers = [*metadata.brokers, *description.brokers, *change.metadata.brokers, coordinator]
    return {(answer.host, answer.port) for answer in answers}


@pytest.mark.extended
async def test_client_from_inside_learns_the_address_inside(networks: TwoNetworks) -> None:
    assert await told(networks.inside) == {("broker-0", 7092)}


@pytest.mark.extended
async def test_client_from_outside_learns_the_address_outside(networks: TwoNetworks) -> None:
    assert await told(networks.outside) == {("example.org", 443)}
