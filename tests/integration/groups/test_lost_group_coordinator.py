"""librdkafka goes on committing offsets in transactions when its group's coordinator has left."""

from itertools import count
from pathlib import Path
from threading import Thread

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from ottla.client.blocking import Admin
from ottla.common.config.addresses import parse_address
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.cluster_queries import ClusterQueries

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(120)]

PATIENCE_S = 30


def may_know(producer: Producer, broker_id: int) -> bool:
    try:
        return broker_id in producer.list_topics(timeout=1).brokers
    except KafkaException:  # librdkafka has chosen the dead broker, and waits for it
        return True


@pytest.mark.parametrize("comes_back", [False, True], ids=["killed", "restarted"])
def test_offsets_reach_the_next_coordinator(tmp_path: Path, *, comes_back: bool) -> None:
    with ClusterProcesses(data_directory=tmp_path) as cluster:
        questions = ClusterQueries(
            lambda: [parse_address(each.kafka_address) for each in cluster.running]
        )
        questions.new_topic(1, {}, "orders")
        lost = questions.coordinator_of("readers")
        ids = (f"payments-{number}" for number in count())
        elsewhere = next(each for each in ids if questions.transaction_coordinator_of(each) != lost)
        brokers = {"bootstrap.servers": cluster.kafka_bootstrap}
        consumer = Consumer({**brokers, "group.id": "readers"})
        producer = Producer({**brokers, "transactional.id": elsewhere})
        producer.init_transactions(PATIENCE_S)
        group = consumer.consumer_group_metadata()
        consumer.close()

        def commit(offset: int) -> None:
            producer.begin_transaction()
            offsets = [TopicPartition("orders", 0, offset)]
            producer.send_offsets_to_transaction(offsets, group, PATIENCE_S)
            producer.commit_transaction(PATIENCE_S)

        commit(1)
        cluster.brokers[lost].kill()
        while may_know(producer, lost):
            pass  # until it is fenced, and the producer has forgotten it
        if comes_back:
            cluster.brokers[lost].start()

        committing = Thread(target=commit, args=(2,), daemon=True)  # it heeds no timeout if stuck
        committing.start()
        committing.join(PATIENCE_S)

        assert not committing.is_alive()
        with Admin(cluster.bootstrap) as admin:
            (committed,) = admin.group_offsets("readers").values()
    assert committed.offset == 2
