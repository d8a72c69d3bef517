"""Rarer classes and unions arrive, or are rejected with a reason."""

import math
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Annotated, Any, Literal, TypeVar
from uuid import UUID

import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.base import DecodingLimitError, SchemaMismatchError
from ottla.common.schemas.codec.json_values import json_reader, write_json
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
from tests.common.schemas.values.test_reading_types import read
from tests.common.schemas.values.test_writing_classes import POSITIVE, A, B, E, Ids, stored
from tests.common.schemas.values.topic import assert_same

T = TypeVar("T")
ID = UUID(int=5)
AT = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
MILLIS = logical("long", "timestamp-millis")


class Swapped(pydantic.BaseModel):
    """Writes ``a`` as ``new``; an older writer called it ``old``, and ``b`` is another field."""

    a: int = pydantic.Field(
        0, serialization_alias="new", validation_alias=pydantic.AliasChoices("old", "b")
    )
    c: int = pydantic.Field(0, serialization_alias="b")


def test_field_is_read_by_an_alias_but_not_by_the_name_that_another_writes():
    for fields, a, c in (({"old": 1}, 1, 0), ({"b": 2}, 0, 2), ({"new": 3, "old": 1}, 3, 0)):
        schema = record(**dict.fromkeys(fields, "long"))

        for value in (json_reader(Swapped)(write_json(fields)), read(schema, fields, Swapped)):
            assert (value.a, value.c) == (a, c)


def test_field_is_written_under_an_alias_that_the_schema_has():
    assert stored(record(old="long", b="long"), Swapped(old=1, c=2)) == {"old": 1, "b": 2}


@pytest.mark.parametrize(
    ("annotation", "value", "schema"),
    [
        (Any, 1, ["null", "string", "long"]),
        (Any | None, "a", ["null", "long", "string"]),
        (Any | None, AT, ["null", "string", MILLIS]),
        (Ids | None, Ids([1]), ["null", array("long")]),
        (POSITIVE | str, 1, ["string", "long"]),
        (E | None, E.A, ["null", enum("A", name="Other"), enum("A", "B")]),
        (Literal["A"] | int, "A", ["long", "string", enum("A")]),
        (A | B, B(1), [record("A", x="long"), record("B", x="long")]),
        (A | B, B(1), [record("A", x="long"), record("Other", x="long")]),
        (float | int, 1, ["double", "long"]),
        (bool | int, True, ["long", "boolean"]),
        (bytes | UUID, ID, ["bytes", logical("string", "uuid")]),
        (list[int] | dict[str, int], {"a": 1}, [array("long"), mapping("long")]),
        (frozenset[int], frozenset({1}), array("double")),
        (dict[UUID, date], {ID: date(1970, 1, 2)}, mapping("string")),
        (dict[date, int], {date(1970, 1, 2): 1}, mapping("long")),
        (Decimal, Decimal("1.5"), "string"),
        (bytearray, bytearray(b"a"), "bytes"),
    ],
    ids=repr,
)
@pytest.mark.parametrize("holder", [of, model])
def test_member_of_a_union_or_container_arrives_as_itself(annotation, value, schema, holder):
    if holder is model and annotation is bytearray:
        annotation, value = bytes, bytes(value)
    cls, codec = holder(annotation), avro(record(x=schema))

    assert_same(codec.reader(cls)(codec.writer(cls)(cls(x=value))).x, value)


def test_wrapped_member_that_a_reader_would_take_for_another_is_rejected():
    with rejects("field x: "):
        stored(record(x=array("long")), of(list[int] | Ids)(Ids([1])))


def test_dictionary_with_another_key_than_its_type_is_named_by_that_key():
    with rejects("field x: 1 would arrive as '1'"):
        write_json(of(dict[Any, int])({"a": 0, 1: 1}))


def test_value_of_a_type_variable_is_checked_as_an_untyped_one():
    assert write_json(of(T)((1,))) == b'{"x":[1]}'
    with rejects("field x: two keys"):
        write_json(of(T)({1: 1, "1": 2}))


def test_class_with_an_unresolved_inner_annotation_is_checked_by_its_values():
    inner = make_dataclass("Inner", [("y", "Missing")])

    assert write_json(of(inner)(inner(1))) == b'{"x":{"y":1}}'
    with rejects("field x.y: JSON has no nan"):
        write_json(of(inner)(inner(math.nan)))


def test_object_that_no_library_knows_is_rejected():
    class Unknown:
        pass

    for schema in ("string", array("int"), ["int", "string"], enum("A")):
        with rejects("expected "):
            avro(schema).encode(Unknown())
    with rejects("Unknown is not supported", TypeError):
        write_json([Unknown()])


def test_value_that_contains_itself_is_too_deep_also_within_a_union():
    value = {}
    value["x"] = value

    with pytest.raises(DecodingLimitError):
        avro(record(x=["int", "string", "R"])).encode(value)


def test_constraint_of_a_container_is_checked_when_it_is_read():
    short = Annotated[list[object], msgspec.Meta(max_length=1)]

    assert read(array("int"), [1], short) == [1]
    with rejects("length <= 1"):
        read(array("int"), [1, 2], short)


def test_index_beyond_the_symbols_is_rejected_by_any_reader():
    for kind in (Any, str, E):
        with rejects("the index is 2, but there are 2 symbols"):
            avro(enum("A", "B")).reader(kind)(b"\4")


@pytest.mark.parametrize("holder", [dict, of(dict[int, int])])
def test_equal_protobuf_keys_have_equal_bytes(holder):
    write = protobuf("map int32 int32 x").writer(holder, is_key=True)
    numbers = range(40)

    assert len({write(holder(x=dict.fromkeys(each, 1))) for each in (numbers, numbers[::-1])}) == 1


def test_null_is_rejected_for_a_type_without_it():
    with rejects("`null`"):
        read(["null", "long"], None, int)


def test_optional_value_is_converted():
    assert_same(read(["null", "long"], 1, float | None), 1.0)


@pytest.mark.parametrize(
    ("schema", "value", "kind"), [(logical("string", "uuid"), ID, int), ("long", 1, UUID)]
)
def test_uuid_is_no_number(schema, value, kind):
    with rejects("Expected `"):
        read(schema, value, kind)


def test_uuid_is_read_as_text_by_a_reader_that_ignores_its_logical_type():
    assert_same(read(logical("string", "uuid"), ID, str), str(ID))


class Tree(pydantic.BaseModel):
    at: Any = None
    below: list["Tree"] = []


@dataclass
class Chain:
    link: A | Tree | None = None
    following: "Chain | None" = None


@pytest.mark.parametrize("value", [Tree(below=[Tree(at=1)]), Chain(following=Chain(A(2)))])
def test_class_that_contains_itself_is_read_from_json(value):
    assert json_reader(type(value))(write_json(value)) == value


def test_model_that_pydantic_fails_to_read_is_rejected_with_a_reason():
    slotted = make_dataclass("Slotted", [("cents", int, 0)], slots=True)
    aliased = pydantic.create_model("Aliased", cents=(int, pydantic.Field(alias="amount")))
    order = pydantic.create_model(
        "Order", __config__=pydantic.ConfigDict(extra="allow"), price=(aliased | slotted, ...)
    )

    with pytest.raises(SchemaMismatchError, match="Order would not read it back"):
        write_json(order(price=aliased(amount=1)))


@pytest.mark.parametrize("value", [5, (1, True)])
def test_union_of_a_tuple_and_a_constrained_type_arrives(value):
    cls = of(Annotated[int, msgspec.Meta(ge=0)] | tuple[int, bool])

    assert_same(json_reader(cls)(write_json(cls(value))), cls(value))
