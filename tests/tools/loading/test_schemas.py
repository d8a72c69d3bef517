"""A topic's schema gives its table the columns and their types."""

import asyncio
import json
import re
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.codec.framing import prefix_of
from ottla.common.schemas.model import Schema, SchemaType

pytestmark = [pytest.mark.integration, pytest.mark.slow]
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)


@pytest.fixture
def send(task, registry, request):
    async def encode(kind, text, value):
        client = SchemaRegistry(registry)
        schema_id = await client.register(re.sub(r"\W", "_", request.node.name), Schema(kind, text))
        return prefix_of(schema_id) + (await client.codec(schema_id)).encode(value)

    task.start(key=["id"], registry=registry)
    return lambda *arguments: task.send("t", asyncio.run(encode(*arguments)))


def avro(*fields):
    return SchemaType.AVRO, json.dumps({"type": "record", "name": "Order", "fields": fields})


def protobuf(fields):
    imports = "".join(f'import "google/protobuf/{x}.proto";' for x in ("timestamp", "duration"))
    return SchemaType.PROTOBUF, f'syntax = "proto3"; {imports} message Order {{ {fields} }}'


def test_avro(task, send):
    decimal = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
    types = {
        "id": "int",
        "at": {"type": "long", "logicalType": "timestamp-micros"},
        "total": decimal,
        "note": ["null", "string"],
        "data": "bytes",
        "state": {"type": "enum", "name": "State", "symbols": ["NEW"]},
        "sizes": {"type": "array", "items": "double"},
        "extra": {"type": "map", "values": "long"},
    }
    row = (1, NOON, Decimal("1.50"), None, b"\0", "NEW", [0.5], {"a": 1})
    schema = avro(*({"name": name, "type": kind} for name, kind in types.items()))
    send(*schema, dict(zip(types, row, strict=True)))

    assert task.run().columns("t") == (
        "id* integer, at timestamp with time zone, total numeric, note text, data bytea, "
        "state text, sizes double precision[], extra jsonb"
    )
    assert task.rows("t") == [row]


def test_protobuf(task, send):
    schema = protobuf(
        "uint64 id = 1; google.protobuf.Timestamp at = 2; google.protobuf.Duration took = 3;"
        "repeated string tags = 4;"
    )
    row = {"id": 2**64 - 1, "at": NOON, "took": timedelta(seconds=75.5), "tags": ["a"]}
    send(*schema, row)

    assert task.run().rows("t") == [tuple(row.values())]


def test_json_schema(task, send):
    schema = {
        "type": "object",
        "properties": {
            "id": {"type": "integer"},
            "at": {"anyOf": [{"$ref": "#/definitions/time"}, {"type": "null"}]},
            "tags": {"type": "array", "items": {"type": "string"}},
        },
        "definitions": {"time": {"type": "string", "format": "date-time"}},
    }
    send(SchemaType.JSON, json.dumps(schema), {"id": 1, "unlisted": True})

    assert task.run().columns("t") == (
        "id* bigint, at timestamp with time zone, tags text[], unlisted boolean"
    )


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (
            avro({"name": "id", "type": "int"}, {"name": "name", "type": "string"}),
            avro(
                {"name": "id", "type": "long"},
                {"name": "nick", "type": "string", "aliases": ["name"]},
            ),
        ),
        (protobuf("int32 id = 1; string name = 2;"), protobuf("int64 id = 1; string nick = 2;")),
    ],
    ids=["avro", "protobuf"],
)
@pytest.mark.parametrize("poll_records", [1, 1000])
def test_renamed_field_stays_one_column_while_both_versions_are_written(
    task, send, old, new, poll_records
):
    send(*old, {"id": 1, "name": "ann"})
    send(*new, {"id": 2**40, "nick": "bea"})
    send(*old, {"id": 3, "name": "cy"})

    assert task.run(poll_records).rows("t") == [(1, "ann"), (3, "cy"), (2**40, "bea")]


def test_missing_registry_stops_only_the_topics_that_need_it(task):
    task.send("t", prefix_of(1) + b"\2")
    task.send("others", {"id": 1})
    task.start(key=["id"])

    assert "found no schema registry" in task.run().problems()["t"]
    assert task.rows("others") == [(1,)]
