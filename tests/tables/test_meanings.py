"""A column has one meaning in a query, and a guess makes no texts equal in silence."""

import pyarrow as pa
import pytest

from ottla import tables
from ottla.record.declared_types import types_header
from tests.tables.test_coercion import answer

pytestmark = pytest.mark.integration

slow = pytest.mark.slow

COLUMNS = {
    "id": ["1", "2", "3", "4"],
    "n": ["9", "10", "", "100"],
    "delay": ["99", "NA", "375", ""],
    "rain": ["0.0", "10.9", "0.0", "9.5"],
    "price": ["9.50", "10.00", "120.50", "9.50"],
    "day": ["2013/05/31", "2013/06/01", "2013/06/16", "2013/07/01"],
    "due": ["31.05.2013", "01.06.2013", "16.06.2013", "01.01.2014"],
    "placed": ["2026-01-31T23:30:00-05:00"] * 4,
    "version": ["17.1", "17.10", "9.3", "9.3"],
}


@pytest.fixture(scope="module")
def table(topics):
    return topics.new(pa.table(COLUMNS).to_pylist())


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("with Sales as (select price as Paid from T) select max(paid) from Sales", ["120.50"]),
        ("select list_max(list_resize(list(price), 4)), max(n.abs()) from T", [120.5, 100]),
        ("select any_value(n order by id desc) filter (id < 4), count(n) from T", ["10", 3]),
        ("select count(*) from T where day >= '2013-06' and due < '2013-07'", [2]),
        ("select placed::date::text, month(placed) from T", ["2026-02-01", 2]),
        ("select max(n_1) from (select 1 as n, (select max(n) from T) as n)", ["100"]),
        ("select count(*) from T where n <> '9'", [2]),
        ("select quantile_disc(n, 1 order by id) from T", [100]),
        ("select count(*) from T where contains((9.5::double, 1::double), price)", [2]),
        ("select max(nullif(due, '2014-01-01')) from T", ["16.06.2013"]),
        ("select price, list_sum([price, price]) from T order by price desc", ["120.50", 241]),
        (
            "select max(a), max(b) from (select unnest({'a': price}), (n, 1)[1] b from T)",
            ["120.50", 100],
        ),
        *(
            pytest.param(*each, marks=slow)
            for each in [
                ("select count(*) from T where columns('^(n|id)$') is not null", [3]),
                ("select count(*) from T where list_contains([price], '9.5')", [2]),
                ("select year(max(x)) from (select day x from T union select due from T)", [2014]),
                ("select count(*) from T where n not in ['9']", [2]),
                ("select count(*) from T join (select due as day from T) using (day)", [3]),
                ("select count(*) from (unpivot (select n, id from T) on n, id)", [7]),
                ("select max(i.a) from (select unnest([{'a': price}]) as i from T)", ["120.50"]),
                ("select avg::double from (summarize select id from T)", [2.5]),
                ("select count(*) from (select distinct delay from T)", [3]),
                ("select max(price) from T where day < current_date", ["120.50"]),
            ]
        ),
    ],
)
def test_column_has_its_natural_type_in_every_use(topics, table, query, expected):
    assert answer(topics, query, table) == expected


def test_name_that_cannot_be_followed_has_its_natural_type(topics, table):
    query = 'select max("any_value(price)") from (select any_value(price) from T group by id)'

    assert answer(topics, query, table) == [120.5]


def test_text_that_is_no_value_of_the_column_fails_a_comparison(topics, table):
    with pytest.raises(tables.TableError, match=r"(?s)June.*column day is a date; write ::text"):
        answer(topics, "select count(*) from T where day > 'June'", table)


@slow
def test_slice_of_a_typed_number_fails_with_a_remedy(topics, table):
    with pytest.raises(tables.TableError, match="column id is a bigint; write ::text"):
        answer(topics, "select id[1:2] from T", table, typed=True)


def test_failure_that_names_no_type_has_a_remedy_too(topics, table):
    with pytest.raises(tables.TableError, match=r"(?s)too short.*cast to choose it, as in id::"):
        answer(topics, "select jaccard(id, '') from T", table)


def test_word_for_a_missing_number_is_null_with_a_note(topics, table, caplog):
    query = "select max(delay), avg(delay) from T where delay <> 'NA'"

    assert answer(topics, query, table) == ["375", 237]
    assert "in column delay, 'NA' (partition 0, offset 1) counts as missing" in caplog.text


def test_whole_number_in_quotes_equals_its_fraction_with_a_note(topics, table, caplog):
    assert answer(topics, "select count(*) from T where rain = '0'", table) == [2]
    assert "'0.0' and '0' are equal" in caplog.text


@pytest.mark.parametrize(
    ("query", "typed", "count"),
    [
        ("select count(*) from T x join U y on x.a = y.a", False, 1),
        ("select count(*) from T join U using (a)", True, 2),
        pytest.param("select count(*) from T join U using (a)", False, 1, marks=slow),
        pytest.param(
            "select count(*) from (select a from T union select a from U)", False, 3, marks=slow
        ),
        pytest.param("select count(*) from T where a in (select a from U)", True, 2, marks=slow),
        pytest.param("select count(*) from T where a = '17.1'", False, 0, marks=slow),
    ],
)
def test_versions_that_meet_are_both_named(topics, caplog, *, query, typed, count):
    query = query.replace(" U", f" {topics.new([{'a': '17.1'}, {'a': '9.3'}])}")

    assert answer(topics, query, ["17.10", "9.3"], typed=typed) == [count]
    assert all(each in caplog.text for each in ("'17.1'", "'17.10'"))
    assert ("are equal" if typed else "differ") in caplog.text


def test_guessed_number_equals_a_declared_one_of_its_value(topics):
    declared = topics.new([{"a": "9.50"}], headers=[types_header({"a": "decimal(12,2)"})])
    query = f"select count(*) from T x join {declared} y on x.a = y.a"

    assert answer(topics, query, ["9.5", "10.25"]) == [1]


@pytest.mark.parametrize("part", ["doc->>id", pytest.param("(doc->id)->>'$'", marks=slow)])
def test_digits_are_a_key_in_json_with_a_note(topics, table, caplog, part):
    query = f"""select max({part}) from T, (select '{{"2": "two"}}' as doc)"""

    assert answer(topics, query, table) == ["two"]
    assert "write id::int if it is an index" in caplog.text


def test_typed_read_names_the_texts_that_it_makes_equal(topics, table, caplog):
    topics.read(table, columns=["version"], typed=True)

    assert "'17.1' and '17.10' (partition 0, offset 1) are equal" in caplog.text


def test_column_that_duckdb_need_not_read_has_its_note(topics, table, caplog):
    query = "select count(*) from T where version between '17.1' and '9.3'"

    assert answer(topics, query, table, typed=True) == [0]
    assert "'17.1' and '17.10' (partition 0, offset 1) are equal" in caplog.text


def test_strict_turns_a_note_into_a_failure(topics, table):
    with pytest.raises(tables.TableError, match=r"(?s)strict=True.*'NA'"):
        answer(topics, "select max(delay) from T", table, strict=True)
    with pytest.raises(tables.TableError, match=r"(?s)strict=True.*'17\.10'"):
        topics.read(table, columns=["version"], typed=True, strict=True)


def test_strict_accepts_what_the_user_has_decided(topics, table):
    query = "select max(delay), count(distinct version) from T"
    types = {"delay": "bigint", "version": "double"}

    assert answer(topics, query, table, strict=True, types=types) == [375, 2]
