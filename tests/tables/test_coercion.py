"""Queries on numbers and times in text give the source's answers, and keep the columns' types."""

import json
import random
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal

import pyarrow as pa
import pytest

from ottla import tables
from ottla.common.record.declared_types import types_header
from ottla.tables.engine import connect
from tests.tables.test_json import with_middle
from tests.tables.topics import COMPACTED

pytestmark = pytest.mark.integration

DECLARED = {"total": "decimal(12,2)", "day": "date", "seen": "timestamptz"} | {
    "n": "decimal",
    "items": [{"price": "decimal(12,2)"}],
    "pay": {"fee": "decimal(12,2)"},
}

QUICK = [
    "select max(total), min(seen), sum(total), count(total) from T",
    "select id from T where day = '2026-12-02' or seen >= '2026-12-08 12:00' order by total, id",
    "select day, max(pay.fee) as total from T group by all having total > 99 order by 2, 1",
    "with C(a, B) as (select id, total from T) from c where b between 9.5 and '120' order by b, a",
]
QUERIES = [
    "select id, total from T order by total desc, id limit 5",
    "select total as id, id as total from T order by id, total",
    "select n, total from T order by all desc",
    "select distinct n from T order by n",
    "select n, count(*) from T group by all order by n",
    "select n, count(*) from T x group by all order by x.n",
    "select n, sum(total) as total from T group by 1 having max(total) > 200 order by total, n",
    "select distinct on (day) day, id from T order by day, total desc, id",
    "select count(*) from T where day::date between '2026-12-01' and '2026-12-03'",
    "select count(*) from T where day in ('2026-12-02', '2026-12-03') and n in (9, 10, 11)",
    "select count(*) from T where total > pay.fee and seen > day and total is not null",
    "select count(*) from T where seen < now() + interval 100 years and day > date '2026-12-03'",
    "select date_trunc('day', seen), round(avg(total), 2) from T group by 1 order by 1",
    "select year(day), strftime(seen, '%H'), day + 1, -total, n % 2, abs(n) from T order by id",
    "select sum(coalesce(total, 0) * n), sum(case when n > 9 then total else 0 end) from T",
    "select max(coalesce(total, '0')), min(if(n > 9, total, pay['fee'])), max(nullif(n, 9)) from T",
    "select median(n), quantile_disc(total, 0.5), arg_max(id, total), max(total, 2) from T",
    "select percentile_disc(0.5) within group (order by total) from T",
    "select greatest(total, pay.fee), least(n, 10) from T order by id",
    "select rank() over (order by n), max(total) over (partition by day) from T order by id",
    "select total - lag(total) over w from T window w as (order by n, id) order by id",
    "select id from T qualify row_number() over (partition by n order by total, id) = 1 order by 1",
    "select list(id order by seen, id), list(distinct n order by n) from T",
    "select id from T where total = (select max(total) from T)",
    "select id from T where total > all (select pay.fee from T where id < 3) order by 1",
    "select id from T a where exists (from T b where b.total > a.total and b.n < a.n) order by 1",
    "select id from T where id in (select n from T) order by 1",
    "select a.id, b.id from T a join T b on a.n = b.id and a.total < b.total order by all",
    "select n, count(*) from T a join T b using (n) group by n order by n",
    "select count(*) from T join (values (date '2026-12-02')) v(day) using (day)",
    "select a.id, b.id from T a asof join T b on a.total > b.total order by all",
    "select total from T union select pay.fee from T order by 1",
    "select max(total) from (select total from T union all select 1000.5)",
    "select max(i.price), sum(i.price) from T, unnest(items) u(i)",
    "select max(price) from (select unnest(items, recursive := true) from T)",
    "select unnest(items).price as p from T order by p",
    "select [i.price for i in items if i.price > 50], items[1].price > 50 from T order by id",
    "select list_max([i.price for i in items]) from T order by id",
    "select list_sum(list(total)) from T",
    "pivot (select day, n from T) on day in ('2026-12-02') using sum(n)",
    "select max(columns('total|^n$')) from T",
    "select columns('total|^n$') from T order by 2, 1",
    "select max(x) from (select * exclude (day) rename (total as x) from T)",
    "select pay.* from T order by 1",
    "select id from T order by pay, id",
    "select id from T where (n, id) > (9, 3) order by id",
    "select max::double from (summarize select total from T)",
    "pivot (select day, n, total from T) on n in (9, 10) using max(total) order by day",
    "pivot (select day, n, total from T) on n in (9, 10) using max(total) order by 2, 1",
    'select max("9_b") from (pivot T on n in (9, 10) using sum(id) a, max(total) b group by day)',
    "pivot (select day, n, total from T) on n using sum(total) order by day",
    "select max(value) from (unpivot (select total, pay.fee from T) on columns(*))",
    "with recursive r(x) as (select total from T union select n from T, r) select max(x) from r",
]


def as_captured(value):
    if isinstance(value, datetime):
        return value.isoformat().replace("+00:00", "Z")
    return f"{value}Z" if isinstance(value, date) else str(value)


@pytest.fixture(scope="module")
def source():
    chance = random.Random(1)

    def money():
        return Decimal(int(10 ** chance.uniform(2, 5.3))).scaleb(-2)

    start = datetime(2026, 12, 1, tzinfo=UTC)
    return [
        {"id": n, "n": Decimal(chance.randrange(7, 13)), "total": money() if n % 9 else None}
        | {"day": date(2026, 12, 1 + n % 5), "pay": {"fee": money()}}
        | {"seen": start + timedelta(hours=n // 2 * 11, milliseconds=n % 2 * 500)}
        | {"items": [{"price": money()} for _ in range(n % 3)]}
        for n in range(40)
    ]


@pytest.fixture(
    scope="module", params=[pytest.param("declared", marks=pytest.mark.slow), "captured earlier"]
)
def orders(topics, source, request):
    return captured(topics, source, [types_header(DECLARED)] * (request.param == "declared"))


@pytest.fixture(scope="module")
def undeclared(topics, source):
    return captured(topics, source, [])


def captured(topics, source, headers):
    records = [
        (b'{"id":%d}' % row["id"], json.dumps(row, default=as_captured).encode()) for row in source
    ]
    return topics.new(records, configs=COMPACTED, headers=headers)


def as_values(cell, expected):
    """Parse the text that a query returns for a column that it only selects."""
    if isinstance(cell, list):
        return (
            list(map(as_values, cell, expected, strict=False))
            if len(cell) == len(expected)
            else cell
        )
    return expected if cell == as_captured(expected) else cell


@pytest.mark.parametrize("typed", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize(
    "query", [*QUICK, *(pytest.param(q, marks=pytest.mark.slow) for q in QUERIES)]
)
def test_query_gives_the_answer_of_the_source(topics, source, orders, caplog, *, query, typed):
    query = query.replace(" T", f" {orders}")
    with connect() as database:
        database.register(orders, pa.Table.from_pylist(source))
        expected = database.sql(query).to_arrow_table()

    found = topics.sql(query, typed=typed)

    cells, right = ([each.to_pylist() for each in table.columns] for table in (found, expected))
    assert (cells if typed else as_values(cells, right)) == right
    assert typed or found.column_names == expected.column_names
    assert not caplog.text


@pytest.mark.extended
@pytest.mark.parametrize(
    "query",
    [
        "select total, substr(seen, 1, 7), length(n) from T where total like '1%' order by day, id",
        *(
            pytest.param(each, marks=pytest.mark.slow)
            for each in [
                "select max(day), min(rtrim(day, 'Z')::date), max(total::double) from T",
                "select day, count(*) from T where seen >= '2026-12' group by all order by all",
                "select id from T where day = '2026-12-02Z' and total <> '' order by id",
                "select median(day) from T",
                "select id from T order by n::varchar, id",
                "select n, a.day from T a join T b using (n, day) order by a.id, b.id",
                "select greatest(day, day), seen::date, n || '', coalesce(total, '-') from T",
                "select id from T where n = split_part(_key, ':', 1) or n in ('9', 'x')",
                "select n from T where n = 9 and n in (select '9' union select 'x')",
            ]
        ),
    ],
)
def test_query_that_is_right_on_text_keeps_its_result_and_types(topics, undeclared, query):
    query = query.replace(" T", f" {undeclared}")
    with connect() as database:
        database.register(undeclared, topics.read(undeclared))
        expected = database.sql(query).to_arrow_table()

    assert topics.sql(query).equals(expected)


def answer(topics, query, values, *parameters, **options):
    topic = values if isinstance(values, str) else topics.new({"a": each} for each in values)
    table = topics.sql(query.replace(" T", f" {topic}"), *parameters, **options)
    return [each[0].as_py() for each in table.columns]


@pytest.mark.slow
def test_parameters_are_compared_as_values(topics):
    query = "select count(*) from T where a > ? and a < ?"

    assert answer(topics, query, ["9.4", "35.6", "100"], ["10", 99]) == [1]


@pytest.mark.extended
def test_empty_cell_among_numbers_is_null(topics):
    query = "select min(a), count(a), avg(a::int), count(*) filter (a = '') from T"

    assert answer(topics, query, ["10", "", "9"]) == ["9", 2, 9.5, 1]


@pytest.mark.extended
def test_number_in_quotes_among_numbers_is_a_number(topics):
    query = "select max(a), count(*) filter (a > 20) from T"

    assert answer(topics, query, [9, 100, 20.4, "7"]) == ["100", 2]


@pytest.mark.slow
def test_number_among_strings_does_not_put_them_in_quotes(topics):
    conditions = ("a like 'a%'", "a = 'bo'", """a = '"bo"'""", "upper(a) = 'ANN'")
    query = f"select {', '.join(f'count(*) filter ({each})' for each in conditions)} from T"

    assert answer(topics, query, ["ann", "bo", 7]) == [1, 1, 1, 1]


@pytest.mark.slow
@pytest.mark.parametrize("function", ["max", "sum"])
def test_one_record_that_disagrees_is_named_with_a_remedy(topics, function):
    topic = with_middle(topics, [{"a": "soon"}, {"a": "10"}], {"a": "9"})
    message = "column a is text, because 'soon' (partition 0, offset 2000) is not a number"

    with pytest.raises(tables.TableError) as raised:
        answer(topics, f"select {function}(a) from T", topic)
    assert str(raised.value).startswith(f"{message}; specify types")
    assert "convert it in SQL with try_cast(a as double)" in str(raised.value)


@pytest.mark.slow
def test_corrected_record_of_a_compacted_topic_does_not_decide_the_type(topics):
    records = [(b"x", {"a": "n/a"}), (b"y", {"a": "9"}), (b"x", {"a": "10"})]

    assert answer(topics, "select sum(a) from T", topics.new(records, configs=COMPACTED)) == [19]


@pytest.mark.slow
def test_digits_that_are_declared_or_specified_as_text_sort_as_text(topics, caplog):
    declared = topics.new([{"a": "9"}, {"a": "10"}], headers=[types_header({})])

    assert answer(topics, "select max(a) from T", declared) == ["9"]
    assert answer(topics, "select max(a) from T", ["9", "10"], types={"a": "text"}) == ["9"]
    assert not caplog.text


@pytest.mark.slow
def test_two_spellings_of_a_time_are_one_group(topics):
    times = ["2026-01-31T12:00:00+02:00", "2026-01-31T10:00:00Z"]

    assert answer(topics, "select count(*) from T group by a", times) == [2]


@pytest.mark.slow
def test_versions_are_distinct_only_if_they_are_specified_as_text(topics):
    query = "select count(distinct a), count(*) filter (a = '1.10') from T"

    with pytest.raises(tables.TableError, match=r"'1\.1' and '1\.10' \(partition 0, offset 1\)"):
        answer(topics, query, ["1.1", "1.10"])
    assert answer(topics, query, ["1.1", "1.10"], types={"a": "text"}) == [2, 1]


@pytest.mark.slow
def test_part_of_a_column_of_mixed_types_is_not_compared(topics):
    with pytest.raises(tables.TableError, match="column a is JSON"):
        answer(topics, "select max(a.n) from T", [{"n": 9}, {"n": 10}, "none"])


@pytest.mark.slow
def test_declared_decimals_without_quotes_add_exactly(topics):
    topic = topics.new([{"a": 0.1}, {"a": 0.2}], headers=[types_header({"a": "decimal(3,1)"})])

    assert answer(topics, "select sum(a) from T", topic) == [Decimal("0.3")]


@pytest.fixture(scope="module")
def rare(topics):
    usual = {"n": 1, "error": None, "inner": {"x": None}, "tags": [], "cell": "", "code": 1}
    late = {"n": 1.5, "error": "timeout", "inner": {"x": 2, "y": 3}, "tags": [4], "cell": "10"}
    return with_middle(topics, [late | {"late": 5, "code": "x"}, {"cell": "9.5"}], usual)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("select count(*) from T where error like '%out%'", 1),
        ("select count(*) from T where n = 1.5", 1),
        ("select max(late) from T", 5),
        *(
            pytest.param(*each, marks=pytest.mark.slow)
            for each in [
                ("select count(*) from T where n = 1.5 or _offset < 2", 3),
                ("select max(upper(e)) from (select error as e from T)", "TIMEOUT"),
                ('select sum("inner".x * "inner".y * tags[1]) from T', 24),
                ("select max(cell) from T", "10"),
                ("select count(*) from T where code = 'x'", 1),
                ("select typeof(n) from T", "DOUBLE"),
                ("select count(*) from (describe T) where column_name = 'late'", 1),
                ("select count(*) from T t where to_json(t) like '%\"late\":5%'", 1),
                ("select count(*) from range(9) r(late) where late in (select late from T)", 1),
            ]
        ),
    ],
)
def test_sample_does_not_change_an_answer(topics, rare, query, expected):
    assert answer(topics, query, rare) == [expected]


@pytest.mark.extended
@pytest.mark.parametrize("excluded", ["a", pytest.param("a, b", marks=pytest.mark.slow)])
def test_star_with_exclusions_has_the_rare_fields(topics, excluded):
    topic = with_middle(topics, [{"late": 1}], {"a": 1, "b": 2})

    assert "late" in topics.sql(f"select * exclude ({excluded}) from {topic}").column_names


@pytest.mark.slow
def test_query_that_is_too_deep_to_rewrite_runs(topics):
    query = f"select {' + '.join(['a::int'] * 280)} from T order by a"

    assert answer(topics, query, ["1"]) == [280]


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "select size, seen from T a join T b using (size, seen) order by a.id",
        "select size from T join (select weight as size from T) using (size) order by id",
        "select histogram(day), list_append(list(size order by id), '1.0') from T",
        "select size from T intersect select size from T where id = 1",
    ],
)
def test_undeclared_text_keeps_its_right_result_and_types(topics, query):
    columns = {
        "id": [1, 2],
        "size": ["9.5", "10.25"],
        "weight": [9.5, 10.25],
        "day": ["2026-01-31", "2026-02-01"],
        "seen": ["2026-01-31T10:00:00Z", "2026-01-31T10:00:00.5Z"],
        "flag": ["true", "false"],
    }
    topic = topics.new(pa.table(columns).to_pylist())
    query = query.replace(" T", f" {topic}")
    with connect() as database:
        database.register(topic, pa.table(columns))

        assert topics.sql(query).equals(database.sql(query).to_arrow_table())


@pytest.mark.slow
def test_digits_beside_numbers_sort_as_numbers(topics):
    topic = with_middle(topics, [{"a": "10", "n": 1}], {"a": "9"})

    assert answer(topics, "select max(a) from T", topic) == ["10"]


@pytest.mark.slow
def test_join_finds_another_spelling_of_a_time_beyond_the_sample(topics):
    other = with_middle(topics, [{"a": "2026-01-31T12:00:00+02:00"}], {"a": "2026-02-01T10:00:00Z"})
    query = f"select count(*) from T join {other} using (a)"

    assert answer(topics, query, ["2026-01-31T10:00:00Z"]) == [1]


@pytest.mark.slow
@pytest.mark.parametrize("records", [[], [(b'{"id":1}', None)]])
@pytest.mark.parametrize(
    ("query", "rows"),
    [
        ("select id, total * 2 from T where name like 'a%' and day > '2026-01-01' order by x", []),
        (
            "select count(id), sum(total), max(day), round(avg(total), 2) from T",
            [(0, None, None, None)],
        ),
        ("select n, sum(total) as s from T group by n having s > 1 order by s", []),
        ("select date_trunc('day', seen), year(day), upper(name) from T", []),
        ("select day + 1, seen - interval 1 day, doc->>'a' from T where paid and seen < now()", []),
        ("select a, e.b, c from FULL left join T e using (a)", [("x", None, None)]),
        ("select p.a, q.b from T p join EMPTY q using (id)", []),
        ("select id from T union all select id from EMPTY", []),
        ("select seen, total * 2, hour(seen), strftime(seen, '%H') from T", []),
        ("with c as (from T) select c.id from c", []),
    ],
)
def test_table_without_rows_has_the_columns_that_a_query_names(
    topics, caplog, records, query, rows
):
    query = query.replace(" T", f" {topics.new(records, configs=COMPACTED)}")
    query = query.replace("FULL", topics.new([{"a": "x"}])).replace("EMPTY", topics.new())

    assert [tuple(row.values()) for row in topics.sql(query).to_pylist()] == rows
    assert "has no values yet" in caplog.text


@pytest.mark.slow
def test_pivot_without_a_list_does_not_unite_versions(topics):
    with pytest.raises(tables.TableError, match="are equal as values"):
        answer(topics, "pivot (select a from T) on a", ["1.1", "1.10"])


@pytest.fixture(scope="module")
def mostly_blank(topics):
    rare = {"paid": "true", "n": "10"}, {"paid": "false", "n": "12"}
    return with_middle(topics, rare, usual={"paid": "", "n": ""})


@pytest.mark.extended
@pytest.mark.parametrize(
    "query",
    [
        "select n from T where paid",
        "select n from T where paid or n like '9%'",
        *(
            pytest.param(each, marks=pytest.mark.slow)
            for each in (
                "select n from T where not (not paid)",
                "select n from T where paid is true",
                "select n from T group by n, paid having paid",
                "select n, row_number() over () from T qualify paid",
                "select n from T join (select 1) on paid",
                "select max(n) filter (where paid) from T",
                "select max(case when paid then n end) from T",
                "select max(if(paid, n, null)) from T",
            )
        ),
    ],
)
def test_empty_cell_is_null_as_a_condition(topics, mostly_blank, query):
    assert topics.sql(query.replace(" T", f" {mostly_blank}"))[0].to_pylist() == ["10"]


def test_column_that_must_be_converted_whole_may_be_empty_in_the_sample(topics, mostly_blank):
    assert topics.sql(f"select list_sum(list(n)) from {mostly_blank}")[0].to_pylist() == [22]
