"""Applications of confluent-kafka, which know nothing of the migration but their settings."""

import itertools
import threading
import uuid
from contextlib import closing, suppress
from functools import cached_property

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from tests.support import polling

PATIENCE_S = 90
REQUEST_S = 30  # A request may include a login, at a broker that is short of CPU.
HEADERS = [("trace", b"\x00\xff"), ("trace", None)]


def eventually(condition, what=""):
    """Return the first true result; an error of Kafka's client counts as false."""
    errors = []

    def attempt():
        try:
            return condition()
        except KafkaException as error:
            errors.append(error)
            return None

    def explain():
        return f"{what() if callable(what) else what} {errors[-1:]}"

    return polling.wait_until(attempt, explain, timeout_s=PATIENCE_S, interval_s=0.3)


def results(futures):
    return [future.result(PATIENCE_S) for future in futures.values()]


class Cluster:
    """Apache Kafka or Ottla, as a client sees it."""

    def __init__(self, bootstrap, settings=()):
        self.bootstrap = bootstrap
        self._settings = {
            "bootstrap.servers": bootstrap,
            "log_level": 0,
            "reconnect.backoff.max.ms": 500,
            "topic.metadata.refresh.interval.ms": 1000,
            **dict(settings),
        }

    @classmethod
    def with_login(cls, bootstrap, authority, user, password):
        login = {
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": user,
            "sasl.password": password,
        }
        return cls(
            bootstrap, {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority), **login}
        )

    @cached_property
    def admin(self):
        return AdminClient(self._settings)

    def producer(self, settings=()):
        return Producer({**self._settings, "enable.idempotence": True, **dict(settings)})

    def consumer(self, group, settings=()):
        own = {"group.id": group, "enable.auto.commit": False, "fetch.wait.max.ms": 100}
        return closing(Consumer({**self._settings, **own, **dict(settings)}))

    def wait_for_brokers(self, count):
        eventually(lambda: len(self._metadata().brokers) == count, "brokers")

    def _metadata(self):
        return self.admin.list_topics(timeout=REQUEST_S)

    def partitions(self, topic):
        found = self._metadata().topics.get(topic)
        return sorted(found.partitions) if found else []

    def create(self, topic, partitions=1, settings=()):
        results(self.admin.create_topics([NewTopic(topic, partitions, config=dict(settings))]))
        eventually(lambda: len(self.ranges(topic)) == partitions, topic)

    def settings(self, topic):
        (found,) = results(self.admin.describe_configs([ConfigResource("topic", topic)]))
        return {key: entry.value for key, entry in found.items()}

    def write(self, topic, keys, settings=(), value=b"row " * 20, **fields):
        """Write a batch to the first partition; return the offsets, or else the errors."""
        producer, outcomes = self.producer({"linger.ms": 1000, **dict(settings)}), []
        fields["on_delivery"] = lambda error, sent: outcomes.append(error or sent.offset())
        for key in keys:
            producer.produce(topic, value, str(key), 0, headers=HEADERS, **fields)
        assert producer.flush(PATIENCE_S) == 0
        return outcomes

    def trim(self, topic, offset):
        results(self.admin.delete_records([TopicPartition(topic, 0, offset)]))

    def commit(self, group, topic, offset):
        with self.consumer(group) as consumer:
            offsets = [TopicPartition(topic, 0, offset)]
            eventually(lambda: consumer.commit(offsets=offsets, asynchronous=False), "commit")

    def committed(self, group):
        asked = [ConsumerGroupTopicPartitions(group)]
        (found,) = results(self.admin.list_consumer_group_offsets(asked))
        return {(each.topic, each.partition): each.offset for each in found.topic_partitions}

    def ranges(self, topic):
        """Return the start and the stable end of each partition."""
        with self.consumer("judge") as consumer:
            return [
                consumer.get_watermark_offsets(TopicPartition(topic, number), REQUEST_S)
                for number in self.partitions(topic)
            ]

    def records(self, topic):
        """Return the committed records by topic, partition and offset."""
        left, found = set(self.partitions(topic)), {}
        with self.consumer("judge", {"enable.partition.eof": True, "check.crcs": True}) as consumer:
            consumer.assign([TopicPartition(topic, each, OFFSET_BEGINNING) for each in left])
            while left:
                each = consumer.poll(PATIENCE_S)
                assert each is not None, f"{topic} has no end"
                if each.error() is None:
                    assert place_of(each) not in found
                    content = each.key(), each.value(), each.headers(), each.timestamp()
                    found[place_of(each)] = content
                elif each.error().code() == KafkaError._PARTITION_EOF:
                    left.discard(each.partition())
                else:
                    raise KafkaException(each.error())
        return found


def place_of(message):
    return message.topic(), message.partition(), message.offset()


class Application:
    """Runs ``work`` in a thread until it is stopped; its exception then fails the test."""

    def __init__(self):
        self._stopping = threading.Event()
        self._failure = None
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def _run(self):
        try:
            self.work()
        except Exception as error:  # noqa: BLE001 -- stop() raises it
            self._failure = error

    def stop(self):
        self._stopping.set()
        self._thread.join(2 * PATIENCE_S)
        assert not self._thread.is_alive()
        if self._failure is not None:
            raise self._failure


class Writer(Application):
    """Writes compressed records. With transactions, it aborts every third."""

    def __init__(self, cluster, topic, compression, *, transactions=False):
        self.acknowledged = set()
        """The place and the value of each record that was acknowledged and committed."""
        self._topic, self._has_transactions = topic, transactions
        self._name = uuid.uuid4().hex  # A success without an offset is judged by its value.
        own = {"transactional.id": topic} if transactions else {}
        self._producer = cluster.producer({"compression.type": compression, **own})
        super().__init__()

    def work(self):
        producer = self._producer
        if self._has_transactions:
            producer.init_transactions(PATIENCE_S)
        for number in itertools.count():
            if self._stopping.wait(0.1):
                return
            if not self._has_transactions:
                self.acknowledged |= self._send(number)
                continue
            producer.begin_transaction()
            sent = self._send(number)
            if number % 3 and self._commit():
                self.acknowledged |= sent
            else:
                producer.abort_transaction(PATIENCE_S)

    def _send(self, number):
        sent = set()

        def note(error, message):
            if error is None:
                sent.add((place_of(message), message.value()))

        for key in range(12):
            value = self._name + f" {number} of customer {key}" * 8
            self._producer.produce(self._topic, value, str(key), headers=HEADERS, on_delivery=note)
        assert self._producer.flush(PATIENCE_S) == 0
        return sent

    def _commit(self):
        try:
            self._producer.commit_transaction(PATIENCE_S)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            return False
        return True


class Reader(Application):
    """The only member of a group. It lags by processing nothing from offset ``below`` on.

    A killed coordinator can make it read records again. That is not the migration's doing, so
    :attr:`read` is a set, and the last commit is repeated until it succeeds.
    """

    def __init__(self, cluster, group, topic, *, reset="latest", below=float("inf")):
        self.read = set()
        self._consumer = cluster.consumer(group, {"auto.offset.reset": reset})
        self._topic, self._below = topic, below
        super().__init__()

    def partitions_read(self):
        return {partition for _, partition, _ in self.read.copy()}

    def work(self):
        ends = {}

        def commit():
            offsets = [TopicPartition(self._topic, *each) for each in ends.items()]
            done = consumer.commit(offsets=offsets, asynchronous=False)
            return not any(each.error for each in done)

        with self._consumer as consumer:
            consumer.subscribe([self._topic])
            while not self._stopping.is_set():
                polled = consumer.consume(1000, 0.3)
                new = [each for each in polled if not each.error() and each.offset() < self._below]
                for each in new:
                    self.read.add(place_of(each))
                    ends[each.partition()] = max(ends.get(each.partition(), 0), each.offset() + 1)
                if new:
                    with suppress(KafkaException):
                        commit()
            if ends:
                eventually(commit, "the last commit")
