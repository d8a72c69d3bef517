"""Protobuf and JSON Schema: values round-trip, errors name the field, and decoding is bounded."""

import json
import random
from contextlib import suppress
from functools import cache

import pytest

from ottla.common.schemas.codec.base import DecodingLimitError, SchemaMismatchError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.protobuf import ProtobufCodec
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from ottla.common.schemas.parsing import parse_protobuf

pytestmark = pytest.mark.slow  # it runs the Protobuf compiler

SHOP = """
syntax = "proto3";
package shop;
import "google/protobuf/any.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message Order {
  enum State { NEW = 0; SENT = 1; }
  message Item { string item_name = 1; int32 count = 2; }
  int64 id = 1;
  State state = 2;
  repeated Item items = 3;
  map<int32, float> weights = 4;
  optional string note = 5;
  bytes digest = 6;
  google.protobuf.Timestamp at = 7;
  google.protobuf.Int64Value total = 8;
  google.protobuf.Any extra = 9;
  Order parent = 10;
  repeated sint32 steps = 11;
}
message Refund { string reason = 1; }
"""
WIDE = f"""
syntax = "proto2";
message Wide {{
  repeated Wide all = 1;
  required int32 amount = 2;
  map<int32, Wide> by_id = 500;
  {" ".join(f"optional int64 f{number} = {number};" for number in range(3, 500))}
}}
"""
ORDER = {
    "id": 2**62,
    "state": "SENT",
    "items": [{"item_name": "tea", "count": 0}],
    "weights": {"1": 0.1},
    "digest": "/wA=",
    "at": "2026-01-31T12:00:00Z",
    "total": 5,
    "extra": {"@type": "type.googleapis.com/shop.Refund", "reason": "late"},
    "steps": [-1, 1],
}
PERSON = {
    "type": "object",
    "properties": {"pets": {"type": "array", "items": {"type": "string"}}},
    "required": ["pets"],
}


@cache
def compiled(text):
    return parse_protobuf(ResolvedSchema(Schema(SchemaType.PROTOBUF, text)))


def protobuf(text=SHOP, message=None):
    return ProtobufCodec(compiled(text), message)


def json_codec():
    return codec_for(ResolvedSchema(Schema(SchemaType.JSON, json.dumps(PERSON))))


def with_length(tag, data):
    length, encoded = len(data), b""
    while length > 127:
        encoded, length = encoded + bytes([length & 127 | 128]), length >> 7
    return tag + encoded + bytes([length]) + data


def test_message_round_trips_with_its_own_field_names_and_numbers():
    assert json.loads(protobuf().to_json(protobuf().encode(ORDER))) == ORDER


def test_fields_without_presence_have_their_defaults():
    assert protobuf().decode(b"\0") == {
        "id": 0, "state": "NEW", "items": [], "weights": {}, "digest": b"", "steps": [],
    }  # fmt: skip


@pytest.mark.parametrize(
    ("message", "value", "body"),
    [
        ("Refund", {"reason": "a"}, b"\2\2\n\1a"),
        ("shop.Order.Item", {"item_name": "", "count": 1}, b"\4\0\0\x10\1"),
    ],
)
def test_path_selects_the_message(message, value, body):
    assert protobuf(SHOP, message).encode(value) == body
    assert protobuf().decode(body) == value


def test_unknown_message_is_rejected_with_the_known_ones():
    with pytest.raises(
        InvalidSchemaError, match=r"one of shop.Order, shop.Refund, shop.Order.Item$"
    ):
        protobuf(SHOP, "Invoice")


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ({"id": "x"}, "field id: "),
        ({"items": [{"count": 1.5}]}, r"field items\[0\].count: "),
        ({"colour": 1}, "field colour: Order has no such field"),
        ({"at": "soon"}, "field at: "),
        ([1], "expected an object"),
    ],
)
def test_protobuf_error_names_the_field(value, message):
    with pytest.raises(SchemaMismatchError, match=message):
        protobuf().encode(value)


def test_missing_required_field_is_named():
    with pytest.raises(SchemaMismatchError, match="amount"):
        protobuf(WIDE).encode({})


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"\2\x0a", r"no message at the path \[5\]"),
        (b"\0\x1a\x7f", "field items: the length is 127"),
    ],
)
def test_protobuf_data_must_match(body, message):
    with pytest.raises(SchemaMismatchError, match=message):
        protobuf().decode(body)


@pytest.mark.parametrize("empty", [b"\n\0", b"\xa2\x1f\0"], ids=["in a list", "in a map"])
def test_empty_messages_of_a_wide_type_are_rejected_before_they_are_allocated(empty):
    with pytest.raises(DecodingLimitError):
        protobuf(WIDE).to_json(b"\0" + empty * 1_000, 8 << 20)


@pytest.mark.parametrize("through", ["field", "any", "group"])
def test_deep_messages_are_rejected(through):
    data = b""
    for _ in range(150):
        if through == "any":
            packed = with_length(b"\n", b"x/shop.Order") + with_length(b"\x12", data)
            data = with_length(b"\x4a", packed)
        else:
            data = with_length(b"\x52", data) if through == "field" else b"\x7b" + data + b"\x7c"

    with pytest.raises(DecodingLimitError):
        protobuf().decode(b"\0" + data)


def test_damaged_protobuf_raises_nothing_but_a_mismatch():
    orders, chance = protobuf(), random.Random(1)
    body = orders.encode(ORDER)
    for _ in range(500):
        damaged = bytearray(body)
        damaged[chance.randrange(len(body))] = chance.randrange(256)
        with suppress(SchemaMismatchError):
            json.loads(orders.to_json(bytes(damaged)))


def test_json_becomes_one_line_with_numbers_as_written():
    assert json_codec().to_json(b'{\n "pets": [],\n "a": 1.50}') == b'{"pets":[],"a":1.50}'


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (b'{"pets": ["a", 2]}', r"field pets\[1\]: 2 is not of type 'string'"),
        (b"{}", "'pets' is a required property"),
        (b"{pets", "not valid JSON"),
    ],
)
def test_json_error_names_the_field(text, message):
    with pytest.raises(SchemaMismatchError, match=message):
        json_codec().from_json(text)


@pytest.mark.parametrize("body", [b"\1\2\3", b'"\xff"', b"[" * 100_000 + b"]" * 100_000], ids=len)
def test_body_that_is_not_usable_json_is_a_mismatch(body):
    with pytest.raises(SchemaMismatchError):
        json_codec().to_json(body)


@pytest.mark.parametrize("pattern", [r"\p{L}", "(?<name>a)", "a{99999999999}", "(?a)(?u)a"])
@pytest.mark.parametrize("is_for_names", [False, True])
def test_pattern_that_python_cannot_compile_is_an_error_of_the_schema(pattern, is_for_names):
    document = {"patternProperties": {pattern: {}}} if is_for_names else {"pattern": pattern}
    codec = codec_for(ResolvedSchema(Schema(SchemaType.JSON, json.dumps(document))))

    with pytest.raises(InvalidSchemaError, match=r"Python cannot evaluate .* pattern"):
        codec.encode({"a": 1} if is_for_names else "a")
