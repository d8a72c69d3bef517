"""Each difference between a value and what arrives is harmless, or a mismatch."""

import dataclasses
import math
from collections import namedtuple
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from typing import Annotated, Any, Generic, Literal, TypedDict, TypeVar

import msgspec
import pydantic
import pytest

from ottla.common.schemas.codec.base import path_to
from ottla.common.schemas.codec.json_values import unsupported_field
from ottla.common.schemas.codec.reviewing import review_instance, write_tolerant_json
from tests.common.schemas.codec.small_schemas import model, of, rejects
from tests.support.outcomes import error_of

T = TypeVar("T")
AT, DAY = datetime(2026, 1, 31, 12, tzinfo=UTC), date(2026, 1, 31)
ODD_ZONE = AT.replace(tzinfo=timezone(timedelta(seconds=61)))
A, B = of(int, name="A"), of(int, name="B")
Low, Small = IntEnum("Low", "ONE"), IntEnum("Small", "ONE")
Red, Rose = Enum("Red", {"IT": "r"}), Enum("Rose", {"IT": "r"})
Point, Size = namedtuple("Point", "x"), namedtuple("Size", "x")  # noqa: PYI024
Open = model(int, __config__={"extra": "allow"})
Secret = model(pydantic.SecretStr)
UNREADABLE = "a reader of the class R would reject it: from a validator"


class Known(TypedDict):
    a: int


class Page(pydantic.BaseModel, Generic[T]):
    x: T


class Coarse(pydantic.BaseModel):
    x: Any

    @pydantic.field_serializer("x")
    def _write(self, value):
        return value


class Custom(pydantic.BaseModel):
    x: int

    @pydantic.model_serializer
    def _write(self):
        return {"x": 0}


def review(sent, read, *, raw=None):
    review_instance(sent, raw, read)


def review_field(annotation, sent, arrived):
    cls = of(annotation)
    review(cls(sent), lambda: cls(arrived))


def unreadable():
    raise RuntimeError("from a validator")


@pytest.mark.parametrize(
    ("annotation", "sent", "arrived"),
    [
        (float, 5, 5.0),
        (float, math.nan, math.nan),
        (float, 0.1, 0.10000000149011612),
        (float, Decimal("0.1"), 0.1),
        (int, msgspec.UNSET, 0),
        (int, Low.ONE, 1),
        (Low, 1, Low.ONE),
        (Low, Low.ONE, Low.ONE),
        (str, Red.IT, "r"),
        (Red, "r", Red.IT),
        (str, DAY, "2026-01-31"),
        (str, 5, "5"),
        (int, "5", 5),
        (str, ODD_ZONE, msgspec.to_builtins(ODD_ZONE)),
        (Any, DAY, 20_484),
        (Any, A(1), {"x": 1}),
        (Any, [1], "1"),
        (list[int], (1, 2), [1, 2]),
        (list[int], {1, 2}, [2, 1]),
        (set[int], [2, 1, 2], {1, 2}),
        (set[str], [2, 10, 1], {"1", "2", "10"}),
        (set[tuple[int]], [[1]], {(1,)}),
        (tuple[int], Point(1), (1,)),
        (Point, (1,), Point(1)),
        (Point, Point(1), Point(1)),
        (dict[str, int], {2: 5, 1: 6}, {"1": 6, "2": 5}),
        (Known | None, {"a": 1, "b": 2}, {"a": 1}),
        (Page[int], Page(x=1), Page[int](x=1)),
    ],
)
def test_value_that_keeps_its_meaning_is_accepted(annotation, sent, arrived):
    review_field(annotation, sent, arrived)


@pytest.mark.parametrize(
    ("annotation", "sent", "arrived", "path"),
    [
        (int, 1, 2, "x"),
        (float, 1, 2.0, "x"),
        (float, 1.0, 1 + 2**-22, "x"),
        (float, 2.0**-148, 0.0, "x"),
        (str, "a", "b", "x"),
        (str, "1", "2", "x"),
        (str, "12:00", "12:01", "x"),
        (datetime, AT + timedelta(milliseconds=1), AT, "x"),
        (time, time(1, 0, 0, 1_000), time(1), "x"),
        (time | int, time(1), 1, "x"),
        (date | str, DAY, "2026-01-31", "x"),
        (str, None, "", "x"),
        (str | None, None, "", "x"),
        (str, b"a", "YQ==", "x"),
        (list[str], ["a", None], ["a", ""], "x"),
        (float, math.inf, 0.0, "x"),
        (float | None, math.inf, None, "x"),
        (int, 10**9, 10**9 + 1, "x"),
        (time | int, 1, time(1), "x"),
        (Any, Low.ONE, Small.ONE, "x"),
        (Any, Red.IT, Rose.IT, "x"),
        (bytes | str, b"a", "YQ==", "x"),
        (A | B, A(1), B(1), "x"),
        (A, A(1), A(2), "x.x"),
        (Page[int], Page(x=1), Page[int](x=2), "x.x"),
        (Open, Open(x=1, y=1), Open(x=1, y=2), "x.y"),
        (Point | Size, Point(1), Size(1), "x"),
        (list[int], [1, 2], [1], "x"),
        (list[int], [1, 2], [2, 1], "x"),
        (set[int], {1, 2}, {1}, "x"),
        (dict[str, int], {"a": 1}, {}, "x"),
        (dict[str, int], {"a": 1}, {"b": 1}, "x"),
        (dict[str, int], {"a": 1}, {"a": 2}, "x.a"),
    ],
)
def test_different_value_is_rejected_with_its_path(annotation, sent, arrived, path):
    with rejects(f"field {path}: ") as caught:
        review_field(annotation, sent, arrived)

    assert "would arrive as" in caught.value.reason


@pytest.mark.parametrize(
    ("annotation", "sent", "arrived"),
    [
        (str, "1.50", "1.5"),
        (str, "2026-01-31T13:00+01:00", "2026-01-31T12:00:00Z"),
        (str, "12:00:00.0001", "12:00:00"),
        (dict[str, int], {"1.0": 1}, {"1": 1}),
        (float, 2**53 + 1, 2.0**53),
        (str | None, math.nan, None),
        (float, 1.0, 1 + 2**-23),
        (float, 2.0**-149, 0.0),
        (datetime, AT + timedelta(microseconds=999), AT),
        (time, time(1, 0, 0, 999), time(1)),
    ],
)
def test_rounding_by_the_type_of_a_field_is_accepted(annotation, sent, arrived):
    assert error_of(review_field, annotation, sent, arrived) is None


@pytest.mark.parametrize(("cls", "sent", "arrived"), [(Coarse, [1], [0]), (Custom, 1, 0)])
def test_serializer_may_change_a_number(cls, sent, arrived):
    assert error_of(review, cls(x=sent), lambda: cls(x=arrived)) is None


def test_serializer_may_not_change_text():
    with rejects("field x: 'sesame' would arrive as '***'"):
        review(Coarse(x="sesame"), lambda: Coarse(x="***"))


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (int | None, 1),
        (float, 1),
        (Any, DAY),
        (Red, "r"),
        (A | B, A(1)),
        (A | dict, B(1)),
        (int, A(1)),
        (dict[str, int], {"a": 1}),
        (Annotated[list[int], msgspec.Meta(min_length=2)], [1]),
    ],
)
def test_unreadable_class_is_reported_as_a_whole_if_no_field_explains_it(annotation, value):
    with rejects(UNREADABLE):
        review(of(annotation)(value), unreadable)


@pytest.mark.parametrize(
    ("annotation", "value", "path", "kind"),
    [
        (str, 1, "x", "int"),
        (float, "a", "x", "str"),
        (Literal["a"], "b", "x", "str"),
        (list[int] | None, ["a"], "x", "str"),
        (dict[str, int], {1: 1}, "x", "int"),
        (dict[str, int], {"a": "b"}, "x.a", "str"),
        (A, A("a"), "x.x", "str"),
    ],
)
def test_part_that_contradicts_its_annotation_is_named(annotation, value, path, kind):
    with rejects(f"field {path}: a value of type {kind} contradicts the annotation"):
        review(of(annotation)(value), unreadable)


@pytest.mark.parametrize(
    ("annotation", "value", "reason"),
    [
        (A | None, B(1), "B(x=1) would arrive as a A"),
        (Any, iter([1]), "an iterator can be read only once"),
        (Any, {1: 0, "1": 0}, "two keys of"),
    ],
)
def test_parts_of_an_unreadable_class_are_still_rejected(annotation, value, reason):
    with rejects(f"field x: {reason}"):
        review(of(annotation)(value), unreadable)


@pytest.mark.parametrize("text", ["sesame", ""])
def test_secret_is_rejected_only_if_its_mask_was_written(text):
    with rejects(UNREADABLE):
        review(Secret(x=text), unreadable, raw={"x": text})
    with rejects("would arrive as its mask"):
        review(Secret(x=text), unreadable, raw={"x": "*" * 10})


@pytest.mark.parametrize("value", [2, "1"])
def test_excluded_field_is_rejected_unless_it_has_its_default(value):
    cls = model(Any, pydantic.Field(1, exclude=True))

    assert write_tolerant_json(cls(x=1)) == b"{}"
    with rejects("field x: the model excludes it"):
        write_tolerant_json(cls(x=value))


def test_computed_field_is_rejected_only_if_a_reader_computes_another_value():
    cls = of(int, dataclasses.field(init=False, default=1))
    changed = cls()
    changed.x = 2

    review(cls(), cls)
    with rejects("field x: a reader would compute another value"):
        review(changed, cls)


@pytest.mark.parametrize(
    "value",
    [
        {"a": [1.5, DAY, AT]},
        {"a": [math.nan]},
        of("Undefined")(math.nan),
        of("Undefined")(1),
        of(float | None)(math.nan),
        Open(x=1, y=math.nan),
    ],
)
def test_json_has_null_for_nan_where_null_is_allowed(value):
    assert b"NaN" not in write_tolerant_json(value)


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (math.nan, "JSON has no nan"),
        ({"a": {"b": [math.inf]}}, "field a.b: JSON has no inf"),
        ({"a": ODD_ZONE}, "field a: its UTC offset has seconds"),
        (pydantic.RootModel[list[float]]([math.nan]), "field root: JSON has no nan"),
    ],
)
def test_json_rejects_what_it_cannot_express(value, reason):
    with rejects(reason):
        write_tolerant_json(value)


@pytest.mark.parametrize(("sent", "arrived"), [("1.0", "1"), (0.1, 0.10000000149011612)])
def test_json_excuses_neither_spelling_nor_rounding(sent, arrived):
    cls = model(Annotated[type(sent), pydantic.AfterValidator(lambda _: arrived)])

    with rejects("would arrive as"):
        write_tolerant_json(cls.model_construct(x=sent))


def test_class_that_must_read_its_json_is_rejected_if_it_cannot():
    assert write_tolerant_json(A(1), must_read=True)
    with rejects("A would not read it back"):
        write_tolerant_json(A("a"), must_read=True)
    with rejects("Undefined", NameError):
        write_tolerant_json(of("Undefined")(1), must_read=True)


def test_long_key_is_shortened_in_a_path():
    assert path_to(path_to("", "a" * 101), "b" * 101) == f"{'a' * 100}.{'b' * 100}"


@pytest.mark.parametrize(
    ("value", "path"), [(1j, ""), ((1, 1j), "[1]"), (A({"a": 1, DAY: [1j]}), "x.2026-01-31[0]")]
)
def test_first_part_without_a_json_form_is_found(value, path):
    assert unsupported_field(value) == path
