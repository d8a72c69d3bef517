"""A tolerant writer stores the nearest value within the precision that a schema declares."""

import math
from datetime import UTC, datetime, time, timedelta
from decimal import Decimal
from enum import Enum

import pandas as pd
import pytest

from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    json_schema,
    logical,
    mapping,
    of,
    protobuf,
    record,
    rejects,
)

AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
MILLIS, TIME = logical("long", "timestamp-millis"), logical("int", "time-millis")


def codec_of(kind):
    """Return the codec of a Protobuf declaration, or of an Avro type for the field ``x``."""
    return protobuf(kind) if str(kind).endswith(" x") else avro(record(x=kind))


def written(codec, value, **options):
    return codec.tolerant_writer(type(value), **options)(value)


@pytest.mark.parametrize(
    ("kind", "given", "nearest"),
    [
        ("float", 2**24 + 1, 2**24),
        ("float", 1e-60, 0.0),
        ("double", Decimal(1) / 3, 1 / 3),
        (array("double"), [2**53 + 1], [2**53]),
        (mapping("double"), {"a": 2**53 + 1}, {"a": 2**53}),
        ("double x", "1e-400", 0.0),
        ("double x", True, 1.0),
        (".FloatValue x", 2**24 + 1, 2**24),
        (TIME, time(1, 0, 0, 2_999), "01:00:00.002"),
        (logical("long", "time-micros"), "01:00:00.0000019", time(1, 0, 0, 1)),
        ("string", timedelta(seconds=5), "PT5S"),
        (logical("int", "date"), "2026-01-31T00:00:00", "2026-01-31"),
        (".Struct x", {"a": [2**53 + 1, math.nan, "b", True]}, {"a": [2**53, None, "b", True]}),
        ("oneof int32 x", None, None),
    ],
)
def test_nearest_value_is_stored(kind, given, nearest):
    codec = codec_of(kind)

    assert written(codec, {"x": given}) == codec.encode({"x": nearest})


@pytest.mark.parametrize(
    ("kind", "given"),
    [
        ("double", True),
        ("double", "1.5"),
        ("double", b"1.5"),
        ("double", Decimal("1e400")),
        ("float", 1e39),
        ("long", 1.5),
        ("long", None),
        ("string", b"a"),
        ("bytes", timedelta(seconds=5)),
        (MILLIS, AT.replace(tzinfo=None)),
        (MILLIS, 1.5),
        (["null", MILLIS], AT.timestamp()),
        (".Struct x", {"a": math.inf}),
        ("int32 x", None),
        ("int32 x", math.nan),
        (["null", "long"], math.inf),
        ("int32 x", "a"),
        ("int32 x", True),
        (".Timestamp x", "20260131T120000Z"),
        ("long", 1j),
    ],
)
def test_value_without_a_near_one_is_rejected(kind, given):
    with rejects("field x: "):
        written(codec_of(kind), {"x": given})


def test_equal_keys_get_equal_bytes_from_a_tolerant_writer():
    codec = codec_of(mapping("int"))
    first, second = {"x": {"a": 1, "b": 2}}, {"x": {"b": 2, "a": 1}}

    assert written(codec, first, is_key=True) == written(codec, second, is_key=True)


@pytest.mark.parametrize(
    ("kind", "whole"),
    [(".Duration x", pd.Timedelta(seconds=1)), (".Timestamp x", pd.Timestamp(AT))],
)
def test_exact_writer_takes_times_of_pandas_only_without_nanoseconds(kind, whole):
    codec = protobuf(kind)
    cls = of(timedelta if isinstance(whole, timedelta) else datetime)

    assert codec.reader(cls)(codec.encode({"x": whole})) == cls(whole)
    with rejects("field x: nanoseconds would be dropped"):
        codec.encode({"x": whole + pd.Timedelta(1)})


@pytest.mark.parametrize(("iso", "seconds"), [("PT1M15.5S", "75.5s"), ("-P1D", "-86400s")])
def test_duration_may_be_given_in_iso_8601(iso, seconds):
    codec = protobuf(".Duration x")

    assert codec.encode({"x": iso}) == codec.encode({"x": seconds})


@pytest.mark.parametrize("text", ["PT0.0000001S", "P1M", "P3652501D"])
def test_iso_duration_that_is_too_fine_vague_or_long_is_rejected(text):
    with rejects("field x: "):
        protobuf(".Duration x").encode({"x": text})


@pytest.mark.parametrize("kind", [["string", "null"], "oneof string x"])
def test_nan_leaves_a_field_without_floats_empty_but_a_number_does_not(kind):
    codec = codec_of(kind)

    assert written(codec, {"x": math.nan}) == codec.encode({"x": None})
    with rejects("field x: expected"):
        written(codec, {"x": 1.5})


def test_enum_is_stored_as_its_value():
    codec = codec_of("long")

    assert written(codec, {"x": Enum("Size", "S M").M}) == codec.encode({"x": 2})


def test_instance_whose_value_fits_nothing_is_rejected_with_its_field():
    with rejects("field x: expected"):
        written(codec_of("long"), of(int)("a"))


@pytest.mark.parametrize("codec", [codec_of("int"), codec_of("int32 x"), json_schema({})])
def test_tolerant_writer_without_a_class_takes_json(codec):
    assert codec.decode(codec.tolerant_writer(None)(b'{"x": 1}')) == {"x": 1}


def test_null_in_json_is_rejected_for_a_protobuf_field_without_presence():
    with rejects("field x: "):
        protobuf("int32 x").tolerant_writer(None)(b'{"x": null}')


def test_nan_in_json_leaves_an_optional_integer_empty():
    codec = codec_of(["null", "long"])

    assert codec.decode(codec.tolerant_writer(None)(b'{"x": "NaN"}')) == {"x": None}
