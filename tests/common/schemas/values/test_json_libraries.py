"""JSON follows the rules of each class's own library, also where a type is taken apart."""

import math
from datetime import date, time, timedelta, timezone
from typing import Annotated

import attrs
import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.json_schema import json_of
from ottla.common.schemas.codec.json_values import json_reader, write_json
from ottla.common.schemas.errors import InvalidSchemaError
from tests.common.schemas.codec.small_schemas import json_schema, model, of, rejects
from tests.common.schemas.values.test_examples import Cleanup
from tests.common.schemas.values.test_plain_json import (
    A,
    Either,
    Level,
    Model,
    Renamed,
    Texts,
    Unknown,
    Wide,
)
from tests.common.schemas.values.test_reading_types import Tagged
from tests.common.schemas.values.topic import assert_same

Twin, Words = model(int, name="Twin"), model(str, name="Words")
BY_SIGN = Annotated[
    Annotated[Model, pydantic.Tag("gain")] | Annotated[Twin, pydantic.Tag("loss")],
    pydantic.Discriminator(lambda fields: "gain" if fields["x"] > 0 else "loss"),
    "a change of the balance",
]
Outer = pydantic.create_model("Outer", inner=(Renamed, ...), n=(int, ...))
Flags = model(dict[bool, Renamed])


@pytest.mark.parametrize(
    ("kind", "text", "expected"),
    [
        (tuple[Model, Tagged], b'[{"x":1},{"x":2}]', (Model(x=1), Tagged(2))),
        (BY_SIGN, b'{"x":-1}', Twin(x=-1)),
        (Either | int | str | None, b'"a"', "a"),
        (Outer, b'{"inner":{"X":1},"n":2}', Outer(inner=Renamed(x=1), n=2)),
        (Flags, b'{"x":{"yes":{"X":1}}}', Flags(x={True: Renamed(x=1)})),
    ],
    ids=lambda each: each if type(each) is bytes else "",
)
def test_json_is_read_as_the_readers_type(kind, text, expected):
    assert_same(json_reader(kind)(text), expected)


@pytest.mark.parametrize("kind", [Model, Model | None])
def test_model_raises_the_errors_of_pydantic(kind):
    with rejects("Field required", pydantic.ValidationError):
        json_reader(kind)(b"{}")


@pytest.mark.parametrize("other", [int, Model | Words])
def test_strict_model_with_a_renamed_field_stays_strict(other):
    renamed = pydantic.Field(serialization_alias="X", strict=True)
    cls = pydantic.create_model("R", x=(int, renamed), y=(other, None))

    with rejects("valid integer", pydantic.ValidationError):
        json_reader(cls)(b'{"X":"1"}')


def test_scalar_that_no_member_reads_is_rejected_by_a_scalar_member():
    with rejects("Expected `int`, got `str`", ValueError):
        json_reader(int | A | Texts)(b'"a"')


def test_unsupported_type_outside_a_class_is_reported_without_a_field():
    with pytest.raises(TypeError, match=r"^Unknown is not supported"):
        json_reader(Unknown)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (Cleanup(), b'{"dryRun":false}'),
        (msgspec.Raw(b"1e999"), b"1e999"),
        ([time(tzinfo=timezone(timedelta(hours=5, minutes=30)))], b'["00:00:00+05:30"]'),
        (Wide(1), b'{"x":1,"y":0}'),
    ],
)
def test_value_is_written_as_its_library_reads_it(value, text):
    assert write_json(value) == text


@pytest.mark.parametrize(
    ("value", "message"),
    [
        (of(int | Level | None)(Level.LOW), "field x: <Level.LOW: 1> would arrive as 1"),
        (attrs.make_class("Reading", ["x"])(math.nan), "field x: JSON has no nan"),
        ({date(1970, 1, 2): math.nan}, "field 1970-01-02: JSON has no nan"),
    ],
    ids=["union", "attrs", "key"],
)
def test_value_that_would_not_arrive_is_rejected_with_its_field(value, message):
    with rejects(message):
        write_json(value)


@pytest.mark.parametrize("text", [b"NaN", b"-Infinity"])
def test_number_that_json_does_not_have_is_not_stored(text):
    with rejects("the data is not valid JSON"):
        json_schema({}).from_json(text)


def test_decoded_value_that_json_cannot_hold_is_a_mismatch():
    with rejects("the value cannot be written as JSON"):
        json_of("\ud800")


def test_error_quotes_the_pattern_that_python_cannot_evaluate():
    with pytest.raises(InvalidSchemaError, match=r"the pattern .*p\{L\}"):
        json_schema({"pattern": r"\p{L}"}).from_json(b'"a"')
