"""Ottla's writers follow a topic's schema, hash and form of keys, without an argument."""

import asyncio
import json
from dataclasses import dataclass
from itertools import count

import grpc
import pytest
import pytest_asyncio

from ottla.client import Admin, Consumer, Keys, Producer, SchemaMismatchError, blocking
from ottla.common.record.key_hash import crc32_partition, partition_for_key
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import InvalidRecordError
from ottla.v1 import pubsub_pb2, pubsub_pb2_grpc
from tests.broker.grpc.running_broker import RunningBroker
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.asyncio(loop_scope="module")]

KEYS = [f"c{number}" for number in range(12)]
BY_CRC32 = [crc32_partition(key.encode(), 3) for key in KEYS]
BY_MURMUR2 = [partition_for_key(key.encode(), 3) for key in KEYS]
ONE = b"\2"
"""The Avro of a record whose only field is 1."""

_numbers = count()


@dataclass
class User:
    id: int


class Site:
    def __init__(self, running):
        self.running = running
        self.address = str(running.broker.grpc_address)

    async def topic(self, partitions=3, **configs):
        name = f"t{next(_numbers)}"
        await self.running.create_topic(name, partitions, **configs)
        return name

    async def register(self, subject, doc=""):
        """Register a schema for User, and return its prefix."""
        fields = [{"name": "id", "type": "long"}]
        text = json.dumps({"type": "record", "name": "User", "doc": doc, "fields": fields})
        found = await self.running.broker.schemas.register(subject, Schema(SchemaType.AVRO, text))
        return prefix_of(found.registered.schema_id)

    async def write(self, topic, keys=KEYS, partitions=None, value=b"v", **options):
        """Return the partitions of the records."""
        async with Producer(self.address, **options) as producer:
            sent = [
                await producer.send(
                    topic, value, key=key, partition=partitions and partitions[index]
                )
                for index, key in enumerate(keys)
            ]
        return [each.result().partition for each in sent]

    async def stored(self, topic, wanted_count):
        options = {"bootstrap_servers": self.address, "auto_offset_reset": "earliest"}
        async with Consumer(topic, **options) as consumer:
            return [await consumer.getone() for _ in range(wanted_count)]

    async def publish(self, topic, *records, **fields):
        request = pubsub_pb2.PublishRequest(topic=topic, records=records, **fields)
        return await pubsub_pb2_grpc.PubSubStub(self.running.channel).Publish(request)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site():
    """Its registry has no port, as for a writer that may not use it."""
    running = await RunningBroker(schema__registry__listen="off").start()
    yield Site(running)
    await running.end()


# --- The hash ---


@pytest.mark.extended
async def test_producer_follows_the_hash_of_librdkafka(site):
    topic = await site.topic(cleanup_policy="compact")
    await site.write(topic, partitions=BY_CRC32)

    assert await site.write(topic, value=None) == BY_CRC32


@pytest.mark.extended
async def test_blocking_producer_follows_the_hash_of_librdkafka(site):
    topic = await site.topic()
    await site.write(topic, partitions=BY_CRC32)

    def write():
        with blocking.Producer(site.address) as producer:
            return [producer.send_and_wait(topic, b"v", key=key).partition for key in KEYS]

    assert await asyncio.to_thread(write) == BY_CRC32


async def test_send_nowait_follows_the_hash_and_the_schema(site):
    topic = await site.topic()
    await site.write(topic, partitions=BY_CRC32)
    await site.register(f"{topic}-value")

    async with Producer(site.address) as producer:
        await producer.partitions_for(topic)
        sent = [producer.send_nowait(topic, User(1), key=key) for key in KEYS]
        with pytest.raises(SchemaMismatchError):
            producer.send_nowait(topic, {"name": "a"})

    assert [each.result().partition for each in sent] == BY_CRC32


@pytest.mark.extended
async def test_producer_that_began_with_an_empty_topic_follows_the_keys_that_came_later(site):
    topic = await site.topic()
    async with Producer(site.address) as producer:
        await producer.partitions_for(topic)
        await producer.send_and_wait(topic, b"without a key")
        await site.write(topic, partitions=BY_CRC32)
        sent = [await producer.send(topic, None, key=key) for key in KEYS]

    assert [each.result().partition for each in sent] == BY_CRC32


@pytest.mark.extended
async def test_hash_of_the_first_writer_stays_although_another_writes_more(site):
    topic = await site.topic()
    await site.write(topic, KEYS[:1])
    await site.write(topic, partitions=BY_CRC32)

    assert await site.write(topic) == BY_MURMUR2


@pytest.mark.extended
async def test_running_producer_forgets_the_hash_of_a_recreated_topic(site):
    topic = await site.topic(key_hash="crc32")
    async with Producer(site.address) as producer, Admin(site.address) as admin:
        await producer.send_and_wait(topic, b"v", key=KEYS[0])
        await admin.delete_topics([topic])
        await site.running.create_topic(topic, 2)

        async def is_known():
            return len(await producer.partitions_for(topic)) == 2

        await until(is_known)
        sent = [await producer.send(topic, b"v", key=key) for key in KEYS]

    expected = [partition_for_key(key.encode(), 2) for key in KEYS]
    assert [each.result().partition for each in sent] == expected


@pytest.mark.extended
async def test_scheduled_record_follows_the_hash(site):
    topic = await site.topic()
    await site.write(topic, partitions=BY_CRC32)
    async with Producer(site.address) as producer:
        for key in KEYS:
            await producer.send(topic, b"later", key=key, delay=0)

    stored = await site.stored(topic, 2 * len(KEYS))

    assert {(it.key.decode(), it.partition) for it in stored} == set(
        zip(KEYS, BY_CRC32, strict=True)
    )


@pytest.mark.extended
async def test_deletion_fails_in_a_compacted_topic_without_a_known_hash_until_one_is_set(site):
    topic = await site.topic(cleanup_policy="compact")
    await site.write(topic, partitions=[1] * len(KEYS))

    with pytest.raises(InvalidRecordError, match="neither murmur2 nor crc32"):
        await site.write(topic, value=None)
    async with Admin(site.address) as admin:
        await admin.alter_configs(
            {ConfigResource.topic(topic): [ConfigChange("key.hash", "crc32")]}
        )
    assert await site.write(topic) == BY_CRC32


# --- Values ---


@pytest.mark.extended
@pytest.mark.parametrize("value", [{"id": 1}, User(1), '{"id": 1}'])
async def test_value_is_encoded_by_the_latest_schema(site, value):
    topic = await site.topic(1)
    await site.register(f"{topic}-value")
    prefix = await site.register(f"{topic}-value", "second")

    await site.write(topic, [None], value=value)

    assert [each.value for each in await site.stored(topic, 1)] == [prefix + ONE]


@pytest.mark.parametrize("value", [{"di": 1}, {"id": "one"}, "text"])
async def test_value_that_does_not_match_the_schema_is_rejected(site, value):
    topic = await site.topic(1)
    await site.register(f"{topic}-value")

    with pytest.raises(SchemaMismatchError, match=f"version 1 of subject '{topic}-value'"):
        await site.write(topic, [None], value=value)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("value", "options"), [(b"7", {}), (7, {"value_serializer": lambda it: b"%d" % it})]
)
async def test_bytes_and_the_result_of_a_serializer_are_sent_unchanged(site, value, options):
    topic = await site.topic(1)
    await site.register(f"{topic}-value")

    await site.write(topic, [None], value=value, **options)

    assert [each.value for each in await site.stored(topic, 1)] == [b"7"]


async def test_running_producer_learns_of_a_new_schema(site):
    topic = await site.topic(1)
    async with Producer(site.address) as producer, asyncio.timeout(30):
        await producer.send_and_wait(topic, "text")
        await site.register(f"{topic}-value")

        with pytest.raises(SchemaMismatchError):  # noqa: PT012
            while True:
                await producer.send_and_wait(topic, "text")


async def test_publish_encodes_json_and_keeps_what_names_a_schema_or_opts_out(site):
    topic = await site.topic(1)
    prefix = await site.register(f"{topic}-value")

    await site.publish(topic, {"value": b'{"id": 1}'}, {"value": prefix + ONE})
    await site.publish(topic, {"value": b"text"}, schema=False)
    with pytest.raises(grpc.aio.AioRpcError, match="schema=false"):
        await site.publish(topic, {"value": b"text"})

    assert [each.value for each in await site.stored(topic, 3)] == [*[prefix + ONE] * 2, b"text"]


# --- The form of keys ---


@pytest.mark.extended
async def test_key_keeps_its_bytes_after_its_schema_gets_a_new_version(site):
    topic = await site.topic(key_index="true")
    first = await site.register(f"{topic}-key")
    await site.write(topic, [{"id": 1}])
    await site.register(f"{topic}-key", "second")

    await site.write(topic, [User(1)])
    await site.write(topic, [User(1)], key_schema="latest")
    await site.publish(topic, {"key": b'{"id": 1}'})
    async with Keys(topic, site.address) as keys:
        await keys.put({"id": 1}, b"v")

    assert {each.key for each in await site.stored(topic, 5)} == {first + ONE}


async def test_keys_finds_what_another_client_wrote_with_an_earlier_version(site):
    topic = await site.topic(1, key_index="true")
    first = await site.register(f"{topic}-key")
    async with Keys(topic, site.address) as keys:
        await keys.put(first + ONE, b"v")
    await site.register(f"{topic}-key", "second")

    async with Keys(topic, site.address) as keys:
        assert (await keys.get({"id": 1})).value == b"v"


@pytest.mark.extended
async def test_rejected_key_does_not_decide_the_form(site):
    topic = await site.topic(1)
    await site.register(f"{topic}-key")
    with pytest.raises(SchemaMismatchError):
        await site.write(topic, [{"name": "a"}])
    second = await site.register(f"{topic}-key", "second")

    await site.write(topic, [{"id": 1}])

    assert [each.key for each in await site.stored(topic, 1)] == [second + ONE]


@pytest.mark.extended
async def test_plain_keys_stay_plain_after_a_schema_is_registered(site):
    topic = await site.topic(1, cleanup_policy="compact")
    await site.write(topic, [{"id": 1}])
    await site.register(f"{topic}-key")

    await site.write(topic, [{"id": 1}], value=None)
    await site.publish(topic, {"key": b'{"id":1}'})

    assert {each.key for each in await site.stored(topic, 3)} == {b'{"id":1}'}
