"""An instance is written by a schema that differs from its class only if it arrives unchanged."""

import math
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import Enum
from typing import Annotated, Any, Final, Generic, Literal, NamedTuple, NotRequired, TypeVar
from uuid import UUID

import msgspec
import pydantic
import pytest
from typing_extensions import TypeAliasType, TypedDict

from tests.common.schemas.codec.small_schemas import (
    array,
    avro,
    enum,
    fixed,
    json_schema,
    logical,
    mapping,
    model,
    of,
    protobuf,
    record,
    rejects,
)
from tests.common.schemas.values.topic import assert_same

T = TypeVar("T")
ID = UUID(int=5)
AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
E = Enum("E", {"A": "a", "B": "b"})
Crossed = Enum("Crossed", {"FIRST": "A", "A": "other"})
A, B = of(int, name="A"), of(int, name="B")
Ids = pydantic.RootModel[list[int]]
POSITIVE = Annotated[int, msgspec.Meta(gt=0)]
DOUBLING = pydantic.AfterValidator(lambda value: value * 2)
ANY_OF = Literal[1, "a", None]  # noqa: PYI061
X = record("In", x="long")


class Point(NamedTuple):
    x: int
    y: int = 7


class Loose(TypedDict):
    x: int
    y: NotRequired[int]


@dataclass
class Many(Generic[T]):
    x: list[T]


def stored(schema, value):
    codec = avro(schema)
    return codec.decode(codec.writer(type(value))(value))


@pytest.mark.parametrize(
    ("annotation", "value", "schema", "expected"),
    [
        (str, "ä", "bytes", "ä".encode()),
        (bytes, b"a", "string", "a"),
        (int, 5, "double", 5.0),
        (float, 0.1, "float", 0.10000000149011612),
        (Annotated[float, msgspec.Meta(gt=0)], 0.1, "float", 0.10000000149011612),
        (float, 0.1, ["float", "double"], 0.1),
        (int, 2**40, ["int", "long"], 2**40),
        (bytes, b"ab", [fixed(1), fixed(2, "G")], b"ab"),
        (date, date(1970, 1, 2), "string", "1970-01-02"),
        (date, date(1970, 1, 2), ["string", logical("int", "date")], date(1970, 1, 2)),
        (UUID, ID, "string", str(ID)),
        (UUID, ID, ["long", "string"], str(ID)),
        (E, E.B, enum("A", "B"), "B"),
        (E, E.B, enum("a", "b"), "b"),
        (E, E.B, "string", "b"),
        (ANY_OF, None, ["long", "string", "null"], None),
        (ANY_OF, "a", ["long", "string", "null"], "a"),
        (Literal["a"] | Literal["b"], "b", "string", "b"),  # noqa: PYI030
        (Literal[E.A], E.A, "string", "a"),
        (list[int] | list[str], ["a"], array(["long", "string"]), ["a"]),
        (int | Any, "a", ["long", "string"], "a"),
        (POSITIVE | None, 1, ["null", "long"], 1),
        (tuple[int, str], (1, "a"), array(["long", "string"]), [1, "a"]),
        (Point, Point(1, 2), array("long"), [1, 2]),
        (Loose, {"x": 1}, X, {"x": 1}),
        (Ids, Ids([1]), array("long"), [1]),
        (A, A(1), mapping("long"), {"x": 1}),
        (dict[str, int], {"x": 1}, X, {"x": 1}),
        (dict[int, int], {5: 1}, mapping("long"), {"5": 1}),
        (dict[Any, int], {"a": 1}, mapping("long"), {"a": 1}),
        (dict[E, int], {E.A: 1}, mapping("long"), {"a": 1}),
        (
            Many[date],
            Many([date(1970, 1, 2)]),
            record("In", x=array("string")),
            {"x": ["1970-01-02"]},
        ),
        (Final[TypeAliasType("Count", int)], 1, ["double", "long"], 1),
        (A, A(1), record("In", x="long", y=("long", {"default": 2})), {"x": 1, "y": 2}),
        (A, A(1), [record("P", x="string"), record("Q", x="long")], {"x": 1}),
    ],
    ids=repr,
)
def test_field_is_stored_in_the_schemas_type(annotation, value, schema, expected):
    assert_same(stored(record(x=schema), of(annotation)(value)), {"x": expected})


@pytest.mark.parametrize(
    ("annotation", "value", "schema", "message"),
    [
        (bytes, b"\xff", "string", ": b'\\xff' would arrive as"),
        (str, "\ud800", "bytes", ": '\\ud800' would arrive as '?'"),
        (int, 2**31, "int", ": expected an integer of 32 bits"),
        (int | None, 2**63, ["null", "long"], ": expected an integer of 64 bits"),
        (int | None, None, "long", ": None has no place in the schema, which allows only long"),
        (int | None, "a", ["null", "long", "string"], ": "),
        (int | str, 1, "string", ": expected a string"),
        (int | float, 1, "double", ": 1 would arrive as 1.0"),
        (str | bytes, b"a", "string", ": b'a' would arrive as 'a'"),
        (list[int] | set[int], {1}, array("long"), ": {1} would arrive as [1]"),
        (list[int] | list[str], [1.5], array(["long", "string"]), "[0]: expected one of"),
        (bytes, b"abc", [fixed(1), fixed(2, "G")], ": expected 1 bytes, but got 3"),
        (tuple[int, int], (1,), array("long"), ": "),
        (E, E.B, enum("A"), ": expected one of A"),
        (Crossed, Crossed.FIRST, enum("A"), ": <Crossed.FIRST: 'A'> would arrive as"),
        (Literal["a"], "b", "string", ": "),
        (Literal[1], 1, "double", ": "),
        (POSITIVE, 0, "long", ": Expected `int` >= 1"),
        (POSITIVE | int, "a", ["long", "string"], ": "),
        (dict[int, int], {"a": 1}, mapping("long"), ".a: "),
        (dict[int | str, int], {"1": 1, 2: 2}, mapping("long"), ": "),
        (dict[str, int], {1: 1}, mapping("long"), ".1: expected a string"),
        (Loose, {"x": 1, "z": 2}, record("In", x="long", z="long"), ": {'x': 1, 'z': 2} would"),
        (A, A(1), record("In", y="long"), ".x: In has no such field; it has y"),
        (A, A(1), record("In", x="long", y="long"), ".y: it is missing"),
        (A, B(1), X, ": B(x=1) would arrive as A(x=1)"),
        (A, of(int, name="A")(1), X, ": A(x=1) would arrive as a different A"),
        (A | B, A(1), record("B", x="long"), ": "),
        (
            A,
            A(1),
            [record("P", x="long"), record("Q", x="long")],
            ": A fits several of the records P, Q",
        ),
        (complex, 1j, "string", ": complex is not supported"),
    ],
    ids=repr,
)
def test_field_that_would_not_arrive_is_rejected(annotation, value, schema, message):
    with rejects(f"field x{message}"):
        stored(record(x=schema), of(annotation)(value))


def doubled(self, *_):
    self.x *= 2
    return self


class Doubling(msgspec.Struct):
    x: int
    __post_init__ = doubled


class OwnConstructor(pydantic.BaseModel):
    x: int

    def __init__(self, x):
        super().__init__(x=2 * x)


class AfterInit(pydantic.BaseModel):
    x: int
    model_post_init = doubled


def as_text(self, x):
    return str(x)


def validated(validator):
    return model(int, __validators__={"check": validator})


CHANGING = [
    of(int, namespace={"__post_init__": doubled}),
    pydantic.dataclasses.dataclass(of(int, namespace={"__post_init__": doubled})),
    Doubling,
    OwnConstructor,
    AfterInit,
    model(Annotated[int, DOUBLING]),
    validated(pydantic.field_validator("x")(lambda x: 2 * x)),
    validated(pydantic.model_validator(mode="after")(lambda self: doubled(self))),  # noqa: PLW0108
]


@pytest.mark.parametrize("cls", CHANGING)
@pytest.mark.parametrize("codec", [avro(X), protobuf("int64 x"), json_schema({})])
def test_value_that_its_class_changes_again_when_it_is_read_is_rejected(cls, codec):
    write = codec.writer(cls)

    assert codec.reader(cls)(write(cls(x=0))).x == 0
    with rejects("field x: 2 would arrive as 4"):
        write(cls(x=1))


def test_text_that_the_options_of_a_model_change_is_rejected():
    strips, text = {"str_strip_whitespace": True}, of(str)
    inner = record(x=record("In", x="string"))

    with rejects("field x: ' a' would arrive as 'a'"):
        stored(record(x="string"), model(str, __config__=strips).model_construct(x=" a"))
    with rejects("field x.x: ' a' would arrive as 'a'"):
        stored(inner, model(text, __config__=strips).model_construct(x=text(" a")))


@pytest.mark.parametrize(
    "value",
    [
        model(Annotated[int, pydantic.PlainSerializer(str)])(x=1),
        validated(pydantic.field_serializer("x")(as_text))(x=1),
        validated(pydantic.field_serializer("*")(as_text))(x=1),
        validated(pydantic.model_serializer(lambda self: {"x": str(self.x)}))(x=1),
    ],
)
def test_serializer_of_a_model_decides_what_is_stored(value):
    assert stored(record(x=["long", "string"]), value) == {"x": "1"}


def test_model_writes_the_fields_that_it_has_kept():
    value = model(int, __config__={"extra": "allow"})(x=1, y=2)

    assert stored(record(x="long", y="long"), value) == {"x": 1, "y": 2}


def test_model_field_that_only_pydantic_knows_is_written_as_text():
    assert stored(record(x="string"), model(pydantic.AnyUrl)(x="a://b")) == {"x": "a://b"}


def test_struct_may_omit_a_default_that_the_schema_lacks():
    cls = msgspec.defstruct("R", [("x", int), ("y", int, 0)], omit_defaults=True)

    assert stored(X, cls(1)) == {"x": 1}
    with rejects("field y: 2 would arrive as 0"):
        stored(X, cls(1, 2))
    with rejects("field y: In has no such field"):
        stored(X, msgspec.defstruct("R", [("x", int), ("y", int, 0)])(1))


def test_unset_field_is_rejected_where_it_would_arrive_with_a_value():
    cls = msgspec.defstruct("R", [("x", int | msgspec.UnsetType, msgspec.UNSET)])

    assert protobuf("oneof int32 x").writer(cls)(cls()) == b"\0"
    with rejects("field x: UNSET would arrive as 3"):
        stored(record(x=("long", {"default": 3})), cls())


def test_struct_is_written_with_its_tag_and_its_own_names():
    tagged = msgspec.defstruct("R", [("x", int)], tag="t", rename="upper")
    listed = msgspec.defstruct("R", [("x", int)], array_like=True)

    assert stored(record(type="string", X="long"), tagged(1)) == {"type": "t", "X": 1}
    assert stored(array("long"), listed(1)) == [1]


def test_field_that_was_never_set_is_named():
    with rejects("field x: "):
        stored(X, of(int, field(init=False))())


def test_field_that_matches_only_a_json_name_is_rejected_if_readers_would_miss_it():
    cls = make_dataclass("R", [("itemCount", int, 0)])

    with rejects("field itemCount: 1 would arrive as 0"):
        protobuf("int32 item_count").writer(cls)(cls(1))


def test_class_sets_one_field_of_a_oneof_and_may_lack_other_fields():
    cls = make_dataclass("R", [("a", int | None), ("b", int | None)])
    write = protobuf("oneof int32 a; oneof int32 b; int32 c").writer(cls)

    assert write(cls(None, 0)) == b"\0\x10\0"
    with rejects("only one of a, b can be set"):
        write(cls(1, 2))


@pytest.mark.parametrize("value", [math.nan, Decimal("NaN")])
def test_nan_counts_as_arrived_when_a_value_is_read_back(value):
    cls = of(type(value), namespace={"__post_init__": lambda _: None})

    assert (
        str(
            stored(record(x=["double"] if type(value) is float else "string"), cls(value))["x"]
        ).lower()
        == "nan"
    )


@pytest.mark.parametrize(
    "codec",
    [
        avro(record(x=mapping(array("int")))),
        json_schema({}),
    ],
)
def test_equal_instances_are_equal_keys_while_values_keep_their_order(codec):
    cls = of(dict[str, set[int]])
    first, second = cls({"a": {0, 8}, "b": set()}), cls({"b": set(), "a": {8, 0}})
    as_key, as_value = codec.writer(cls, is_key=True), codec.writer(cls)

    assert as_key(first) == as_key(second)
    assert list(codec.decode(as_value(second))["x"]) == ["b", "a"]


def test_value_that_a_root_model_changes_again_is_rejected():
    class Doubled(pydantic.RootModel[int]):
        model_post_init = lambda self, _: setattr(self, "root", 2 * self.root)  # noqa: E731

    with rejects("2 would arrive as 4"):
        stored("long", Doubled(1))


def excluding(annotation, default):
    return model(annotation, pydantic.Field(default, exclude=True))


def omitting(annotation, default):
    return msgspec.defstruct("R", [("x", annotation, default)], omit_defaults=True)


@pytest.mark.parametrize(
    ("codec", "class_of"),
    [
        (avro(record()), excluding),
        (avro(record()), omitting),
        (protobuf(""), excluding),
        (protobuf(""), omitting),
        (json_schema({}), excluding),
    ],
)
@pytest.mark.parametrize(
    ("annotation", "default", "value"),
    [(Any, None, 1), (Any, 0, False), (T, 0, 1), (tuple[Any, ...], (0,), (1,))],
)
def test_untyped_field_that_is_not_written_must_have_its_default(
    codec, class_of, annotation, default, value
):
    cls = class_of(annotation, default)
    write = codec.writer(cls)

    assert codec.reader(cls)(write(cls())) == cls()
    with rejects("would arrive as"):
        write(cls(x=value))
