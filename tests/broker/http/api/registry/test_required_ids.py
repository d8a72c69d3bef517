"""With ``schema.id.required``, no way of writing accepts a record without a registered id."""

import asyncio
import base64
from uuid import UUID

import pytest
import pytest_asyncio

from ottla.client import NewTopic, Producer
from ottla.model.errors import InvalidRecordError
from tests.broker.http.api.registry.served import avro, unique
from tests.broker.http.port.clients import request

pytestmark = pytest.mark.asyncio(loop_scope="module")


def framed(schema_id):
    return schema_id.to_bytes(5) + b"\x02"


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def producer(api):
    async with Producer(str(api.broker.grpc_address), linger_ms=0) as running:
        yield running


async def new_topic(api, parts="value"):
    name = unique("topic")
    await api.admin.create_topics([NewTopic(name, configs={"schema.id.required": parts})])
    return name, await api.register(f"{name}-value", avro(unique()))


async def produce(_, producer, topic, value):
    await producer.send_and_wait(topic, value)


async def schedule(_, producer, topic, value):
    await producer.send_and_wait(topic, value, delay=60)


async def publish(api, _, topic, value):
    record = {} if value is None else {"value_base64": base64.b64encode(value).decode()}
    path = f"/v1/topics/{topic}/batch?schema=false"
    reply = await request(api.broker.http_address.port, "POST", path, {"records": [record]})
    if reply.status != 200:
        assert reply.json["error"]["code"] == InvalidRecordError.name
        raise InvalidRecordError(reply.problem)


@pytest.mark.parametrize("write", [produce, schedule, publish])
async def test_only_ids_of_the_topics_subject_are_accepted(api, producer, write):
    topic, own_id = await new_topic(api)
    other_id = await api.register(unique(), avro(unique()))

    await write(api, producer, topic, framed(own_id))

    with pytest.raises(InvalidRecordError, match=f"not a version of subject '{topic}-value'"):
        await write(api, producer, topic, framed(other_id))
    for value in (b'{"a": 1}', b"", b"\0\0"):
        with pytest.raises(InvalidRecordError, match="has no schema id"):
            await write(api, producer, topic, value)


@pytest.mark.parametrize("write", [produce, publish])
async def test_tombstone_passes(api, producer, write):
    topic, _ = await new_topic(api, "key,value")

    await write(api, producer, topic, None)


async def test_key_is_checked_against_its_own_subject(api, producer):
    topic, value_id = await new_topic(api, "key")
    key_id = await api.register(f"{topic}-key", avro(unique()))

    await producer.send_and_wait(topic, b"any", key=framed(key_id))

    with pytest.raises(InvalidRecordError, match="its key has schema"):
        await producer.send_and_wait(topic, b"any", key=framed(value_id))


async def test_guid_in_a_header_counts_as_the_id(api, producer):
    topic, schema_id = await new_topic(api)
    guid = UUID((await api.ok("GET", f"/schemas/ids/{schema_id}"))["guid"])

    await producer.send_and_wait(topic, b"x", headers=[("__value_schema_id", b"\1" + guid.bytes)])

    with pytest.raises(InvalidRecordError, match="not a version"):
        await producer.send_and_wait(topic, b"x", headers=[("__value_schema_id", b"\1" * 17)])


async def test_invalid_record_in_a_compressed_batch_is_found(api):
    topic, schema_id = await new_topic(api)
    address = str(api.broker.grpc_address)

    async with Producer(address, compression_type="gzip", linger_ms=50) as producer:
        sent = [await producer.send(topic, each) for each in (framed(schema_id) * 99, b"bad" * 99)]
        results = await asyncio.gather(*sent, return_exceptions=True)

    assert isinstance(results[1], InvalidRecordError)
