"""Fills topics, and reads them both as tables and with the ordinary consumer."""

import asyncio
import itertools
import json
import math
from contextlib import ExitStack
from decimal import Decimal
from functools import partial

import msgspec
import pyarrow as pa

from ottla import tables
from ottla.client import NewTopic, SchemaRegistry, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.schemas.model import Schema, SchemaType
from tests.support import polling

T0 = 1_700_000_000_000
COMPACTED = {"cleanup.policy": "compact"}
EAGERLY_COMPACTED = COMPACTED | {"segment.ms": "1", "min.cleanable.dirty.ratio": "0"}


def encoded(value):
    return value if value is None or isinstance(value, bytes) else json.dumps(value).encode()


class Topics(ExitStack):
    def __init__(self, bootstrap, **options):
        super().__init__()
        self.bootstrap = bootstrap
        self.options = {"bootstrap_servers": bootstrap, **options}
        self.admin = self.enter_context(Admin(**self.options))
        self.producer = self.enter_context(Producer(**self.options))
        self._numbers = itertools.count()

    def new(self, values=(), *, name=None, partitions=1, replicas=1, configs=None, **options):
        name = name or f"t{next(self._numbers)}"
        configs = {"retention.ms": "-1"} | (configs or {})
        self.admin.create_topics([NewTopic(name, partitions, replicas, configs)])
        self.send(name, values, **options)
        return name

    def send(self, topic, values, *, producer=None, **options):
        """Send values, or pairs of a key and a value."""
        producer, handles = producer or self.producer, []
        for each in values:
            key, value = each if isinstance(each, tuple) else (None, each)
            handles.append(producer.send(topic, encoded(value), key=key, **options))
        producer.flush()
        for handle in handles:
            handle.result()

    def register(self, subject, schema, kind="AVRO"):
        """Return the bytes that begin a record of a schema."""

        async def register():
            registry = SchemaRegistry.of_cluster(**self.options)
            await registry.set_compatibility("NONE", subject)
            text = schema if isinstance(schema, str) else json.dumps(schema)
            return await registry.register(subject, Schema(SchemaType(kind), text))

        return asyncio.run(register()).to_bytes(5)

    def read(self, topic, **options):
        return tables.read(topic, **self.options | options)

    def scan(self, topic, **options):
        return tables.scan(topic, **self.options | options)

    def sql(self, query, *parameters, **options):
        return tables.sql(query, *parameters, **self.options | options)

    def column(self, topic, name, **options):
        return self.read(topic, **options)[name].to_pylist()

    def consume(self, topic, **options):
        """Return the committed records in the order of partitions and offsets."""
        options |= {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}
        with Consumer(**self.options, **options) as consumer:
            numbers = consumer.partitions_for_topic(topic)
            ends = consumer.end_offsets(TopicPartition(topic, n) for n in numbers)
            consumer.assign(ends)
            records = []
            while any(consumer.position(each) < end for each, end in ends.items()):
                records += itertools.chain(*consumer.getmany(timeout_ms=20).values())
        return sorted(records, key=lambda record: (record.partition, record.offset))


wait_until = partial(polling.wait_until, timeout_s=40, interval_s=0.05)


def fields(table):
    """Return the rows without the columns of the record."""
    return table.select([n for n in table.column_names if n[:1] != "_"]).to_pylist()


def assert_holds(cell, kind, value):
    """Assert that a cell of an Arrow type is a decoded value, to the last digit."""
    if value is None or cell is None:
        assert cell is value
    elif kind == pa.json_():
        assert json.loads(cell, parse_float=Decimal) == _as_json(value)
    elif pa.types.is_struct(kind):
        assert value.keys() <= cell.keys()
        for field in kind:
            assert_holds(cell[field.name], field.type, value.get(field.name))
    elif pa.types.is_map(kind):
        assert sorted(key for key, _ in cell) == sorted(value)
        for key, item in cell:
            assert_holds(item, kind.item_type, value[key])
    elif pa.types.is_list(kind):
        for item, expected in zip(cell, value, strict=True):
            assert_holds(item, kind.value_type, expected)
    else:
        assert isinstance(cell, bool) == isinstance(value, bool)
        assert cell == value or (math.isnan(cell) and math.isnan(value))


def _as_json(value):
    if isinstance(value, dict):
        label = {"-type": value.name} if hasattr(value, "name") else {}
        return label | {key: _as_json(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_as_json, value))
    if isinstance(value, float):
        return Decimal(repr(value)) if math.isfinite(value) else json.dumps(value)
    return value if isinstance(value, Decimal) else msgspec.to_builtins(value)
