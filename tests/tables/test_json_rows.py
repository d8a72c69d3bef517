"""Arrow data is written as JSON from which Python's parser gets the same values."""

import base64
import json
import random
import struct
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from uuid import UUID

import pyarrow as pa
import pytest

from ottla.tables.json_rows import UnwritableValueError, json_texts

TEXTS = ["", "plain", 'a"b\\c', "\x00\n\t\x1f\x7f", "é😀\u2028", "null", "1"]
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)


def moment(draw):
    return EPOCH + timedelta(microseconds=draw.randrange(-(10**16), 10**16), days=1) // 10 * 10


def double(draw):
    number = struct.unpack("d", draw.randbytes(8))[0]
    return draw.choice([number if abs(number) < 1e308 else 0.5, 1.0, -0.0, 1e20, 2.0**53])


SCALARS = [  # the type, a value, and how to read its JSON
    (pa.int64(), lambda draw: draw.randrange(-(2**63), 2**63), lambda it: it),
    (pa.uint64(), lambda draw: draw.randrange(2**64), lambda it: it),
    (pa.bool_(), lambda draw: draw.random() < 0.5, lambda it: it),
    (pa.float64(), double, lambda it: float(it) if isinstance(it, Decimal) else "an integer"),
    (pa.decimal128(38, 9), lambda draw: Decimal(f"{draw.randrange(-9, 10**38)}e-9"), Decimal),
    (pa.decimal256(9, 9), lambda draw: Decimal(f"{draw.randrange(3)}e-9"), Decimal),
    *((kind, lambda draw: draw.choice(TEXTS), lambda it: it) for kind in (
        pa.string(), pa.large_string(), pa.string_view(), pa.dictionary(pa.int8(), pa.string()))),
    (pa.binary(), lambda draw: draw.randbytes(draw.randrange(5)), base64.b64decode),
    (pa.timestamp("us", "Asia/Kolkata"), moment, datetime.fromisoformat),
    (pa.timestamp("us"), lambda draw: moment(draw).replace(tzinfo=None), datetime.fromisoformat),
    (pa.date32(), lambda draw: moment(draw).date(), date.fromisoformat),
    (pa.time64("us"), lambda draw: moment(draw).time(), time.fromisoformat),
]  # fmt: skip


def shape(draw, depth):
    """Return a type, a function that draws a value, and one that reads it from parsed JSON."""
    kind, make, read = draw.choice(SCALARS) if not depth else shape(draw, depth - 1)
    form = draw.choice(["list", "large list", "struct", "map"]) if depth else ""

    def maybe(draw):
        return None if draw.random() < 0.2 else make(draw)

    def back(it):
        return None if it is None else read(it)

    if form == "struct":
        return (
            pa.struct({'x"': kind, "n": pa.null()}),
            lambda draw: {'x"': maybe(draw), "n": None},
            lambda it: {**it, 'x"': back(it['x"'])},
        )
    if form == "map":
        return (
            pa.map_(pa.int32(), kind),
            lambda draw: [(key, maybe(draw)) for key in range(draw.randrange(3))],
            lambda it: [(int(key), back(each)) for key, each in it.items()],
        )
    if form:
        return (
            (pa.list_ if form == "list" else pa.large_list)(kind),
            lambda draw: [maybe(draw) for _ in range(draw.randrange(3))],
            lambda it: list(map(back, it)),
        )
    return kind, make, read


@pytest.mark.parametrize("seed", range(4))
def test_generated_columns_are_read_back_unchanged(seed):
    draw = random.Random(seed)
    for _ in range(100):
        kind, make, read = shape(draw, draw.randrange(4))
        values = [None if draw.random() < 0.2 else make(draw) for _ in range(draw.randrange(12))]
        start = draw.randrange(3)

        texts = json_texts(pa.array(values, kind).slice(start)).to_pylist()

        parsed = [json.loads(text, parse_float=Decimal) for text in texts]
        assert [None if each is None else read(each) for each in parsed] == values[start:], kind


@pytest.mark.parametrize(
    ("array", "text"),
    [
        (pa.array([0.1], pa.float32()), "0.1"),
        (pa.array([1_000_000_001], pa.timestamp("ns", "UTC")), '"1970-01-01T00:00:01.000000001Z"'),
        (pa.array([10_000], pa.timestamp("ms", "+02:00")), '"1970-01-01T00:00:10Z"'),
        (pa.array([(1, 2, 3)], pa.month_day_nano_interval()), '"P1M2DT0.000000003S"'),
        (pa.ListArray.from_arrays([0, 0], pa.array([], pa.json_())), "[]"),
        (pa.array([1_500], pa.duration("ms")), '"PT1.5S"'),
        (pa.array([UUID(int=1).bytes], pa.uuid()), '"00000000-0000-0000-0000-000000000001"'),
        (pa.array(['{"a":\n 1}'], pa.json_()), '{"a":1}'),
        (pa.array([None, [1, 2]], pa.list_(pa.int8(), 2)), "[1,2]"),
        (pa.array([None, [1, 2]], pa.list_view(pa.int8())), "[1,2]"),
    ],
)
def test_value_has_its_usual_json(array, text):
    assert json_texts(array)[-1].as_py() == text


def test_nan_and_infinity_are_strings_for_a_schema():
    texts = json_texts(pa.array([float("nan"), float("inf"), float("-inf")]), quotes_nan=True)

    assert texts.to_pylist() == ['"NaN"', '"Infinity"', '"-Infinity"']


@pytest.mark.parametrize(
    "array",
    [
        pa.array([float("nan")]),
        pa.array([[float("inf")]]),
        pa.array([2**60], pa.timestamp("ms", "UTC")),
        pa.array([3_000_000], pa.date32()),
        pa.array([1], pa.duration("ns")),
        pa.array([b"\xff"]).view(pa.string()),
        pa.array(["{"], pa.json_()),
        pa.StructArray.from_arrays([pa.array([1]), pa.array([2])], ["a", "a"]),
    ],
    ids=lambda array: str(array.type),
)
def test_value_that_json_would_change_is_rejected_with_its_column(array):
    with pytest.raises(UnwritableValueError, match="'amount"):
        json_texts(pa.record_batch({"amount": array}))
