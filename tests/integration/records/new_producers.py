"""Starts an idempotent producer for each line of the input.

    python -m tests.integration.records.new_producers librdkafka|ottla SERVERS

A line has the producer's name and two topics. The producer writes one record to the first topic, so
that it has an id and a connection. If both topics are the same, it then waits for the end of the
input. It sends five batches to the second topic without waiting for responses. The program prints
each of those records when its outcome is known, followed by the error if there is one.
"""

import sys
import time
from contextlib import contextmanager
from functools import partial
from threading import Event, Thread

import confluent_kafka

from ottla.client.blocking import Producer

BATCHES = 5
GAP_S = 0.08
INPUT_ENDED = Event()


def report(value, error):
    sys.stdout.write(f"{value} {error}\n" if error else f"{value}\n")
    sys.stdout.flush()


@contextmanager
def librdkafka(servers, topic):
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "log_level": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": servers, **settings})
    producer.list_topics(topic)

    def send(topic, value, done):
        producer.produce(topic, value, on_delivery=lambda error, _: done(error))

    yield send, producer.flush


@contextmanager
def ottla(servers, _topic):
    with Producer(bootstrap_servers=servers) as producer:

        def send(topic, value, done):
            sent = producer.send(topic, value.encode())
            sent.add_done_callback(lambda future: done(future.exception()))

        yield send, producer.flush


def produce(client, servers, name, earlier_topic, topic):
    with client(servers, topic) as (send, flush):
        send(earlier_topic, f"{name}:earlier", lambda error: error and report(name, error))
        flush()
        if earlier_topic == topic:
            INPUT_ENDED.wait()
        for number in range(BATCHES):
            send(topic, f"{name}:{number}", partial(report, f"{name}:{number}"))
            time.sleep(GAP_S)
        flush()


if __name__ == "__main__":
    kind, servers = sys.argv[1:]
    client = {"librdkafka": librdkafka, "ottla": ottla}[kind]
    threads = []
    for line in sys.stdin:
        threads.append(Thread(target=produce, args=(client, servers, *line.split())))
        threads[-1].start()
    INPUT_ENDED.set()
    for thread in threads:
        thread.join()
