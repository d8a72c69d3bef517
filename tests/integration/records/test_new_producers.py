"""New producers store each record once and in order, whichever of their batches are rejected.

Producers start all the time, and reach the brokers over a link with latency. So whenever a broker
stops rejecting batches, some producer has later ones in flight behind a rejected one.
"""

import asyncio
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import confluent_kafka
import pytest

from compat.installation import ensure
from ottla.client import Admin as AsyncAdmin
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from ottla.testing.sandbox import OttlaCluster
from tests.integration.records.new_producers import BATCHES
from tests.support.cluster_requests import have_lead
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

LATENCY_MS = 200
START_INTERVAL_S = 0.3
"""Shorter than the time in which a producer sends its batches."""
QUOTA_BYTES_PER_S = 100_000


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(size=3, settings={"quota.window.num": "2"}) as started:
        for broker in started.brokers:
            broker.delay(LATENCY_MS)
        yield started


@pytest.fixture(scope="module")
def admin(cluster):
    with Admin(cluster.direct_grpc) as started:
        yield started


@pytest.fixture(scope="module", params=["librdkafka", "ottla", "java"])
def command(request, cluster, tmp_path_factory):
    if request.param != "java":
        servers = cluster.grpc if request.param == "ottla" else cluster.kafka
        return [
            sys.executable,
            "-m",
            "tests.integration.records.new_producers",
            request.param,
            servers,
        ]
    if shutil.which("javac") is None:
        pytest.skip("needs a JDK")
    jars, classes = ensure("java-clients") / "jars", tmp_path_factory.mktemp("classes")
    source = Path(__file__).with_name("NewProducers.java")
    subprocess.run(["javac", "-cp", f"{jars}/*", "-d", classes, source], check=True)
    options = ["-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    return ["java", *options, "-cp", f"{jars}/*:{classes}", "NewProducers", cluster.kafka]


class Supply:
    """A running program of ``new_producers.py``."""

    def __init__(self, process, cluster, topic):
        self._process = process
        self._cluster = cluster
        self._earlier_topic = cluster.topic()
        self._topic = topic
        self.names = []

    def start_one(self, *, earlier_topic=None):
        self.names.append(f"producer-{len(self.names)}")
        topics = earlier_topic or self._earlier_topic, self._topic
        print(self.names[-1], *topics, file=self._process.stdin, flush=True)

    def during(self, fault):
        """Start producers for as long as ``fault`` runs."""
        if not self.names:  # The program itself takes a while to start.
            self.start_one()
            wait_until(lambda: end_offset(self._cluster, self._topic) == BATCHES, timeout_s=60)
        with ThreadPoolExecutor(1) as thread:
            running = thread.submit(fault)
            while not running.done():
                self.start_one()
                time.sleep(START_INTERVAL_S)
            running.result()


@contextmanager
def checked_supply(command, cluster, topic):
    """Yield a supply of producers. Afterwards, check their reports and the topic's records."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **pipes) as process:
        try:
            supply = Supply(process, cluster, topic)
            yield supply
            reports, _ = process.communicate(timeout=150)
        finally:
            process.kill()
    sent = {name: [f"{name}:{number}" for number in range(BATCHES)] for name in supply.names}
    assert sorted(reports.splitlines()) == sorted(each for of in sent.values() for each in of)
    assert stored(cluster, topic) == sent


def end_offset(cluster, topic):
    with Consumer(bootstrap_servers=cluster.direct_grpc) as consumer:
        (end,) = consumer.end_offsets([TopicPartition(topic, 0)]).values()
    return end


def stored(cluster, topic):
    """Return the values of each producer's five batches, in the order of the log."""
    values, end = defaultdict(list), end_offset(cluster, topic)
    settings = {"bootstrap_servers": cluster.direct_grpc, "auto_offset_reset": "earliest"}
    with Consumer(topic, **settings) as consumer:
        for _ in range(end):
            value = consumer.getone().value.decode()
            if not value.endswith(":earlier"):
                values[value.partition(":")[0]].append(value)
    return values


def partition_of(admin, topic):
    (described,) = admin.describe_topics([topic])
    return described.partitions[0]


def wait_in_sync(admin, topic):
    wait_until(lambda: len(partition_of(admin, topic).in_sync_replicas) == 3, timeout_s=60)


def test_order_holds_while_other_clients_use_up_the_quota(command, cluster, admin):
    topic = cluster.topic()
    imports = cluster.topic(f"{topic}-imports", partitions=3)
    quota = {"producer_byte_rate": QUOTA_BYTES_PER_S}
    admin.alter_quotas(QuotaEntity(topic_prefix=topic), quota)

    def import_once(_):
        with Producer(bootstrap_servers=cluster.direct_grpc) as producer:
            for partition in range(3):
                producer.send(imports, bytes(3 * QUOTA_BYTES_PER_S), partition=partition)

    def import_in_waves():
        with ThreadPoolExecutor(2) as jobs:
            for _wave in range(2):
                list(jobs.map(import_once, range(2)))

    with checked_supply(command, cluster, topic) as supply:
        supply.during(import_in_waves)


def test_order_holds_while_too_few_replicas_are_in_sync(command, cluster, admin):
    topic = cluster.topic(min_insync_replicas="3")
    follower = next(each for each in cluster.brokers if each is not cluster.leader_of(topic))

    def restart_follower():
        follower.stop()
        follower.start()
        wait_in_sync(admin, topic)

    with checked_supply(command, cluster, topic) as supply:
        for _restart in range(2):
            supply.during(restart_follower)


def test_order_holds_while_the_leader_changes(command, cluster, admin):
    topic = cluster.topic()

    def kill_leader():
        leader = cluster.leader_of(topic)
        leader.kill()
        leader.start()
        wait_in_sync(admin, topic)

    async def move_around():
        async with AsyncAdmin(cluster.direct_grpc) as mover:
            for leader in (0, 1, 2) * 4:
                await have_lead(mover, topic, leader)
                await asyncio.sleep(3 * LATENCY_MS / 1000)

    with checked_supply(command, cluster, topic) as supply:
        supply.during(kill_leader)
        supply.during(lambda: asyncio.run(move_around()))


def test_producer_continues_in_a_partition_that_has_no_state_of_it(command, cluster, admin):
    topic = cluster.topic()

    with checked_supply(command, cluster, topic) as supply:
        supply.start_one(earlier_topic=topic)
        wait_until(lambda: end_offset(cluster, topic) == 1, timeout_s=60)
        admin.delete_topics([topic])
        cluster.topic(topic)


def test_librdkafka_continues_after_its_first_batch_is_rejected_for_good(cluster):
    topic, errors = cluster.topic(max_message_bytes="200"), []
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka, **settings})

    for value in ("p:" + "large" * 100, "p:1", "p:2"):
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)

    assert [error and error.name() for error in errors] == ["MSG_SIZE_TOO_LARGE", None, None]
    assert stored(cluster, topic) == {"p": ["p:1", "p:2"]}
