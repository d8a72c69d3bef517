"""What comes and goes is freed by reference counting, because a broker freezes its old objects."""

import asyncio
import gc
from collections import Counter

import pytest

from ottla.broker.grpc.admission import Reception
from ottla.broker.kafka.network.connection import KafkaConnection
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.cluster.serving.subscribe.subscription import BaseSubscription
from ottla.controller.state import Replay
from ottla.v1 import topics_pb2
from tests.broker.grpc.running_broker import RunningBroker
from tests.broker.grpc.test_subscribe import SETTINGS, publish, subscribe, values
from tests.broker.kafka.network.servers import Client
from tests.support.polling import until

LISTENERS = {"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"}
KINDS = (Partition, BaseSubscription, Replay, Reception, KafkaConnection)


def census():
    return Counter(
        type(each).__name__ for each in gc.get_objects() if issubclass(type(each), KINDS)
    )


@pytest.fixture
async def broker():
    running = await RunningBroker(**SETTINGS | LISTENERS).start()
    gc.disable()
    yield running
    gc.enable()
    await running.end()


async def come_and_go(broker):
    await broker.create_topic()
    streams = [await subscribe(broker), await subscribe(broker, group="billing")]
    await publish(broker, b"one")
    assert await values(streams[0], 1) == [b"one"]
    for stream in streams:
        stream.cancel()
    for address in broker.broker.addresses.kafka.values():
        client = Client(*await asyncio.open_connection(*address))
        await client.versions()
        client.writer.close()
    await broker.topics.DeleteTopics(topics_pb2.DeleteTopicsRequest(names=["web"]))


@pytest.mark.extended
async def test_topics_subscriptions_calls_and_connections_need_no_garbage_collection(broker):
    gc.collect()
    before = census() + Counter(Partition=1)  # of the groups' offsets

    await come_and_go(broker)

    await until(
        lambda: census() <= before, lambda: census() - before, interval_s=0.05, timeout_s=10
    )
