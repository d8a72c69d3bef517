"""A real broker erases a key from all its files, and clients read on across the gaps."""

import confluent_kafka
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.integration.erasure.test_deleted_values import SECRET, directories_with_secret
from tests.support.polling import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


def offsets_until_end(broker):
    """Return the offsets that librdkafka reads, and where it finds the end."""
    settings = {"bootstrap.servers": broker.kafka_address, "group.id": "g"}
    consumer = confluent_kafka.Consumer(settings | {"enable.partition.eof": True})
    try:
        consumer.assign([confluent_kafka.TopicPartition("people", 0, 0)])
        offsets = []
        while (message := consumer.poll(30)).error() is None:
            offsets.append(message.offset())
        return offsets, message.offset()
    finally:
        consumer.close()


def test_key_leaves_all_files_although_the_broker_is_killed_after_the_request(tmp_path):
    with BrokerProcess(data_directory=tmp_path) as broker:
        with Admin(broker.grpc_address) as admin, Producer(broker.grpc_address) as producer:
            admin.create_topics([NewTopic("people", partitions=1, configs={"key.index": "true"})])
            for key in (SECRET, b"bob", SECRET, SECRET, b"eve", SECRET):
                producer.send_and_wait("people", key, key=key)
            admin.erase(["people"], keys=[SECRET])
        broker.kill()

    with BrokerProcess(data_directory=tmp_path) as broker:
        with Admin(broker.grpc_address) as admin:
            wait_until(lambda: admin.describe_erasures()[0].is_done, timeout_s=60, interval_s=0.2)

        assert directories_with_secret(tmp_path) == set()
        assert offsets_until_end(broker) == ([1, 4], 6)
