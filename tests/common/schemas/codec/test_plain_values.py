"""Dictionaries, lists, scalars and JSON are stored as the schema says, or rejected."""

import json
import math
from collections import OrderedDict, namedtuple
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, StrEnum
from types import MappingProxyType
from uuid import UUID

import pytest
from google.protobuf.message_factory import GetMessageClass

from ottla.common.schemas.codec.base import DecodingLimitError
from ottla.common.schemas.codec.formats import codec_for
from ottla.common.schemas.codec.protobuf import ProtobufCodec, path_of
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    fixed,
    json_schema,
    logical,
    mapping,
    of,
    protobuf,
    protobuf_file,
    record,
    rejects,
)
from tests.common.schemas.values.topic import assert_same

ID = UUID(int=5)
AT = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
DAY = logical("int", "date")
MICROS = logical("long", "timestamp-micros")
OF_DAY = logical("int", "time-millis")
PERIOD = fixed(12, logicalType="duration")
PRICE = logical("bytes", "decimal", precision=4, scale=2)
TWINS = [record("shop.Charge", kind="string"), record("shop.Refund", kind="string")]
Colour = Enum("Colour", {"RED": "A"})


@pytest.mark.parametrize(
    ("schema", "value", "stored"),
    [
        ("int", 5.0, 5),
        ("long", -(2.0**53) + 1, -(2**53) + 1),
        ("long", Decimal("5.00"), 5),
        (["string", "long"], 5.0, 5),
        (["long", "double"], Decimal("5.0"), 5.0),
        ([DAY, PRICE], 5.0, Decimal("5.00")),
        (DAY, 1, date(1970, 1, 2)),
        (DAY, "1970-01-02", date(1970, 1, 2)),
        (MICROS, 1_000_000, AT),
        (MICROS, "1970-01-01T00:00:01.000000000Z", AT),
        (OF_DAY, 86_399_999, time(23, 59, 59, 999_000)),
        (OF_DAY, 86_400_000, 86_400_000),
        (OF_DAY, "00:00:00.001", time(0, 0, 0, 1_000)),
        (PRICE, b"\1", Decimal("0.01")),
        (PRICE, 0.1, Decimal("0.10")),
        (PERIOD, b"\1" + bytes(11), {"months": 1, "days": 0, "milliseconds": 0}),
        (logical("string", "uuid"), ID, str(ID)),
        (fixed(16, logicalType="uuid"), ID.bytes, ID),
        (logical("int", "decimal", precision=2), 5, 5),
        ("double", Decimal("0.1"), 0.1),
        ("double", Decimal("-Infinity"), -math.inf),
        ("double", "Infinity", math.inf),
        ("float", Decimal("0.1"), 0.10000000149011612),
        ("float", 0, 0.0),
        ("string", ID, str(ID)),
        ("string", Colour.RED, "A"),
        ("string", StrEnum("Size", ["BIG"]).BIG, "big"),
        (record(x="bytes"), {"x": bytearray(b"a")}, {"x": b"a"}),
        (enum("A"), Colour.RED, "A"),
        (array("int"), namedtuple("Pair", "a b")(1, 2), [1, 2]),  # noqa: PYI024
        (array("int"), frozenset({1}), [1]),
        (mapping("int"), MappingProxyType({5: 1, ID: 2}), {"5": 1, str(ID): 2}),
        (array(record(x="int")), [of(int)(1)], [{"x": 1}]),
        (record(x="int"), OrderedDict([("-type", "shop.R"), ("x", 1)]), {"x": 1}),
        (record(x=["null", "int"]), {"x": {"int": 1}}, {"x": 1}),
        (record(x=["string", "null"]), {"x": "a"}, {"x": "a"}),
        (record(x=["null", mapping("int")]), {"x": {"map": {"a": 1}}}, {"x": {"a": 1}}),
    ],
    ids=repr,
)
@pytest.mark.filterwarnings("ignore")
def test_avro_stores_another_form_of_a_value(schema, value, stored):
    codec = avro(schema)

    assert_same(codec.decode(codec.encode(value)), stored)


@pytest.mark.parametrize(
    ("schema", "value", "message"),
    [
        ("null", 0, "expected null, but got 0"),
        ("long", 5.5, "expected an integer of 64 bits, but got 5.5"),
        ("long", 2.0**53, "expected an integer"),
        ("long", -(2.0**53), "expected an integer"),
        ("long", math.nan, "expected an integer"),
        ("long", Decimal("NaN"), "expected an integer"),
        ("int", 2.0**31, "expected an integer of 32 bits"),
        (DAY, 1.5, "expected a date"),
        (MICROS, 1_769_860_800.0, "expected a timestamp"),
        (PRICE, 100.0, "at most 2 digits"),
        ("boolean", 1, "expected true or false"),
        ("double", True, "expected a number, but"),
        ("double", "1", "expected a number, but"),
        ("double", Decimal("1e400"), "a number of 64 bits"),
        ("double", 10**400, "a number of 64 bits"),
        ("bytes", "a!bcd", "expected bytes, or base64"),
        ("bytes", 5, "expected bytes, or base64"),
        ("string", AT, "expected a string"),
        ("string", Enum("Level", {"LOW": 1}).LOW, "expected a string"),
        ("string", MappingProxyType({}), "expected a string"),
        (enum("A"), 0, "expected one of A"),
        (enum("A"), [], "expected one of A"),
        (array("int"), "12", "expected an array, but"),
        (array("int"), [1, "a"], "field [1]: expected an integer"),
        (mapping("int"), [], "expected an object, but"),
        (record("shop.R"), [], "expected an object (R), but"),
        (record(), {"-type": "Other"}, "field -type: expected R, but got 'Other'"),
        (record(x="int"), {"": 1}, "R has no such field"),
        (record(x=["null", "int"]), {"x": {"long": 1}}, "field x: expected an integer"),
        (logical("long", "local-timestamp-millis"), AT, "a timestamp without a time zone"),
        (OF_DAY, time(0, 0, 0, 1), "in whole milliseconds"),
        (logical("string", "uuid"), "5", "expected a UUID"),
        (PERIOD, {"months": 1, "days": 1, "milliseconds": 1, "years": 1}, "an object with months"),
        (PERIOD, ["months", "days", "milliseconds"], "an object with months"),
        (["int", "string"], 1.5, "expected one of the types int, string, but got 1.5"),
        (["int", "string"], {"long": 1}, "expected one of the types int, string"),
        (["int", "string"], MappingProxyType, "expected one of the types int, string"),
        (["null", mapping("int")], 1, "expected an object, but got 1"),
        (["int", record(x="int")], {"x": "a"}, "field x: expected an integer"),
        ([record("A", x="int"), record(x=record("B", y="int"))], {"x": {}}, "field x.y: it is"),
        (TWINS, {"kind": "a"}, 'add "-type": "shop.Refund" to select one'),
    ],
    ids=repr,
)
def test_avro_rejects_a_value_with_its_reason(schema, value, message):
    with rejects(message):
        avro(schema).encode(value)


@pytest.mark.parametrize(
    ("branches", "value", "index"),
    [
        (["double", "long", "int"], 1, 2),
        (["double", "long", "int"], 2**31, 1),
        (["float", "double"], 1, 1),
        (["string", enum("A")], "A", 1),
        (["double", enum("NaN")], "NaN", 1),
        (["double", "string"], "NaN", 1),
        (["bytes", DAY], "19700102", 1),
        (["long", DAY, "null"], None, 2),
        (["string", fixed(16, logicalType="uuid")], ID, 1),
        (["int", "string"], Colour.RED, 1),
        (["int", array("int")], namedtuple("Pair", "a")(1), 1),  # noqa: PYI024
        (["int", "long"], {"long": 1}, 1),
        (["string", mapping("string"), "bytes"], {"bytes": "YQ=="}, 2),
        (["string", mapping("string"), "bytes"], {"string": "a"}, 1),
        (["string", mapping("int"), "bytes"], {"bytes": 1}, 1),
        ([mapping("int"), record(x="int")], {"x": 1}, 1),
        ([record(x="int", y=["null", "int"]), mapping("int")], {"x": 1}, 1),
        (["int", record(x="int", y=["null", "int"])], {"x": 1}, 1),
        (TWINS, {"kind": "REFUND"}, 1),
        (TWINS, {"kind": "charge", "-type": "Refund"}, 1),
        (TWINS, {"kind": "charge", "-type": "shop.Refund"}, 1),
    ],
    ids=repr,
)
def test_value_goes_into_the_branch_that_fits_best(branches, value, index):
    assert avro(branches).encode(value)[0] == 2 * index


def test_dictionary_of_an_application_is_no_label_as_it_is_in_json():
    write = avro(["string", mapping("string"), "bytes"]).writer(dict)

    assert write({"bytes": "YQ=="})[0] == 2


@pytest.mark.parametrize(
    ("schema", "text"),
    [
        ("float", b"16777216.0"),
        ("float", b"3.4028235e38"),
        ("float", b"1.234567"),
        ("float", b"10.0000105"),
        ("double", b'"Infinity"'),
        ("double", b"0.10000000149011612"),
        (["string", "double"], b"1.5"),
        (["string", "double"], b'{"double":"NaN"}'),
        ([enum("A"), DAY], b'{"int":"1970-01-02"}'),
        (["boolean", DAY], b'"1970-01-02"'),
        (["null", "bytes"], b'"YQ=="'),
    ],
    ids=repr,
)
def test_avro_json_is_as_short_as_its_meaning_allows(schema, text):
    assert avro(schema).to_json(avro(schema).from_json(text)) == text


def test_float_beside_a_double_is_shown_with_the_digits_that_keep_it():
    body = b"\0" + avro("float").encode(0.1)

    assert avro(["float", "double"]).to_json(body) == b"0.10000000149011612"
    assert avro(["float", "int"]).to_json(body) == b"0.1"


@pytest.mark.parametrize(
    ("kind", "default", "value"),
    [
        (fixed(1), "\xff", b"\xff"),
        (["bytes", "null"], "\xff", b"\xff"),
        (array("bytes"), ["\xff"], [b"\xff"]),
        (mapping("bytes"), {"a": "\xff"}, {"a": b"\xff"}),
        (record("In", a="bytes", b=("int", {"default": 1})), {"a": "\xff"}, {"a": b"\xff", "b": 1}),
        (["int", "null"], 1, 1),
    ],
)
def test_avro_default_spells_bytes_as_characters(kind, default, value):
    codec = avro(record(x=(kind, {"default": default})))

    assert codec.decode(codec.encode({})) == {"x": value}


@pytest.mark.parametrize("data", [b"", b"\0", b"\2a", b"\2ab", b"\x80\1" + bytes(64)])
def test_schema_of_bytes_keeps_any_data(data):
    codec = avro("bytes")
    body = codec.writer(bytes)(data)

    assert codec.reader(bytes)(body) == codec.decode(body) == data
    assert codec.to_json(body) == avro(["null", "bytes"]).to_json(
        avro(["null", "bytes"]).encode(data)
    )


def test_reader_rejects_data_after_the_value():
    with rejects("the value ends after 1 of the data's 2 bytes"):
        avro("int").reader(int)(b"\2\2")


@pytest.mark.parametrize(
    ("field", "value", "shown"),
    [
        ("uint64 x", str(2**64 - 1), 2**64 - 1),
        ("int32 x", 1e2, 100),
        ("int32 x", None, 0),
        ("double x", "1.5", 1.5),
        ("double x", 0.10000000149011612, 0.10000000149011612),
        ("float x", "NaN", "NaN"),
        ("bytes x", "-_8", "+/8="),
        ("bytes x", "YQ", "YQ=="),
        ("string x", AT, "1970-01-01T00:00:01Z"),
        ("E x", 1, "B"),
        ("E x", "1", "B"),
        ("E x", 2**31 - 1, 2**31 - 1),
        ("map bool int32 x", {"true": 1, False: 2}, {"true": 1, "false": 2}),
        ("map bool int32 x", {"false": 2}, {"false": 2}),
        ("map string int32 x", {"true": 1, "Ab": 2}, {"true": 1, "Ab": 2}),
        ("map int32 .Duration x", {1: timedelta(seconds=1)}, {"1": "1s"}),
        (".Timestamp x", AT + timedelta(1, 0, 1), "1970-01-02T00:00:01.000001Z"),
        (".Duration x", timedelta(1, 1, 1), "86401.000001s"),
        (".Duration x", timedelta(0, 1), "1s"),
        (".Duration x", "-1.500s", "-1.500s"),
        (".FloatValue x", 0.1, 0.1),
        (".Value x", None, None),
        (".Struct x", {"a": (1, Decimal("0.5"), True)}, {"a": [1, "0.5", True]}),
        (".Any x", {"@type": "t/S", "n": 2**62 + 1}, {"@type": "t/S", "n": 2**62 + 1, "d": 0.0}),
        (".Any x", {"@type": "t/S", "d": math.inf}, {"@type": "t/S", "n": 0, "d": "Infinity"}),
        (
            ".Any x",
            {"@type": "t/S", "d": 0.10000000149011612},
            {"@type": "t/S", "n": 0, "d": 0.10000000149011612},
        ),
        (".Any x", *[{"@type": "t/google.protobuf.Struct", "value": {"a": "b"}}] * 2),
        (".Any x", *[{"@type": "t/google.protobuf.Int32Value", "value": 1}] * 2),
        (".Any x", *[{"@type": "t/google.protobuf.Any", "value": {"@type": "t/Empty"}}] * 2),
    ],
    ids=repr,
)
def test_protobuf_accepts_the_forms_of_its_json_mapping(field, value, shown):
    codec = protobuf(field, S="int64 n; double d", Empty="")

    assert json.loads(codec.to_json(codec.encode({"x": value}))) == {"x": shown}


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("int32 x", " 1", "an integer of 32 bits"),
        ("int32 x", "1_0", "an integer of 32 bits"),
        ("int32 x", "Infinity", "an integer of 32 bits"),
        ("int32 x", "1e999999999", "an integer of 32 bits"),
        ("E x", 2**31, "one of A, B"),
        ("E x", True, "one of A, B"),
        ("oneof int32 x", {"int32": 1}, "an integer of 32 bits"),
        ("oneof int32 x", {"": 1}, "an integer of 32 bits"),
        (".Timestamp x", AT.replace(tzinfo=None), "a timestamp with a time zone"),
        (".Timestamp x", 1, "a timestamp with a time zone"),
        (".Duration x", 1, "a duration"),
        (".Struct x", {"a": [math.nan]}, "a finite number"),
        (".Struct x", {"a": 2**53 + 1}, "a number of 64 bits"),
    ],
    ids=repr,
)
def test_protobuf_rejects_a_value_with_its_reason(field, value, message):
    with rejects(f"field x: expected {message}"):
        protobuf(field).encode({"x": value})


def test_closed_enum_has_only_its_own_numbers():
    codec = protobuf("E x", syntax="proto2")

    assert codec.decode(codec.encode({"x": 1})) == {"x": "B"}
    with rejects("field x: expected one of A, B"):
        codec.encode({"x": 2})


def test_protobuf_field_has_its_json_name_too_but_is_given_once():
    codec = protobuf("int32 item_count")

    assert codec.decode(codec.encode({"itemCount": 1})) == {"item_count": 1}
    with rejects("item_count is given under two names"):
        codec.encode({"itemCount": 1, "item_count": 1})


def test_oneof_may_have_one_field_beside_nulls_and_other_fields():
    codec = protobuf("oneof int32 a; oneof int32 b; int32 c; int32 d")

    body = codec.encode({"a": None, "b": 0, "c": 1, "d": 2})

    assert codec.decode(body) == codec.reader(dict)(body) == {"b": 0, "c": 1, "d": 2}


def test_plain_protobuf_float_is_not_shortened():
    codec = protobuf("float x")

    assert codec.decode(codec.encode({"x": 0.1})) == {"x": 0.10000000149011612}


def test_any_of_an_unknown_type_keeps_its_bytes():
    codec, body = protobuf(".Any x"), b"\0\n\x08\n\3t/U\x12\1a"

    assert codec.decode(body) == codec.reader(dict)(body) == {"x": {"@type": "t/U", "value": b"a"}}


def test_extension_is_shown_and_written_under_its_full_name():
    codec, value = protobuf("int32 x", syntax="proto2", extends=True), {"x": 1, "[more]": {"x": 2}}

    assert codec.decode(codec.encode(value)) == codec.reader(dict)(codec.encode(value)) == value


def test_invalid_timestamp_is_rejected_with_its_field():
    with rejects("field x: "):
        protobuf(".Timestamp x").decode(b"\0\n\n\x08" + b"\xff" * 8 + b"\1")


def generated(file, name="R"):
    return GetMessageClass(file.message_types_by_name[name])


@pytest.mark.parametrize(
    ("theirs", "ours"),
    [
        (protobuf_file("S x", S="E y = 2"), protobuf_file("S x", S="E y = 1")),
        (protobuf_file("S x", "A C B", S="E y"), protobuf_file("S x", S="E y")),
        (protobuf_file("S x = 2", S="E y"), protobuf_file("S x", S="E y")),
    ],
)
def test_generated_class_of_another_version_is_written_by_names(theirs, ours):
    codec, cls = ProtobufCodec(ours), generated(theirs)

    assert codec.decode(codec.writer(cls)(cls(x={"y": "B"}))) == {"x": {"y": "B"}}


def test_generated_class_of_the_same_version_keeps_unknown_fields():
    cls, data = generated(protobuf_file("R x; E y")), b"\n\0\x78\1"

    assert protobuf("R x; E y").writer(cls)(cls.FromString(data)) == b"\0" + data


def test_generated_class_cannot_set_two_fields_that_the_schema_has_in_a_oneof():
    cls = generated(protobuf_file("int32 a; int32 b"))

    with rejects("only one of a, b"):
        protobuf("oneof int32 a; oneof int32 b").writer(cls)(cls(a=1, b=1))


def test_message_is_checked_only_against_a_class_that_the_schema_has():
    codec, other = protobuf("", S=""), protobuf_file("", S="", T="").message_types_by_name

    codec.check_message(b"\0", other["R"])
    codec.check_message(b"\0", other["T"])
    with rejects("expected S, but got R"):
        codec.check_message(b"\0", other["S"])
    assert path_of(other["T"]) == (2,)


def test_chosen_message_outranks_the_name_of_the_class():
    codec, holder = ProtobufCodec(protobuf_file("int32 x", S="int32 x"), "S"), of(int)

    assert codec.writer(holder)(holder(1)) == b"\2\2\x08\1"


def test_only_protobuf_has_messages_to_choose_from():
    with rejects("only Protobuf has messages; omit 'R'", InvalidSchemaError):
        codec_for(ResolvedSchema(Schema(SchemaType.AVRO, '"int"')), "R")


def test_json_schema_stores_json_without_surrounding_space():
    codec = json_schema({"type": "object"})

    assert codec.from_json(b' {"a": 1}\n') == b'{"a": 1}'
    assert codec.decode(codec.encode({"a": [1]})) == {"a": [1]}


@pytest.mark.parametrize(
    ("value", "message"),
    [({"a": math.nan}, "field a: JSON has no nan"), (1j, "cannot be written as JSON")],
)
def test_json_schema_rejects_what_json_cannot_hold(value, message):
    with rejects(message):
        json_schema({}).encode(value)


def test_json_that_is_too_deep_to_validate_is_rejected():
    with rejects("too deeply to be validated", DecodingLimitError):
        json_schema({"items": {"$ref": "#"}}).from_json(b"[" * 600 + b"]" * 600)
