"""A broker serves no call that is meant for another cluster, from a client or from a broker."""

import grpc
import pytest

from ottla.client import SchemaRegistry, WrongClusterError
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.model.cluster_identity import CLUSTER_ID_HEADER
from ottla.v1 import cluster_pb2, topics_pb2
from tests.broker.grpc.running_broker import RunningBroker

pytestmark = pytest.mark.asyncio(loop_scope="module")

ELSEWHERE = ((CLUSTER_ID_HEADER, "elsewhere"),)


async def id_of(running):
    request = cluster_pb2.DescribeClusterRequest(only_cluster_id=True)
    return (await running.cluster.DescribeCluster(request)).cluster_id


async def test_call_for_another_cluster_is_rejected_without_an_effect(emptied_broker):
    request = topics_pb2.CreateTopicsRequest(topics=[topics_pb2.NewTopic(name="web", partitions=1)])
    own = await id_of(emptied_broker)

    with pytest.raises(grpc.aio.AioRpcError) as raised:
        await emptied_broker.topics.CreateTopics(request, metadata=ELSEWHERE)

    assert raised.value.code() is grpc.StatusCode.FAILED_PRECONDITION
    assert raised.value.trailing_metadata()[CLUSTER_ID_HEADER] == own
    served = await emptied_broker.topics.CreateTopics(request, metadata=((CLUSTER_ID_HEADER, own),))
    assert not served.topics[0].error.code


@pytest.mark.parametrize("method", ["Controller/Submit", "Controller/Session", "Lags/MeasureLags"])
async def test_for_a_broker_of_another_cluster_the_peer_is_unavailable(module_broker, method):
    channels = BrokerChannels()
    channels.cluster_id = lambda: "elsewhere"
    call = channels.to(module_broker.broker.grpc_address).unary_unary(f"/ottla.v1.{method}")

    with pytest.raises(grpc.aio.AioRpcError, match="a call for cluster elsewhere") as raised:
        await call(b"")

    await channels.close()
    assert raised.value.code() is grpc.StatusCode.UNAVAILABLE


async def test_broker_names_its_cluster_on_all_channels(module_broker):
    control, own = module_broker.broker._parts.control, await id_of(module_broker)

    assert control.channels.cluster_id() == control.quorum_channels.cluster_id() == own


@pytest.mark.extended
async def test_schema_registry_rejects_a_request_for_another_cluster():
    running = await RunningBroker(schema__registry__listen="127.0.0.1:0").start()
    try:
        registry = SchemaRegistry.of_cluster(
            str(running.broker.grpc_address), connect_timeout_ms=150
        )
        await registry.subjects()
        (endpoint,) = await registry._transport.endpoints()
        registry._transport._cluster_id = "elsewhere"

        with pytest.raises(WrongClusterError, match="elsewhere"):
            await registry._transport._attempt(endpoint, "GET", "/subjects", b"", 5)
    finally:
        await running.end()
