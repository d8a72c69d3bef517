"""A tolerant writer stores the nearest value that a schema has, and records what that loses."""

import math
from datetime import UTC, datetime, time, timedelta
from decimal import Decimal
from enum import Enum

import pandas as pd
import pytest

from ottla.schemas.codec.losses import tolerating_losses
from tests.schemas.codec.small_schemas import (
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
DOUBLE = "the number is rounded to a double"


def codec_of(kind):
    """Return the codec of a Protobuf declaration, or of an Avro type for the field ``x``."""
    return protobuf(kind) if str(kind).endswith(" x") else avro(record(x=kind))


def written(codec, value, **options):
    with tolerating_losses() as losses:
        return codec.tolerant_writer(type(value), **options)(value), losses


@pytest.mark.parametrize(
    ("kind", "given", "nearest", "loss"),
    [
        ("float", 2**24 + 1, 2**24, "the number is rounded to a float"),
        ("float", 1e-60, 0.0, "the number is rounded to a float"),
        ("double", Decimal(1) / 3, 1 / 3, DOUBLE),
        (array("double"), [2**53 + 1], [2**53], DOUBLE),
        (mapping("double"), {"a": 2**53 + 1}, {"a": 2**53}, DOUBLE),
        ("double x", "1e-400", 0.0, DOUBLE),
        ("double x", True, 1.0, None),
        (
            ".FloatValue x",
            2**24 + 1,
            2**24,
            "the number is rounded to a google.protobuf.FloatValue",
        ),
        (TIME, time(1, 0, 0, 2_999), "01:00:00.002", "the time is rounded down to time-millis"),
        (
            logical("long", "time-micros"),
            "01:00:00.0000019",
            time(1, 0, 0, 1),
            "the time is rounded down to time-micros",
        ),
        (
            ["null", MILLIS],
            AT.timestamp() * 1000,
            AT,
            "the float is taken as the integer of a timestamp-millis, not as seconds",
        ),
        ("string", timedelta(seconds=5), "PT5S", None),
        (logical("int", "date"), "2026-01-31T00:00:00", "2026-01-31", None),
        (
            ".Struct x",
            {"a": [2**53 + 1, math.inf, "b", True]},
            {"a": [2**53, None, "b", True]},
            "a Struct's numbers are finite doubles or null",
        ),
        (
            "int32 x",
            None,
            0,
            "None is sent as the field's default, because the field is not optional",
        ),
        ("oneof int32 x", None, None, None),
    ],
)
def test_nearest_value_is_stored(kind, given, nearest, loss):
    codec = codec_of(kind)

    body, losses = written(codec, {"x": given})

    assert (body, losses) == (codec.encode({"x": nearest}), {"R.x": loss} if loss else {})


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


@pytest.mark.parametrize("kind", [["string", "null"], "oneof string x", "int32 x"])
def test_nan_leaves_a_field_without_floats_empty_but_a_number_does_not(kind):
    codec, loss = codec_of(kind), "the field has no NaN or infinity, so it is left empty"

    assert written(codec, {"x": math.nan}) == (codec.encode({"x": None}), {"R.x": loss})
    with rejects("field x: expected"):
        written(codec, {"x": 1.5})


def test_enum_is_stored_as_its_value():
    codec = codec_of("long")

    assert written(codec, {"x": Enum("Size", "S M").M}) == (codec.encode({"x": 2}), {})


def test_instance_whose_value_fits_nothing_is_rejected_with_its_field():
    with rejects("field x: expected"):
        written(codec_of("long"), of(int)("a"))


@pytest.mark.parametrize("codec", [codec_of("int"), codec_of("int32 x"), json_schema({})])
def test_tolerant_writer_without_a_class_takes_json(codec):
    assert codec.decode(codec.tolerant_writer(None)(b'{"x": 1}')) == {"x": 1}


def test_null_in_json_is_the_default_of_a_protobuf_field():
    codec = protobuf("int32 x")

    with tolerating_losses():
        assert codec.tolerant_writer(None)(b'{"x": null}') == codec.encode({"x": 0})


def test_nan_in_json_leaves_an_optional_integer_empty():
    codec = codec_of(["null", "long"])

    with tolerating_losses() as losses:
        body = codec.tolerant_writer(None)(b'{"x": "NaN"}')

    assert (codec.decode(body), list(losses)) == ({"x": None}, ["R.x"])
