"""A subscriber loses nothing, and keeps each key's order, when its broker and a leader die."""

import asyncio
import time
from contextlib import suppress

import grpc
import pytest

from ottla.client import Admin, NewTopic
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc

pytestmark = [pytest.mark.integration, pytest.mark.faults]

KEYS = [b"%d" % number for number in range(12)]


async def publish_round(broker, number):
    records = [{"key": key, "value": b"%d" % number} for key in KEYS]
    request = pb.PublishRequest(topic="web", records=records, publisher="p", sequence=number + 1)
    async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
        await pubsub_pb2_grpc.PubSubStub(channel).Publish(request, timeout=30)


async def process(broker, seen, *, rounds, then=None):
    """Acknowledge until each key has ``rounds`` records; ``then`` runs with the stream open."""
    async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
        stream = pubsub_pb2_grpc.PubSubStub(channel).Subscribe(timeout=30)
        await stream.write(pb.SubscribeRequest(topic="web", group="g"))
        while any(len(values) < rounds for values in seen.values()):
            response = await stream.read()
            for record in response.records:
                assert int(record.value) <= len(seen[record.key]), "skipped or overtaken"
                seen[record.key].add(int(record.value))
            if response.records:
                await stream.write(pb.SubscribeRequest(ack=[response.ack_id]))
            if then is not None and all(len(values) == rounds - 1 for values in seen.values()):
                await then()
                then = None


async def test_subscribing_again_is_enough_after_the_broker_and_a_leader_are_killed(tmp_path):
    seen = {key: set() for key in KEYS}
    with ClusterProcesses(data_directory=tmp_path) as cluster:
        first, second, third = cluster.running
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topics([NewTopic("web", partitions=3, replication_factor=3)])
        await publish_round(third, 0)

        async def kill(broker, number):
            await asyncio.to_thread(broker.kill)
            await publish_round(third, number)

        with suppress(grpc.aio.AioRpcError):
            await process(first, seen, rounds=2, then=lambda: kill(first, 1))
        began_s = time.monotonic()
        await process(third, seen, rounds=2)
        assert time.monotonic() - began_s < 15, "it waited for its predecessor's session"
        await asyncio.to_thread(cluster.start)
        await publish_round(third, 2)
        await process(third, seen, rounds=4, then=lambda: kill(second, 3))
    assert all(values == {0, 1, 2, 3} for values in seen.values())
