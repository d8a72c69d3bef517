"""A compacted topic says what a dictionary does that was kept beside it while it was written.

The broker is killed on the way, again and again. ``COMPACTED_RECORDS`` says how many records
there are; ten million take some minutes.
"""

import os
import time
from pathlib import Path
from random import Random

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin
from ottla.model.administration import CompactionProgress
from ottla.testing.broker_process import BrokerProcess

RECORDS = int(os.environ.get("COMPACTED_RECORDS", "400000"))
KEYS = RECORDS // 10
KILLS = 3
MIB = 1 << 20
TOPIC = "table"

pytestmark = [
    pytest.mark.integration,
    pytest.mark.faults,
    pytest.mark.timeout(60 + RECORDS // 2_000),
]


def write(broker: BrokerProcess, random: Random) -> dict[bytes, bytes]:
    """Write records, and kill the broker whenever it has acknowledged a part of them."""
    table: dict[bytes, bytes] = {}
    producer = Producer(
        {
            "bootstrap.servers": broker.kafka_address,
            "enable.idempotence": True,
            "linger.ms": 20,
            "queue.buffering.max.messages": 200_000,
            "logger": None,
        }
    )
    for number in range(RECORDS):
        key = b"key-%d" % random.randrange(KEYS)
        value = None if random.random() < 0.05 else b"%d " % number * random.randrange(1, 10)
        if value is None:
            table.pop(key, None)
        else:
            table[key] = value
        while True:
            try:
                producer.produce(TOPIC, value, key)
                break
            except BufferError:
                producer.poll(0.1)
        if number % (RECORDS // (KILLS + 1)) == 1:
            assert producer.flush() == 0
            broker.kill()
            broker.start()
    assert producer.flush() == 0
    return table


def read(broker: BrokerProcess) -> tuple[dict[bytes, bytes], int]:
    """Read the topic as a table; return how many records that took, too."""
    table: dict[bytes, bytes] = {}
    count, last_offset = 0, -1
    consumer = Consumer({"bootstrap.servers": broker.kafka_address, "group.id": "reader"})
    place = TopicPartition(TOPIC, 0, 0)
    _, end_offset = consumer.get_watermark_offsets(place)
    consumer.assign([place])
    while last_offset < end_offset - 1:
        for message in consumer.consume(10_000, timeout=1):
            assert message.error() is None
            assert message.offset() > last_offset
            count, last_offset = count + 1, message.offset()
            if message.value() is None:
                table.pop(message.key(), None)
            else:
                table[message.key()] = message.value()
    consumer.close()
    return table, count


def progress_of(admin: Admin) -> CompactionProgress | None:
    (directory,) = admin.describe_broker().log_directories
    (progress,) = (
        each.compaction for each in directory.partitions if each.topic_partition.topic == TOPIC
    )
    return progress


def test_compacted_topic_is_the_table_that_was_kept_beside_it(tmp_path: Path) -> None:
    environment = {"OTTLA_LOG_CLEANER_BACKOFF_MS": "100"}
    settings = {
        "cleanup.policy": "compact",
        "segment.bytes": str(max(MIB, RECORDS * 2)),
        "min.cleanable.dirty.ratio": "0.3",
    }
    with BrokerProcess(data_directory=tmp_path / "data", environment=environment) as broker:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic(TOPIC, partitions=1, configs=settings)])

        expected = write(broker, Random(1))

        with Admin(broker.grpc_address) as admin:
            while True:
                progress = progress_of(admin)
                if progress is not None and progress.dirty_ratio < 0.3:
                    break
                time.sleep(0.1)
        assert progress.finished_at_ms is not None
        found, count = read(broker)
        assert found == expected
        assert len(found) <= count < RECORDS / 2
