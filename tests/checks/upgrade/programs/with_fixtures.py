"""Use every fixture and every switch of the test kit.

pytest -p no:cacheprovider with_fixtures.py
"""

import asyncio

import pytest
from confluent_kafka import Consumer, Producer

from ottla.testing.sandbox import BrokerDidNotStartError, OttlaBroker, OttlaCluster


@pytest.fixture(scope="session")
def ottla_settings():
    return {"num.partitions": "2"}


def produced(kafka, topic):
    """Send a record, and return why that failed, if it did."""
    failures = []
    producer = Producer({"bootstrap.servers": kafka, "acks": "all"})
    producer.produce(topic, b"order", on_delivery=lambda error, _: failures.append(error))
    producer.flush(60)
    return failures


def test_shared_broker(ottla_shared_broker, ottla_topic):
    assert isinstance(ottla_shared_broker, OttlaBroker)
    assert produced(ottla_shared_broker.kafka, ottla_topic) == [None]
    assert ottla_shared_broker.requests("Produce") >= 1
    assert ottla_shared_broker.grpc and ottla_shared_broker.http
    ottla_shared_broker.refuse("Produce", "NOT_LEADER_OR_FOLLOWER", times=1)
    assert produced(ottla_shared_broker.kafka, ottla_topic) == [None]
    assert len(ottla_shared_broker.refused) == 1
    ottla_shared_broker.forget()
    assert list(ottla_shared_broker.refused) == []


def test_faults_of_the_way(ottla_broker):
    topic = ottla_broker.topic(partitions=1, retention_ms="100000")
    ottla_broker.delay(milliseconds=5)
    ottla_broker.lose_responses("Produce", times=1)
    assert produced(ottla_broker.kafka, topic) == [None]
    ottla_broker.drop_connections()
    ottla_broker.cut(requests=True, responses=False)
    ottla_broker.heal()
    assert produced(ottla_broker.kafka, topic) == [None]


def test_faults_of_the_process(ottla_broker):
    topic = ottla_broker.topic("named")
    assert topic == "named"
    assert ottla_broker.is_running and ottla_broker.pid > 0
    ottla_broker.pause()
    ottla_broker.resume()
    ottla_broker.kill()
    ottla_broker.start()
    ottla_broker.stop()
    assert not ottla_broker.is_running
    ottla_broker.start()
    assert produced(ottla_broker.kafka, topic) == [None]
    assert ottla_broker.log()


@pytest.mark.ottla(size=3, settings={"num.partitions": "1"})
def test_cluster(ottla_cluster):
    assert len(ottla_cluster.brokers) == 3 and ottla_cluster.grpc
    topic = ottla_cluster.topic(partitions=1)
    leader = ottla_cluster.leader_of(topic, 0)
    leader.kill()
    assert produced(ottla_cluster.kafka, topic) == [None]
    leader.start()
    ottla_cluster.cut(0, 1)
    ottla_cluster.isolate(2)
    ottla_cluster.heal()
    assert produced(ottla_cluster.kafka, topic) == [None]


def test_shared_cluster(ottla_shared_cluster):
    topic = ottla_shared_cluster.topic("grouped", partitions=1)
    assert produced(ottla_shared_cluster.kafka, topic) == [None]
    consumer = Consumer(
        {
            "bootstrap.servers": ottla_shared_cluster.kafka,
            "group.id": "g",
            "auto.offset.reset": "earliest",
        }
    )
    consumer.subscribe([topic])
    message = consumer.poll(60)
    assert message.value() == b"order"
    assert ottla_shared_cluster.coordinator_of("g") in ottla_shared_cluster.brokers
    consumer.close()


def test_without_fixtures():
    with OttlaCluster(size=1, settings={"num.partitions": "3"}, start_timeout_s=60) as cluster:
        assert cluster.brokers[0].is_running
    cluster = OttlaCluster(size=1)
    cluster.start()
    cluster.stop()
    with pytest.raises(BrokerDidNotStartError):
        OttlaCluster(size=1, settings={"num.partitions": "none"}).start()


async def in_a_coroutine():
    async with OttlaCluster(size=1) as cluster:
        cluster.brokers[0].kill()


def test_coroutine():
    asyncio.run(in_a_coroutine())
