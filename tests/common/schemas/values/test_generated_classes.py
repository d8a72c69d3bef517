"""A value of a generated class arrives as it was sent, or sending fails; other libraries agree."""

import io
import json
import math
from typing import Any

import fastavro
import pytest
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer

from ottla.common.schemas.codec.json_values import field_names
from tests.common.schemas.values.classes import AWKWARD, Classes
from tests.common.schemas.values.topic import (
    CONFLUENT,
    CONTEXT,
    REJECTIONS,
    VALUES_PER_SEED,
    Topic,
    assert_same,
    for_each_seed,
)


def through_fastavro(topic):
    """Return the function that has fastavro read a record and write it again."""
    schema = fastavro.parse_schema(json.loads(topic.schemas[0]["schema"]))

    def relay(content):
        source, output = io.BytesIO(content[5:]), io.BytesIO()
        datum = fastavro.schemaless_reader(source, schema, return_named_type=True)
        assert not source.read()
        fastavro.schemaless_writer(output, schema, datum)
        return content[:5] + output.getvalue()

    return relay


def with_one_nan(mapping):
    """Return a dictionary whose key NaN can be looked up, which needs the same object."""
    found = {
        math.nan if isinstance(key, float) and math.isnan(key) else key: item
        for key, item in mapping.items()
    }
    return found if len(found) == len(mapping) else mapping


def assert_alike(read, sent):
    """Allow the documented differences: null for NaN, equal numbers, and untyped parts."""
    if any(sent is each for each in AWKWARD[Any] + AWKWARD[dict[str, Any]]):
        return
    if isinstance(sent, dict):
        read, sent = with_one_nan(read), with_one_nan(sent)
    if names := field_names(type(sent)):
        assert type(read) is type(sent)
        pairs = [(getattr(read, name), getattr(sent, name)) for name in names]
    elif isinstance(sent, dict) and sent.keys() == read.keys():
        pairs = [(read[key], sent[key]) for key in sent]
    elif isinstance(sent, list | tuple):
        pairs = zip(read, sent, strict=True)
    else:
        pairs = []
        if read != sent and not (isinstance(sent, set | frozenset) and sent == set(read)):
            assert_same(read, sent)
    for pair in pairs:
        assert_alike(*pair)


def through_confluent(topic):
    """Return the function that has confluent-kafka validate a record and write it again."""
    deserialize = JSONDeserializer(None, None, topic.confluent, CONFLUENT)
    schema, options = topic.schemas[0]["schema"], {**CONFLUENT, "validate": False}
    serialize = JSONSerializer(schema, topic.confluent, conf=options)
    return lambda content: serialize(deserialize(content, CONTEXT), CONTEXT)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("schema", "library"), [(None, None), ("avro", through_fastavro), ("json", through_confluent)]
)
async def test_ordinary_value_arrives_also_through_another_library(schema, library):
    async def check(chance):
        topic, kind = Topic(), Classes(chance, is_awkward=False).record()
        values = [kind.make() for _ in range(VALUES_PER_SEED)]
        contents = [await topic.send(value, schema) for value in values]
        relayed = map(library(topic), contents) if library else contents
        for value, *records in zip(values, contents, relayed, strict=True):
            for content in set(records):
                assert_same(await topic.read(content, kind.annotation), value)
        return VALUES_PER_SEED

    await for_each_seed(check)


@pytest.mark.parametrize("schema", [None, "avro", "json"])
async def test_awkward_value_arrives_or_is_rejected(schema):
    async def check(chance):
        topic, kind, sent = Topic(), Classes(chance, is_awkward=True).record(), 0
        for value in [kind.make() for _ in range(VALUES_PER_SEED)]:
            try:
                content = await topic.send(value, schema)
            except REJECTIONS:
                continue
            assert_alike(await topic.read(content, kind.annotation), value)
            sent += 1
        return sent

    await for_each_seed(check)
