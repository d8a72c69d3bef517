"""Plain JSON is read as types that no library reads alone, and written only if it would arrive."""

import math
from collections import OrderedDict
from dataclasses import field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Literal, NamedTuple, TypedDict

import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.json_values import json_reader, renames_fields, write_json
from ottla.common.schemas.codec.shapes import shape_of
from tests.common.schemas.codec.small_schemas import model, of, rejects
from tests.common.schemas.values.topic import assert_same

AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
A, Texts = of(int, name="A"), of(str, name="Texts")
Wide = make_dataclass("Wide", [("x", int), ("y", int, 0)])
Middle = make_dataclass("Middle", [("a", int), ("b", int, 2), ("c", int, 0)], frozen=True)
Either = A | Texts
"""No library reads this union, so everything around it is taken apart."""
Model, Renamed = model(int, name="Model"), model(int, pydantic.Field(serialization_alias="X"))
Level = IntEnum("Level", {"LOW": 1})
Mixed = Enum("Mixed", {"ONE": 1, "TEXT": "a"})
Holder = of(Either, name="Holder")
Closed = msgspec.defstruct("Closed", [("x", Either)], forbid_unknown_fields=True)
Tagged = msgspec.defstruct("Tagged", [("x", Either)], tag=True)
Root = pydantic.RootModel[list[Renamed]]


class Pair(NamedTuple):
    x: Either
    y: int = 7


@pytest.mark.parametrize(
    ("kind", "text", "expected"),
    [
        (set[of(int, frozen=True) | Mixed], b'["a"]', {Mixed.TEXT}),
        (tuple[Either, date], b'[{"x":1},"1970-01-02"]', (A(1), date(1970, 1, 2))),
        (tuple[Either, ...], b'[{"x":"a"}]', (Texts("a"),)),
        (dict[int, Either], b'{"5":{"x":1}}', {5: A(1)}),
        (dict[int | str, Either], b'{"5":{"x":1},"a":{"x":2}}', {5: A(1), "a": A(2)}),
        (Either | int | str, b'"a"', "a"),
        (Either | None, b"null", None),
        (Either | dict[str, bool], b'{"y":true}', {"y": True}),
        (Wide | A, b'{"x":1}', A(1)),
        (A | Wide, b'{"x":1,"y":0}', Wide(1)),
        (A | Wide, b'{"x":1,"y":2,"z":3}', Wide(1, 2)),
        (Holder, b'{"x":{"x":1},"y":2}', Holder(A(1))),
        (Closed, b'{"x":{"x":1}}', Closed(A(1))),
        (Tagged, b'{"type":"Tagged","x":{"x":1}}', Tagged(A(1))),
        (Tagged, b'{"x":{"x":1}}', Tagged(A(1))),
        (Pair, b'[{"x":1}]', Pair(A(1))),
        (Renamed, b'{"X":1}', Renamed(x=1)),
        (Renamed, b'{"x":1}', Renamed(x=1)),
        (Root, b'[{"X":1}]', Root([Renamed(x=1)])),
        (list[Model], b'[{"x":"1"}]', [Model(x=1)]),
    ],
    ids=repr,
)
def test_json_is_read_as_the_readers_type(kind, text, expected):
    assert_same(json_reader(kind)(text), expected)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (object, {"a": [1]}),
        (Model, Model(x=1)),
        (Any, OrderedDict(a=1.5)),
        (Mixed, Mixed.ONE),
        (datetime, AT.astimezone(timezone(timedelta(minutes=-1)))),
        (Decimal, Decimal("NaN")),
    ],
    ids=repr,
)
def test_field_arrives(annotation, value):
    cls = of(annotation)
    arrived = json_reader(cls)(write_json(cls(value))).x

    assert arrived == value or str(arrived) == str(value) == "NaN"


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (dict[int, Renamed], {5: Renamed(x=1)}),
        (int | Renamed | list[Renamed], [Renamed(x=1)]),
        (Renamed | Texts, Texts("a")),
        (Renamed | date, date(1970, 1, 2)),
    ],
    ids=repr,
)
def test_model_that_contains_a_renamed_field_arrives(annotation, value):
    cls = model(annotation, __config__={"extra": "allow"})

    assert_same(json_reader(cls)(write_json(cls(x=value, more=[1]))), cls(x=value, more=[1]))


def test_strict_model_with_a_renamed_field_is_read_by_the_rules_for_json():
    cls = model(date, pydantic.Field(serialization_alias="X", strict=True))

    assert json_reader(cls)(b'{"X":"1970-01-02"}').x == date(1970, 1, 2)


@pytest.mark.parametrize(
    ("kind", "text", "message"),
    [
        (tuple[Either, int], b'[{"x":1}]', "expected 2 items, but got 1"),
        (Mixed, b"true", "expected one of 1, 'a', but got True"),
        (Mixed, b"[]", "expected one of 1, 'a', but got []"),
        (Holder, b"{}", "field x: it is missing"),
        (of(Holder), b'{"x":{}}', "field x.x: it is missing"),
        (Holder, b'{"x":{"x":null}}', "field x: Expected `int`, got `null`"),
        (Closed, b'{"x":{"x":1},"y":2}', "Closed has no field y"),
        (Tagged, b'{"type":"Other","x":{"x":1}}', "field type: "),
        (Either | int, b' {"y":1}', "missing required field `x`"),
        (Either | int, b'"a"', "Expected `int`, got `str`"),
        (Renamed, b"{}", "Field required"),
    ],
    ids=repr,
)
def test_json_that_is_not_of_the_type_is_rejected(kind, text, message):
    with rejects(message, ValueError):
        json_reader(kind)(text)


class Unknown:
    pass


@pytest.mark.parametrize(
    ("kind", "message"),
    [
        (Unknown, "Unknown is not supported"),
        (of(of(list[Unknown])), "field x.x: Unknown is not supported"),
        (tuple[Model, Unknown], "Unknown is not supported"),
    ],
)
def test_type_that_no_json_can_have_is_rejected_before_any_record(kind, message):
    with rejects(message, TypeError):
        json_reader(kind)


def always_equal(*_):
    return True


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ({"a": {math.inf}}, "field a[0]: JSON has no inf"),
        ({math.nan: 1}, "JSON has no nan"),
        ({1: math.nan}, "field [1]: JSON has no nan"),
        ([time(tzinfo=timezone(timedelta(seconds=1)))], "field [0]: the time zone of"),
        ([AT.astimezone(timezone(timedelta(microseconds=1)))], "field [0]: the time zone of"),
        ([of(int)("a")], "field [0]: R would not read it back: Expected `int`"),
        (of(float)(math.nan), "field x: JSON has no nan"),
        (of(Any)((1,)), "field x: (1,) would arrive as [1]; annotate the field with its type"),
        (of(Any)([Level.LOW]), "field x[0]: <Level.LOW: 1> would arrive as 1"),
        (of(Any)({1: 1}), "field x: 1 would arrive as '1'"),
        (of(Any)({"a": Level.LOW}), "field x.a: <Level.LOW: 1> would arrive as 1"),
        (of(dict[int | Level, int])({Level.LOW: 1}), "field x.1: <Level.LOW: 1> would arrive"),
        (of(set[int | Level])({Level.LOW}), "field x: <Level.LOW: 1> would arrive as 1"),
        (of(tuple[str, int, Any])(("a", 1, (1,))), "field x[2]: (1,) would arrive as [1]"),
        (of(int | Level)(Level.LOW), "field x: <Level.LOW: 1> would arrive as 1"),
        (of(float, field(compare=False))(2**53 + 1), "field x: 9007199254740993 would arrive"),
        (of(float, eq=False, namespace={"__eq__": always_equal})(2**53 + 1), "field x: 9007"),
        (
            msgspec.defstruct("R", [("x", float)], namespace={"__eq__": always_equal})(2**53 + 1),
            "field x: 9007",
        ),
        (model(int, __config__={"extra": "allow"})(x=1, y=Level.LOW), "field y: <Level.LOW: 1>"),
        (
            model(Annotated[list[int], pydantic.AfterValidator(lambda x: [*x, 1])])(x=[]),
            "field x: [1] would arrive as [1, 1]",
        ),
        (
            model(Annotated[float, pydantic.PlainSerializer(lambda _: 0.10000000149011612)])(x=0.1),
            "field x: 0.1 would arrive as",
        ),
        (of(Annotated[list[Any], msgspec.Meta(min_length=1)])([()]), "field x[0]: () would arrive"),
        (pydantic.RootModel[Any]((1,)), "(1,) would arrive as [1]"),
        (of(Literal[1] | Level)(Level.LOW), "field x: <Level.LOW: 1> would arrive as 1"),
    ],
    ids=lambda each: each if type(each) is str else "",
)
def test_value_that_would_not_arrive_is_rejected_with_its_field(value, message):
    with rejects(message):
        write_json(value)


def test_classes_with_the_same_fields_may_be_told_apart_by_their_rules():
    def positive(self):
        if self.x < 1:
            raise ValueError

    holder = of(of(int, name="Positive", namespace={"__post_init__": positive}) | A)

    assert json_reader(holder)(write_json(holder(A(0)))) == holder(A(0))


def test_raw_json_is_sent_as_it_is():
    assert write_json(msgspec.Raw(b"[1, 2]")) == b"[1, 2]"


class Named(TypedDict):
    x: Middle


@pytest.mark.parametrize(
    ("kind", "around"),
    [
        (Middle, b"%b"),
        (dict[str, list[Middle | None]], b'{"a":[null,%b]}'),
        (of(tuple[Named]), b'{"x":[{"x":%b}]}'),
        (msgspec.defstruct("Outer", [("n", int), ("x", frozenset[Middle])]), b'{"n":0,"x":[%b]}'),
    ],
)
def test_default_that_was_read_is_written_with_its_instance(kind, around):
    value = json_reader(kind)(around % b'{"a":1,"c":3}')

    assert write_json(value, is_key=True) == around % b'{"a":1,"b":2,"c":3}'


def test_only_a_model_that_writes_a_name_that_it_does_not_read_renames_fields():
    hidden = model(int, pydantic.Field(0, serialization_alias="X", exclude=True))

    assert [renames_fields(shape_of(each)) for each in (Renamed, Model, hidden)] == [
        True,
        False,
        False,
    ]
