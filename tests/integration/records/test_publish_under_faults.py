"""Numbered requests are appended once and in order when brokers die, also the connected one."""

import asyncio

import grpc
import pytest

from ottla.client import Admin, NewTopic
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.v1 import pubsub_pb2 as pb
from ottla.v1 import pubsub_pb2_grpc

pytestmark = [pytest.mark.integration, pytest.mark.faults]

WINDOW = 5


def request(sequence):
    records = [{"key": b"%d" % key, "value": b"%d" % sequence} for key in range(12)]
    return pb.PublishRequest(topic="web", records=records, publisher="p", sequence=sequence)


async def publish(broker, responses, *, until, victim=None):
    """Pipeline from the first unacknowledged request; kill ``victim`` halfway."""
    sent = len(responses)
    async with grpc.aio.insecure_channel(broker.grpc_address) as channel:
        stream = pubsub_pb2_grpc.PubSubStub(channel).PublishStream(timeout=60)
        while len(responses) < until:
            while sent < min(until, len(responses) + WINDOW):
                sent += 1
                await stream.write(request(sent))
            if victim is not None and len(responses) == until - 20:
                victim.kill()
            responses.append(await stream.read())


async def test_nothing_is_lost_or_repeated_when_the_connected_broker_and_a_leader_die(tmp_path):
    responses = []
    with ClusterProcesses(data_directory=tmp_path) as cluster:
        first, second, third = cluster.running
        async with Admin(cluster.bootstrap) as admin:
            await admin.create_topics([NewTopic("web", partitions=3, replication_factor=3)])
        with pytest.raises((grpc.aio.AioRpcError, asyncio.InvalidStateError)):
            await publish(first, responses, until=40, victim=first)
        await publish(third, responses, until=40)
        await asyncio.to_thread(cluster.start)
        await publish(third, responses, until=80, victim=second)
        repeated = responses[:-WINDOW]
        await publish(first, repeated, until=80)

    assert [each.records for each in repeated] == [each.records for each in responses]
    for partition in range(3):
        # A duplicate would leave a gap, and a loss would let an offset be used twice.
        offsets = [r.offset for each in responses for r in each.records if r.partition == partition]
        assert offsets == list(range(len(offsets))) != []
