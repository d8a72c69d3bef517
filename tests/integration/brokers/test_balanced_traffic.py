"""After a cluster has grown, real brokers share an even load."""

import os
from collections import Counter

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing.cluster_processes import ClusterProcesses
from tests.controller.generated_clusters import peak
from tests.integration.advice.user import eventually, running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(300)]

BUSY = {"orders": 12, "clicks": 4, "audit": 1, "billing": 1, "mail": 1, "stock": 1}
IDLE = {f"archive-{number}": 3 for number in range(5)}
RECORDS, RECORD_BYTES = 8, 500_000


def load(cluster):
    """Write the same to every busy partition, and read it."""
    with (
        Producer(cluster.bootstrap) as producer,
        Consumer(
            *BUSY,
            bootstrap_servers=cluster.bootstrap,
            group_id="shop",
            auto_offset_reset="earliest",
        ) as consumer,
    ):
        for topic, partitions in BUSY.items():
            for number in range(partitions * RECORDS):
                producer.send(topic, os.urandom(RECORD_BYTES), partition=number % partitions)
        for _ in zip(range(sum(BUSY.values()) * RECORDS), consumer, strict=False):
            pass
        consumer.commit()


def traffic(admin):
    """Return the bytes that each broker has received, and sent to followers and one consumer."""
    topics = {topic.name: topic.partitions for topic in admin.describe_topics(list(BUSY))}
    moved = Counter()
    for broker in admin.describe_cluster().brokers:
        (directory,) = admin.describe_broker(broker.broker_id).log_directories
        moved[broker.broker_id] = 0
        for replica in directory.partitions:
            topic, number = replica.topic_partition
            if topic in BUSY:
                partition = topics[topic][number]
                sent = len(partition.replicas) if partition.leader == broker.broker_id else 0
                moved[broker.broker_id] += (1 + sent) * replica.size_bytes
    return moved


@pytest.mark.parametrize("command", ["rebalance --yes", "moves --wait"], ids=["rebalance", "fill"])
def test_busiest_broker_has_little_more_than_the_mean_traffic(tmp_path, command, record_property):
    racks = {number: {"broker.rack": f"server-{number % 3}"} for number in range(6)}
    delay = {"auto.broker.fill.delay.ms": "60000" if "rebalance" in command else "3000"}
    with (
        ClusterProcesses(
            size=6, later=3, data_directory=tmp_path, settings=delay, settings_of=racks
        ) as cluster,
        Admin(cluster.bootstrap) as admin,
    ):
        admin.create_topics([NewTopic(name, count, 3) for name, count in (IDLE | BUSY).items()])
        load(cluster)
        for broker in cluster.brokers[3:]:
            broker.start()

        with running("--bootstrap", cluster.bootstrap, "cluster", *command.split()) as moves:
            assert moves.wait() == 0
        eventually(lambda: traffic(admin).total() < 6.1 * 20 * RECORDS * RECORD_BYTES)
        before = traffic(admin)
        load(cluster)

        after = traffic(admin)
        after.subtract(before)
        record_property("peak", peak(after))
        assert peak(after) <= 1.3
        assert admin.plan_rebalancing() == []
