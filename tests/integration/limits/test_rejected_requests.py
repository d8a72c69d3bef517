"""Large requests that a broker rejects do not accumulate in its memory, in any protocol."""

import asyncio
import re
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import grpc
import pytest

from ottla.model.limits import MIB
from ottla.testing.sandbox import OttlaCluster
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc
from tests.broker.kafka.network.servers import Client
from tests.broker.kafka.whole.broker import produce

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="reads /proc"),
]

LARGE = "x" * (8 * MIB)


async def invalid_position(cluster, topic):
    request = pubsub_pb2.SubscribeRequest(topic=topic, position=LARGE)
    async with grpc.aio.insecure_channel(cluster.direct_grpc) as channel:
        with pytest.raises(grpc.RpcError, match="INVALID_ARGUMENT"):
            await pubsub_pb2_grpc.PubSubStub(channel).Subscribe(iter([request])).read()


async def invalid_batch(cluster, topic):
    client = Client(*await asyncio.open_connection(*cluster.kafka.split(":")))
    request = produce(LARGE.encode(), name=topic)
    client.send(request, 9)
    _, response = await client.receive(request.API_KEY, 9)
    client.writer.close()
    assert response.responses[0].partition_responses[0].error_code


async def oversized_record(cluster, topic):
    def post():
        with closing(HTTPConnection(cluster.brokers[0].http.removeprefix("http://"))) as client:
            body, headers = f'{{"a": "{LARGE[: 4 * MIB]}"}}', {"content-type": "application/json"}
            client.request("POST", f"/v1/topics/{topic}/records", body, headers)
            return client.getresponse().status

    assert await asyncio.to_thread(post) == 413


def peak_bytes(pid):
    return 1024 * int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1])


@pytest.mark.parametrize("send", [invalid_position, invalid_batch, oversized_record])
def test_many_rejections_take_little_more_memory_than_one(send):
    async def growth_bytes():
        await send(cluster, topic)
        before = peak_bytes(cluster.brokers[0].pid)
        for _ in range(60):
            await send(cluster, topic)
        return peak_bytes(cluster.brokers[0].pid) - before

    with OttlaCluster(size=1) as cluster:
        topic = cluster.topic("events")

        assert asyncio.run(growth_bytes()) < 80 * MIB
