"""An application keeps learning about its topics, whichever broker leads, and after erasures."""

from contextlib import closing, suppress

import pytest
from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from quixstreams.models import TopicAdmin

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.streams.progress import Inputs, Progress, end_offsets, probing_consumer, with_records
from ottla.streams.topics import AdminOfEachThread, ClusterTopics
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


def test_topic_ids_are_found_after_the_controller_has_died():
    with ClusterProcesses(launcher=launch) as cluster, Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic("clicks")])
        kafka = AdminOfEachThread(TopicAdmin(cluster.kafka_bootstrap))
        topics = ClusterTopics(kafka, "stats", timeout=5)

        def ids_if_known():
            with suppress(KafkaException):
                return topics.ids_of(["clicks"])

        ids = wait_until(ids_if_known)
        dead = admin.describe_cluster().controller_id
        cluster.brokers[dead].kill()

        assert wait_until(ids_if_known) == ids


def test_partition_that_ends_with_erased_records_is_probed_again_and_again():
    clicks = ("clicks", 0)
    with ClusterProcesses(size=1, launcher=launch) as cluster, Admin(cluster.bootstrap) as admin:
        with Producer(cluster.bootstrap) as producer:
            for key in (b"bob", b"ada"):
                producer.send_and_wait("clicks", b"click", key=key)
        admin.erase(["clicks"], keys=[b"ada"])
        with closing(probing_consumer({"bootstrap.servers": cluster.kafka_bootstrap}, "g")) as it:
            wait_until(lambda: not with_records(it, {clicks: 2}, {clicks: 1}))

            assert not any(with_records(it, {clicks: 2}, {clicks: 1}) for _ in range(30))


def test_table_whose_first_record_is_a_tombstone_is_complete():
    inputs = Inputs(
        [("customers", 1)], frozenset({"customers"}), watermarks=None, skips_backlog=True
    )
    with ClusterProcesses(size=1, launcher=launch) as cluster:
        with Producer(cluster.bootstrap) as producer:
            producer.send_and_wait("customers", None, key=b"ada")
        progress = Progress({"bootstrap.servers": cluster.kafka_bootstrap}, "g", inputs)
        progress.start()
        try:
            assert wait_until(lambda: progress.mark.tables, timeout_s=15) == {"customers"}
        finally:
            progress.stop()
