"""Clients continue across records erased from an open transaction and a producer's last batch."""

import shutil
import subprocess
from pathlib import Path

import confluent_kafka
import pytest

from compat.installation import ensure
from ottla.client.blocking import Admin, Consumer, Producer
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

EXPECTED = ["kept before", "kept open", "kept continued", "kept after"]


def erase(broker, topic):
    with Admin(broker.grpc) as admin:
        ids = [admin.erase([topic], keys=["gone"])]
        wait_until(lambda: admin.describe_erasures(ids)[0].is_done, interval_s=0.1)


def write_around_an_erasure(broker, topic, send, plain, atomic):
    send(plain, b"gone", b"first")
    send(plain, b"kept", b"before")
    atomic.begin_transaction()
    send(atomic, b"gone", b"aborted")
    send(atomic, b"kept", b"aborted")
    atomic.abort_transaction()
    atomic.begin_transaction()
    send(atomic, b"kept", b"open")
    send(atomic, b"gone", b"open")
    send(plain, b"gone", b"last")
    erase(broker, topic)
    send(atomic, b"kept", b"continued")
    atomic.commit_transaction()
    send(plain, b"kept", b"after")


def test_ottla_continues_across_erased_records(ottla_shared_broker):
    broker, topic = ottla_shared_broker, ottla_shared_broker.topic()

    def send(producer, key, value):
        producer.send_and_wait(topic, value, key=key)

    with Producer(broker.grpc) as plain, Producer(broker.grpc, transactional_id=topic) as atomic:
        write_around_an_erasure(broker, topic, send, plain, atomic)

    options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
    with Consumer(topic, bootstrap_servers=broker.grpc, **options) as consumer:
        records = [consumer.getone() for _ in EXPECTED]
    assert [(each.key + b" " + each.value).decode() for each in records] == EXPECTED


def test_librdkafka_continues_across_erased_records(ottla_shared_broker):
    broker, topic = ottla_shared_broker, ottla_shared_broker.topic()
    servers = {"bootstrap.servers": broker.kafka}

    def send(producer, key, value):
        producer.produce(topic, value, key)
        assert producer.flush(30) == 0

    plain = confluent_kafka.Producer(servers | {"enable.idempotence": True})
    atomic = confluent_kafka.Producer(servers | {"transactional.id": topic})
    atomic.init_transactions()
    write_around_an_erasure(broker, topic, send, plain, atomic)

    consumer = confluent_kafka.Consumer(servers | {"group.id": topic, "check.crcs": True})
    consumer.assign([confluent_kafka.TopicPartition(topic, 0, 0)])
    records = consumer.consume(len(EXPECTED), 30)
    consumer.close()
    assert [(each.key() + b" " + each.value()).decode() for each in records] == EXPECTED


@pytest.mark.skipif(shutil.which("javac") is None, reason="needs a JDK")
def test_java_continues_across_erased_records(ottla_shared_broker):
    broker, topic = ottla_shared_broker, ottla_shared_broker.topic()
    options = ["-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    jars, source = ensure("java-clients") / "jars", Path(__file__).with_name("AcrossErasures.java")
    command = ["java", *options, "-cp", f"{jars}/*", source, broker.kafka, topic]

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        try:
            assert program.stdout.readline() == b"written\n"
            erase(broker, topic)
            printed, _ = program.communicate(b"\n", timeout=60)
        finally:
            program.kill()

    assert printed.decode().splitlines() == EXPECTED


def test_queue_delivers_the_other_jobs_and_has_nothing_left(ottla_shared_broker):
    broker, queue = ottla_shared_broker, ottla_shared_broker.queue()
    with Producer(broker.grpc) as producer:
        for key in (b"gone", b"a", b"gone", b"b", b"gone"):
            producer.send_and_wait(queue.name, key, key=key)
    erase(broker, queue.name)
    handled = []

    assert queue.run(handled.append) == []

    assert sorted(handled) == [b"a", b"b"]
