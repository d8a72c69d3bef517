"""Tenants that move records as fast as they can."""

import itertools
import time
from collections.abc import Iterator
from typing import Final

import confluent_kafka

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import ARCHIVED, HISTORY, PARTITIONS, Target, page_views
from ottla.client import TopicPartition
from ottla.client.blocking import Admin

_STEP_RECORDS: Final = 5_000
_UNACKNOWLEDGED_MAX: Final = 50_000
_NO_PAUSES: Final = {"fetch.queue.backoff.ms": 10, "fetch.wait.max.ms": 10}


def replay(target: Target, tally: Tally) -> None:
    """Read the history again and again."""
    _reread(target, tally, HISTORY, PARTITIONS)


def read_archive(target: Target, tally: Tally) -> None:
    """Read the archived topic again and again."""
    _reread(target, tally, ARCHIVED, 1)


def _reread(target: Target, tally: Tally, topic: str, partitions: int) -> None:
    settings = {"group.id": topic, "enable.auto.commit": False, "auto.offset.reset": "error"}
    consumer = confluent_kafka.Consumer(target.librdkafka() | settings | _NO_PAUSES)
    starts = [confluent_kafka.TopicPartition(topic, each, 0) for each in range(partitions)]
    for end in itertools.count(target.records, target.records):
        consumer.assign(starts)
        while tally.done < end:
            messages = consumer.consume(min(_STEP_RECORDS, end - int(tally.done)), 0.1)
            for error in filter(None, map(confluent_kafka.Message.error, messages)):
                raise confluent_kafka.KafkaException(error)
            tally.advance(len(messages))


def import_records(target: Target, tally: Tally) -> None:
    """Write compressed batches of records with distinct keys."""
    for acknowledged in _importing(target, "lz4"):
        tally.advance(acknowledged - tally.done)


def write_archive(target: Target, tally: Tally) -> None:
    """Import records, and count the megabytes that reach the archive."""
    with Admin(**target.ottla()) as admin:
        for _ in itertools.islice(_importing(target, "none"), 0, None, 10):
            archived_bytes = sum(
                each.archive.archived_bytes
                for each in admin.describe_broker(0).log_directories[0].partitions
                if each.topic_partition.topic == target.topic and each.archive
            )
            tally.advance(archived_bytes // 10**6 - tally.done)


def _importing(target: Target, compression: str) -> Iterator[int]:
    """Yield the number of records that have been acknowledged so far."""

    def fail(error: confluent_kafka.KafkaError, _: object) -> None:
        raise confluent_kafka.KafkaException(error)

    settings = {"compression.type": compression, "linger.ms": 50}
    reports = {"delivery.report.only.error": True, "on_delivery": fail}
    producer = confluent_kafka.Producer(target.librdkafka() | settings | reports)
    values = page_views(_STEP_RECORDS)
    for first in itertools.count(0, _STEP_RECORDS):
        for key, value in enumerate(values, first):
            producer.produce(target.topic, value, b"%d" % key)
        producer.poll(0)
        while len(producer) > _UNACKNOWLEDGED_MAX:
            producer.poll(0.01)
        yield max(0, first + _STEP_RECORDS - len(producer))


def replicate_out(target: Target, tally: Tally) -> None:
    """Make new replicas of the history catch up from the probe's broker."""
    _replicate(target, tally, leader=0, follower=1)


def replicate_in(target: Target, tally: Tally) -> None:
    """Make new replicas of the history catch up on the probe's broker."""
    _replicate(target, tally, leader=1, follower=0)


def _replicate(target: Target, tally: Tally, *, leader: int, follower: int) -> None:
    def move_to(*replicas: int) -> None:
        admin.reassign({TopicPartition(HISTORY, each): replicas for each in range(PARTITIONS)})
        while not all(
            set(each.replicas) == set(each.in_sync_replicas) == set(replicas)
            for each in admin.describe_topics([HISTORY])[0].partitions
        ):
            time.sleep(0.05)

    with Admin(**target.ottla()) as admin:
        while True:
            move_to(leader)
            tally.begin()
            move_to(leader, follower)
            tally.add(target.records)
