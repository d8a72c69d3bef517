"""Typed producers and consumers, workers, queues, scheduled records and test brokers."""

import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import msgspec
import pydantic
from harness import raises, until

from ottla.client import (
    DeadLetter,
    MessageTooLargeError,
    NewTopic,
    QueueDescription,
    QueuePartition,
    Resolution,
    SchemaMismatchError,
    TopicPartition,
    crc32_partitioner,
)
from ottla.client.blocking import Admin, Consumer, Job, Producer, Worker
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.testing.sandbox import OttlaCluster


@dataclass
class Book:
    title: str
    copies: int = 1


class Shelf(msgspec.Struct):
    number: int


class Reader(pydantic.BaseModel):
    name: str


def consumer(servers, topic, **options):
    return Consumer(topic, bootstrap_servers=servers, auto_offset_reset="earliest", **options)


def typed(servers):
    values = {
        "text": "grüße",
        "dict": {"a": [1, None]},
        "book": Book("Amerika", 3),
        "shelf": Shelf(7),
        "reader": Reader(name="a"),
    }
    with Producer(servers) as producer:
        for topic, value in values.items():
            producer.send_and_wait(topic, value, key="k")
    for topic, value in values.items():
        with consumer(servers, topic, key_type=str, value_type=type(value)) as reading:
            record = reading.getone()
        assert (record.key, record.value) == ("k", value)
    with consumer(servers, "book") as reading:
        assert reading.getone().value == b'{"title":"Amerika","copies":3}'
    for format_ in ("avro", "json"):
        with Producer(servers, value_schema=format_) as producer:
            producer.send_and_wait(format_, Book("Amerika", 3))
        with Producer(servers, value_schema="latest") as producer:
            producer.send_and_wait(format_, {"title": "Ulysses", "copies": 2})
            with raises(SchemaMismatchError):
                producer.send(format_, {"title": 5, "copies": 2})
        with consumer(servers, format_, value_type=Book) as reading:
            assert [reading.getone().value for _ in range(2)] == [
                Book("Amerika", 3),
                Book("Ulysses", 2),
            ]
    with Producer(servers) as producer:
        producer.send_and_wait("text", {"title": "Emma"})
    with consumer(servers, "text", value_type=Book, on_deserialization_error="skip") as reading:
        assert reading.getone().value == Book("Emma")


def sizes_and_partitions(servers, admin):
    admin.create_topics(
        [NewTopic("large", 1, 1, {"max.message.bytes": "5000000"}), NewTopic("keyed", 4, 1)]
    )
    with Producer(servers) as producer:
        assert producer.send_and_wait("large", bytes(2_000_000)).offset == 0
        with raises(MessageTooLargeError):
            producer.send_and_wait("large", bytes(6_000_000))
    with Producer(servers, compression_type="zstd", partitioner=crc32_partitioner) as producer:
        assert producer.send_and_wait("keyed", bytes(2_000_000), key=b"a").partition == 3


def scheduled(servers, admin):
    admin.create_topics([NewTopic("mail", 1, 1)])
    with Producer(servers) as producer, consumer(servers, "mail") as reading:
        producer.send_and_wait("mail", b"never", delay=timedelta(hours=1), schedule_id="a")
        producer.cancel_scheduled("mail", "a")
        producer.send_and_wait("mail", b"replaced", delay=3600, schedule_id="b")
        due = datetime.now(UTC) + timedelta(seconds=0.3)
        producer.send_and_wait("mail", b"remind", key=b"k", not_before=due, schedule_id="b")
        record = reading.getone()
    assert (record.key, record.value, dict(record.headers)["schedule.id"]) == (
        b"k",
        b"remind",
        b"b",
    )
    assert time.time() >= due.timestamp()


def queues(servers, admin):
    attempts = []

    def work(book: Book, job: Job):
        attempts.append((book.title, job.attempt, job.is_last_attempt))
        if book.title == "bad":
            job.reject(f"bad key {job.record.key!r}")
        if book.title == "again" and job.attempt == 1:
            job.retry(after=0.01)

    assert admin.create_queue("jobs", partitions=1, configs={"share.delivery.count.limit": "2"})
    with Producer(servers) as producer:
        for title in ("good", "bad", "again", "bad"):
            producer.send_and_wait("jobs", Book(title), key=b"k", headers=[("h", b"v")])
    with Worker("jobs", work, bootstrap_servers=servers, slots=2):
        until(lambda: (found := admin.describe_queue("jobs")).dead == 2 and not found.unfinished)
    assert ("again", 2, True) in attempts and ("good", 1, False) in attempts

    queue = admin.describe_queue("jobs")
    assert isinstance(queue, QueueDescription) and admin.list_queues() == [queue.name] == list(
        queue.topics
    )
    assert (queue.waiting, queue.locked, queue.retrying, queue.archiving) == (0, 0, 0, 0)
    assert not (
        queue.archiving_error
        or queue.dead_letter_error
        or queue.unavailable
        or queue.oldest_seconds(now_ms=int(time.time() * 1000))
    )
    until(lambda: not admin.describe_queue("jobs").members)
    assert (queue.dead_letter_topic, queue.configs["share.delivery.count.limit"]) == (
        "dlq.jobs",
        "2",
    )
    (part,) = queue.partitions
    assert isinstance(part, QueuePartition) and (part.topic_partition, part.start_offset) == (
        ("jobs", 0),
        4,
    )
    assert (part.error, part.failed, part.oldest_timestamp_ms) == ("", 2, None)
    first, second = admin.dead_letters("jobs")
    assert isinstance(first, DeadLetter) and first.has_record and queue.dead_letter_ids
    assert (first.topic, first.partition, {first.offset, second.offset}, first.attempts) == (
        "jobs",
        0,
        {1, 3},
        1,
    )
    headers = [each for each in first.headers if each[0] != "ottla.types"]
    assert (first.key, first.value, headers) == (b"k", b'{"title":"bad","copies":1}', [("h", b"v")])
    assert "bad key" in first.cause and first.size_bytes > 0 and first.timestamp_ms > 0
    resent = admin.resend_dead_letters("jobs", [first.id])
    assert isinstance(resent, Resolution) and resent.count == 1 and not resent.skipped
    assert admin.discard_dead_letters("jobs").count == 1

    worker = Worker("jobs", lambda _: worker.request_stop(), bootstrap_servers=servers)
    worker.run(handle_signals=False)
    worker.stop()
    worker.close()
    admin.reset_queue("jobs", {TopicPartition("jobs", 0): 0})
    until(lambda: admin.describe_queue("jobs").unfinished == 5)
    admin.delete_queue("jobs", keep_topic=True)
    assert admin.list_queues() == [] and "jobs" in admin.list_topics()


def faults(cluster):
    (broker,), topic = cluster.brokers, cluster.topic()
    broker.refuse("Produce", "NOT_LEADER_OR_FOLLOWER", times=1)
    for servers in (broker.direct_grpc, cluster.direct_grpc, broker.grpc):
        with Producer(servers) as producer:
            producer.send_and_wait(topic, b"v")
    assert broker.requests("Produce") == 2
    queue = cluster.queue()
    queue.send(b"1")
    assert [letter.attempts for letter in queue.run(lambda _: 1 / 0)] == [3]


if __name__ == "__main__":
    with OttlaCluster(1) as cluster, Admin(cluster.direct_grpc) as client:
        assert (
            client.schema_registry_urls()
            == [client.schema_registry_url()]
            == [cluster.schema_registry_url]
        )
        typed(cluster.direct_grpc)
        sizes_and_partitions(cluster.direct_grpc, client)
        scheduled(cluster.direct_grpc, client)
        queues(cluster.direct_grpc, client)
        faults(cluster)
    rule = Acl(
        ResourceType.TOPIC,
        "web",
        PatternType.LITERAL,
        "User:a",
        "*",
        Operation.READ,
        Permission.ALLOW,
    )
    assert rule.resources == "topic web"
    print("done")
