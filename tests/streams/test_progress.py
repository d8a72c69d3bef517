"""Windows and joins keep learning where their topics end, whichever broker leads."""

import pytest
from confluent_kafka.admin import AdminClient

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.streams.progress import end_offsets
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow]


def test_end_offsets_are_found_after_the_leadership_has_moved():
    partition = TopicPartition("clicks", 0)
    with ClusterProcesses(size=2, launcher=launch) as cluster, Admin(cluster.bootstrap) as admin:

        def state():
            return admin.describe_topics(["clicks"])[0].partitions[0]

        admin.create_topics([NewTopic("clicks", 1, 2)])
        with Producer(cluster.bootstrap) as producer:
            producer.send("clicks", b"click")
        kafka = AdminClient({"bootstrap.servers": cluster.kafka_bootstrap})
        assert end_offsets(kafka, "clicks", 1) == {("clicks", 0): 1}

        leader, follower = state().replicas
        admin.reassign({partition: [follower, leader]})
        admin.elect_leaders([partition])
        wait_until(lambda: state().leader == follower)

        assert end_offsets(kafka, "clicks", 1) == {("clicks", 0): 1}
