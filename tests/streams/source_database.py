"""A PostgreSQL database with its connector, for tests with a real worker."""

import json
import sys
from contextlib import closing, contextmanager

import psycopg
import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition

from ottla.streams.postgresql import PostgreSQLSink
from ottla.tools.connect.worker_client import WorkerClient
from tests.support.polling import wait_until
from tests.support.repository import ROOT

sys.path.append(str(ROOT / "examples" / "drills" / "cdc"))
from database import NotAvailableError, postgres

PATIENCE_S = 40


@pytest.fixture(scope="module")
def server():
    try:
        with postgres() as running:
            yield running
    except NotAvailableError as error:
        pytest.skip(str(error))


class Source:
    """A database of a test's own, and the connector that has the same name."""

    def __init__(self, server, connect, name):
        server.run(f"CREATE DATABASE {name}")
        self.name, self.connect = name, connect
        self.address = f"{server.address.rpartition('/')[0]}/{name}"
        self.connection = psycopg.connect(self.address, autocommit=True)
        self.sql = self.connection.execute

    def add(self, *options, status=0, user="app"):
        address = self.address.replace("app@", f"{user}@")
        return self.connect("add", self.name, "--from", address, *options, status=status)

    def left(self):
        return self.sql("""SELECT pubname FROM pg_publication UNION ALL
            SELECT slot_name FROM pg_replication_slots
            WHERE database = current_database()""").fetchall()

    def records(self, topic, until_key):
        """Return the keys and values of a topic up to the first record with this key."""
        return [
            (json.loads(each.key()), each.value() and dict(json.loads(each.value())))
            for each in self.messages(topic, until_key)
        ]

    def rows(self, table):
        latest = {each.key(): each.value() for each in self.messages(table)}
        return [json.loads(value) for value in latest.values() if value is not None]

    def messages(self, table, until_key=None):
        return self.messages_of(f"{self.name}.public.{table}", until_key)

    def messages_of(self, topic, until_key=None):
        """Return the raw records up to this key, or else to the end of the topic."""
        consumer = Consumer(
            {
                "bootstrap.servers": self.connect.broker.kafka_address,
                "group.id": "test",
                "log_level": 0,
                "enable.partition.eof": until_key is None,
            }
        )
        found = []
        with closing(consumer):
            self.until(lambda: topic in consumer.list_topics(timeout=PATIENCE_S).topics)
            unread = set(consumer.list_topics(topic, PATIENCE_S).topics[topic].partitions)
            consumer.assign([TopicPartition(topic, each, 0) for each in unread])
            while unread and not (found and until_key in json.loads(found[-1].key()).values()):
                message = consumer.poll(PATIENCE_S)
                assert message is not None, self.connect("list")
                if message.error() is None:
                    found.append(message)
                else:
                    assert message.error().code() == KafkaError._PARTITION_EOF
                    unread.discard(message.partition())
        return found

    def copy(self, records, table):
        with closing(PostgreSQLSink(self.address, table)) as sink:
            for offset, (key, value) in enumerate(records):
                sink.add(value, key, 1, [], "t", 0, offset)
                sink.flush()

    @contextmanager
    def stopped(self):
        """The connector reads the block's changes only after it, with the catalog of then."""
        client = WorkerClient(self.connect.url)
        client.stop(self.name)
        self.until(lambda: not client.status(self.name).tasks)
        yield
        client.resume(self.name)

    def until(self, condition):
        wait_until(condition, lambda: self.connect("list"), timeout_s=PATIENCE_S, interval_s=0.5)

    def until_warned(self, *texts):
        self.until(lambda: all(map(self.connect.warnings(self.name).__contains__, texts)))


@pytest.fixture
def source(server, connect, request):
    source = Source(server, connect, f"d{abs(hash(request.node.name))}")
    with source.connection:
        yield source
        if source.name in [each.name for each in WorkerClient(connect.url).statuses()]:
            connect("remove", source.name, "--yes")
