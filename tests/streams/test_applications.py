"""Windows close though nothing more comes, and state outlives its instance, each record once."""

import json
import subprocess
import sys
import time
from collections import defaultdict
from contextlib import contextmanager
from pathlib import Path

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin

pytestmark = [
    pytest.mark.streams,
    pytest.mark.timeout(120),
    pytest.mark.ottla(settings={"num.partitions": "2", "group.initial.rebalance.delay.ms": "0"}),
]
confluent_kafka = pytest.importorskip("confluent_kafka")

PATIENCE_S = 60


@contextmanager
def running(name, broker, state):
    """Run one of the programs, and kill it."""
    program = Path(__file__).with_name("programs.py")
    with subprocess.Popen([sys.executable, program, name, broker.kafka, state]) as process:
        try:
            yield
        finally:
            process.kill()


def send(broker, topic, records):
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": broker.kafka, "message.max.bytes": 5_000_000}
    )
    for key, value in records:
        producer.produce(topic, key=key, value=value)
    assert producer.flush(PATIENCE_S) == 0


@contextmanager
def reading(broker, topic):
    """Yield a function that returns the next so many records, as keys and values."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": broker.kafka,
            "group.id": "test",
            "auto.offset.reset": "earliest",
            "allow.auto.create.topics": True,
        }
    )
    consumer.subscribe([topic])

    def read(count):
        found, deadline_s = [], time.monotonic() + PATIENCE_S
        while len(found) < count:
            assert time.monotonic() < deadline_s, f"{len(found)} of {count} records came: {found}"
            message = consumer.poll(0.2)
            if message is not None and message.error() is None:
                found.append((message.key(), json.loads(message.value())))
        return found

    yield read
    consumer.close()


def test_windows_close_when_nothing_more_comes(ottla_broker, tmp_path):
    send(ottla_broker, "words", [(b"%d" % n, ("tick", "tock")[n % 2]) for n in range(100)])
    with running("silent", ottla_broker, tmp_path), reading(ottla_broker, "counts") as read:
        counted = defaultdict(int)
        while sum(counted.values()) < 100:
            ((key, window),) = read(1)
            counted[key] += window["value"]
        assert counted == {b"tick": 50, b"tock": 50}


def test_a_record_that_its_topic_allows_passes_through_internal_topics(ottla_broker, tmp_path):
    with Admin(ottla_broker.grpc) as admin:
        admin.create_topics([NewTopic("large", configs={"max.message.bytes": "5000000"})])
    send(ottla_broker, "large", [(b"key", "x" * 3_000_000)])
    with running("large", ottla_broker, tmp_path), reading(ottla_broker, "sizes") as read:
        assert read(1) == [(b"all", 3_000_000)]


def test_state_outlives_its_instance_and_each_record_counts_once(ottla_broker, tmp_path):
    keys = [b"a", b"b", b"c"]
    numbers = defaultdict(list)
    with reading(ottla_broker, "numbers") as read:
        for instance in ("first", "second", "third"):
            with running("numbered", ottla_broker, tmp_path / instance):
                send(ottla_broker, "records", [(key, "x") for key in keys for _ in range(200)])
                # The last ones are killed with the instance that has them, and left to the next.
                for key, number in read(500 if instance != "third" else 800):
                    numbers[key].append(number)
    assert numbers == {key: list(range(1, 601)) for key in keys}
