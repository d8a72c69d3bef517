"""The faults of a test broker reach Ottla's own client, in the form that a broker gives them."""

import pytest

from ottla.client import TopicPartition, slow_links
from ottla.client.addresses import parse_addresses
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import (
    OffsetMetadataTooLargeError,
    OttlaError,
    PolicyViolationError,
    TopicAuthorizationError,
)

pytestmark = [pytest.mark.integration, pytest.mark.faults]

QUICK = {"retry_backoff_ms": 5, "retry_backoff_max_ms": 20}


@pytest.fixture(params=["grpcio", "sockets"])
def broker(request, ottla_shared_broker):
    """Clients use sockets after a broker has hung for some seconds, and always under gevent."""
    (address,) = parse_addresses(ottla_shared_broker.grpc)
    (slow_links.suspect if request.param == "sockets" else slow_links.acquit)(address)
    yield ottla_shared_broker
    slow_links.acquit(address)


@pytest.fixture
def producer(broker):
    with Producer(broker.grpc, **QUICK) as producer:
        yield producer


def consumer(address, topic, **options):
    return Consumer(
        topic, bootstrap_servers=address, auto_offset_reset="earliest", **QUICK, **options
    )


def end_of(broker, topic):
    with Admin(broker.direct_grpc) as admin:
        return admin.describe_topics([topic])[0].partitions[0].high_watermark


@pytest.mark.parametrize("size_bytes", [10, 900_000])
def test_refused_produce_is_retried_and_stored_once(broker, producer, ottla_topic, size_bytes):
    broker.refuse("Produce", "NOT_LEADER_OR_FOLLOWER", times=8)

    assert producer.send_and_wait(ottla_topic, bytes(size_bytes)).offset == 0
    assert broker.refused == [("Produce", "NOT_LEADER_OR_FOLLOWER")] * 8
    assert broker.requests("Produce") == 9


def test_refusal_fails_only_its_record_and_keeps_flow_control(broker, producer, ottla_topic):
    broker.refuse("Produce", "TOPIC_AUTHORIZATION_FAILED", times=1)
    with pytest.raises(TopicAuthorizationError, match="refused by the test"):
        producer.send_and_wait(ottla_topic, b"never")

    for _ in range(30):
        producer.send(ottla_topic, bytes(900_000))
    producer.flush()

    assert end_of(broker, ottla_topic) == 30


@pytest.mark.parametrize(("idempotent", "stored"), [(True, 1), (False, 2)])
def test_lost_response_duplicates_without_idempotence(broker, ottla_topic, idempotent, stored):
    with Producer(broker.grpc, enable_idempotence=idempotent, **QUICK) as producer:
        broker.lose_responses("Produce")
        producer.send_and_wait(ottla_topic, b"x")

    assert end_of(broker, ottla_topic) == stored


def test_refusal_reaches_a_consumer_that_is_already_reading(broker, producer, ottla_topic):
    with consumer(broker.grpc, ottla_topic) as reading:
        producer.send_and_wait(ottla_topic, b"0")
        reading.getone()
        broker.refuse("Fetch", "TOPIC_AUTHORIZATION_FAILED", times=1)
        producer.send_and_wait(ottla_topic, b"1")

        with pytest.raises(TopicAuthorizationError):
            reading.getone()
        assert reading.getone().value == b"1"


def test_lost_fetch_response_is_fetched_again(broker, producer, ottla_topic):
    producer.send_and_wait(ottla_topic, b"0")
    broker.lose_responses("Fetch")

    with consumer(broker.grpc, ottla_topic) as reading:
        assert reading.getone().value == b"0"
    assert broker.requests("Fetch") == 2


def test_commit_is_refused_lost_and_retried(broker, ottla_topic):
    partition = TopicPartition(ottla_topic, 0)
    with Admin(broker.grpc, **QUICK) as admin:
        broker.refuse("OffsetCommit", "OFFSET_METADATA_TOO_LARGE", times=1)
        with pytest.raises(OffsetMetadataTooLargeError):
            admin.alter_group_offsets(ottla_topic, {partition: 1})
        assert admin.group_offsets(ottla_topic, [partition]) == {partition: None}
        broker.forget()

        broker.refuse("OffsetCommit", "NOT_COORDINATOR", times=2)
        admin.alter_group_offsets(ottla_topic, {partition: 2})
        broker.lose_responses("OffsetCommit")
        admin.alter_group_offsets(ottla_topic, {partition: 3})

    assert broker.requests("OffsetCommit") == 5


def test_refused_call_does_not_reach_the_broker(broker, ottla_topic):
    broker.refuse("DeleteTopics", "POLICY_VIOLATION")
    with Admin(broker.grpc) as admin:
        with pytest.raises(PolicyViolationError):
            admin.delete_topics([ottla_topic])

        assert ottla_topic in admin.list_topics()


def test_cut_affects_the_proxied_address_only(broker, ottla_topic):
    with Admin(broker.grpc, request_timeout_ms=100) as admin:
        broker.cut()

        with pytest.raises(OttlaError, match="did not respond"):
            admin.list_topics()
        assert end_of(broker, ottla_topic) == 0


def test_clients_of_a_cluster_reach_every_leader_through_its_proxy(ottla_shared_cluster):
    topic = ottla_shared_cluster.topic(partitions=3)
    with Producer(ottla_shared_cluster.brokers[0].grpc) as producer:
        for number in range(3):
            producer.send_and_wait(topic, b"x", partition=number)

    assert sum(each.requests("Produce") for each in ottla_shared_cluster.brokers) == 3
