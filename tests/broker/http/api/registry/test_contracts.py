"""A producer's own classes follow a topic's contract, in every format and with any registry."""

from dataclasses import make_dataclass

import pytest

from ottla.client import Consumer, Producer, SchemaMismatchError
from ottla.v1.topics_pb2 import DescribeTopicsResponse
from tests.broker.http.api.registry.served import unique

pytestmark = pytest.mark.asyncio(loop_scope="module")

Key = make_dataclass("Key", [("id", int), ("kind", str)])
LaterKey = make_dataclass("Key", [("id", int | None), ("kind", str)])
WiderKey = make_dataclass("Key", [("id", int), ("kind", str), ("region", str, "eu")])


async def send(api, topic, value=b"v", key=None, **options):
    async with Producer(str(api.broker.addresses.grpc), **options) as producer:
        await producer.send_and_wait(topic, value, key=key, partition=0)


async def stored(api, topic, count):
    options = {"bootstrap_servers": str(api.broker.addresses.grpc), "auto_offset_reset": "earliest"}
    async with Consumer(topic, **options) as consumer:
        return [await consumer.getone() for _ in range(count)]


@pytest.mark.parametrize("is_external", [False, True])
@pytest.mark.parametrize("kind", ["avro", "json"])
async def test_key_keeps_its_bytes_after_its_class_has_changed(api, kind, is_external):
    topic = unique()
    options = {"schema_registry": api.broker.addresses.schema_registry} if is_external else {}
    await api.ok("PUT", f"/config/{topic}-key", {"compatibility": "NONE"})

    await send(api, topic, key=Key(1, "a"), key_schema=kind, **options)
    await send(api, topic, key=LaterKey(1, "a"), key_schema=kind, **options)
    await send(api, topic, key={"id": 1, "kind": "a"}, **options)

    assert await api.ok("GET", f"/subjects/{topic}-key/versions") == [1, 2]
    assert len({each.key for each in await stored(api, topic, 3)}) == 1


@pytest.mark.extended
async def test_key_with_a_field_that_the_kept_schema_lacks_is_rejected(api):
    topic = unique()
    await send(api, topic, key=Key(1, "a"), key_schema="avro")

    with pytest.raises(SchemaMismatchError, match=r"version 1 .*key\.schema\.id.*region"):
        await send(api, topic, key=WiderKey(1, "a", "us"), key_schema="avro")


@pytest.mark.slow
async def test_protobuf_with_imports_is_encoded_as_its_first_writer_did(api):
    topic, message = unique(), DescribeTopicsResponse.Topic(name="web")

    await send(api, topic, message, value_schema="protobuf")
    await send(api, topic, message)

    assert len({each.value for each in await stored(api, topic, 2)}) == 1
