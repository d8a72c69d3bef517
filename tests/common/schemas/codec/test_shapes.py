"""A shape describes what an annotation allows, and how well it fits a type of a schema."""

from collections import Counter
from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import date, datetime
from enum import Enum
from itertools import islice
from types import NoneType
from typing import Annotated, Any, Generic, Literal, LiteralString, NamedTuple, Protocol, TypeVar

import msgspec
import pydantic
import pytest
from typing_extensions import TypeAliasType, TypedDict

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.json_values import json_reader, write_json
from ottla.common.schemas.codec.matching import Fit, fit
from ottla.common.schemas.codec.schema_types import reachable, type_name
from ottla.common.schemas.codec.shapes import shape_of
from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    mapping,
    model,
    of,
    record,
    rejects,
)
from tests.common.schemas.values.test_examples import Cleanup, Node
from tests.common.schemas.values.test_plain_json import Mixed, Renamed, Unknown, always_equal
from tests.common.schemas.values.test_reading_types import A, Cat, Dog, E, Point, Tagged, Wide, read
from tests.common.schemas.values.test_writing_classes import DOUBLING, POSITIVE, Doubling, Ids
from tests.common.schemas.values.topic import assert_same

T = TypeVar("T")
AS_TEXT = pydantic.PlainSerializer(str)


def member_of(cls):
    return shape_of(cls).members[0]


@pytest.mark.parametrize(
    ("annotation", "kind", "cls"),
    [
        (Any, shapes.Anything, None),
        (object, shapes.Anything, None),
        (T, shapes.Anything, None),
        (None, shapes.Scalar, NoneType),
        (LiteralString, shapes.Shape, None),
        (Literal[1, 2], shapes.Choice, None),
        (Literal[1, "a"], shapes.Either, None),
        (tuple, shapes.Items, tuple),
        (tuple[int], shapes.Row, tuple),
        (tuple[int, ...], shapes.Items, tuple),
        (TypeAliasType("Counts", list[list[int]]), shapes.Items, list),
        (pydantic.AwareDatetime, shapes.Scalar, datetime),
    ],
    ids=repr,
)
def test_annotation_has_the_shape_of_its_kind(annotation, kind, cls):
    shape = shape_of(annotation)

    assert (type(shape), shape.cls) == (kind, cls)


@pytest.mark.parametrize(
    "cls",
    [
        Unknown,
        Enum("Partly", {"ONE": 1, "PAIR": (1, 2)}),
        type("EmailStr", (), {}),
        type("Coordinates", (tuple,), {}),
        pydantic.SecretStr,
    ],
)
def test_class_without_fields_is_left_to_its_library_each_time_that_it_occurs(cls):
    items = shape_of(tuple[cls, cls]).items

    assert [(type(each), each.cls) for each in items] == [(shapes.Shape, cls)] * 2


def test_root_model_is_described_each_time_that_it_occurs():
    assert [type(each) for each in shape_of(tuple[Ids, Ids]).items] == [shapes.Wrapper] * 2


def test_alias_that_contains_itself_is_left_to_its_library():
    type Tree = list[list[Tree]]

    assert type(shape_of(Tree)) is shapes.Shape


def test_each_part_of_a_class_that_contains_itself_is_listed_once():
    parts = islice(shapes.parts_of(shape_of(of(Node))), 10)

    assert [path for path, _ in parts] == ["", "x", "x.next", "x.next"]


def test_each_type_of_a_schema_is_listed_once():
    root = avro(record(a=array("long"), b=mapping("long"))).root

    assert Counter(map(type_name, reachable(root))) == Counter(["R", "array", "map", "long"])


@dataclass
class Box(Generic[T]):
    x: T


@dataclass
class Weighed(Box[float], Generic[T]):
    y: T


@dataclass
class Crate(Box[list[T]]):
    y: T


@dataclass
class Shipment(Crate[date]):
    pass


@dataclass
class Express(Shipment):
    pass


class Sized(Protocol[T]):
    pass


@dataclass
class Rebound(Box[float], Sized[T], Generic[T]):
    x: T


@dataclass
class Open(Generic[T]):
    x: Box


class Entry(TypedDict, Generic[T]):
    x: T


class WeighedEntry(Entry[float], Generic[T]):
    y: T


class Single(NamedTuple, Generic[T]):
    x: T


@pytest.mark.parametrize(
    ("kind", "annotations"),
    [
        (Box, [T]),
        (Box[int], [int]),
        (Weighed[int], [float, int]),
        (Weighed, [float, T]),
        (Crate[int], [list[int], int]),
        (Shipment, [list[date], date]),
        (Express, [list[date], date]),
        (Rebound[int], [int]),
        (Open[int], [Box]),
        (WeighedEntry[int], [float, int]),
        (Single[int], [int]),
    ],
    ids=repr,
)
def test_type_variable_has_the_argument_of_the_class_that_declares_the_field(kind, annotations):
    assert [each.shape.annotation for each in shape_of(kind).members] == annotations


def test_integer_is_not_rounded_because_a_base_class_uses_its_type_variable_for_a_float():
    value = read(record(x="double", y="long"), {"x": 1, "y": 2**53 + 1}, Weighed[int])

    assert_same(value, Weighed(1.0, 2**53 + 1))


def test_annotation_may_name_a_nested_class_or_the_type_that_its_field_is_named_after():
    @dataclass
    class Event:
        class Kind(Enum):
            OPENED = 1

        kind: "Kind"
        date: "date" = None

    assert [each.shape.cls for each in shape_of(Event).members] == [Event.Kind, date]


class Early(pydantic.BaseModel):
    x: "Late"


class Late(pydantic.BaseModel):
    x: int


def test_model_may_name_a_model_that_is_defined_after_it():
    assert member_of(Early).shape.cls is Late


def test_pydantic_dataclass_without_fields_arrives():
    cls = pydantic.dataclasses.dataclass(make_dataclass("Ping", []))

    assert json_reader(cls)(write_json(cls())) == cls()


def two(**options):
    return make_dataclass("Two", [("x", int), ("y", int, field(default=0, **options))])


def struct(**options):
    return msgspec.defstruct("R", [("x", int)], **options)


@pytest.mark.parametrize(
    ("cls", "takes_positions"),
    [
        (two(), True),
        (two(kw_only=True), False),
        (two(init=False), False),
        (make_dataclass("Salted", [("salt", InitVar[int]), ("x", int)]), False),
        (struct(), True),
        (struct(tag=True), False),
        (struct(kw_only=True), False),
    ],
)
def test_class_takes_positions_only_if_its_constructor_takes_exactly_its_fields(
    cls, takes_positions
):
    assert shape_of(cls).takes_positions is takes_positions


@pytest.mark.parametrize(
    ("cls", "is_plain"),
    [
        (two(), True),
        (two(compare=False), False),
        (of(int, eq=False, namespace={"__eq__": always_equal}), False),
        (struct(), True),
        (struct(bases=(struct(namespace={"__eq__": always_equal}),)), False),
        (Late, True),
        (type("Lenient", (Late,), {"__eq__": always_equal, "__module__": __name__}), False),
    ],
)
def test_equality_is_plain_only_if_it_is_generated_and_compares_all_fields(cls, is_plain):
    assert shape_of(cls).has_plain_equality is is_plain


@pytest.mark.parametrize(
    ("cls", "has_rules"),
    [
        (of(POSITIVE), True),
        (of(Annotated[int, 5]), False),
        (model(Annotated[int, "a count"]), False),
        (model(Annotated[int, DOUBLING]), True),
        (model(pydantic.AwareDatetime), True),
        (model(of(int, namespace={"__post_init__": lambda _: None})), True),
    ],
)
def test_field_has_rules_if_reading_may_reject_or_change_its_value(cls, has_rules):
    assert member_of(cls).shape.has_rules is has_rules


@pytest.mark.parametrize(
    ("annotation", "has_serializer"),
    [
        (int, False),
        (Annotated[int, DOUBLING], False),
        (Annotated[int, "a count"], False),
        (list[Annotated[int, AS_TEXT]], True),
        (model(Annotated[int, AS_TEXT]), False),
        (pydantic.AnyUrl, True),
    ],
)
def test_field_has_a_serializer_if_only_its_model_can_write_it(annotation, has_serializer):
    assert member_of(model(annotation)).has_serializer is has_serializer


@pytest.mark.parametrize(
    ("default", "is_required"),
    [(..., True), (0, False), (pydantic.Field(default_factory=int), False)],
)
def test_field_of_a_model_is_required_unless_it_has_a_default(default, is_required):
    assert member_of(model(int, default)).is_required is is_required


def test_struct_in_a_model_is_not_converted_by_pydantic():
    inner = member_of(model(Doubling, __config__={"arbitrary_types_allowed": True})).shape

    assert [each.in_pydantic for _, each in shapes.parts_of(inner)] == [False, False]


@pytest.mark.parametrize("is_array", [True, False])
def test_struct_is_an_array_if_it_is_declared_as_one(is_array):
    assert shape_of(struct(array_like=is_array)).is_array is is_array


@pytest.mark.parametrize(
    ("annotation", "value", "is_declared"),
    [
        (Literal["a", "b"], "b", True),
        (Literal["a", "b"], "c", False),
        (Literal[1], True, False),
        (Literal[E.A], E.A, True),
        (Literal[E.A], E.B, False),
        (Literal[E.A], "a", False),
        (E, E.A, True),
        (int, True, False),
    ],
    ids=repr,
)
def test_annotation_declares_only_values_of_its_very_type(annotation, value, is_declared):
    assert shapes.declares(shape_of(annotation), value) is is_declared


def test_only_several_classes_have_a_discriminator():
    cat, dog = shape_of(Cat | Dog).members

    assert shapes.discriminator_of([cat, dog]) == ("kind", {"cat": cat, "dog": dog})
    assert shapes.discriminator_of([cat]) is None


def test_model_becomes_plain_with_the_names_that_it_writes_and_without_computed_fields():
    assert shapes.to_plain([Renamed(x=1), Cleanup()]) == [{"X": 1}, {"dryRun": False}]


def test_object_that_no_library_knows_has_no_plain_form():
    with rejects("Unknown is not supported", TypeError):
        shapes.to_plain(Unknown())


def test_strict_model_is_built_from_plain_values_of_other_types():
    strict = model(date, __config__={"strict": True})

    assert shapes.from_plain(strict)({"x": "1970-01-02"}).x == date(1970, 1, 2)


@pytest.mark.parametrize(
    ("annotation", "schema", "expected"),
    [
        (A, record("A", x="int"), (Fit.EXACT, 0)),
        (of(int, name="A_"), record("shop.A", x="int"), (Fit.EXACT, 0)),
        (of(int, name="_A"), record("A", x="int"), (Fit.SIMILAR, 0)),
        (Wide, record(x="int", a="int", b="int"), (Fit.SIMILAR, 3)),
        (Tagged, record(x="int"), (Fit.SIMILAR, 1)),
        (Point, record("Point", x="int", y="int"), (Fit.CONVERTED, 0)),
        (pydantic.RootModel[str | int], "long", (Fit.EXACT, 0)),
        (Any, "null", (Fit.CONVERTED, 0)),
        (int, "null", (Fit.NONE, 0)),
        (None, "int", (Fit.NONE, 0)),
        (float, "int", (Fit.PROMOTED, 0)),
        (Mixed, "int", (Fit.SIMILAR, 0)),
        (Mixed, "double", (Fit.CONVERTED, 0)),
        (E, enum("A"), (Fit.EXACT, 0)),
        (Literal["A"], enum("A"), (Fit.SIMILAR, 0)),
        (str, enum("A"), (Fit.PROMOTED, 0)),
        (int, enum("A"), (Fit.CONVERTED, 0)),
        (tuple[int], array("int"), (Fit.EXACT, 0)),
        (dict, mapping("int"), (Fit.EXACT, 0)),
    ],
    ids=repr,
)
def test_fit_has_a_level_and_the_number_of_fields_that_one_side_lacks(annotation, schema, expected):
    assert fit(shape_of(annotation), avro(schema).root) == expected
