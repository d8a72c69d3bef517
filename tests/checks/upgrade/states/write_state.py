"""Write every kind of state that a release can store; run by the interpreter of that release.

    python write_state.py GRPC KAFKA LEVEL BROKERS
    python write_state.py GRPC KAFKA LEVEL BROKERS SEQUENCE

This module writes the state of metadata level 1; :mod:`levels` adds that of the others up to LEVEL.
The second form adds to what the first has written; SEQUENCE is what the idempotent producer sends
next.

Prints, as JSON, what :mod:`read_state` cannot see: the last batches of idempotent producers, with
the offsets that they were given, so that a later version can be asked whether it knows them.
"""

import asyncio
import base64
import json
import subprocess
import sys

from confluent_kafka import Consumer as KafkaConsumer
from confluent_kafka import Producer as KafkaProducer
from confluent_kafka import TopicPartition as KafkaPartition
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka_quotas import set_quotas
from levels import additions
from raw_batches import append

from ottla.client import (
    Admin,
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    Consumer,
    NewTopic,
    TopicPartition,
)

SETTINGS = {
    "cleanup.policy": "compact",
    "compression.type": "zstd",
    "file.delete.delay.ms": "1000",
    "flush.messages": "1",
    "flush.ms": "1000",
    "index.interval.bytes": "100",
    "max.message.bytes": "2000000",
    "message.timestamp.after.max.ms": "7200000",
    "message.timestamp.before.max.ms": "9000000000000",
    "message.timestamp.type": "LogAppendTime",
    "min.insync.replicas": "1",
    "retention.bytes": "1000000000",
    "retention.ms": "-1",
    "segment.bytes": "1048576",
    "segment.index.bytes": "4096",
    "segment.ms": "86400000",
    "unclean.leader.election.enable": "true",
    "write.caching": "true",
    "delete.retention.ms": "1000",
    "max.compaction.lag.ms": "1000000",
    "min.compaction.lag.ms": "1000",
    "min.cleanable.dirty.ratio": "0.25",
    "local.retention.bytes": "1",
    "local.retention.ms": "1",
    "remote.log.copy.disable": "true",
    "remote.log.delete.on.disable": "true",
    "remote.storage.enable": "true",
    "max.topic.bytes": "1000000000",
}
"""One topic has each."""

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
GROUPED = "codec-none"
THROTTLE = "follower.replication.throttled.rate"
LARGE = b"0123456789abcdef" * 1024


def topic_of(key: str) -> str:
    return f"with-{key}"


def produce(kafka: str) -> None:
    """Fill the topics: every codec, headers, keys, no keys, several segments."""
    common = {"bootstrap.servers": kafka, "enable.idempotence": True, "linger.ms": 20}
    producers = {codec: KafkaProducer(common | {"compression.type": codec}) for codec in CODECS}
    for codec, producer in producers.items():
        for number in range(300):
            producer.produce(
                f"codec-{codec}",
                value=b"%s %d " % (codec.encode(), number) * 20,
                key=b"k%d" % (number % 7) if number % 3 else None,
                headers=[("trace", b"\x00\xff"), ("empty", b""), ("none", None)],
            )
    plain = producers["none"]
    for key in SETTINGS:
        for number in range(20):
            plain.produce(topic_of(key), value=b"v%d" % number, key=b"k%d" % number)
    for _ in range(150):
        plain.produce(topic_of("segment.bytes"), value=LARGE, key=b"large")
        plain.produce("moving", value=LARGE)
    assert not any(producer.flush(60) for producer in producers.values())


def commit(kafka: str, protocol: str) -> None:
    """Have a group of Kafka's client read a part and commit it."""
    consumer = KafkaConsumer(
        {
            "bootstrap.servers": kafka,
            "group.id": f"kafka-{protocol}",
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
        }
    )
    consumer.subscribe([GROUPED])
    for _ in range(600):
        message = consumer.poll(0.1)
        if message is not None and message.error() is None:
            break
    else:
        raise AssertionError(f"the group of protocol {protocol} read nothing in a minute")
    offsets = [KafkaPartition(GROUPED, message.partition(), 17, "noted", 0)]
    consumer.commit(offsets=offsets, asynchronous=False)
    consumer.close()


async def read_as_group(servers: str) -> None:
    consumer = Consumer(
        GROUPED, bootstrap_servers=servers, group_id="grpc", auto_offset_reset="earliest"
    )
    await consumer.start()
    record = await consumer.getone()
    await consumer.commit({TopicPartition(GROUPED, record.partition): 23})
    await consumer.stop()


async def produce_as(admin: Admin, producer_id: int, sequence: int) -> dict[str, object]:
    """Append a batch of an idempotent producer, and return it with its offset."""
    builder = DefaultRecordBatchBuilder(
        magic=2,
        compression_type=0,
        is_transactional=False,
        producer_id=producer_id,
        producer_epoch=0,
        base_sequence=sequence,
        batch_size=1000,
    )
    for number in range(3):
        value = b"%d" % (sequence + number)
        builder.append(number, timestamp=1_700_000_000_000, key=None, value=value, headers=[])
    batch = bytes(builder.build())
    offset = await append(admin, "idempotent", batch)
    return {"batch": base64.b64encode(batch).decode(), "offset": offset}


async def begin_move(admin: Admin, brokers: int) -> None:
    """Begin a reassignment that stays under way: no broker may copy more than a byte a second."""
    if brokers > 1:
        (topic,) = await admin.describe_topics(["moving"])
        (home,) = topic.partitions[0].replicas
        await admin.alter_configs({ConfigResource.all_brokers(): [ConfigChange(THROTTLE, "1")]})
        # The last broker is draining, and gets nothing.
        await admin.reassign({TopicPartition("moving", 0): [(home + 1) % (brokers - 1)]})


async def moved(admin: Admin) -> None:
    async for change in admin.watch_metadata(["moving"]):
        if change.topics and not change.topics[0].partitions[0].removing_replicas:
            return


async def produce_as_before(admin: Admin, sequence: int) -> None:
    """Send six batches of the idempotent producer, and print them with what comes next."""
    end = sequence + 18
    sent = [await produce_as(admin, 7_000_000, at) for at in range(sequence, end, 3)]
    print(json.dumps({"idempotent": sent, "next": end}))


async def finish_move(servers: str) -> None:
    async with Admin(servers) as admin:
        unset = ConfigChange(THROTTLE, operation=ConfigOperation.DELETE)
        await admin.alter_configs({ConfigResource.all_brokers(): [unset]})
        await moved(admin)


async def write_more(servers: str, kafka: str, brokers: int, sequence: int) -> None:
    async with Admin(servers) as admin:
        await asyncio.to_thread(produce, kafka)
        await produce_as_before(admin, sequence)
        await begin_move(admin, brokers)


def topic_settings() -> set[str]:
    """Return the topic settings that the running version has."""
    command = [sys.executable, "-m", "ottla", "settings", "--topics", "--json"]
    return {row["setting"] for row in json.loads(subprocess.check_output(command))}


async def write(servers: str, kafka: str, brokers: int) -> None:
    assert SETTINGS.keys() >= topic_settings(), "a setting is left out"
    async with Admin(servers) as admin:
        replicas = min(brokers, 3)
        await admin.create_topics(
            [NewTopic(f"codec-{codec}", 3, replicas) for codec in CODECS]
            + [NewTopic(topic_of(key), 1, replicas, {key: SETTINGS[key]}) for key in SETTINGS]
            + [NewTopic("moving", 1, 1), NewTopic("idempotent", 1, replicas)]
            + [NewTopic("empty", 2, replicas), NewTopic("anew", 4, replicas)]
        )
        await admin.delete_topics(["anew"])
        await admin.create_topics([NewTopic("anew", 1, replicas, {"retention.ms": "-1"})])
        await asyncio.to_thread(produce, kafka)
        await admin.create_partitions({"empty": 3})
        await admin.delete_records({TopicPartition("codec-gzip", 0): 5})
        await asyncio.gather(
            asyncio.to_thread(commit, kafka, "classic"),
            asyncio.to_thread(commit, kafka, "consumer"),
            read_as_group(servers),
        )
        await admin.alter_group_offsets("by-hand", {TopicPartition("codec-zstd", 1): 9})
        set_quotas(kafka)
        await produce_as_before(admin, 0)
        changes = {
            ConfigResource.all_brokers(): [ConfigChange("log.retention.ms", "999999999")],
            ConfigResource.broker(0): [ConfigChange("log.segment.bytes", "33554432")],
        }
        await admin.alter_configs(changes)
        if brokers > 1:
            await admin.set_draining(brokers - 1, draining=True)
        await begin_move(admin, brokers)


async def main(servers: str, kafka: str, level: int, brokers: int, sequence: int = 0) -> None:
    for key in SETTINGS.keys() - topic_settings():
        del SETTINGS[key]  # It is newer than the version that runs this.
    if sequence and brokers > 1:
        await finish_move(servers)
    # These come first: a draining broker would leave too few for their topics.
    for addition in additions(level):
        await addition.write(servers, kafka, brokers, sequence)
    if sequence:
        await write_more(servers, kafka, brokers, sequence)
    else:
        await write(servers, kafka, brokers)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1], sys.argv[2], *map(int, sys.argv[3:])))
