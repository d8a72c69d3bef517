"""Values of numpy and pandas are replaced with Python's, in a copy of whatever holds them."""

import math
from collections import namedtuple
from dataclasses import make_dataclass
from datetime import UTC, date, datetime, timedelta

import msgspec
import numpy as np
import pandas as pd
import pytest

from ottla.common.schemas.codec.numpy_values import without_numpy
from tests.common.schemas.codec.small_schemas import model, rejects

ONE, AT = np.int8(1), datetime(2026, 1, 31, tzinfo=UTC)
Point = namedtuple("Point", "x y")  # noqa: PYI024
Frozen = make_dataclass("Frozen", ["x", "y"], frozen=True)
Struct = msgspec.defstruct("Struct", ["x", "y"], frozen=True)
Open = model(object, __config__={"extra": "allow"})


@pytest.mark.parametrize(
    ("given", "plain"),
    [
        ([ONE, 2], [1, 2]),
        (frozenset({ONE}), frozenset({1})),
        ({ONE: 2}, {1: 2}),
        (np.array([[1], [2]]), [[1], [2]]),
        (np.array("ab"), "ab"),
        (np.array([ONE, None], object), [1, None]),
        (np.array([(1, 0.5)], [("a", "i4"), ("b", "f4")]), [{"a": 1, "b": 0.5}]),
        (np.array([0.5, math.nan], np.longdouble), [0.5, math.nan]),
        (np.array(["NaT", "2026-01-31"], "M8[D]"), [None, date(2026, 1, 31)]),
        (np.timedelta64(1_000, "ns"), timedelta(microseconds=1)),
        (pd.Timedelta(1_000), timedelta(microseconds=1)),
        (pd.Series({"a": "b"}, dtype=object), {"a": "b"}),
        (pd.Series(dtype=object), {}),
        (pd.Index([1]), [1]),
        (pd.array([1, None]), [1, None]),
        (pd.Period("2026-01"), "2026-01"),
        (pd.Interval(0, 1), "(0, 1]"),
    ],
)
def test_value_is_replaced_without_a_loss(given, plain):
    assert repr(without_numpy(given)) == repr(plain)


@pytest.mark.parametrize("cls", [dict, Point, Frozen, Struct, Open])
def test_every_field_is_replaced_in_a_copy(cls):
    given = cls(x=ONE, y=ONE)

    assert repr(without_numpy(given)) == repr(cls(x=1, y=1))
    assert repr(given) == repr(cls(x=ONE, y=ONE))


@pytest.mark.parametrize("value", [[1], {"a": [1]}, Frozen(1, [2]), np.dtype("i4"), pd.DataFrame()])
def test_value_with_nothing_to_replace_is_not_copied(value):
    assert without_numpy(value) is value


@pytest.mark.parametrize(
    "given",
    [
        np.timedelta64(1_999, "ns"),
        np.datetime64("2026-01-31T00:00:00.000000001"),
        pd.Timedelta(1_999),
        pd.Timestamp(AT) + pd.Timedelta(1),
    ],
)
def test_nanoseconds_are_rejected_with_their_path(given):
    with rejects("field x.a: its nanoseconds would be dropped"):
        without_numpy(Frozen({"a": [given]}, 0))


@pytest.mark.skipif(np.finfo(np.longdouble).nmant == np.finfo(float).nmant, reason="it is a double")
def test_long_double_is_rejected_where_it_has_more_bits():
    assert without_numpy(np.longdouble(0.5)) == 0.5
    with rejects("field x: it has more than 64 bits"):
        without_numpy({"x": np.longdouble(1) / 3})


@pytest.mark.parametrize(
    ("given", "reason"),
    [
        (pd.Series([1, 2], ["a", "a"]), "two keys would be written as the same key"),
        (np.datetime64("10000-01-01"), "expected a time that datetime or timedelta can hold"),
        (np.timedelta64(1, "M"), "expected a time that datetime or timedelta can hold"),
    ],
)
def test_value_that_python_cannot_hold_is_rejected(given, reason):
    with rejects(f"field x: {reason}"):
        without_numpy({"x": given})
