"""A value that is read back counts as arrived only if it differs in no more than is documented."""

import math
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import msgspec
import pytest

from ottla.common.schemas.codec.comparing import Comparison
from ottla.common.schemas.codec.json_values import check_untyped, json_reader, write_json
from ottla.common.schemas.codec.shapes import shape_of
from tests.common.schemas.codec.small_schemas import of, rejects
from tests.common.schemas.values.test_plain_json import Level
from tests.common.schemas.values.test_writing_classes import A, B, Ids, Loose
from tests.support.outcomes import error_of

AT = datetime(2026, 1, 31, 12, tzinfo=UTC)
REPEATED = [datetime(2026, 10, 25, 2, minute, fold=1, tzinfo=ZoneInfo("CET")) for minute in (1, 2)]
"""Times of the hour that occurs twice, which equal no time of another zone."""


@pytest.mark.parametrize(
    ("annotation", "sent", "read"),
    [
        (Annotated[int | None, msgspec.Meta(title="Count")], 1, 1),
        (list[int] | list[float], [1], [1.0]),
        (list[int] | None, (1,), [1]),
        (Any, 1, "1"),
        (Loose, {"x": 1}, {"x": 1}),
        (set[int], {1}, {1}),
        (float, 0.1, 0.10000000149011612),
        (datetime, REPEATED[0], REPEATED[0].astimezone(UTC)),
    ],
    ids=repr,
)
def test_value_has_arrived_through_a_schema(annotation, sent, read):
    assert error_of(Comparison().check, shape_of(annotation), sent, read) is None


@pytest.mark.parametrize(
    ("annotation", "sent", "read", "message"),
    [
        (list[int | Level] | None, (Level.LOW,), [1], "field [0]: <Level.LOW: 1> would arrive as"),
        (A, B(1), B(1), "B(x=1) would arrive as a different B"),
        (Ids, [1], Ids([1]), "[1] would arrive as"),
        (Loose, {"x": 1}, {"x": 2}, "field x: 1 would arrive as 2"),
        (Loose, {"x": 1, "y": 2}, {"x": 1}, "would arrive as {'x': 1}"),
        (list[str], ("a",), "a", "('a',) would arrive as 'a'"),
        (set[int], {1}, {2}, "{1} would arrive as {2}"),
        (set[int | Level], {Level.LOW}, {1}, "<Level.LOW: 1> would arrive as 1"),
        (datetime, AT, AT + timedelta(microseconds=1), "would arrive as"),
        (datetime, AT, AT.replace(tzinfo=None), "would arrive as"),
        (datetime, AT.replace(tzinfo=None), AT, "would arrive as"),
        (float, math.nan, 0.0, "nan would arrive as 0.0"),
        (Decimal, Decimal("0.1"), Decimal("0.100000001490116119384765625"), "would arrive as"),
    ],
    ids=lambda each: each if type(each) is str else "",
)
def test_changed_value_is_rejected(annotation, sent, read, message):
    with rejects(message):
        Comparison().check(shape_of(annotation), sent, read)


def test_value_that_no_member_of_a_union_declares_is_compared_as_any():
    with rejects("(1,) would arrive as [1]; annotate the field with its type"):
        Comparison(check_untyped).check(shape_of(Any | int), (1,), [1])


def test_keys_in_the_hour_that_occurs_twice_arrive():
    cls = of(dict[datetime, int])

    arrived = json_reader(cls)(write_json(cls({REPEATED[0]: 1, AT: 2, REPEATED[1]: 3}))).x

    assert arrived == {REPEATED[0].astimezone(UTC): 1, AT: 2, REPEATED[1].astimezone(UTC): 3}


def test_value_under_a_key_in_the_hour_that_occurs_twice_is_compared():
    with rejects(f"field x.{REPEATED[0]}: 9007199254740993 would arrive as"):
        write_json(of(dict[datetime, float])({REPEATED[0]: 2**53 + 1}))
