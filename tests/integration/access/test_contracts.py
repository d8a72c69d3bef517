"""A user who may only write to a topic follows its contract."""

import pytest

from ottla.client import NewTopic, Producer
from ottla.client.admin.key_sample import recent_record
from ottla.common.record.key_hash import crc32_partition
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType
from tests.integration.access.secured_broker import PASSWORD, USER, rule

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.extended
async def test_writer_without_the_right_to_read_follows_hash_and_schema(broker):
    topic, key = broker.unused_topic_name(), b"c3"  # whose hashes differ
    await broker.admin.create_topics([NewTopic(topic, 6)])
    found = await broker.broker.schemas.register(f"{topic}-value", Schema(SchemaType.AVRO, '"int"'))
    async with Producer(broker.address) as first:
        await first.send_and_wait(topic, b"", key=key, partition=crc32_partition(key, 6))
    await broker.set_rules(rule("write topic", topic))

    async with Producer(broker.address, username=USER, password=PASSWORD) as producer:
        written = await producer.send_and_wait(topic, 1, key=key)

    assert written.partition == crc32_partition(key, 6)
    stored = await recent_record(broker.admin, topic)
    assert stored.value == prefix_of(found.registered.schema_id) + b"\2"
