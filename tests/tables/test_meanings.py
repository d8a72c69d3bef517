"""A column has one meaning in a query, and a doubt about it fails with a remedy that works."""

import json
import re
from datetime import date

import pyarrow as pa
import pytest

from ottla import tables
from ottla.common.record.declared_types import types_header
from tests.tables.test_coercion import answer
from tests.tables.test_json import with_middle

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
                ("select count(*) from T where list_contains([price], '9.50')", [2]),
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


def test_word_for_a_missing_number_is_null(topics, table):
    query = "select max(delay), avg(delay) from T where delay <> 'NA'"

    assert answer(topics, query, table) == ["375", 237]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("value", "default", "expected"),
    [("'False'", "b", "true"), ("word", "b", "true"), ("b", "n", True), ("n", "price", 10)],
)
def test_default_of_lead_is_cast_to_the_type_of_its_value(topics, value, default, expected):
    table = topics.new([{"word": "fig", "b": "True", "n": "12", "price": "9.75"}])
    query = f"select lead({value}, 1, {default}) over () from T"

    assert answer(topics, query, table) == [expected]


@pytest.mark.extended
def test_result_of_lag_with_a_default_of_another_type_is_ordered_as_a_number(topics):
    table = topics.new([{"n": "12", "price": "0.5"}, {"n": "3", "price": "9.75"}])
    query = "select max(x) from (select lag(n, 1, price) over (order by n) as x from T)"

    assert answer(topics, query, table) == [10]


def test_default_of_lag_is_text_beside_a_column_of_mixed_types(topics):
    table = topics.new([{"mixed": "7", "price": "9.75"}, {"mixed": "x", "price": "10.5"}])
    query = "select lag(mixed, 1, price) over (order by price) from T order by price"

    assert answer(topics, query, table) == ["9.75"]


@pytest.mark.extended
def test_concatenation_keeps_the_spellings(topics, table):
    assert answer(topics, "select price || day from T where id = 1", table) == ["9.502013/05/31"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("query", "values", "doubt", "right"),
    [
        ("select avg(a) from T", ["4", "-"], "'-' .* may be missing or zero", 4),
        ("select count(*) from T where a = 17.1", ["17.10", "9.3"], "'17.10' and '17.1'", 1),
        ("select count(*) from T where a = '0'", ["0.0", "9.5"], "'0.0' and '0' are equal", 1),
        ("select max(a) from T", ["1.234", "2.345"], "may separate thousands", 2.345),
        (
            "select hour(max(a)) from T",
            ["2026-01-31T12:00:00+02:00", "2026-01-31T11:00:00"],
            "only some times have a zone",
            11,
        ),
    ],
)
def test_doubt_fails_until_the_type_that_it_names_is_specified(topics, query, values, doubt, right):
    with pytest.raises(tables.TableError, match=doubt) as raised:
        answer(topics, query, values)
    types = json.loads(re.search(r"types=(\{.*?\})", str(raised.value))[1])

    assert answer(topics, query, values, types=types) == [right]


@pytest.mark.extended
def test_formatted_amount_fails_only_a_query_that_depends_on_its_type(topics):
    topic = topics.new({"a": each} for each in ("9.4", "35.6", "1,200.50"))

    with pytest.raises(tables.TableError, match=r"'1,200\.50' .* replace and a cast"):
        answer(topics, "select max(a) from T", topic)
    assert answer(topics, "select max(replace(a, ',', '')::double) from T", topic) == [1200.5]
    assert answer(topics, "select a from T where a like '1%'", topic) == ["1,200.50"]


@slow
def test_doubt_that_a_record_beyond_the_sample_settles_does_not_fail(topics):
    topic = with_middle(topics, [{"a": "31/01/2026"}], {"a": "01/02/2026"})

    assert answer(topics, "select month(a) from T limit 1", topic) == [2]
    assert topics.column(topic, "a", typed=True, limit=1) == [date(2026, 2, 1)]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("query", "typed"),
    [
        ("select count(*) from T x join U y on x.a = y.a", False),
        ("select count(*) from T join U using (a)", True),
        pytest.param("select count(*) from T join U using (a)", False, marks=slow),
        pytest.param("select a from T union select a from U", False, marks=slow),
        pytest.param("select count(*) from T where a in (select a from U)", True, marks=slow),
        pytest.param("select count(*) from T where a = '17.1'", False, marks=slow),
    ],
)
def test_versions_that_meet_fail_and_are_both_named(topics, *, query, typed):
    query = query.replace(" U", f" {topics.new([{'a': '17.1'}, {'a': '9.3'}])}")

    with pytest.raises(tables.TableError, match=r"'17\.10?' and '17\.10?' are equal"):
        answer(topics, query, ["17.10", "9.3"], typed=typed)


@pytest.mark.extended
def test_guessed_number_equals_a_declared_one_of_its_value(topics):
    declared = topics.new([{"a": "9.50"}], headers=[types_header({"a": "decimal(12,2)"})])
    query = f"select count(*) from T x join {declared} y on x.a = y.a"

    assert answer(topics, query, ["9.5", "10.25"]) == [1]


@pytest.mark.parametrize("part", ["doc->>id", pytest.param("(doc->id)->>'$'", marks=slow)])
def test_digits_that_may_be_a_key_or_an_index_in_json_fail(topics, table, part):
    query = f"""select max({part}) from T, (select '{{"2": "two"}}' as doc)"""

    with pytest.raises(tables.TableError, match="write id::int if it is an index"):
        answer(topics, query, table)
    assert answer(topics, query.replace(">id", ">(id::text)"), table) == ["two"]


def test_typed_scan_fails_before_it_returns_texts_as_equal(topics, table):
    with pytest.raises(tables.TableError, match=r"'17\.1' and '17\.10' \(partition 0, offset 1\)"):
        next(topics.scan(table, columns=["version"], typed=True))
    assert topics.column(table, "id", columns=["id"], typed=True) == [1, 2, 3, 4]


@pytest.mark.extended
def test_doubt_about_a_column_that_duckdb_need_not_read_fails(topics, table):
    query = "select count(*) from T where version between '17.1' and '9.3'"

    with pytest.raises(tables.TableError, match="in column version"):
        answer(topics, query, table, typed=True)


def test_describe_explains_a_doubt_without_failing(topics, table, caplog):
    assert "version" in topics.sql(f"describe {table}", typed=True)["column_name"].to_pylist()
    assert "in column version" in caplog.text
