"""Clients get as many bytes through in a second as their quotas say, by either protocol."""

import os
import time
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka import Message as Received

from ottla.client.blocking import Consumer as GrpcConsumer
from ottla.client.blocking import Producer as GrpcProducer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    OpData,
    RequestEntityData,
    RequestEntryData,
)
from ottla.testing.broker_process import BrokerProcess
from tests.support.kafka_frames import KafkaConnection

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(60)]

BYTES_PER_S = 500_000
VALUE_BYTES = 10_000
VALUES = 200
SECONDS = (VALUES * VALUE_BYTES - BYTES_PER_S) / BYTES_PER_S
"""All but what the one window behind the present allows at once."""


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess(arguments=["--set", "quota.window.num=2"]) as process:
        with KafkaConnection(process) as connection:
            for client_id, key in (
                ("slow-producer", "producer_byte_rate"),
                ("slow-consumer", "consumer_byte_rate"),
            ):
                set_quota(connection, client_id, key)
        yield process


def set_quota(connection: KafkaConnection, client_id: str, key: str) -> None:
    request = AlterClientQuotasRequest(
        entries=[
            RequestEntryData(
                entity=[RequestEntityData(entity_type="client-id", entity_name=client_id)],
                ops=[OpData(key=key, value=BYTES_PER_S)],
            )
        ]
    )
    response: AlterClientQuotasResponse = connection.ask(ApiKey.ALTER_CLIENT_QUOTAS, 1, request)
    assert [entry.error_code for entry in response.entries] == [0]


def produce(broker: BrokerProcess, client_id: str, topic: str) -> tuple[float, list[float]]:
    """Return how many seconds it takes, and how long the client was told to wait each time."""
    throttled: list[float] = []
    producer = Producer(
        {
            "bootstrap.servers": str(broker.kafka_address),
            "client.id": client_id,
            "batch.size": 5 * VALUE_BYTES,
            "linger.ms": 5,
            "throttle_cb": lambda event: throttled.append(event.throttle_time),
        }
    )
    producer.produce(topic, b"first")  # makes the topic
    assert producer.flush(20) == 0
    value = os.urandom(VALUE_BYTES)
    began = time.monotonic()
    for _ in range(VALUES):
        producer.produce(topic, value)
    assert producer.flush(20) == 0
    return time.monotonic() - began, throttled


def consume(broker: BrokerProcess, client_id: str, topic: str) -> tuple[float, list[float]]:
    """Return how many seconds it takes, and how long the client was told to wait each time."""
    throttled: list[float] = []
    consumer = Consumer(
        {
            "bootstrap.servers": str(broker.kafka_address),
            "client.id": client_id,
            "group.id": client_id,
            "fetch.message.max.bytes": 5 * VALUE_BYTES,
            "throttle_cb": lambda event: throttled.append(event.throttle_time),
        }
    )
    consumer.assign([TopicPartition(topic, 0, 1)])
    began = time.monotonic()
    received: list[Received] = []
    while len(received) < VALUES:
        received += consumer.consume(VALUES - len(received), timeout=20)
    seconds = time.monotonic() - began
    consumer.close()
    return seconds, throttled


def produce_by_grpc(broker: BrokerProcess, client_id: str, topic: str) -> float:
    """Return how many seconds it takes."""
    with GrpcProducer(
        broker.grpc_address, client_id=client_id, batch_size=5 * VALUE_BYTES
    ) as producer:
        began = time.monotonic()
        for _ in range(VALUES):
            producer.send(topic, os.urandom(VALUE_BYTES))
        producer.flush()
        return time.monotonic() - began


def consume_by_grpc(broker: BrokerProcess, client_id: str, topic: str) -> float:
    """Return how many seconds it takes."""
    with GrpcConsumer(
        topic,
        bootstrap_servers=broker.grpc_address,
        client_id=client_id,
        auto_offset_reset="earliest",
        max_partition_fetch_bytes=5 * VALUE_BYTES,
    ) as consumer:
        began, received = time.monotonic(), 0
        while received < VALUES:
            received += sum(map(len, consumer.getmany(timeout_ms=1_000).values()))
        return time.monotonic() - began


def takes_its_time(seconds: float) -> bool:
    """Whether that is what the quota leaves; a busy machine may add to it."""
    return 0.8 * SECONDS < seconds < 3 * SECONDS


def test_producer_with_a_quota_takes_its_time_and_others_do_not(broker: BrokerProcess) -> None:
    seconds, throttled = produce(broker, "slow-producer", "produced")
    _, others = produce(broker, "fast-producer", "produced-fast")

    assert takes_its_time(seconds)
    assert max(throttled) > 0
    assert not any(others)


def test_consumer_with_a_quota_takes_its_time_and_others_do_not(broker: BrokerProcess) -> None:
    produce(broker, "fast-producer", "consumed")

    seconds, throttled = consume(broker, "slow-consumer", "consumed")
    _, others = consume(broker, "fast-consumer", "consumed")

    assert takes_its_time(seconds)
    assert max(throttled) > 0
    assert not any(others)


def test_grpc_clients_with_quotas_take_their_time(broker: BrokerProcess) -> None:
    assert produce_by_grpc(broker, "slow-producer", "by-grpc") > 0.8 * SECONDS
    assert consume_by_grpc(broker, "slow-consumer", "by-grpc") > 0.8 * SECONDS
