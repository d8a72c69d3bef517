"""A reader gets the type that it names from any schema that can supply it, or a reason why not."""

from dataclasses import InitVar, dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Literal, NamedTuple, NotRequired, TypedDict
from uuid import UUID

import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.base import SchemaMismatchError, VersionsNeededError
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
from tests.common.schemas.values.topic import assert_same

ID = UUID(int=5)
DAY = logical("int", "date")
PRICE = logical("bytes", "decimal", precision=12, scale=8)
AT = datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC)
E = Enum("E", {"A": "a", "B": "b"})
Other = Enum("Other", {"A": "A", "B": "B"})
Level = IntEnum("Level", {"LOW": 0, "HIGH": 1})
A, B, Texts = of(int, name="A"), of(int, name="B"), of(str, name="Texts")
Wide = make_dataclass("Wide", [("x", int), ("y", int, 0)])
Cat = make_dataclass("Cat", [("kind", Literal["cat"])])
Dog = make_dataclass("Dog", [("kind", Literal["dog"])])
Tagged = msgspec.defstruct("Tagged", [("x", int)], tag=True)
PET = record("Pet", kind="string")
POSITIVE = Annotated[int, msgspec.Meta(gt=0)]


class Point(NamedTuple):
    x: int
    y: int = 7


class Loose(TypedDict):
    x: int
    y: NotRequired[int]


def read(schema, value, kind, *later):
    """Write a plain value, and read it with the knowledge of later versions, newest first."""
    codec = avro(schema)
    return codec.reader(kind, [avro(each) for each in later])(codec.encode(value))


@pytest.mark.parametrize(
    ("schema", "value", "kind", "expected"),
    [
        ("string", "ä", bytes, "ä".encode()),
        ("string", "a", bytearray, bytearray(b"a")),
        ("double", 2.0, int, 2),
        (PRICE, 2, int, 2),
        (PRICE, "0.00000001", str, "0.00000001"),
        (DAY, 1, str, "1970-01-02"),
        (DAY, 1, int, 1),
        (DAY, 1, Literal["1970-01-02"] | date, date(1970, 1, 2)),
        ("string", "1970-01-02", date, date(1970, 1, 2)),
        (logical("string", "uuid"), ID, UUID, ID),
        (logical("string", "uuid"), ID, bytes | UUID, ID),
        ("string", "b", E, E.B),
        ("int", 1, Level, Level.HIGH),
        ("int", 1, POSITIVE, 1),
        (enum("A", "B"), "B", E, E.B),
        (enum("A", "B"), "B", str, "B"),
        (enum("A", "B"), "B", Other | E, E.B),
        (enum("A", "B"), "B", str | Other, Other.B),
        (enum("A", "B"), "B", Any | int | str, "B"),
        (enum("A", "B", name="ns.E_"), "B", Other | E, E.B),
        (enum("A", "C"), "C", Other | str, "C"),
        ("int", 1, str | float, 1.0),
        ("int", 1, float | Level, Level.HIGH),
        ("int", 5, float | Level, 5.0),
        ("int", 1, float | POSITIVE, 1),
        ("int", 1, Level | int, 1),
        ("null", None, int | Any, None),
        (array("int"), [1], tuple[float], (1.0,)),
        (array("int"), [1], frozenset[float], frozenset({1.0})),
        (array("int"), [1], Point, Point(1)),
        (array("int"), [1], Point | list[int], [1]),
        (array("string"), ["a"], list[int] | list[str], ["a"]),
        (mapping("int"), {"5": 1}, dict[int, float], {5: 1.0}),
        (mapping("int"), {"Ab": 1}, Any, {"Ab": 1}),
        (mapping("int"), {"a": 1}, dict[E, int], {E.A: 1}),
        (mapping("int"), {"x": 1}, A, A(1)),
        (mapping("int"), {"x": 1}, A | dict[str, int], {"x": 1}),
        (record(x="int"), {"x": 1}, dict[str, float], {"x": 1.0}),
        (record(x="int"), {"x": 1}, Loose, {"x": 1}),
        (record(x="int"), {"x": 1}, Wide | A, A(1)),
        (record(x="int", y="int"), {"x": 1, "y": 2}, A | Wide, Wide(1, 2)),
        (record(x="int"), {"x": 1}, Texts | A, A(1)),
        (record(x="int"), {"x": 1}, Tagged, Tagged(1)),
        (record(y="int", x="int"), {"y": 2, "x": 1}, Wide, Wide(1, 2)),
        (record("Wide", x="int"), {"x": 1}, A | Wide, Wide(1)),
        (PET, {"kind": "dog"}, Cat | Dog, Dog("dog")),
        (PET, {"kind": "eel"}, Cat | Dog | None | dict, {"kind": "eel"}),
        ([record("A", x="int"), record("C", x="int")], {"-type": "C", "x": 1}, A | B, B(1)),
    ],
    ids=repr,
)
def test_avro_value_is_read_as_the_readers_type(schema, value, kind, expected):
    assert_same(read(schema, value, kind), expected)


@pytest.mark.parametrize(
    ("schema", "value", "kind", "message"),
    [
        ("double", 2.5, int, "expected an integer, but got 2.5"),
        (record(x="bytes"), {"x": b"\xff"}, Texts, "field x: 'utf-8' codec"),
        (DAY, 2**31 - 1, date, "days=2147483647"),
        (logical("int", "time-millis"), -1, time, "-1 is out of range"),
        ("int", 0, POSITIVE, ">= 1"),
        ("string", "c", E, "Invalid enum value 'c'"),
        (enum("A"), "A", int, "Expected `int`"),
        (enum("X", "Y"), "Y", Level, "Expected `int`"),
        ("null", None, int | Literal["a"], "expected int or typing.Literal['a'], but got null"),
        (array("int"), [1], tuple[int, int], "expected 2 items, but got 1"),
        (array("double"), [1.0, 1.5], list[int], "field [1]: expected an integer"),
        (array(array("int")), [[1]], set[list[int]], "unhashable"),
        (mapping("int"), {"a": 1}, dict[int, int], "field a: "),
        (record(y="int"), {"y": 1}, A, "field x: it is missing in the record"),
        (record(x="int", y="double"), {"x": 1, "y": 0.5}, Wide, "field y: expected an integer"),
        (record(x="int"), {"x": 1}, A | B, "the record R fits both A and B"),
        (record(x="double"), {"x": 0.5}, A | B, "field x: expected an integer"),
        (record(x="int"), {"x": 0}, model(pydantic.PositiveInt), "greater than 0"),
        (PET, {"kind": "eel"}, Cat | Dog, "field kind: expected one of 'cat', 'dog'"),
        (record(kind=array("int")), {"kind": []}, Cat | Dog, "field kind: expected one of"),
        ([record("A", x="int"), record("C")], {}, A | None, "expected A or null, but got C"),
    ],
    ids=repr,
)
def test_avro_value_that_the_type_cannot_hold_is_rejected(schema, value, kind, message):
    with rejects(message):
        read(schema, value, kind)


@pytest.mark.parametrize(
    ("schema", "value", "annotation", "expected"),
    [
        ("string", "5", int, 5),
        ("string", "5", Level | int, 5),
        (mapping("int"), {"yes": 1}, dict[bool, int], {True: 1}),
        (array("int"), [1], pydantic.RootModel[list[int]], pydantic.RootModel[list[int]]([1])),
        (record("A", x="string"), {"x": "5"}, A, A(5)),
    ],
    ids=repr,
)
def test_model_converts_by_its_own_rules(schema, value, annotation, expected):
    assert_same(read(record(x=schema), {"x": value}, model(annotation)).x, expected)


def test_strict_model_is_read_from_a_schema_without_its_types():
    strict = model(date, __config__={"strict": True})

    assert read(record(x="string"), {"x": "1970-01-02"}, strict).x == date(1970, 1, 2)


def test_model_keeps_unknown_fields_only_if_it_allows_them():
    schema, value = record(x="int", y="int"), {"x": 1, "y": 2}

    assert read(schema, value, model(int, __config__={"extra": "allow"})).model_extra == {"y": 2}
    assert read(schema, value, model(int, __config__={"extra": "forbid"})).x == 1


def test_validator_before_a_model_may_supply_a_field_from_another():
    rename = pydantic.model_validator(mode="before")(lambda values: {"x": values["y"]})

    assert read(record(y="int"), {"y": 2}, model(int, __validators__={"rename": rename})).x == 2


def test_model_reads_any_of_its_aliases_but_not_the_name_of_another_field():
    class Both(pydantic.BaseModel):
        x: int = pydantic.Field(0, validation_alias=pydantic.AliasChoices("old", "older", "y"))
        y: int = 0

    assert read(record(older="int"), {"older": 1}, Both).x == 1
    assert read(record(x="int"), {"x": 1}, Both).x == 1


def test_dataclass_in_a_model_is_read_by_the_models_aliases():
    config = {"alias_generator": str.upper}
    schema = record(X=record("A", X="int"))

    assert read(schema, {"X": {"X": 1}}, model(A, __config__=config)).x == A(1)


def test_dataclass_with_its_own_constructor_gets_defaults_and_its_hook():
    @dataclass
    class Basket:
        x: int
        y: int = 2
        items: list[int] = field(default_factory=list)
        total: int = field(init=False, default=0)

        def __post_init__(self):
            self.total = self.x + self.y

    basket = read(record(x="int"), {"x": 1}, Basket)

    assert vars(basket) == {"x": 1, "y": 2, "items": [], "total": 3}


@pytest.mark.parametrize(
    "kind",
    [
        of(int, kw_only=True),
        of(int, init=False),
        of(int, init=False, namespace={"__init__": lambda _: None}),
        make_dataclass("Salted", [("salt", InitVar[int]), ("x", int)]),
        msgspec.defstruct("Named", [("x", int)], kw_only=True),
    ],
)
def test_class_is_built_whatever_its_constructor_takes(kind):
    assert read(record(x="int"), {"x": 1}, kind).x == 1


@pytest.mark.parametrize(
    ("old", "value", "new", "kind", "expected"),
    [
        (record(), {}, record(x=("int", {"default": 3})), A, A(3)),
        (record(), {}, record(x=("int", {"default": 3})), Wide, Wide(3)),
        (array(record()), [{}], array(record(x=("int", {"default": 3}))), list[A], [A(3)]),
        (
            mapping(record()),
            {"k": {}},
            mapping(record(x=("int", {"default": 3}))),
            dict[str, A],
            {"k": A(3)},
        ),
        (record("C", x="int"), {"x": 1}, record("B", x="int") | {"aliases": ["C"]}, A | B, B(1)),
        (enum("A", name="C"), "A", enum("A", aliases=["C"]), Other | E, E.A),
        (enum("C", "B"), "C", enum("A", "B", default="B"), E, E.B),
        (enum("A", "C"), "A", enum("A", "B", default="B"), E, E.A),
        ("int", 1, [DAY, "string"], str | date, date(1970, 1, 2)),
    ],
    ids=repr,
)
def test_later_avro_version_supplies_what_the_class_lacks(old, value, new, kind, expected):
    assert_same(read(old, value, kind, new), expected)
    with pytest.raises(VersionsNeededError):
        avro(old).reader(kind, None)


@pytest.mark.parametrize(
    ("old", "value", "new", "kind"),
    [
        (record(), {}, record("Unrelated", x=("int", {"default": 3})), A),
        (record(), {}, record(x="int"), A),
        (record(y="int"), {"y": 1}, record(x=("int", {"aliases": ["z"]})), A),
        (enum("C"), "C", enum("A", "B"), E),
        (enum("C"), "C", enum("A", "D", default="A"), E),
        ("boolean", True, "double", float),
        ("string", "1", DAY, date),
    ],
    ids=repr,
)
def test_version_that_says_nothing_about_a_gap_does_not_fill_it(old, value, new, kind):
    with pytest.raises(SchemaMismatchError):
        read(old, value, kind, new)


@pytest.mark.parametrize(
    ("schema", "kind"),
    [
        (record(x="int", y="int"), A),
        (record(x="int"), Tagged),
        (record(), model(int, pydantic.Field(0, exclude=True))),
        (record(x="int"), A | None),
        (enum("A", "B"), E),
        ("string", date),
        ("int", float | int),
        (["null", "int"], int),
    ],
    ids=repr,
)
def test_class_that_matches_the_schema_needs_no_other_versions(schema, kind):
    assert callable(avro(schema).reader(kind, None))


def test_class_with_a_default_asks_for_versions_because_the_field_may_be_renamed():
    with pytest.raises(VersionsNeededError):
        avro(record(x="int")).reader(Wide, None)


@pytest.mark.parametrize(
    ("field", "value", "kind", "expected"),
    [
        ("E x", 1, of(int), 1),
        ("E x", 1, of(Level), Level.HIGH),
        ("E x", 5, of(Any), 5),
        ("oneof int32 x", None, of(int | None, 3), None),
        ("oneof int32 x", None, of(int, 3), 3),
        ("oneof int32 x", 0, of(int, 3), 0),
        ("repeated int32 x", [1], of(Any), [1]),
        ("repeated int32 x", [1], of(tuple[int] | None), (1,)),
        ("map bool int32 x", {True: 1}, of(Any), {"true": 1}),
        ("map int32 int32 x", {5: 1}, of(dict[str, int]), {"5": 1}),
        (".Int32Value x", 1, of(float | None), 1.0),
        (".Timestamp x", "1970-01-01T00:00:01.000000999Z", of(datetime | None), AT),
        (
            ".Timestamp x",
            "1970-01-01T00:00:01.999999Z",
            of(datetime | None),
            AT.replace(microsecond=999_999),
        ),
        (".Duration x", "-0.999999999s", of(timedelta | None), timedelta(0, 0, -999_999)),
        ("string x", "1.10", of(Decimal), Decimal("1.10")),
    ],
    ids=repr,
)
def test_protobuf_field_is_read_as_the_readers_type_without_other_versions(
    field, value, kind, expected
):
    codec = protobuf(field)

    assert_same(codec.reader(kind, None)(codec.encode({"x": value})).x, expected)


@pytest.mark.parametrize(
    ("old", "value", "new", "annotation", "expected"),
    [
        ("int32 y", {"y": 1}, "int32 x", int, 1),
        ("", {}, "string x", str, ""),
        ("oneof int32 x", {}, "int32 x", int, 0),
        ("oneof int32 x", {"x": 1}, "int32 x", int, 1),
        ("int32 x", {"x": 2}, "bool x", bool, True),
        ("bool x", {"x": True}, "E x", E, E.B),
        ("repeated string x", {"x": ["a", "b", "c"]}, "string x", str, "c"),
        ("repeated string x", {}, "string x", str, ""),
        ("repeated string x", {}, "oneof string x", str | None, None),
        ("string x", {"x": "a"}, "repeated string x", list[str], ["a"]),
        ("string x", {}, "repeated string x", list[str], []),
        ("oneof string x", {"x": ""}, "repeated string x", list[str], [""]),
        ("oneof string x", {}, "repeated string x", list[str], []),
    ],
    ids=repr,
)
def test_later_protobuf_version_supplies_what_the_class_lacks(
    old, value, new, annotation, expected
):
    codec, kind = protobuf(old), of(annotation)
    body = codec.encode(value)

    assert_same(codec.reader(kind, [avro("int"), protobuf(new)])(body).x, expected)
    with pytest.raises(VersionsNeededError):
        codec.reader(kind, None)(body)


def test_renamed_protobuf_symbol_is_found_by_its_number():
    assert protobuf("E x", "A OLD").reader(of(E), [protobuf("E x")])(b"\0\x08\1").x is E.B


def test_protobuf_field_of_the_same_name_and_another_number_is_no_version_of_it():
    with rejects("field x: "):
        protobuf("int32 x").reader(of(bool), [protobuf("bool x = 2")])(b"\0\x08\2")


def test_title_of_a_json_schema_selects_only_a_class_of_that_name():
    assert json_schema({"title": "B"}).reader(A | B | Literal[1])(b'{"x":1}') == B(1)
    assert json_schema({"title": "C"}).reader(A | Texts)(b'{"x":"a"}') == Texts("a")
    assert json_schema(document=True).reader(A | None)(b"null") is None


def test_error_names_a_field_as_the_schema_does():
    renamed = msgspec.defstruct("R", [("x", int)], rename="upper")

    with rejects("field X: expected an integer"):
        read(record(X="double"), {"X": 0.5}, renamed)


def test_value_that_the_exact_member_of_a_union_rejects_is_not_read_as_another():
    with rejects("Expected `int` >= 1"):
        read("int", 0, POSITIVE | float)


def test_promotion_of_the_format_outranks_that_of_a_later_version():
    assert_same(read("int", 1, date | float, DAY), 1.0)
