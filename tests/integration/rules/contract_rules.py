"""Rows about a topic's contract: its schema, its hash, and the form of its keys."""

import json

from ottla.client import Consumer, Producer
from ottla.common.record.key_hash import crc32_partition, partition_for_key
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType
from tests.integration.rules.rule import Differs, Rejected, rule

COMPACTED = {"cleanup.policy": "compact"}
ID_1, AVRO_OF_ID_1 = '{"id": 1}', b"\2"

KEY = b"c3"
assert len({0, crc32_partition(KEY, 6), partition_for_key(KEY, 6)}) == 3


def sends_bytes(outcome):
    return Differs(outcome, because="a Kafka client encodes its records itself")


def chooses_partition(outcome):
    return Differs(outcome, because="a Kafka client chooses partitions itself")


async def register(site, subject, doc=""):
    """Return the prefix of what the new version encodes."""
    fields = [{"name": "id", "type": "int"}]
    text = json.dumps({"type": "record", "name": "Row", "doc": doc, "fields": fields})
    found = await site.broker.schemas.register(subject, Schema(SchemaType.AVRO, text))
    return prefix_of(found.registered.schema_id)


async def store_at(site, topic, key, partition):
    async with Producer(site.address) as producer:
        await producer.send_and_wait(topic, b"v", key=key, partition=partition)


async def stored(site, topic, count):
    options = {"bootstrap_servers": site.address, "auto_offset_reset": "earliest"}
    async with Consumer(topic, **options) as consumer:
        return [await consumer.getone() for _ in range(count)]


@rule("write", outcome=True, kafka=sends_bytes(outcome=False))
async def value_is_encoded_by_the_schema_of_its_topic(site, via):
    topic = await site.topic()
    prefix = await register(site, f"{topic}-value")
    await via.write(topic, None, ID_1)
    (record,) = await stored(site, topic, 1)
    return record.value == prefix + AVRO_OF_ID_1


@rule("write", outcome=Rejected("does not match version 1"), kafka=sends_bytes(None))
async def value_matches_the_schema_of_its_topic(site, via):
    topic = await site.topic()
    await register(site, f"{topic}-value")
    await via.write(topic, None, '{"id": "one"}')


@rule("write", outcome=1, kafka=chooses_partition(2))
async def tombstone_reaches_the_partition_where_librdkafka_put_its_key(site, via):
    topic = await site.topic(6, COMPACTED)
    await store_at(site, topic, KEY, crc32_partition(KEY, 6))
    await via.write(topic, KEY.decode(), None)
    return len({each.partition for each in await stored(site, topic, 2)})


@rule("write", outcome=Rejected("neither murmur2 nor crc32"), kafka=chooses_partition(None))
async def tombstone_is_not_sent_to_a_partition_that_may_lack_its_key(site, via):
    topic = await site.topic(6, COMPACTED)
    await store_at(site, topic, KEY, 0)
    await via.write(topic, KEY.decode(), None)


@rule("write", outcome=1, kafka=sends_bytes(2))
async def key_keeps_its_bytes_after_its_schema_gets_a_new_version(site, via):
    topic = await site.topic(1, COMPACTED)
    await site.store(topic, b"v", key=await register(site, f"{topic}-key") + AVRO_OF_ID_1)
    await register(site, f"{topic}-key", "a new version")
    await via.write(topic, ID_1, None)
    return len({each.key for each in await stored(site, topic, 2)})


@rule("write", outcome=1)
async def plain_key_stays_plain_after_a_schema_is_registered(site, via):
    topic = await site.topic(1, COMPACTED)
    await via.write(topic, ID_1, "v")
    await register(site, f"{topic}-key")
    await via.write(topic, ID_1, None)
    return len({each.key for each in await stored(site, topic, 2)})
