"""An instance inside a plain value or a field of type ``Any`` arrives unchanged, or is rejected."""

from dataclasses import make_dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Literal
from uuid import UUID

import msgspec
import pydantic
import pytest

from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    logical,
    mapping,
    model,
    of,
    protobuf,
    record,
    rejects,
)
from tests.common.schemas.values.test_writing_classes import A, B, Doubling, E, Ids, stored
from tests.common.schemas.values.topic import assert_same

AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
PRICE = logical("bytes", "decimal", precision=4, scale=2)
SCALARS = array(["long", "string"])
Terse = msgspec.defstruct("Terse", [("x", int), ("y", int, 0)], omit_defaults=True)
Hidden = pydantic.create_model("Hidden", x=(int, ...), y=(int, pydantic.Field(0, exclude=True)))
Twin = make_dataclass("A", [("y", str)])
Symbol = Enum("Symbol", {"FIRST": "A"})


class Unknown:
    pass


@pytest.mark.parametrize(
    ("value", "kind", "message"),
    [
        (of(bytes)(b"\xff"), "string", "x: b'\\xff' would arrive as"),
        (of(str)("\ud800"), "bytes", "x: '\\ud800' would arrive as '?'"),
        (model(pydantic.SecretStr)(x="a"), "string", "x: SecretStr('**********') would arrive as"),
        (of(int | float)(1), "double", "x: 1 would arrive as 1.0"),
        (Terse(1, 2), "long", "y: 2 would arrive as 0"),
        (Hidden(x=1, y=2), "long", "y: 2 would arrive as 0"),
        (Doubling(1), "long", "x: 2 would arrive as 4"),
    ],
    ids=lambda each: each if type(each) is str else "",
)
def test_instance_that_would_change_is_rejected_wherever_it_is(value, kind, message):
    inner = record("In", x=kind)
    codec = protobuf("S x", S=f"{'int64' if kind == 'long' else kind} x")

    with rejects(f"field [0].{message}"):
        stored(array(inner), [value])
    with rejects(f"field x.{message}"):
        avro(record(x=["int", "string", inner])).encode({"x": value})
    for holder in (dict, of(Any)):
        with rejects(f"field x.{message}"):
            stored(record(x=["null", inner]), holder(x=value))
        with rejects(f"field x.{message}"):
            codec.writer(holder)(holder(x=value))


@pytest.mark.parametrize(
    ("annotation", "value", "schema", "expected"),
    [
        (Any, "a", ["null", "string"], "a"),
        (Any | None, 1, ["null", "long"], 1),
        (Annotated[bytes, msgspec.Meta(min_length=1)], b"a", "string", "a"),
        (bytes, b"\1", PRICE, Decimal("0.01")),
        (Decimal, Decimal("0.5"), "double", 0.5),
        (date | None, date(1970, 1, 2), ["null", "string"], "1970-01-02"),
        (Literal["a"], "a", "string", "a"),
        (Literal[E.B], E.B, enum("A", "B"), "B"),
        (list[int] | list[str], [1], SCALARS, [1]),
        (list[int] | list[str], ["a"], SCALARS, ["a"]),
        (dict[str, int], {"x": 1}, record("In", x="long"), {"x": 1}),
        (dict[float, int], {1: 2}, mapping("long"), {"1": 2}),
        (A | Symbol, A(1), [record("Symbol", x="long"), enum("A", name="F")], {"x": 1}),
        (A | Twin, Twin("a"), [record("a.A", x="long"), record("b.A", y="string")], {"y": "a"}),
        (Terse, Terse(1), record("In", x="long"), {"x": 1}),
        (Hidden, Hidden(x=1), record("In", x="long"), {"x": 1}),
    ],
    ids=repr,
)
def test_instance_in_a_list_is_stored_in_the_schemas_types(annotation, value, schema, expected):
    (element,) = stored(array(record(x=schema)), [of(annotation)(value)])

    assert element == {"x": expected}


@pytest.mark.parametrize(
    ("annotation", "value", "schema", "message"),
    [
        (str, UUID(int=5), "string", ": expected str, but got UUID("),
        (E, "c", "string", ": expected E, but got 'c'"),
        (A, B(1), record("In", x="long"), ": expected A, but got B(x=1)"),
        (list[int] | list[str], [1.5], SCALARS, "[0]: expected int, but got 1.5"),
        (Unknown, Unknown(), "string", ": Unknown is not supported"),
        (A | B, A(1), record("B", x="long"), f": {A} has no place in the schema"),
        (A, A(1), [record("P", x="string"), record("Q", x="boolean")], ".x: expected a string"),
    ],
    ids=lambda each: each if type(each) is str else "",
)
def test_instance_in_a_list_is_rejected_with_its_field(annotation, value, schema, message):
    with rejects(f"field [0].x{message}"):
        stored(array(record(x=schema)), [of(annotation)(value)])


@pytest.mark.parametrize(
    ("field", "value", "expected"),
    [
        ("S x", Terse(1), {"x": 1}),
        ("repeated int32 x", Ids([1, 2]), [1, 2]),
        ("repeated S x", pydantic.RootModel[list[A]]([A(1)]), [{"x": 1}]),
        ("map string int32 x", A(1), {"x": 1}),
        ("map string S x", pydantic.RootModel[dict[str, A]]({"a": A(1)}), {"a": {"x": 1}}),
        (".Timestamp x", pydantic.RootModel[datetime](AT), "2026-01-31T12:00:00Z"),
        (".Struct x", of(str)("a"), {"x": "a"}),
        ("E x", pydantic.RootModel[E](E.B), "B"),
    ],
    ids=repr,
)
def test_instance_is_stored_in_any_kind_of_protobuf_field(field, value, expected):
    codec = protobuf(field, S="int32 x")

    assert_same(codec.decode(codec.encode({"x": value})), {"x": expected})


def test_number_that_the_protobuf_library_rejects_is_a_mismatch_of_the_instance():
    with rejects("field x: Value out of range"):
        protobuf("S x", S="int32 x").encode({"x": Terse(2**31)})
