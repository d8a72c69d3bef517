"""A broker with stale metadata sends clients away; if it may be the last, it still serves reads."""

import asyncio
import socket
import time

import grpc
import pytest

from ottla.broker.dismissal import Dismissal
from ottla.broker.kafka.network.connection import KAFKA_HEAD_START_MS
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.probes import get_standing
from ottla.common.config.addresses import Address
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.metadata import MetadataRequest
from ottla.controller.staleness import PRESUMED, NoResponse, Staleness
from ottla.model.errors import DiskStalledError
from ottla.v1 import cluster_pb2, pubsub_pb2, pubsub_pb2_grpc, types_pb2
from tests.broker.grpc.running_broker import RunningBroker, bases, refusal
from tests.broker.kafka.network.servers import Client
from tests.broker.test_stalled_disk import get
from tests.cluster.world import until

KNOWN = Staleness("broker 1 has newer metadata", is_known=True)


@pytest.fixture
async def running():
    running = await RunningBroker().start()
    await running.create_topic()
    yield running
    await running.end()


@pytest.fixture
def dismissal(running):
    broker = running.broker
    dismissal = Dismissal(
        broker._calls, broker._kafka, broker._parts.waiters, broker._tasks, changed=lambda: None
    )
    yield dismissal
    dismissal.close()


@pytest.fixture
async def connect(running):
    clients = []

    async def connect():
        address = running.broker.addresses.kafka["PLAINTEXT"]
        clients.append(Client(*await asyncio.open_connection(*address)))
        return clients[-1]

    yield connect
    for client in clients:
        client.writer.close()


async def gets_metadata(client):
    client.send(MetadataRequest(topics=[]), 12)
    try:
        await client.receive(ApiKey.METADATA, 12)
    except asyncio.IncompleteReadError, ConnectionError:
        return False
    return True


@pytest.mark.extended
async def test_kafka_clients_get_no_metadata_that_is_known_to_be_stale(dismissal, connect):
    earlier = await connect()
    assert await gets_metadata(earlier)

    dismissal.set_staleness(KNOWN)

    assert not await gets_metadata(earlier)
    assert not await gets_metadata(await connect())
    dismissal.set_staleness(None)
    assert await gets_metadata(await connect())


@pytest.mark.extended
async def test_broker_that_may_be_the_last_disconnects_and_then_responds_late(dismissal, connect):
    earlier = await connect()
    assert await gets_metadata(earlier)

    dismissal.set_staleness(PRESUMED)

    assert not await gets_metadata(earlier)
    began_s = time.monotonic()
    assert await gets_metadata(await connect())
    assert time.monotonic() - began_s > 0.9 * KAFKA_HEAD_START_MS / 1000


async def test_kafka_clients_return_only_after_both_stall_and_staleness(dismissal, connect):
    dismissal.suspend(DiskStalledError("stalled"))
    dismissal.set_staleness(KNOWN)
    dismissal.resume()
    assert not await gets_metadata(await connect())

    dismissal.suspend(DiskStalledError("stalled"))
    dismissal.set_staleness(None)
    assert not await gets_metadata(await connect())

    dismissal.resume()
    assert await gets_metadata(await connect())


@pytest.mark.extended
@pytest.mark.parametrize("staleness", [KNOWN, PRESUMED], ids=["known", "presumed"])
async def test_calls_that_need_current_leaders_end_and_others_go_on(running, dismissal, staleness):
    await running.append()
    watch = running.cluster.WatchMetadata(cluster_pb2.WatchMetadataRequest())
    await watch.read()
    request = pubsub_pb2.PublishRequest(topic="web", records=[types_pb2.Record(value=b"x")])

    dismissal.set_staleness(staleness)

    with pytest.raises(grpc.aio.AioRpcError, match=staleness.reason):
        await watch.read()
    status, _ = await refusal(pubsub_pb2_grpc.PubSubStub(running.channel).Publish(request))
    assert status is grpc.StatusCode.UNAVAILABLE
    assert bases(await running.fetch()) == [0]
    assert (await running.cluster.DescribeCluster(cluster_pb2.DescribeClusterRequest())).brokers
    status, text = await get(running, "/readyz")
    assert (status, staleness.reason in text) == (503, True)
    assert (await get(running, "/healthz"))[0] == 200


async def test_http_poll_ends_with_the_reason(running, dismissal):
    polling = asyncio.ensure_future(get(running, "/v1/topics/web/records?wait_ms=20000"))
    await until(lambda: running.broker._calls.interruptible or polling.done())

    dismissal.set_staleness(KNOWN)

    status, text = await polling
    assert (status, KNOWN.reason in text) == (504, True), text


async def test_peer_whose_port_is_closed_is_down_and_not_silent():
    channels = BrokerChannels()
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        responses = [
            await get_standing(channels, Address(*closed.getsockname()), 0) for _ in range(2)
        ]
    await channels.close()

    assert responses == [NoResponse.REFUSED] * 2
