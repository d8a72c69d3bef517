"""A few journeys that need no PostgreSQL are right, and the judge detects wrong answers."""

from datetime import UTC, datetime
from decimal import Decimal

import pyarrow as pa
import pytest

from tests.checks.journeys.comparing import difference
from tests.checks.journeys.entrances import ENTRANCES
from tests.checks.journeys.judge import DIFFERENT, REFUSED, RIGHT, Judge
from tests.checks.journeys.site import Site

WAYS = {
    "CSV": "ottla sql as CSV",
    "CSV with --typed": "pandas",
    "JSON lines": "CSV re-imported",
    "Parquet": "console's CSV",
    "Parquet folders": "Polars",
    "tables.write": "Parquet re-imported",
    "classes": "ottla sql as JSON lines",
    "dictionaries": "read and written back",
    "HTTP": "ottla key",
}


@pytest.fixture(scope="module")
def site():
    with Site() as started:
        yield started


@pytest.fixture(scope="module")
def judge(site):
    return Judge(site, seed=1, rows=30)


@pytest.mark.integration
@pytest.mark.parametrize(("way_in", "way_out"), WAYS.items())
def test_answer_is_that_of_the_original(judge, way_in, way_out):
    number = list(ENTRANCES).index(way_in)
    judge.enter([number])

    journeys = list(judge.journeys(number, [way_out]))

    assert {each.verdict for each in journeys} == {RIGHT}, "\n".join(map(str, journeys))


@pytest.mark.integration
def test_extra_record_is_a_difference_and_a_missing_topic_a_refusal(site, judge):
    number = len(ENTRANCES) + 1
    judge.enter([number])

    site.http(f"/v1/topics/t{number}/records?key=extra", b'{"id": "99"}')
    (extra,) = judge.journeys(number, ["pandas"])
    site.ottla("topic", "delete", f"t{number}", "--yes")
    (missing,) = judge.journeys(number, ["pandas"])

    assert (extra.verdict, missing.verdict) == (DIFFERENT, REFUSED)


@pytest.mark.parametrize(
    ("right", "found"),
    [
        ("7", 7),
        ("", None),
        (-5.5, "'-5.5"),
        (2**53 + 1, float(2**53)),
        (Decimal("514607022.29239452"), 514607022.2923945),
        (datetime(2026, 1, 1, tzinfo=UTC), "2026-01-01T00:00:00"),
        ([1, 2], [2, 1]),
    ],
)
def test_changed_value_is_a_difference(right, found):
    assert difference(pa.table({"x": [right]}).schema, [{"x": right}], [{"x": found}])


def test_number_in_text_is_a_difference_only_with_natural_types():
    answers = (pa.schema({"x": pa.int64()}), [{"x": 7}], [{"x": "7"}])

    assert not difference(*answers)
    assert difference(*answers, is_strict=True)
