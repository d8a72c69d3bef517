"""A reader resolves unions, keys and later versions without guessing, or rejects the record."""

from datetime import date
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any

import msgspec
import pydantic
import pytest

from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    json_schema,
    logical,
    mapping,
    model,
    of,
    protobuf,
    record,
    rejects,
)
from tests.common.schemas.values.test_plain_json import Middle, Mixed
from tests.common.schemas.values.test_reading_types import DAY, ID, A, E, Other, Tagged, Texts, read
from tests.common.schemas.values.topic import assert_same

X = record(x="int")
WITH_DEFAULT = record(x=("int", {"default": 3}))
MILLIS = logical("long", "timestamp-millis")
Switch = Enum("Switch", {"ON": True})


@pytest.mark.parametrize(
    ("schema", "value", "kind", "expected"),
    [
        ("string", "ä", Annotated[bytes, msgspec.Meta(min_length=1)], "ä".encode()),
        ("int", 1, Mixed, Mixed.ONE),
        (["int", "null"], 1, float | None, 1.0),
        (["int", "null"], None, float | None, None),
        ([record("E"), enum("A", "B", name="F")], "B", E | None, E.B),
        ([record("a.A", x="int"), record("b.A", y="int")], {"x": 1}, A, A(1)),
        ([enum("A", "B", name="E"), "string"], {"string": "b"}, E | bytes, b"b"),
        ([enum("A", "B", name="E"), "string"], {"string": "b"}, E | None, E.B),
        (X, {"x": 1}, Texts | dict, {"x": 1}),
        (mapping("int"), {"x": 1}, A | Any, A(1)),
        (record(type="string", x="int"), {"type": "Tagged", "x": 1}, Tagged, Tagged(1)),
        (record(a="int", c="int"), {"a": 1, "c": 3}, Middle, Middle(1, 2, 3)),
        (record(x=["null", "int"]), {"x": None}, dict, {"x": None}),
    ],
    ids=repr,
)
def test_value_is_read_as_the_readers_type(schema, value, kind, expected):
    assert_same(read(schema, value, kind), expected)


@pytest.mark.parametrize(
    ("schema", "value", "kind", "message"),
    [
        ([record("A", x="int"), record("C", x="long")], {"x": 2**40}, A, "expected A, but got C"),
        (DAY, 1, float, "Expected `float`"),
        (array("string"), ["a"], list[int] | list[bool], "field [0]: Expected `int`"),
        (record(x="double"), {"x": 0.5}, A | Texts, "field x: expected an integer"),
    ],
    ids=repr,
)
def test_value_that_no_member_can_hold_is_rejected_with_the_first_reason(
    schema, value, kind, message
):
    with rejects(message):
        read(schema, value, kind)


@pytest.mark.parametrize("index", [0, 1])
def test_record_that_is_read_without_a_class_keeps_its_branch(index):
    codec, body = avro([record("A", x="int"), record("B", x="int")]), bytes([2 * index, 2])

    assert codec.encode(codec.reader(Any)(body)) == codec.encode(codec.decode(body)) == body


def test_record_whose_fields_tell_its_branch_is_shown_without_its_name():
    assert avro([record("A", x="int"), record("B", y="int")]).to_json(b"\0\2") == b'{"x":1}'


@pytest.mark.parametrize(
    ("old", "value", "later", "kind", "expected"),
    [
        (array(record()), [{}], [[array(WITH_DEFAULT), "null"]], list[A], [A(3)]),
        (
            mapping(record()),
            {"k": {}},
            [[mapping(WITH_DEFAULT), "null"]],
            dict[str, A],
            {"k": A(3)},
        ),
        (record(), {}, [[WITH_DEFAULT, "null"]], A, A(3)),
        (record(), {}, [record(y="int"), WITH_DEFAULT], A, A(3)),
        (
            record("First"),
            {},
            [WITH_DEFAULT | {"aliases": ["Second"]}, record("Second") | {"aliases": ["First"]}],
            A,
            A(3),
        ),
        (
            [enum("A", "B", name="Earlier"), "string"],
            {"string": "b"},
            [[enum("A", "B", aliases=["Earlier"]), "bytes"]],
            E | bytes,
            b"b",
        ),
        (
            [record("Earlier", x="int"), record("B", x="int")],
            {"B": {"x": 1}},
            [[record("A", x="int") | {"aliases": ["Earlier"]}, record("B", x="int")]],
            A | dict,
            {"x": 1},
        ),
        ("int", 1, [MILLIS, DAY], date, date(1970, 1, 2)),
        ("int", 1, [[DAY, "string"]], Decimal | date, date(1970, 1, 2)),
        ("int", 1, [DAY], Decimal | float, 1.0),
        ("int", 1, ["string"], Decimal | str, Decimal(1)),
    ],
    ids=repr,
)
def test_later_avro_versions_are_searched_for_the_type_that_corresponds(
    old, value, later, kind, expected
):
    assert_same(read(old, value, kind, *later), expected)


def test_versions_in_other_formats_are_skipped():
    versions = [json_schema({}), protobuf("int32 x"), avro(WITH_DEFAULT)]

    assert avro(record()).reader(A, versions)(b"") == A(3)


@pytest.mark.parametrize(
    ("old", "value", "new", "kind", "message"),
    [
        (record(), {}, X, A, "field x: it is missing in the record"),
        (record(x=array("int")), {"x": [1, 2]}, X, A, "field x: Expected `int`, got `array`"),
        (enum("C"), "C", enum("A", "B", name="Unrelated", default="B"), E, "Invalid enum value"),
    ],
    ids=repr,
)
def test_avro_version_that_does_not_resolve_a_value_supplies_none(old, value, new, kind, message):
    with rejects(message):
        read(old, value, kind, new)


@pytest.mark.parametrize(
    ("old", "value", "later", "annotation", "expected"),
    [
        ("E x", 1, ["int32 x", "E x"], E, E.B),
        ("E x", 1, ["bool x"], bool, True),
        ("int32 x", 1, ["E x"], Other, Other.B),
        ("repeated string x", [], ["repeated string x", "string x"], str, ""),
        ("oneof int32 x", None, ["oneof int32 x", "int32 x"], int, 0),
    ],
    ids=repr,
)
def test_later_protobuf_versions_are_searched_for_the_field_that_the_class_has(
    old, value, later, annotation, expected
):
    codec = protobuf(old, "A OLD")
    reader = codec.reader(of(annotation), [protobuf(each) for each in later])

    assert_same(reader(codec.encode({"x": value})).x, expected)


@pytest.mark.parametrize(
    ("field", "annotation", "value"),
    [
        ("repeated int32 x", list[int] | str, [1]),
        ("map bool int32 x", dict[bool, int], {True: 1}),
        ("map bool int32 x", dict[Switch, int], {Switch.ON: 1}),
    ],
    ids=repr,
)
def test_protobuf_container_arrives_without_other_versions(field, annotation, value):
    codec, cls = protobuf(field), of(annotation)

    assert_same(codec.reader(cls, None)(codec.writer(cls)(cls(value))).x, value)


def test_model_reads_a_uuid_from_text_by_its_own_rules():
    assert read(record(x="string"), {"x": ID.urn}, model(type(ID))).x == ID


def test_field_that_a_model_reads_by_its_alias_is_not_kept_as_an_unknown_one():
    cls = model(int, pydantic.Field(validation_alias="X"), __config__={"extra": "allow"})

    value = read(record(x="int", y="int"), {"x": 1, "y": 2}, cls)

    assert (value.x, value.model_extra) == (1, {"y": 2})


def test_model_that_does_not_validate_by_alias_is_built_by_names():
    config = {"validate_by_alias": False, "validate_by_name": True}
    cls = model(int, pydantic.Field(alias="X"), __config__=config)

    assert read(record(X="int"), {"X": 1}, cls).x == 1


@pytest.mark.parametrize(
    ("schema", "value"),
    [(X, {"x": 1}), (record(at=array("int")), {"at": [1]})],
    ids=["name", "path"],
)
def test_field_with_an_alias_path_is_read_by_its_name_or_its_path(schema, value):
    cls = model(int, pydantic.Field(validation_alias=pydantic.AliasPath("at", 0)))

    assert read(schema, value, cls).x == 1


@pytest.mark.parametrize("old", ["int32", "int64", "uint32", "uint64"])
def test_varint_is_read_as_the_boolean_that_a_later_version_has(old):
    codec = protobuf(f"{old} x")

    assert codec.reader(of(bool), [protobuf("bool x")])(codec.encode({"x": 2})).x is True
