"""Floats that stand for integers lose their fraction, or get a warning if they may be rounded."""

import pyarrow as pa
import pytest

from ottla.tables import UnwritableValueError
from ottla.tables.row_records import rows_in

PLAIN = {"key": None, "timestamp": None, "nan_as_null": False}


def values_of(*batches, **options):
    rows = rows_in(map(pa.record_batch, batches), has_schema=True, **PLAIN, **options)
    return [value for each in rows for value in each.values.to_pylist()]


def test_only_whole_floats_of_integer_fields_lose_their_fraction():
    row = {"count": [5.0], "weight": [5.0], "wrong": [5.5], "text": ["5"]}

    values = values_of(row, integers={"count", "wrong", "text"})

    assert values == [b'{"count":5,"weight":5.0,"wrong":5.5,"text":"5"}']


def test_integers_that_a_gap_may_have_rounded_are_rejected():
    with pytest.raises(UnwritableValueError, match="column 'id' has whole floats"):
        values_of({"id": [-(2.0**53), None]})


@pytest.mark.parametrize(
    "column",
    [[2.0**53 - 1, None], [2.0**60, 1.0], [2.0**60, 0.5, None], [1e30, None], [2**60, None]],
)
def test_other_large_numbers_are_written(column):
    assert len(values_of({"id": column})) == len(column)
