"""Scalars, branches and keys are stored in the form that the format and fastavro specify."""

import io
import math
from dataclasses import make_dataclass
from decimal import Decimal
from enum import Enum
from typing import Any

import fastavro
import msgspec
import pytest

from ottla.common.schemas.codec import scalars
from ottla.common.schemas.codec.base import json_number
from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    fixed,
    logical,
    mapping,
    model,
    protobuf,
    record,
    rejects,
)
from tests.common.schemas.values.test_plain_json import Unknown
from tests.common.schemas.values.test_rare_classes import Swapped
from tests.common.schemas.values.test_writing_classes import stored


@pytest.mark.parametrize(
    ("schema", "value"),
    [
        (logical("bytes", "decimal", precision=3), Decimal(5)),
        (record(a=fixed(2), b="F", c=["null", "F"]), {"a": b"ab", "b": b"cd", "c": b"ef"}),
        (["float", "double"], math.inf),
        ("string", Enum("Colour", {"RED": "red"}, type=str).RED),
    ],
    ids=repr,
)
def test_value_is_the_one_that_fastavro_reads(schema, value):
    codec = avro(schema)
    body = codec.encode(value)

    assert fastavro.schemaless_reader(io.BytesIO(body), schema) == codec.decode(body) == value


def test_schema_of_bytes_is_written_and_read_without_a_length():
    codec = avro("bytes")

    assert codec.writer(bytes)(b"abc") == codec.reader(bytes)(b"abc") == b"abc"


def test_infinite_float_beside_a_double_is_decoded_as_a_number():
    assert avro(["float", "double"]).decode(b"\0\0\0\x80\x7f") == math.inf


@pytest.mark.parametrize(
    ("is_signed", "first", "last", "expected"),
    [(True, -128, 127, "an integer of 8 bits"), (False, 0, 255, "an unsigned integer of 8 bits")],
)
def test_integer_has_the_range_of_its_bits_also_after_a_conversion(
    is_signed, first, last, expected
):
    store = scalars.integer(8, is_signed=is_signed, convert=lambda text: int(text, 16))

    assert list(map(store, (first, last, hex(last)))) == [first, last, last]
    for value in (first - 1, last + 1, hex(last + 1)):
        with rejects(f"expected {expected}, but got {value!r}"):
            store(value)


@pytest.mark.parametrize("text", [b"9000640000.0", b"9000001000.0"])
def test_float_is_shown_with_the_fewest_digits_that_keep_it(text):
    assert avro("float").to_json(avro("float").from_json(text)) == text


def test_number_beyond_32_bits_is_not_shortened():
    assert json_number(3.4028312345e38, is_single=True) == 3.4028312345e38


@pytest.mark.parametrize(
    ("schema", "value", "message"),
    [
        ("int", {1}, "expected an integer of 32 bits, but got {1}"),
        (["null", "int"], Unknown(), "expected an integer of 32 bits"),
        (record(x="boolean"), {"x": None}, "field x: expected true or false, but got null"),
        (["null", mapping("int")], {"map": "a"}, "field map: expected an integer"),
        ([record(name, x="int") for name in "ABC"], {"x": 1}, 'A, B, C; add "-type": "C"'),
    ],
    ids=lambda each: each if type(each) is str else "",
)
def test_plain_value_is_rejected_with_its_reason(schema, value, message):
    with rejects(message):
        avro(schema).encode(value)


def test_json_of_bytes_is_not_taken_for_a_record_with_a_field_of_that_name():
    codec, body = avro([record(bytes="string"), "string", "bytes"]), b"\4\2a"

    assert codec.from_json(codec.to_json(body)) == body


def test_key_has_its_map_sorted_by_keys_and_keeps_the_order_of_its_lists():
    codec = avro(mapping(array("int")))

    body = codec.writer(dict, is_key=True)({"b": [1], "a": [3, 2]})

    assert list(codec.decode(body).items()) == [("a", [3, 2]), ("b", [1])]


def test_unset_protobuf_value_is_absent_and_not_null():
    cls = msgspec.defstruct("R", [("x", Any, msgspec.UNSET)])

    assert protobuf(".Value x").writer(cls)(cls()) == b"\0"


def test_open_model_without_unknown_fields_is_written_by_its_annotations():
    value = model(bytes, __config__={"extra": "allow"})(x=b"a")

    assert stored(record(x="string"), value) == {"x": "a"}


@pytest.mark.parametrize(
    ("value", "name"),
    [(make_dataclass("R", [("b", int), ("y", int, 0)])(1), "y"), (Swapped(), "new")],
)
def test_field_that_the_schema_lacks_is_rejected_even_with_its_default(value, name):
    with rejects(f"field {name}: R has no such field; it has b"):
        stored(record(b="long"), value)
