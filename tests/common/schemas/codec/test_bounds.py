"""Each limit of the codecs admits the last value within it, and rejects the first beyond it."""

from datetime import timedelta
from decimal import Decimal
from uuid import UUID

import pytest

from ottla.common.record import varint
from ottla.common.schemas.codec.base import Budget, DecodingLimitError, SchemaMismatchError, listed
from ottla.common.schemas.codec.conversion import TURN_BYTES, Converted, JsonConverter
from ottla.common.schemas.codec.framing import (
    Frame,
    encode_message_path,
    frame_of,
    looks_like_json,
    prefix_of,
    split_message_path,
)
from ottla.common.schemas.model import ResolvedSchema, Schema, SchemaType
from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    delimited,
    enum,
    fixed,
    json_schema,
    logical,
    mapping,
    of,
    protobuf,
    record,
    rejects,
)

VALUE = 64
MESSAGE = 2 * VALUE + len("x")
"""What a message with the one field ``x`` costs."""
PRICE = logical("bytes", "decimal", precision=4, scale=2)
TEXT = ResolvedSchema(Schema(SchemaType.AVRO, '"string"'))


@pytest.mark.parametrize(
    ("build", "body", "cost"),
    [
        (lambda: avro(record(ab="int", c="null")), b"\2", 2 * VALUE + 3),
        (lambda: avro(array("int")), b"\4\2\2\0", 2 * VALUE),
        (lambda: avro(mapping("int")), b"\2\2a\2\0", VALUE),
        (lambda: avro(enum("ABC")), b"\0", 3),
        (lambda: avro([record("Aa"), record("Bb")]), b"\0", VALUE + 2),
        (lambda: avro(["string", "bytes"]), b"\2\0", VALUE + len("bytes")),
        (lambda: avro(PRICE), b"\2\1", len("0.01")),
        (lambda: json_schema({}), b"[1,{}]", 3 * VALUE),
        (lambda: protobuf("int32 x"), b"\0\x08\1", MESSAGE + VALUE),
        (lambda: protobuf("fixed32 x"), b"\0\x0dabcd", MESSAGE + VALUE),
        (lambda: protobuf("string x"), b"\0\n\2ab", MESSAGE + VALUE),
        (lambda: protobuf("E x"), b"\0\x08\1", MESSAGE + VALUE + len("B")),
        (lambda: protobuf("repeated int32 x"), b"\0\n\2\1\1", MESSAGE + 3 * VALUE),
        (lambda: protobuf("R x"), b"\0\n\0", 2 * MESSAGE + VALUE),
        (lambda: protobuf("R x"), b"\0\x0dabcd", MESSAGE + VALUE),
        (lambda: protobuf("int32 x"), b"\0\x7a\2ab", MESSAGE + VALUE),
        (lambda: protobuf("int32 x"), b"\0\x7b\x7c\x08\1", MESSAGE + 3 * VALUE),
        (lambda: protobuf("map bool R x"), b"\0\n\0", 2 * MESSAGE + 3 * VALUE + len("keyvalue")),
        (lambda: protobuf("map bool bool x"), b"\0\n\0", MESSAGE + 4 * VALUE + len("keyvalue")),
        (lambda: protobuf("int32 x", syntax="proto2", extends=True), b"\0R\0", 2 * MESSAGE + VALUE),
        (lambda: protobuf("int32 x", syntax="proto2", extends=True), b"\0Z\0", MESSAGE + VALUE),
        (
            lambda: protobuf(".Any x"),
            b"\0\n\7\n\1R\x12\2\x10\1",
            2 * MESSAGE + 7 * VALUE + len("type_urlvalue") + 2,
        ),
    ],
)
def test_decoding_pays_for_the_data_and_for_each_value_and_name(build, body, cost):
    codec, limit = build(), len(body) + cost

    assert codec.to_json(body, limit)
    with rejects(f"the limit of {limit - 1} bytes", DecodingLimitError):
        codec.to_json(body, limit - 1)


@pytest.mark.parametrize(
    ("size_bytes", "limit"),
    [(3, 256 * 1024 + 3 * 2048), (1 << 20, 256 << 20), (3 << 20, 384 << 20)],
)
def test_default_budget_grows_with_the_data(size_bytes, limit):
    budget = Budget(bytes(size_bytes))

    budget.spend(limit - size_bytes)
    with pytest.raises(DecodingLimitError):
        budget.spend(1)


@pytest.mark.parametrize(
    ("field", "step", "end", "levels"),
    [
        (["null", "R"], b"\2", b"", 100),
        (array("R"), b"\2", b"\0", 49),
        (mapping("R"), b"\2\0", b"\0", 49),
    ],
)
def test_avro_may_be_nested_100_levels_deep(field, step, end, levels):
    codec = avro(record(x=field))

    assert codec.decode(step * levels + b"\0" + end * levels)
    for read in (codec.decode, codec.reader(dict)):
        with pytest.raises(DecodingLimitError):
            read(step * (levels + 1) + b"\0" + end * (levels + 1))


def nested(levels, data=b""):
    for _ in range(levels):
        data = delimited(b"\n", data)
    return b"\0" + data


def test_protobuf_may_be_nested_100_levels_deep():
    codec = protobuf("R x")
    deepest = codec.decode(nested(100))

    assert codec.encode(deepest) == nested(100)
    for read in (codec.decode, codec.reader(dict)):
        with pytest.raises(DecodingLimitError):
            read(nested(101))
    with pytest.raises(SchemaMismatchError):
        codec.encode({"x": deepest})


def test_unknown_groups_count_as_levels():
    assert protobuf("").decode(b"\0" + b"\x7b" * 99 + b"\x7c" * 99) == {}
    with pytest.raises(DecodingLimitError):
        protobuf("").decode(b"\0" + b"\x7b" * 101 + b"\x7c" * 101)


@pytest.mark.parametrize(
    "item",
    [
        fixed(0),
        record("Nulls", a="null", b="null"),
        record("Wide", n="int", **{f"f{n}": "null" for n in range(60)}),
        record("Deep", n="int", inner=record("Wide", **{f"f{n}": "null" for n in range(60)})),
    ],
    ids=lambda item: item["name"],
)
def test_reader_with_a_class_has_a_budget_for_values_that_take_no_data(item):
    data = bytes(5_000 if item["name"] in ("Wide", "Deep") else 0)

    with pytest.raises(DecodingLimitError):
        avro(array(item)).reader(list)(varint.encode(5_000) + data + b"\0")


def test_value_that_readers_could_not_afford_is_not_written():
    codec, holder = avro(record(x=array("null"))), of(list[None])

    with pytest.raises(DecodingLimitError):
        codec.encode({"x": [None] * 5_000})
    with pytest.raises(DecodingLimitError):
        codec.writer(holder)(holder([None] * 5_000))


def test_reader_with_a_class_has_a_budget_for_wide_messages():
    wide = protobuf("repeated R x" + "".join(f"; bool f{n}" for n in range(300)))

    with pytest.raises(DecodingLimitError):
        wide.reader(of(list))(b"\0" + b"\n\0" * 50)


@pytest.mark.parametrize(
    ("kind", "first", "last"),
    [
        ("int", -(2**31), 2**31 - 1),
        ("long", -(2**63), 2**63 - 1),
        ("sint32", -(2**31), 2**31 - 1),
        ("uint32", 0, 2**32 - 1),
        ("fixed64", 0, 2**64 - 1),
        ("sfixed64", -(2**63), 2**63 - 1),
    ],
)
def test_integers_have_the_range_of_their_type(kind, first, last):
    codec = avro(record(x=kind)) if kind.isalpha() else protobuf(f"{kind} x")
    expected = f"{'an' if first else 'an unsigned'} integer of {(last - first).bit_length()} bits"

    for number in (first, last):
        assert codec.decode(codec.encode({"x": number})) == {"x": number}
    for number in (first - 1, last + 1):
        with rejects(f"field x: expected {expected}, but got {number}"):
            codec.encode({"x": number})


@pytest.mark.parametrize(
    ("schema", "body", "message"),
    [
        ("int", varint.encode(2**31), "an integer of 32 bits"),
        ("int", varint.encode(-(2**31) - 1), "an integer of 32 bits"),
        ("long", b"\xff" * 11, "does not end within 10 bytes"),
        ("boolean", b"\2", "the byte 0 or 1"),
        (enum("A", "B"), b"\4", "the index is 2, but there are 2 symbols"),
        (["null", "int"], b"\1", "the index is -1, but there are 2 branches"),
        ("string", b"\6ab", "the length is 3, but 2 bytes are left"),
        (array("boolean"), b"\4\0\2\0", "field [1]: expected the byte"),
        (mapping("boolean"), b"\2\2a\2\0", "field a: expected the byte"),
    ],
)
def test_avro_data_beyond_its_type_is_rejected(schema, body, message):
    with rejects(message):
        avro(schema).decode(body)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"\n\3ab", "field x: the length is 3, but 2 bytes are left"),
        (b"\x0dabc", "field x: the length is 4, but 3 bytes are left"),
        (b"\x09abc", "field x: the length is 8, but 3 bytes are left"),
        (b"\x0e", "field x: the wire type 6 does not exist"),
        (b"\x17", "the wire type 7 does not exist"),
        (b"\x08" + b"\x80" * 10 + b"\0", "field x: a number in the data does not end"),
        (b"\x80\x80\x80\x80\x10\0", f"the field number {2**29} is too large"),
        (b"\n\1\xff", "the data is not a valid R"),
    ],
)
def test_malformed_protobuf_is_rejected_with_its_reason(data, message):
    codec = protobuf("string x")

    for read in (codec.decode, codec.reader(dict)):
        with rejects(message):
            read(b"\0" + data)


def test_largest_field_number_is_skipped():
    assert protobuf("").decode(b"\0\xf8\xff\xff\xff\x0f\0") == {}


@pytest.mark.parametrize(
    ("number", "data"),
    [
        ("99.99", b"\x27\x0f"),
        ("0.01", b"\1"),
        ("0E+9", b"\0"),
        ("1.27", b"\x7f"),
        ("1.28", b"\0\x80"),
        ("-1.28", b"\x80"),
        ("-1.29", b"\xff\x7f"),
    ],
)
def test_decimal_within_its_precision_takes_the_fewest_bytes(number, data):
    assert avro(PRICE).encode(Decimal(number)) == varint.encode(len(data)) + data


@pytest.mark.parametrize("number", ["100", "0.009", "1.001", "NaN", "Infinity", "1E-999999999"])
def test_decimal_beyond_its_precision_is_rejected(number):
    with rejects("at most 2 digits before the point and 2 after"):
        avro(PRICE).encode(Decimal(number))


@pytest.mark.parametrize(
    ("precision", "scale", "is_valid"),
    [
        (1, 0, True),
        (1, 1, True),
        (1_000, 0, True),
        (1_001, 0, False),
        (0, 0, False),
        (1, 2, False),
        (1, -1, False),
        ("1", 0, False),
        (1, "0", False),
    ],
)
@pytest.mark.filterwarnings("ignore")
def test_invalid_decimal_type_is_read_as_its_bytes(precision, scale, is_valid):
    codec = avro(logical("bytes", "decimal", precision=precision, scale=scale))

    assert type(codec.decode(b"\2\1")) is (Decimal if is_valid else bytes)


@pytest.mark.parametrize(("size_bytes", "cls"), [(1_000, Decimal), (1_001, bytes)])
def test_very_long_decimal_stays_bytes(size_bytes, cls):
    assert type(avro(PRICE).decode(varint.encode(size_bytes) + bytes(size_bytes))) is cls


@pytest.mark.parametrize("sign", [1, -1])
def test_protobuf_duration_has_at_most_10000_years(sign):
    codec, longest = protobuf(".Duration x"), sign * timedelta(days=3_652_500)

    assert codec.reader(of(timedelta))(codec.encode({"x": longest})).x == longest
    with rejects("field x: expected a duration of at most 10,000 years"):
        codec.encode({"x": longest + sign * timedelta.resolution})


@pytest.mark.parametrize(
    ("schema_id", "is_frame"), [(0, False), (1, True), (2**31 - 1, True), (2**31, False)]
)
def test_schema_id_is_a_positive_integer_of_32_bits(schema_id, is_frame):
    assert frame_of(prefix_of(schema_id)) == (Frame(schema_id, b"") if is_frame else None)


def test_last_usable_header_names_the_schema():
    name, guid = "__value_schema_id", UUID(int=7)
    headers = [(name, prefix_of(1)), (name, b"\1" + guid.bytes), (name, b"\2" + bytes(16))]

    assert frame_of(b"x", headers) == Frame(guid, b"x")
    assert frame_of(b"x", [(name, prefix_of(1) + b"\0")]) == Frame(1, b"\0x")


def test_only_objects_and_arrays_look_like_json():
    assert list(map(looks_like_json, [b"{}", b"[]", b"", b"1"])) == [True, True, False, False]


def test_message_path_has_at_most_100_indexes():
    assert split_message_path(encode_message_path([0] * 100) + b"x") == ((0,) * 100, b"x")
    with pytest.raises(SchemaMismatchError):
        split_message_path(encode_message_path([0] * 101))


def test_messages_abbreviate_long_names_and_lists():
    assert str(SchemaMismatchError("no").inside("n" * 101)) == f"field {'n' * 100}: no"
    assert (listed("ab", 2), listed("abc", 2)) == ("a, b", "a, b, ...")


def text_body(size_bytes):
    """Return the body whose JSON has this size."""
    return varint.encode(size_bytes - 2) + b"a" * (size_bytes - 2)


def test_turn_ends_before_its_json_exceeds_the_size_but_has_one_body():
    converter = JsonConverter()

    assert len(converter.convert(TEXT, [text_body(2), text_body(TURN_BYTES - 1), b"\0"])) == 1
    assert len(converter.convert(TEXT, [text_body(TURN_BYTES + 1), b"\0"])) == 1


def test_converter_reports_each_body_that_it_cannot_show():
    converter = JsonConverter(10)
    bodies = [text_body(10), text_body(11), b""]

    assert [converter.convert(TEXT, [body]) for body in bodies] == [
        [Converted(b'"aaaaaaaa"')],
        [Converted(None, "the decoded data would exceed the limit of 10 bytes")],
        [Converted(None, "the data ends too early")],
    ]


def test_each_packed_message_counts_as_one_level_more():
    def packed(levels):
        data = b""
        for _ in range(levels):
            data = delimited(b"\n", b"\n\1R" + delimited(b"\x12", data))
        return b"\0" + data

    assert protobuf(".Any x").decode(packed(50))
    with pytest.raises(DecodingLimitError):
        protobuf(".Any x").decode(packed(51))


def test_fixed_without_bytes_takes_no_data():
    codec = avro(record(x=fixed(0), y="int"))

    assert codec.encode({"x": b"", "y": 1}) == b"\2"
    assert codec.decode(b"\2") == {"x": b"", "y": 1}
