"""JSON and text become columns without a changed, shifted or silently missing value."""

import json
import random
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial

import polars as pl
import pyarrow as pa
import pytest

from ottla import tables
from ottla.client import DeserializationError
from ottla.client.blocking import Producer
from ottla.tables.formats import Json
from ottla.tables.topic import SAMPLE_ROWS
from tests.tables.topics import T0, assert_holds, encoded, fields

pytestmark = pytest.mark.integration

SCALARS = [
    [0, -7, 2**31, 2**53 + 1, -(2**63)],
    [1, 0.5, -1e300, 0.1],
    [3, 2**64 - 1, -(10**37)],
    [0.25, 2**53 + 1, 10**40],
    ["", "größe", 'a"\n\\', "2026-01-31T12:00:00Z", "12"],
    [True, False],
]


def shape(chance, depth=0):
    """Return a function that draws values which are mostly of one type."""
    choice = chance.randrange(5 if depth < 3 else 3)
    if depth == 0 or choice == 3:
        inner = {name: shape(chance, depth + 1) for name in chance.sample("abcdeA", 3)}
        draw = lambda: {n: f() for n, f in inner.items() if chance.random() < 0.8}  # noqa: E731
    elif choice == 4:
        item = shape(chance, depth + 1)
        draw = lambda: [item() for _ in range(chance.randrange(3))]  # noqa: E731
    else:
        values = chance.choice(SCALARS + SCALARS[-2:] * 2)
        draw = lambda: chance.choice(values)  # noqa: E731
    odd = [None, None, None, chance.choice([None, None, None, "odd", [], {}])]
    return lambda: chance.choice(odd) if depth and chance.random() < 0.1 else draw()


def with_middle(topics, middle, usual=None):
    """Return a topic in which the sample does not reach the values at offset ``SAMPLE_ROWS``."""
    ends = [encoded(usual or {"n": 1})] * SAMPLE_ROWS
    return topics.new([*ends, *middle, *ends])


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(12))
def test_columns_equal_what_the_consumer_decodes_of_generated_values(topics, seed):
    chance = random.Random(seed)
    draw = shape(chance)
    texts = [json.dumps(draw(), indent=chance.choice([None, 1])).encode() for _ in range(150)]
    topic = topics.new(texts, partitions=2)

    table, records = topics.read(topic), topics.consume(topic, value_type=dict)

    kind = pa.struct(field for field in table.schema if field.name[0] != "_")
    for row, record in zip(fields(table), records, strict=True):
        assert_holds(row, kind, record.value)
    assert table["_offset"].to_pylist() == [record.offset for record in records]


@pytest.mark.extended
def test_native_parser_accepts_no_damaged_value_and_changes_no_neighbour():
    chance, accepted = random.Random(1), 0
    kind = pa.struct({"a": pa.int64(), "b": pa.list_(pa.string())})
    for _ in range(1_000):
        texts = [bytearray(b'{"a":1,"x":{"y":[1.5,true]},"b":["c"]}') for _ in range(3)]
        for text in texts[: chance.choice([1, 1, 2])]:
            place = chance.randrange(len(text))
            text[place : place + chance.choice([0, 1, 1, 9])] = chance.choice(
                [b"", b"}", b"{", b"}{", b"}\n{", b'"', b",", b"\0", b"\xff", b"\\", b"7", b"e"]
            )
        if (rows := Json().rows(pa.array(texts, pa.large_binary()), kind, None)) is not None:
            accepted += 1
            expected = [Json().row(bytes(text)) for text in texts]
            assert rows.to_pylist() == [{n: each.get(n) for n in "ab"} for each in expected]
    assert accepted > 20


def test_columns_are_the_fields_and_then_those_of_the_record(topics):
    topic = topics.new([(b"k", {"b": 1, "a": {"c": "x"}})], timestamp_ms=T0)

    assert topics.read(topic).to_pylist() == [
        {"b": 1, "a": {"c": "x"}, "_partition": 0, "_offset": 0}
        | {"_timestamp": datetime.fromtimestamp(T0 // 1000, UTC), "_key": "k"}
    ]


def test_headers_and_bytes_are_there_on_request(topics):
    topic = topics.new([b"{ }"], headers=[("h", b"\xff"), ("h", None)])

    assert topics.read(topic, columns=["_value", "_headers"]).to_pylist() == [
        {
            "_value": b"{ }",
            "_headers": [{"key": "h", "value": b"\xff"}, {"key": "h", "value": None}],
        }
    ]


@pytest.mark.parametrize(
    ("values", "kind", "expected"),
    [
        ([1, 1.5], pa.float64(), [1.0, 1.5]),
        ([1, "1"], pa.json_(), ["1", '"1"']),
        ([1, True], pa.json_(), ["1", "true"]),
        ([1, 2**64], pa.decimal128(38, 0), [1, 2**64]),
        ([2**53 + 1, 0.5], pa.json_(), ["9007199254740993", "0.5"]),
        ([0.5, 2**53 + 1], pa.json_(), ["0.5", "9007199254740993"]),
        ([{}, {}], pa.json_(), ["{}", "{}"]),
        (["2026-01-31T12:00:00+02:00"] * 2, pa.string(), ["2026-01-31T12:00:00+02:00"] * 2),
    ],
)
def test_column_is_wide_enough_for_all_values(topics, values, kind, expected):
    column = topics.read(topics.new({"a": each} for each in values))["a"]

    assert (column.type, column.to_pylist()) == (kind, expected)


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ([b"GET /", b"12", b"", b"{x"], ["GET /", "12", "", "{x"]),
        ([b"a", b"\xff"], [b"a", b"\xff"]),
        ([b"[1]", b"[]"], [[1], []]),
        ([n.to_bytes(4) for n in range(3)], None),
        ([(n << 24).to_bytes(8) for n in range(10**6, 10**6 + 50)], None),
    ],
)
def test_value_that_is_not_an_object_is_one_column(topics, values, expected):
    assert topics.column(topics.new(values), "value") == (expected or values)


def test_keys_that_are_not_text_stay_bytes(topics):
    assert topics.column(topics.new([(b"a", {}), (b"\xff", {})]), "_key") == [b"a", b"\xff"]


def test_field_that_is_named_like_a_column_of_the_record_is_kept(topics):
    row = topics.read(topics.new([{"_offset": "mine", "_id": 5}])).to_pylist()[0]

    assert (row["value._offset"], row["_offset"], row["_id"]) == ("mine", 0, 5)


def test_object_whose_keys_are_data_is_json_text(topics):
    values = [{"counts": {f"user-{n}-{m}": 1 for m in range(400)}} for n in range(4)]

    column = topics.column(topics.new(values), "counts")

    assert list(map(json.loads, column)) == [each["counts"] for each in values]


LATE = [
    ({"n": 1}, {"n": 1, "late": "x"}, "field late: it has no column"),
    ({"n": 1}, {"n": 1.5}, "field n: expected int64, but got 1.5"),
    ({"n": {"a": 1}}, {"n": {"a": 1, "b": 2}}, "field n.b: it has no column"),
    ({"n": None}, {"n": 5}, "field n: expected null"),
    ({"n": 0.5}, {"n": 2**53 + 1}, "field n: expected double"),
]


@pytest.mark.extended
@pytest.mark.parametrize(("usual", "late", "reason"), LATE)
def test_record_beyond_the_sample_fails_a_scan_and_widens_a_read(topics, usual, late, reason):
    topic = with_middle(topics, [late], usual)

    with pytest.raises(tables.ColumnMismatchError, match=f"offset {SAMPLE_ROWS} .*{reason}"):
        list(topics.scan(topic))
    table = topics.read(topic)

    assert len(table) == 2 * SAMPLE_ROWS + 1
    kind = pa.struct(table.select(list(late)).schema)
    assert_holds(fields(table[SAMPLE_ROWS:][:1])[0], kind, late)
    assert pa.table(topics.scan(topic, infer_all=True)).equals(table)


def test_late_field_is_found_by_its_name_and_ignored_if_it_is_not_selected(topics):
    topic = with_middle(topics, [{"n": 2, "late": "x"}])

    assert topics.read(topic, columns=["late"])["late"].drop_null().to_pylist() == ["x"]
    assert len(pa.table(topics.scan(topic, columns=["n"]))) == 2 * SAMPLE_ROWS + 1
    with pytest.raises(tables.TableError, match="has no column 'typo', but n, late"):
        topics.read(topic, columns=["typo"])


def test_binary_key_beyond_the_sample_widens_a_read(topics):
    topic = with_middle(topics, [(b"\xff", {"n": 1})])

    assert topics.read(topic)["_key"].drop_null().to_pylist() == [b"\xff"]


MALFORMED = [b'{"n":', b'{"n":1}{"n":2}', b'{"n":{}', b"}", b"", b'{"n":"\xff"}', b'{"n":nan}']


def test_malformed_record_fails_the_read_with_its_place(topics):
    topic = topics.new([{"n": 1}] * 300 + [b"oops"] + [{"n": 1}] * 300)

    with pytest.raises(DeserializationError, match=f"{topic}-0 at offset 300.*not valid JSON") as e:
        topics.read(topic)
    assert (e.value.topic_partition, e.value.offset) == ((topic, 0), 300)


def test_failed_scan_does_not_look_finished_afterwards(topics):
    scan = topics.scan(topics.new([{"n": 1}, b"{oops"]))

    for _ in range(2):
        with pytest.raises(DeserializationError):
            next(scan)


@pytest.mark.extended
def test_malformed_records_are_kept_or_counted_and_shift_no_row(topics, caplog):
    values = [{"n": n} for n in range(600)]
    values[297:304] = MALFORMED
    topic = topics.new(values)

    kept, skipped = (topics.read(topic, on_error=each) for each in ("keep", "skip"))

    valid = [n for n in range(600) if n not in range(297, 304)]
    assert kept["n"].to_pylist() == [n if n in valid else None for n in range(600)]
    assert kept["_error"].is_null().to_pylist() == [n in valid for n in range(600)]
    assert skipped["n"].to_pylist() == skipped["_offset"].to_pylist() == valid
    assert tables.skipped_in(skipped) == 7
    assert "skipped 7 " in caplog.text
    assert topics.column(topic, "_offset", columns=["_offset"], on_error="skip") == valid


def test_scan_counts_the_records_that_it_has_skipped(topics):
    scan = topics.scan(topics.new([{"n": 1}, *MALFORMED, {"n": 2}]), on_error="skip")

    assert (pa.table(scan)["n"].to_pylist(), scan.skipped) == ([1, 2], len(MALFORMED))


def test_given_schema_converts_exactly_and_ignores_other_fields(topics):
    topic = topics.new([b'{"at":"2026-01-31T12:00:00+02:00","sum":12345678901234567.89,"x":1}'])
    schema = pa.schema({"at": pa.timestamp("ms", "UTC"), "sum": pa.decimal128(20, 2), "no": "int8"})

    assert fields(topics.read(topic, schema=schema)) == [
        {"at": datetime(2026, 1, 31, 10, tzinfo=UTC), "no": None}
        | {"sum": Decimal("12345678901234567.89")}
    ]


@pytest.mark.parametrize(
    ("kind", "value"),
    [(pa.int64(), 1.5), (pa.int8(), 128), (pa.decimal128(5, 1), 0.25), (pa.string(), 1)],
)
def test_value_that_a_given_schema_would_change_fails(topics, kind, value):
    with pytest.raises(tables.ColumnMismatchError, match="field a: expected"):
        topics.read(topics.new([{"a": value}]), schema=pa.schema({"a": kind}))


@pytest.mark.extended
def test_pandas_and_polars_keep_large_integers_beside_nulls(topics):
    topic = topics.new([{"n": 2**53 + 1, "mixed": 1}, {"mixed": "x"}])
    table = topics.read(topic)

    assert table.to_pandas()["n"].tolist()[0] == 2**53 + 1
    assert topics.sql(f"select n from {topic}").to_pandas()["n"].tolist()[0] == 2**53 + 1
    assert pl.from_arrow(table)["n"].to_list() == [2**53 + 1, None]
    assert pl.DataFrame(topics.scan(topic))["n"].to_list() == [2**53 + 1, None]


@pytest.mark.slow
def test_object_with_few_of_many_keys_is_a_map_that_sql_reads_like_a_struct(topics):
    topic = topics.new({"cart": {f"sku{n}": n}} for n in range(100))
    sql = partial(topics.sql, typed=True)

    assert topics.column(topic, "cart", typed=True) == [[(f"sku{n}", n)] for n in range(100)]
    assert sql(f"select sum(cart.sku7) from {topic}")[0].to_pylist() == [7]
    assert sql(f"select sum(cart.SKU7) from {topic}")[0].to_pylist() == [7]
    assert sql(f"select cart.* from {topic}").num_columns == 100


@pytest.mark.slow
@pytest.mark.parametrize(("rows", "kind"), [(100, pa.StructType), (900, pa.MapType)])
def test_sparse_object_stays_a_struct_unless_that_is_large(topics, rows, kind):
    topic = topics.new({"cart": {f"sku{n}": n}} for n in range(rows))

    assert isinstance(topics.read(topic)["cart"].type, kind)


@pytest.mark.slow
@pytest.mark.parametrize(("typed", "largest"), [(False, "35.6"), (True, 35.6)])
def test_text_under_other_keys_of_a_map_does_not_put_a_number_in_doubt(topics, typed, largest):
    colours = [{"item": {f"k{n % 100}": "red"}} for n in range(100 if typed else 6_000)]
    topic = topics.new([{"item": {"price": "9.4"}}, {"item": {"price": "35.6"}}, *colours])
    query = f"select max(item.price) from {topic}"

    assert topics.sql(query, typed=typed)[0].to_pylist() == [largest]
    assert dict(topics.column(topic, "item", typed=typed)[1])["price"] == largest
    topics.send(topic, [{"item": {"price": "soon"}}])
    with pytest.raises(tables.TableError, match=r"column item\.price is text, because 'soon'"):
        topics.sql(query, typed=typed)


def sparse_and_declared(topics, items, filler):
    """Return a topic whose carts are large enough for a map, with the header of their types."""
    topic, others = topics.new([]), [{f"k{1 + n % 199}": filler} for n in range(3_000)]
    with Producer(topics.bootstrap) as producer:
        for cart in [*({"k0": each} for each in items), *others]:
            producer.send(topic, {"cart": cart})
    return topic


@pytest.mark.slow
def test_declared_decimals_in_a_map_are_added_exactly(topics):
    topic = sparse_and_declared(topics, [Decimal("0.1"), Decimal("0.2")], Decimal(1))

    assert topics.sql(f"select sum(cart.k0) from {topic}")[0].to_pylist() == [Decimal("0.3")]


@pytest.mark.slow
def test_declared_decimals_in_the_objects_of_a_map_keep_their_type(topics):
    prices = [[{"price": Decimal(each)}] for each in ("9.4", "35.6")]
    topic = sparse_and_declared(topics, prices, [{"price": Decimal(1)}])

    assert topics.sql(f"select max(cart.k0[1].price) from {topic}")[0][0].as_py() == Decimal("35.6")


@pytest.mark.slow
def test_specified_type_of_a_map_takes_precedence_over_the_declared_ones(topics):
    topic = sparse_and_declared(topics, [Decimal("0.5")], Decimal(1))

    result = topics.sql(f"select max(cart.k0) from {topic}", types={"cart": "double"})

    assert (result[0].type, result[0].to_pylist()) == (pa.float64(), [0.5])


@pytest.mark.slow
def test_read_keeps_a_map_with_the_text_of_its_declared_values(topics):
    topic = sparse_and_declared(topics, [Decimal("0.10"), "NA"], Decimal(1))

    assert topics.column(topic, "cart")[:2] == [[("k0", "0.10")], [("k0", "NA")]]


@pytest.mark.slow
def test_too_many_fields_leave_the_frequent_and_the_named_ones_and_the_text(topics):
    topic = topics.new({"level": "info", f"k{n}": n} for n in range(1_100))

    assert fields(topics.read(topic))[0] == {"level": "info", "value": '{"level": "info", "k0": 0}'}
    assert topics.sql(f"select sum(k7) from {topic} where level = 'info'")[0].to_pylist() == [7]


def test_tombstone_beyond_the_sample_is_marked(topics):
    assert sum(topics.column(with_middle(topics, [(b"k", None)]), "_deleted")) == 1


@pytest.mark.slow
def test_line_of_text_beyond_a_sample_of_numbers_is_not_malformed(topics):
    assert set(topics.column(with_middle(topics, [b"none"], b"1"), "value")) == {"1", "none"}
