"""Writes to ``orders`` until its input is closed, and prints a line for each outcome.

    python -m tests.checks.deploy.writer ottla|librdkafka NAME SETTINGS_AS_JSON

A line has the partition, the offset and the value, or begins with ``failed``.
"""

import itertools
import json
import select
import sys
from functools import partial

import confluent_kafka

from ottla.client.blocking import Producer

TOPIC = "orders"
PARTITIONS = 6
INTERVAL_S = 0.2
FLUSH_S = 120


def records(name):
    for number in itertools.count():
        if select.select([sys.stdin], [], [], INTERVAL_S)[0]:
            return
        yield number % PARTITIONS, f"{name}-{number}"


def report(*words):
    sys.stdout.write(" ".join(map(str, words)) + "\n")
    sys.stdout.flush()


def with_ottla(name, settings):
    def done(value, future):
        if error := future.exception():
            report("failed", value, repr(error))
        else:
            report(future.result().partition, future.result().offset, value)

    with Producer(**settings) as producer:
        for partition, value in records(name):
            sent = producer.send(TOPIC, value.encode(), partition=partition)
            sent.add_done_callback(partial(done, value))


def with_librdkafka(name, settings):
    def done(error, message):
        if error:
            report("failed", message.value().decode(), error)
        else:
            report(message.partition(), message.offset(), message.value().decode())

    producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
    for partition, value in records(name):
        producer.produce(TOPIC, value, partition=partition, on_delivery=done)
        producer.poll(0)
    assert producer.flush(FLUSH_S) == 0


if __name__ == "__main__":
    kind, name, settings = sys.argv[1:]
    {"ottla": with_ottla, "librdkafka": with_librdkafka}[kind](name, json.loads(settings))
