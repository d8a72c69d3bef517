"""On generated Protobuf files, Ottla agrees with confluent-kafka and the ``protobuf`` package."""

import pytest
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from google.protobuf.json_format import Parse

from ottla.common.schemas.model import SchemaType
from tests.common.schemas.values.protobuf_schemas import ProtobufSchemas, message_class, text_of
from tests.common.schemas.values.topic import (
    CONFLUENT,
    CONTEXT,
    VALUES_PER_SEED,
    Topic,
    assert_same,
    for_each_seed,
    is_compatible,
)


@pytest.mark.extended
async def test_classes_dictionaries_and_json_agree_with_confluent_in_both_directions():
    async def check(chance):
        topic, schemas = Topic(), ProtobufSchemas(chance)
        cls = message_class(schemas.file())
        serialize = ProtobufSerializer(cls, topic.confluent, CONFLUENT)
        deserialize = ProtobufDeserializer(cls, CONFLUENT)
        for _ in range(VALUES_PER_SEED):
            message = schemas.fill(cls())
            instance, theirs = schemas.instance(message), serialize(message, CONTEXT)
            assert_same(await topic.read(theirs, type(instance)), instance)
            assert_same(schemas.instance(await topic.read(theirs, cls)), instance)
            codec, document = await topic.registry.codec(1), await topic.read(theirs, dict)
            assert_same(document, codec.decode(theirs[5:]))
            text = codec.to_json(theirs[5:])
            assert_same(schemas.instance(Parse(text, cls())), instance)

            for ours in (
                *[await topic.send(each, "latest") for each in (instance, document, message)],
                theirs[:5] + codec.from_json(text),
            ):
                assert_same(schemas.instance(deserialize(ours, CONTEXT)), instance)
        return VALUES_PER_SEED

    await for_each_seed(check)


@pytest.mark.extended
async def test_class_of_a_compatible_version_reads_old_records_like_protobuf():
    async def check(chance):
        topic, schemas = Topic(), ProtobufSchemas(chance)
        old = schemas.file()
        new = schemas.later(old)
        if not is_compatible(SchemaType.PROTOBUF, text_of(old), text_of(new)):
            return 0
        for file in (old, new):
            topic.register(text_of(file), "PROTOBUF")
        written, read = message_class(old), message_class(new)
        for _ in range(VALUES_PER_SEED):
            data = schemas.fill(written()).SerializeToString()
            expected = schemas.instance(read.FromString(data))
            assert_same(await topic.read(b"\0\0\0\0\1\0" + data, type(expected)), expected)
        return VALUES_PER_SEED

    await for_each_seed(check)
