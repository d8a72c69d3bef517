"""Values are written by registered schemas without loss, and read across their versions."""

import json
import math
from dataclasses import dataclass, make_dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Literal

import msgspec
import pydantic
import pytest
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.message_factory import GetMessageClass

from ottla.client import SchemaMismatchError
from ottla.common.record import varint
from ottla.common.schemas.codec.framing import prefix_of
from tests.common.schemas.values.protobuf_schemas import message_class, text_of
from tests.common.schemas.values.topic import CONFLUENT, CONTEXT, Topic, assert_same

AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
MILLIS = {"type": "long", "logicalType": "timestamp-millis"}


@dataclass
class Charge:
    cents: int


@dataclass
class Refund:
    cents: int


def record(name="R", /, **fields):
    members = [
        {"name": field, **(kind if "default" in kind and "name" not in kind else {"type": kind})}
        for field, kind in fields.items()
    ]
    return {"type": "record", "name": name, "fields": members}


TWINS = record(x=[record("Charge", cents="long"), record("Refund", cents="long")])


def avro(*schemas):
    topic = Topic()
    for schema in schemas:
        topic.register(schema)
    return topic


def file_of(*messages):
    text = " ".join(f"message_type {{ {each} }}" for each in messages)
    imports = [f"google/protobuf/{name}.proto" for name in ("timestamp", "duration")]
    file = FileDescriptorProto(name="t.proto", syntax="proto3", dependency=imports)
    return text_format.Merge(
        f'{text} enum_type {{ name: "E" value {{ name: "A" number: 0 }} }}', file
    )


def message(kind, name="M0", *, type_name=None):
    rest = f'type_name: "{type_name}"' if type_name else ""
    return f'name: "{name}" field {{ name: "x" number: 1 type: TYPE_{kind} {rest} }}'


def protobuf(*messages):
    topic = Topic()
    topic.register(text_of(file_of(*messages)), "PROTOBUF")
    return topic


def of(annotation, name="R"):
    return make_dataclass(name, [("x", annotation)])


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (MILLIS, AT.replace(tzinfo=None)),
        ("float", 1e39),
        ("int", 2**31),
        ("long", 2**63),
        ({"type": "map", "values": "int"}, {1: 1, "1": 2}),
        (TWINS["fields"][0]["type"], {"cents": 1}),
    ],
    ids=repr,
)
@pytest.mark.parametrize("as_class", [False, True])
async def test_value_that_avro_cannot_hold_is_rejected_with_its_field(kind, value, as_class):
    with pytest.raises(SchemaMismatchError, match="field x"):
        await avro(record(x=kind)).send(
            of(type(value))(value) if as_class else {"x": value}, "latest"
        )


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("DOUBLE", None),
        ("FLOAT", 1e300),
        ("INT64", 2**63),
        ("UINT32", -1),
        ("INT64", True),
        ("STRING", b"\xff"),
    ],
    ids=repr,
)
@pytest.mark.parametrize("as_class", [False, True])
async def test_value_that_protobuf_cannot_hold_is_rejected_with_its_field(kind, value, as_class):
    sent = of(type(value) | None if value else float | None)(value) if as_class else {"x": value}

    with pytest.raises(SchemaMismatchError, match="field x"):
        await protobuf(message(kind)).send(sent, "latest")


@pytest.mark.parametrize(
    ("field", "value"),
    [
        (message("MESSAGE", type_name=".google.protobuf.Duration"), timedelta(seconds=-1.5)),
        (message("ENUM", type_name=".E"), IntEnum("Level", {"LOW": 0}).LOW),
        (message("STRING"), Decimal("1.10")),
        (message("STRING"), AT),
        (message("DOUBLE"), -math.inf),
    ],
)
async def test_class_arrives_through_protobuf(field, value):
    sent = of(type(value))(value)

    assert_same(await protobuf(field).round_trip(sent, "latest"), sent)


async def test_two_fields_of_a_oneof_are_rejected():
    fields = 'field { name: "%s" number: %d type: TYPE_INT32 oneof_index: 0 }'
    topic = protobuf(
        f'name: "M0" oneof_decl {{ name: "o" }} {fields % ("a", 1)} {fields % ("b", 2)}'
    )

    with pytest.raises(SchemaMismatchError, match="only one of a, b"):
        await topic.send({"a": 1, "b": 2}, "latest")


async def test_class_is_written_as_the_message_of_its_name_and_not_read_as_another():
    messages = message("INT32"), message("INT32", "Refund")
    topic, first, refund = protobuf(*messages), of(int, "M0"), of(int, "Refund")
    generated = message_class(file_of(*messages))
    content = await topic.send(refund(1), "latest")

    assert await topic.read(content, first | refund) == refund(1)
    second = GetMessageClass(generated.DESCRIPTOR.file.message_types_by_name["Refund"])
    assert await topic.read(content, second) == second(x=1)
    for kind in (first, generated):
        with pytest.raises(SchemaMismatchError, match="expected M0, but got Refund"):
            await topic.read(content, kind)


async def test_branch_that_the_class_lacks_is_not_read_as_a_similar_one():
    topic = avro(TWINS)
    content = await topic.send({"x": Refund(1)}, "latest")

    with pytest.raises(SchemaMismatchError, match="field x: expected Charge, but got Refund"):
        await topic.read(content, of(Charge))


async def test_json_names_the_record_that_its_fields_do_not_identify():
    codec = await avro(TWINS).registry.codec(1)

    assert json.loads(codec.to_json(b"\2\2")) == {"x": {"-type": "Refund", "cents": 1}}


async def test_field_that_was_renamed_twice_keeps_its_value():
    topic = avro(
        record(tel={"type": "string", "default": ""}),
        record(phone={"type": "string", "default": "", "aliases": ["tel"]}),
        record(x={"type": "string", "default": "", "aliases": ["phone"]}),
    )
    kind = make_dataclass("Guest", [("x", str, "")])

    assert await topic.read(prefix_of(1) + b"\2a", kind) == kind("a")


@pytest.mark.parametrize(
    ("old", "new", "body", "value"),
    [
        ("long", MILLIS, b"\2", datetime(1970, 1, 1, 0, 0, 0, 1000, UTC)),
        (MILLIS, "long", b"\2", 1),
        ("bytes", "string", b"\4\xc3\xa4", "ä"),
        ("int", "double", b"\2", 1.0),
    ],
)
@pytest.mark.parametrize("is_model", [False, True])
async def test_old_scalar_is_read_as_the_new_type(old, new, body, value, is_model):
    kind = pydantic.create_model("R", x=(type(value), ...)) if is_model else of(type(value))

    read = await avro(record(x=old), record(x=new)).read(prefix_of(1) + body, kind)

    assert_same(read.x, value)


async def test_symbol_that_the_class_lacks_becomes_the_default_of_its_version():
    old = {"type": "enum", "name": "E", "symbols": ["OTHER", "A"], "default": "OTHER"}
    topic = avro(record(x=old), record(x={**old, "symbols": ["OTHER", "A", "B"]}))
    symbols = Enum("E", {"OTHER": "OTHER", "A": "A"})

    assert (await topic.read(prefix_of(2) + b"\4", of(symbols))).x is symbols.OTHER


async def test_tag_outranks_the_branch_that_release_0_3_0_wrote():
    members = [msgspec.defstruct(name, [("cents", int)], tag=True) for name in ("Charge", "Refund")]
    models = [
        pydantic.create_model(name, type=(Literal[name], ...), cents=(int, ...))
        for name in ("Charge", "Refund")
    ]
    branches = [record(name, type="string", cents="long") for name in ("Charge", "Refund")]
    topic, content = avro(record(x=branches)), prefix_of(1) + b"\0\x0cRefund\2"

    for charge, refund in (members, models):
        assert type((await topic.read(content, of(charge | refund))).x) is refund


async def test_schema_of_bytes_has_no_length_as_in_confluent_but_old_records_keep_theirs():
    topic = avro('"bytes"')
    theirs = AvroSerializer(topic.confluent, '"bytes"', conf=CONFLUENT)(b"abc", CONTEXT)
    codec = await topic.registry.codec(1)
    deserialize = AvroDeserializer(topic.confluent, conf=CONFLUENT)

    assert codec.decode(theirs[5:]) == codec.decode(b"\6abc") == b"abc"
    assert deserialize(prefix_of(1) + codec.encode(b"abc"), CONTEXT) == b"abc"
    assert codec.decode(codec.encode(b"\6abc")) == b"\6abc"


@pytest.mark.parametrize(
    ("schema", "body"),
    [
        (record(x=["null", "R"]), b"\2" * 100_000 + b"\0"),
        (record(x={"type": "array", "items": "null"}), varint.encode(2**62) + b"\0"),
        (record(x={"type": "array", "items": record("Empty")}), varint.encode(2**62) + b"\0"),
        (record(x={"type": "array", "items": "boolean"}), varint.encode(2**62) + b"\0"),
        (record(x={"type": "enum", "name": "E", "symbols": ["A"]}), b"\1"),
        (record(x="string"), b"\1a"),
    ],
    ids=["depth", "nulls", "empty records", "count", "negative index", "negative length"],
)
async def test_client_rejects_data_that_claims_too_much(schema, body):
    with pytest.raises(SchemaMismatchError, match="field x"):
        await avro(schema).read(prefix_of(1) + body, dict)


async def test_class_with_unresolved_annotations_is_written_by_its_values():
    content = await avro(record(x="long")).send(of("Missing")(1), "latest")

    assert content == prefix_of(1) + b"\2"


async def test_equal_keys_have_equal_bytes():
    schema = record(x={"type": "map", "values": {"type": "array", "items": "int"}})
    write = (await avro(schema).registry.codec(1)).writer(dict, is_key=True)

    assert write({"x": {"a": {0, 8}, "b": []}}) == write({"x": {"b": [], "a": {8, 0}}})
