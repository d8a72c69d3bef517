"""On generated Avro schemas, Ottla agrees with confluent-kafka's serializers and with fastavro."""

import io
import json

import fastavro
import pytest
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer

from ottla.common.schemas.model import SchemaType
from tests.common.schemas.values.avro_schemas import AvroSchemas, plain
from tests.common.schemas.values.topic import (
    CONFLUENT,
    CONTEXT,
    VALUES_PER_SEED,
    Topic,
    assert_same,
    for_each_seed,
    is_compatible,
)


def serializer(topic, schema):
    topic.register(schema)
    return AvroSerializer(topic.confluent, json.dumps(schema), conf=CONFLUENT)


def with_record_names(schema, content):
    return fastavro.schemaless_reader(io.BytesIO(content[5:]), schema, return_record_name=True)


@pytest.mark.extended
async def test_classes_dictionaries_and_json_agree_with_confluent_in_both_directions():
    async def check(chance):
        topic, schemas = Topic(), AvroSchemas(chance)
        schema = schemas.record()
        serialize, parsed = serializer(topic, schema), fastavro.parse_schema(schema)
        deserialize = AvroDeserializer(topic.confluent, conf=CONFLUENT)
        codec = await topic.registry.codec(1)
        for _ in range(VALUES_PER_SEED):
            datum = schemas.datum(schema)
            instance, theirs = schemas.instance(schema, datum), serialize(datum, CONTEXT)
            assert_same(await topic.read(theirs, type(instance)), instance)
            assert_same(document := await topic.read(theirs, dict), plain(datum))
            assert_same(codec.decode(theirs[5:]), plain(datum))

            ours = await topic.send(instance, "latest")
            assert_same(plain(deserialize(ours, CONTEXT)), plain(datum))
            assert_same(await topic.read(ours, type(instance)), instance)
            through_json = theirs[:5] + codec.from_json(codec.to_json(theirs[5:]))
            for copied in (await topic.send(document, "latest"), through_json):
                assert_same(
                    _records(with_record_names(parsed, copied)),
                    _records(with_record_names(parsed, theirs)),
                )
        return VALUES_PER_SEED

    await for_each_seed(check)


def _records(datum):
    """Keep the names of the records that only their names tell apart."""
    if isinstance(datum, tuple) and isinstance(datum[1], dict) and "cents" in datum[1]:
        return datum
    if isinstance(datum, dict):
        return {key: _records(each) for key, each in datum.items()}
    if isinstance(datum, tuple):
        return _records(datum[1])
    return list(map(_records, datum)) if isinstance(datum, list) else plain(datum)


@pytest.mark.extended
async def test_class_of_a_compatible_version_reads_old_records_like_fastavro():
    async def check(chance):
        topic, schemas = Topic(), AvroSchemas(chance)
        old = schemas.record()
        new = schemas.later_record(old)
        if schemas.is_disputed or not is_compatible(SchemaType.AVRO, *map(json.dumps, (old, new))):
            return 0
        serialize, kind = serializer(topic, old), schemas.annotation(new)
        topic.register(new)
        deserialize = AvroDeserializer(topic.confluent, json.dumps(new), conf=CONFLUENT)
        for _ in range(VALUES_PER_SEED):
            content = serialize(schemas.datum(old), CONTEXT)
            assert_same(
                plain(await topic.read(content, kind)), plain(deserialize(content, CONTEXT))
            )
        return VALUES_PER_SEED

    await for_each_seed(check)
