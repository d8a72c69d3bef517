"""Avro data agrees with the reference library, errors name the field, and decoding is bounded."""

import io
import json
import random
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Decimal
from uuid import UUID

import avro.io
import avro.schema
import pytest

from ottla.common.record import varint
from ottla.common.schemas.codec.base import DecodingLimitError, SchemaMismatchError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.model import Reference, ResolvedSchema, Schema, SchemaType


def record(name, /, **fields):
    members = [{"name": field, "type": kind} for field, kind in fields.items()]
    return {"type": "record", "name": name, "fields": members}


def array(items):
    return {"type": "array", "items": items}


def logical(kind, name, /, **others):
    return {"type": kind, "logicalType": name, **others}


def codec(schema):
    return codec_for(ResolvedSchema(Schema(SchemaType.AVRO, json.dumps(schema))))


PRICE = logical("bytes", "decimal", precision=6, scale=2)
ORDER = record(
    "Order",
    id="long",
    paid="boolean",
    weight="float",
    note=["null", "string"],
    state={"type": "enum", "name": "State", "symbols": ["NEW", "SENT"]},
    items=array(record("Item", name="string", count="int", price=PRICE)),
    labels={"type": "map", "values": "double"},
    digest={"type": "fixed", "name": "Digest", "size": 2},
    at=logical("long", "timestamp-millis"),
    day=logical("int", "date"),
    opens=logical("long", "time-micros"),
    parent=["null", "Order"],
)
VALUE = {
    "id": -(2**63),
    "paid": True,
    "weight": 0.5,
    "note": "ü",
    "state": "SENT",
    "items": [{"name": "tea", "count": 2, "price": Decimal("-12.50")}],
    "labels": {"a": 1.5},
    "digest": b"\xff\0",
    "at": datetime(2026, 1, 31, 12, 0, 0, 5000, UTC),
    "day": date(1969, 12, 31),
    "opens": time(9, 30),
    "parent": None,
}
NODE = record("Node", next=["null", "Node"])


def test_bytes_are_those_of_the_reference_library():
    value, written = {**VALUE, "parent": VALUE}, io.BytesIO()
    writer = avro.io.DatumWriter(avro.schema.parse(json.dumps(ORDER)))
    writer.write(value, avro.io.BinaryEncoder(written))

    assert codec(ORDER).encode(value) == written.getvalue()
    assert codec(ORDER).decode(written.getvalue()) == value


def test_json_is_encoded_to_the_bytes_that_it_was_decoded_from():
    orders = codec(ORDER)
    body = orders.encode(VALUE)

    assert orders.from_json(orders.to_json(body)) == body


@pytest.mark.parametrize(
    ("schema", "text"),
    [
        ("float", b"0.1"),
        ("double", b'"NaN"'),
        ("float", b'"-Infinity"'),
        ("bytes", b'"/wA="'),
        (PRICE, b'"0.00"'),
        (logical("fixed", "decimal", name="D", size=9, precision=20), b'"-12345678901234567890"'),
        (logical("long", "timestamp-micros"), b'"1969-12-31T23:59:59.999999Z"'),
        (logical("long", "local-timestamp-millis"), b'"2026-01-31T12:00:00"'),
        (logical("long", "timestamp-millis"), b"9223372036854775807"),
        (logical("long", "timestamp-nanos"), b"1"),
        (logical("int", "time-millis"), b"-1"),
        (logical("fixed", "uuid", name="U", size=16), b'"%b"' % str(UUID(int=5)).encode()),
        (
            logical("fixed", "duration", name="P", size=12),
            b'{"months":1,"days":2,"milliseconds":3}',
        ),
        (logical("string", "unheard-of"), b'"a"'),
        (["double", "long"], b"9007199254740993"),
        (["bytes", "string"], b'"abcd"'),
    ],
)
def test_json_is_readable_and_survives_a_round_trip(schema, text):
    assert codec(schema).to_json(codec(schema).from_json(text)) == text


def test_json_number_keeps_all_its_digits_as_a_decimal():
    money = codec(logical("bytes", "decimal", precision=30, scale=2))

    assert money.decode(money.from_json(b"12345678901234567890.12")) == Decimal(
        "12345678901234567890.12"
    )


def test_branch_of_a_union_can_be_named():
    assert codec(["null", "string", "bytes"]).from_json(b'{"bytes": "YQ=="}') == b"\4\2a"


def test_omitted_fields_get_their_defaults_or_null():
    schema = record("R", tag="bytes", note=["string", "null"])
    schema["fields"][0]["default"] = "\xff"

    assert codec(schema).decode(codec(schema).encode({})) == {"tag": b"\xff", "note": None}


@pytest.mark.parametrize(
    ("rival", "default"), [("bytes", {"bytes": "YQ=="}), (record("Other", a="string"), {"a": "b"})]
)
def test_default_of_a_union_that_begins_with_a_map_is_that_map(rival, default):
    schema = record("R", tags=[{"type": "map", "values": "string"}, rival])
    schema["fields"][0]["default"] = default

    assert codec(schema).encode({}) == b"\0" + codec(schema["fields"][0]["type"][0]).encode(default)


def test_referenced_type_is_used():
    item = Schema(SchemaType.AVRO, json.dumps(record("Item", n="int")))
    root = Schema(SchemaType.AVRO, json.dumps(array("Item")), (Reference("Item", "item", 1),))

    assert codec_for(ResolvedSchema(root, (("Item", item),))).to_json(b"\2\6\0") == b'[{"n":3}]'


def test_block_with_a_size_is_read():
    assert codec(array("int")).decode(b"\3\4\2\4\0") == [1, 2]


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"id": "7"}, "field id: expected an integer of 64 bits, but got '7'"),
        ({"id": True}, "field id: expected an integer"),
        ({"weight": 1e300}, "field weight: expected a number of 32 bits"),
        ({"note": 5}, "field note: expected a string, but got 5"),
        ({"note": "\ud800"}, "field note: expected a string without unpaired surrogates"),
        ({"state": "LOST"}, "field state: expected one of NEW, SENT"),
        ({"items": [{"name": "a"}]}, r"field items\[0\].count: it is missing"),
        ({"items": [{"name": "a", "count": 1, "price": "0.001"}]}, r"items\[0\].price: .* 2 after"),
        ({"items": [{"name": "a", "count": 1, "price": "1e999999999"}]}, "4 digits before"),
        ({"labels": {"a": None}}, "field labels.a: expected a number, but got null"),
        ({"digest": b"x"}, "field digest: expected 2 bytes"),
        ({"at": "2026-01-31T12:00:00"}, "field at: expected a timestamp with a time zone"),
        ({"parent": {**VALUE, "day": "soon"}}, "field parent.day: expected a date"),
        ({"colour": 1}, "field colour: Order has no such field; it has id, paid"),
    ],
)
def test_error_names_the_field(change, message):
    with pytest.raises(SchemaMismatchError, match=message):
        codec(ORDER).encode({**VALUE, **change})


@pytest.mark.parametrize(
    ("body", "message"),
    [
        (b"\2", "field b: the data ends too early"),
        (b"\2\2a!", "ends after 3 of the data's 4 bytes"),
        (b"\2\2\xff", "field b: the string is not valid UTF-8"),
        (b"\2" + varint.encode(2**40), "field b: the length is 1099511627776"),
        (b"\2\1", "field b: the length is -1"),
    ],
)
def test_data_must_match_to_its_last_byte(body, message):
    with pytest.raises(SchemaMismatchError, match=message):
        codec(record("R", a="int", b="string")).decode(body)


def doubling(levels):
    """A record without data that has 2 ** levels fields."""
    schema = record("R0")
    for level in range(1, levels):
        schema = record(f"R{level}", a=schema, b=f"R{level - 1}")
    return schema


@pytest.mark.parametrize(
    ("schema", "body"),
    [
        (array("null"), varint.encode(2**62) + b"\0"),
        (array("null"), varint.encode(-(2**62)) + b"\0\0"),
        (array(array("null")), varint.encode(100) + (varint.encode(3000) + b"\0") * 100 + b"\0"),
        (array(record("R", **{"n" * 100_000: "null"})), varint.encode(100) + b"\0"),
        (doubling(18), b""),
        (NODE, b"\2" * 100_000 + b"\0"),
    ],
    ids=["count", "negative count", "nested", "long name", "doubling", "depth"],
)
def test_few_bytes_cannot_claim_much_memory_or_depth(schema, body):
    with pytest.raises(DecodingLimitError):
        codec(schema).to_json(body)


def test_value_that_contains_itself_is_rejected():
    value = {}
    value["next"] = value

    with pytest.raises(DecodingLimitError, match="nested more than 100"):
        codec(NODE).encode(value)


def test_damaged_data_raises_nothing_but_a_mismatch():
    orders, chance = codec(ORDER), random.Random(1)
    body = orders.encode(VALUE)
    for _ in range(500):
        damaged = bytearray(body)
        damaged[chance.randrange(len(body))] = chance.randrange(256)
        with suppress(SchemaMismatchError):
            json.loads(orders.to_json(bytes(damaged)))
