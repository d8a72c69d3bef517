"""A broker with little memory relays its gRPC port, and its clients notice only a lower limit."""

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.runtime.memory import memory_limit_bytes
from ottla.model.errors import MessageTooLargeError
from ottla.model.limits import MIB
from ottla.testing.sandbox import OttlaCluster

pytestmark = [pytest.mark.integration, pytest.mark.extended]


@pytest.fixture(scope="module")
def small():
    sharing = {"brokers.per.machine": str(max(1, memory_limit_bytes() // (512 * MIB)))}
    with OttlaCluster(3, sharing) as running:
        yield running


def test_record_is_replicated_and_its_reader_has_its_own_address(small):
    topic = small.topic()
    with Producer(small.grpc) as producer:
        producer.send_and_wait(topic, b"relayed")

    with Consumer(topic, bootstrap_servers=small.grpc, group_id=topic) as consumer:
        record = next(iter(consumer))
        consumer.commit()
        with Admin(small.grpc) as admin:
            (member,) = admin.describe_group(topic).members

    assert (record.value, member.address) == (b"relayed", "127.0.0.1")


def test_request_above_a_sixteenth_of_the_memory_is_refused_with_the_limit(small):
    topic = small.topic(**{"max.message.bytes": str(100 * MIB)})
    sizes = {"max_request_size": 100 * MIB, "buffer_memory": 200 * MIB}

    with pytest.raises(MessageTooLargeError, match="memory"), Producer(small.grpc, **sizes) as it:
        it.send_and_wait(topic, bytes(70 * MIB))
