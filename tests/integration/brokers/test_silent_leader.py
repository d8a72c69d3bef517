"""librdkafka does not wait for its socket timeout when a leader's packets vanish."""

from itertools import cycle

import confluent_kafka
import pytest

from ottla.testing.sandbox import OttlaCluster
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(120)]

PARTITIONS = 6
HALF_THE_SOCKET_TIMEOUT_S = 30


def test_idempotent_producer_finds_the_new_leader_through_the_other_brokers():
    with OttlaCluster(size=3) as cluster:
        topic, partitions = cluster.topic(partitions=PARTITIONS), cycle(range(PARTITIONS))
        settings = {"bootstrap.servers": cluster.kafka, "enable.idempotence": True, "log_level": 0}
        producer, delivered = confluent_kafka.Producer(settings), set()

        def report(error, record):
            assert error is None
            delivered.add((record.value(), record.partition()))

        def has_written_everywhere(value):
            producer.produce(topic, value, partition=next(partitions), on_delivery=report)
            producer.poll(0)
            return all((value, number) in delivered for number in range(PARTITIONS))

        wait_until(lambda: has_written_everywhere(b"before"), interval_s=0.2)
        leader = cluster.leader_of(topic)
        leader.cut()
        leader.pause()

        wait_until(
            lambda: has_written_everywhere(b"after"),
            timeout_s=HALF_THE_SOCKET_TIMEOUT_S,
            interval_s=0.2,
        )
