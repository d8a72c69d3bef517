"""Declared, recognised and specified types give the values that were sent, or a clear message."""

import gc
import json
import weakref
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import polars as pl
import pyarrow as pa
import pytest

from ottla import tables
from ottla.common.record.declared_types import types_header
from ottla.tables.evidence import Evidence
from ottla.tables.leaves import with_leaves
from tests.tables.test_json import with_middle
from tests.tables.topics import fields

pytestmark = pytest.mark.integration

DAY = date(2026, 1, 31)
NOON = datetime(2026, 1, 31, 12, tzinfo=UTC)
LOCAL_NOON = NOON.replace(tzinfo=None)


def evidence_of(texts, *declared):
    evidence = Evidence()
    evidence.declared = dict.fromkeys(declared, "somewhere")
    evidence.add(pa.array(texts, pa.string()), "offset {}".format)
    return evidence


@pytest.mark.parametrize(
    ("texts", "name", "first"),
    [
        (["-7", "0", "", None], "bigint", -7),
        ([str(2**63), "1"], "decimal(38,0)", 2**63),
        (["9.4", "35", "1e-3", ".5", "NaN"], "double", 9.4),
        (["0.00030000000000000004", "12.5"], "double", 0.00030000000000000004),
        (["12345678901234567.89", "1.5"], "decimal(38,2)", Decimal("12345678901234567.89")),
        (["True", "false"], "boolean", True),
        (["2026-01-31Z", "2012/01/01", "infinity", "0044-03-15 BC"], "date", DAY),
        (["31.01.2026", "1.2.2026"], "date", DAY),
        (["1/31/2026 12:00", "02/01/2026 9:05"], "timestamp", LOCAL_NOON),
        (["2026-01-31 12:00", "2026-02-01"], "timestamp", LOCAL_NOON),
        (["2026-01-31T14:00:00+02:00", "2026-01-31 12:00:00 UTC"], "timestamptz", NOON),
        (["2026-01-31T12:00:00Z", "2026-01-31T12:00:00.123456789Z"], "timestamptz_ns", NOON),
        (["02:30:00Z", "9:15"], "time", time(2, 30)),
        (["-P1DT90.5S", "P0D"], "interval", -timedelta(1, 90.5)),
        (["P1Y2M-3DT0H1M0.5S"], "interval", (14, -3, 60_500_000_000)),
    ],
)
def test_text_is_recognised(texts, name, first):
    kind = evidence_of(texts).type

    assert (kind.name, kind.convert(pa.array(texts))[0].as_py()) == (name, first)


@pytest.mark.parametrize(
    ("texts", "obstacle"),
    [
        (["12", "007"], "'007' (offset 1) has a leading zero"),
        (["1", "2", "few"], "'few' (offset 2) is not a number"),
        (["950", "1.200"], "the point in '1.200' (offset 1) may separate thousands"),
        (["1", "1,200.50"], "'1,200.50' (offset 1) is not in a standard format"),
        (["2026-02-28", "2026-02-30"], "'2026-02-30' (offset 1) is not a valid date"),
        (["01/02/2026"], "the day or the month may be first in '01/02/2026' (offset 0)"),
        (["ann", "bo", "7"], None),
        (["+4915112345678", "0x1F", "1_000", "nan", "P1D"], None),
    ],
)
def test_other_text_stays_text_with_the_reason(texts, obstacle):
    evidence = evidence_of(texts)

    assert (evidence.type, evidence.obstacle) == (None, obstacle)


@pytest.mark.parametrize(
    ("texts", "declared", "name"),
    [
        (["1.5", "1E-7"], ["decimal"], "decimal(38,7)"),
        (["1.50"], ["decimal(1000,2)"], "decimal(38,2)"),
        (["1.255"], ["decimal(12,2)"], "decimal(38,3)"),
        (["1.5", "1.25"], ["decimal(3,1)", "decimal(4,2)"], "decimal(38,2)"),
        (["1.5", "NaN"], ["decimal(12,2)"], "double"),
        (["2026-01-31T12:00:00"], ["date"], "timestamp"),
    ],
)
def test_declared_type_widens_to_hold_every_value(texts, declared, name):
    assert evidence_of(texts, *declared).type.name == name


@pytest.mark.extended
def test_read_applies_the_declared_types(topics):
    columns = {
        "total": ("decimal(12,2)", "12.30", Decimal("12.30")),
        "bare": ("decimal(12,2)", 0.1, Decimal("0.10")),
        "at": ("timestamp", "2026-01-31T12:00:00Z", LOCAL_NOON),
        "days": (["date"], [["2026-01-31Z", None], []], [[DAY, None], []]),
        "pay": (
            {"data": "blob"},
            {"data": "AAH/", "zip": "12"},
            {"data": b"\0\1\xff", "zip": "12"},
        ),
        "never": ("date", None, None),
    }
    declared, sent, natural = ({n: each[at] for n, each in columns.items()} for at in range(3))
    topic = topics.new([sent, {}], headers=[("a", b"\xff"), types_header(declared), ("z", None)])

    typed = topics.read(topic)

    assert fields(typed) == [natural, dict.fromkeys(natural)]
    assert pl.from_arrow(typed).schema["never"] == pl.Date


def test_decimals_of_a_producer_are_read_as_decimals_and_written_back_as_such(topics):
    topic, copy = topics.new(), topics.new()
    for price, n in (("9.40", "9"), ("35.60", "10"), ("0.10", "8")):
        topics.producer.send(topic, {"price": Decimal(price), "n": n})
    topics.producer.flush()

    tables.write(copy, table := topics.read(topic), **topics.options)

    assert table.to_pandas()["price"].max() == Decimal("35.60")
    assert topics.sql(f"select sum(price) as s, max(n) as m from {copy}").to_pylist() == [
        {"s": Decimal("45.10"), "m": "10"}
    ]


@pytest.mark.extended
def test_partial_header_declares_nothing_about_other_fields(topics):
    header = types_header({"day": "date"}, is_partial=True)
    topic = topics.new([{"day": "2026-01-31", "n": n} for n in ("9", "10")], headers=[header])

    assert fields(topics.read(topic))[0] == {"day": DAY, "n": "9"}
    assert topics.sql(f"select max(n) from {topic}")[0].to_pylist() == ["10"]


def test_column_that_was_added_later_has_its_declared_type(topics):
    topic = topics.new([{"id": 1}], headers=[types_header({})])
    topics.send(topic, [{"day": "2026-01-31Z"}], headers=[types_header({"day": "date"})])

    assert topics.column(topic, "day", typed=True) == [None, DAY]


@pytest.mark.slow
def test_declared_decimal_that_a_float_would_round_keeps_its_digits(topics):
    ends = [b'{"a":1.50}'] * 2_000
    values = [*ends, b'{"a":12345678901234567.89}', *ends]
    topic = topics.new(values, headers=[types_header({"a": "decimal(20,2)"})])

    assert max(topics.column(topic, "a")) == Decimal("12345678901234567.89")


@pytest.mark.slow
def test_text_beyond_the_sample_fails_a_typed_read_and_a_scan(topics):
    topic = with_middle(topics, [{"a": "007"}], {"a": "1"})

    with pytest.raises(tables.TableError, match=r"a is text, because '007' \(.*offset 2000\)"):
        topics.read(topic, typed=True)
    with pytest.raises(tables.ColumnMismatchError, match=r"field a: .*offset 2000.*infer_all=True"):
        list(topics.scan(topic, typed=True))


@pytest.mark.extended
def test_specified_types_apply_to_their_fields_only(topics):
    topic = topics.new([{"a": "007", "b": {"c": "1.5"}, "d": 7, "e": "8"}])
    types = {"a": "INT", f"{topic}.b.c": "numeric", "d": "varchar"}

    assert fields(topics.read(topic, types=types)) == [
        {"a": 7, "b": {"c": Decimal("1.5")}, "d": "7", "e": "8"}
    ]


@pytest.mark.extended
def test_value_that_a_specified_type_would_round_fails_or_is_skipped(topics):
    topic, types = topics.new([{"a": "1"}, {"a": "1.5"}]), {"a": "bigint"}

    with pytest.raises(tables.ColumnMismatchError, match=r"offset 1 .*field a: expected bigint"):
        topics.read(topic, types=types)
    assert topics.column(topic, "a", types=types, on_error="skip") == [1]


@pytest.mark.parametrize(
    ("types", "message"),
    [
        ({"b": "date"}, "specified for 'b', which is not a field of a topic; the fields are a"),
        ({"a": "int), (1"}, "is not supported; specify bigint"),
        ({"a": "money"}, "is not supported"),
        (["a"], "specify a dictionary"),
    ],
)
def test_invalid_types_are_explained(topics, types, message):
    with pytest.raises(tables.TableError, match=message):
        topics.read(topics.new([{"a": 1}]), types=types)


def test_given_schema_takes_the_values_of_change_capture(topics):
    sent = {"a": "2026-01-31Z", "b": "02:30:00.5Z", "c": "2026-01-31T12:00:00Z", "d": "Infinity"}
    schema = pa.schema({"a": "date32", "b": "time64[us]", "c": "timestamp[us]", "d": "double"})

    assert fields(topics.read(topics.new([sent]), schema=schema)) == [
        {"a": DAY, "b": time(2, 30, 0, 500_000), "c": LOCAL_NOON, "d": float("inf")}
    ]


def test_json_schema_declares_columns(topics):
    order = {
        "coupon": {"anyOf": [{"type": "string"}, {"type": "null"}]},
        "price": {"type": "number"},
        "zip": {"type": "string"},
        "days": {"type": "array", "items": {"type": "string", "format": "date"}},
        "parent": {"$ref": "#"},
    }
    topic, schema = topics.new(), {"$ref": "#/$defs/O", "$defs": {"O": {"properties": order}}}
    prefix = topics.register(f"{topic}-value", schema, "JSON")
    topics.send(topic, [prefix + json.dumps({"zip": "12", "price": 1, "more": 2}).encode()])

    assert [(f.name, str(f.type)) for f in topics.read(topic, typed=True).schema][:6] == [
        ("zip", "string"),
        ("price", "double"),
        ("more", "int64"),
        ("coupon", "string"),
        ("days", "list<item: date32[day]>"),
        ("parent", "null"),
    ]
    assert topics.read(topic)["price"].type == pa.int64()


def test_visiting_values_frees_their_records_without_garbage_collection():
    def change(_path, leaf, _rows):
        return leaf

    held = weakref.ref(change)
    gc.disable()
    try:
        with_leaves(pa.array([{"a": [1]}]), change)
        del change
        assert held() is None
    finally:
        gc.enable()
