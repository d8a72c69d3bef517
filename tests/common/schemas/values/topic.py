"""A producer's and a consumer's conversions, and confluent-kafka's, around a registry in memory."""

import asyncio
import dataclasses
import json
import math
import os
import random
from datetime import datetime

import msgspec
import pydantic
from confluent_kafka.schema_registry import Schema as ConfluentSchema
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import SerializationContext
from pydantic_core import PydanticSerializationError

from ottla.client import SchemaMismatchError, SchemaNotFoundError, SchemaRegistry
from ottla.client.schemas.reading import SchemaLookups, SchemaPendingError, TypedReader
from ottla.client.schemas.writing import SchemaWriter
from ottla.client.serialization import deserializer_for, to_bytes
from ottla.client.settings import ConsumerSettings, ProducerSettings
from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import CompatibilityLevel, ResolvedSchema, Schema, SchemaVersion
from tests.client.schemas.fake_registry import Subjects

EXAMPLES = int(os.environ.get("OTTLA_VALUE_EXAMPLES", "100"))
FIRST_SEED = int(os.environ.get("OTTLA_VALUE_SEED", "1"))
VALUES_PER_SEED = 5 if EXAMPLES < 1_000 else 10

REJECTIONS = (
    TypeError,
    SchemaMismatchError,
    InvalidSchemaError,
    UnicodeEncodeError,
    PydanticSerializationError,
)
"""What sending may raise."""

CONTEXT = SerializationContext("t", "value")
CONFLUENT = {"subject.name.strategy.type": "TOPIC"}


class _Registry(SchemaRegistry):
    def __init__(self, subjects):
        self._subjects = subjects
        self._use(None)

    async def request(self, method, path, body=None, **_):
        if (document := self._subjects.respond(method, path, json.loads(json.dumps(body)))) is None:
            raise SchemaNotFoundError(path, 40403)
        return msgspec.to_builtins(document)


class _ConfluentRegistry(SchemaRegistryClient):
    """Serves the same schemas to confluent-kafka, whose serializers look them up by id."""

    def __init__(self, subjects):
        self._subjects = subjects

    def config(self):
        return {}

    def get_schema(self, schema_id, *_):
        document = self._subjects.schemas[schema_id - 1]
        return ConfluentSchema(document["schema"], document["schemaType"], [])

    def register_schema_full_response(self, subject, schema, **_):
        schema_id = self._subjects.add(subject, schema.schema_str, schema.schema_type)
        return type("Registered", (), {"schema_id": schema_id, "guid": None})


class Topic(Subjects):
    """The topic ``t``."""

    def __init__(self):
        super().__init__()
        self.registry = _Registry(self)
        self.confluent = _ConfluentRegistry(self)
        self._lookups = SchemaLookups(ConsumerSettings(schema_registry=self.registry))
        self._writers = {}
        self._readers = {}

    def register(self, schema, kind="AVRO"):
        return self.add("t-value", schema, kind)

    def writer(self, schema):
        if schema not in self._writers:
            settings = ProducerSettings(schema_registry=self.registry, value_schema=schema)
            self._writers[schema] = SchemaWriter(settings)
        return self._writers[schema]

    def reader(self, kind):
        if id(kind) not in self._readers:
            reader = TypedReader(kind, "value", deserializer_for(kind), self._lookups)
            self._readers[id(kind)] = reader
        return self._readers[id(kind)]

    async def send(self, value, schema=None):
        if schema is not None:
            _, value = await self.writer(schema).encode("t", None, value)
        return to_bytes("value", value, None)

    async def read(self, content, kind):
        while True:
            try:
                return self.reader(kind)(content, ())
            except SchemaPendingError as pending:
                await self._lookups.load(pending.schema_id)

    async def round_trip(self, value, schema=None, kind=None):
        return await self.read(await self.send(value, schema), kind or type(value))


def is_compatible(kind, old, new):
    earlier = SchemaVersion(1, ResolvedSchema(Schema(kind, old)))
    later = ResolvedSchema(Schema(kind, new))
    return not checks.compare(later, [earlier], CompatibilityLevel.BACKWARD)


def exactly(value):  # noqa: PLR0911
    """Return a form in which values are equal only if all their types are, too."""
    kind = type(value)
    if dataclasses.is_dataclass(value):
        names = [field.name for field in dataclasses.fields(value)]
    elif isinstance(value, msgspec.Struct):
        names = value.__struct_fields__
    elif isinstance(value, pydantic.BaseModel):
        names = [*kind.model_fields, *(value.model_extra or ())]
    elif isinstance(value, dict):
        return dict, frozenset((exactly(key), exactly(item)) for key, item in value.items())
    elif isinstance(value, set | frozenset):
        return kind, frozenset(map(exactly, value))
    elif isinstance(value, list | tuple):
        return kind, tuple(map(exactly, value))
    elif isinstance(value, float):
        return kind, "NaN" if math.isnan(value) else value
    elif isinstance(value, datetime):
        return kind, value.tzinfo is None, value
    else:
        return kind, value
    return kind, tuple((name, exactly(getattr(value, name))) for name in names)


def assert_same(read, sent):
    assert exactly(read) == exactly(sent), f"expected {sent!r}\nbut read {read!r}"


async def for_each_seed(check):
    """Run ``check``, which returns how many values it has compared, until there are enough."""
    seed, compared = FIRST_SEED, 0
    while compared < EXAMPLES:
        assert seed < FIRST_SEED + EXAMPLES, f"only {compared} values were sent"
        try:
            compared += await check(random.Random(seed))
        except Exception as error:
            error.add_note(f"repeat it with OTTLA_VALUE_SEED={seed}")
            raise
        seed += 1
        await asyncio.sleep(0)
