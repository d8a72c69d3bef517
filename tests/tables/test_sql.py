"""Queries give the same rows as on a copy in memory, fetch only what they need, and find names."""

import random
from datetime import UTC, datetime

import duckdb
import pyarrow as pa
import pytest

from ottla import tables
from ottla.client import DeserializationError
from ottla.client.blocking import Producer
from ottla.client.settings import SchemaSettings
from ottla.tables.cluster import Cluster
from ottla.tables.querying import run_query
from ottla.tables.topic import FETCH_BYTES, SAMPLE_ROWS, Selection
from tests.tables.test_schemas import avro, record
from tests.tables.topics import EAGERLY_COMPACTED, T0, wait_until

pytestmark = pytest.mark.integration

OFF = {"autoinstall_known_extensions": False, "autoload_known_extensions": False}
OLD = record(n="int", label=["null", "string"], share="double")
NEW = record(
    n="long",
    name={"type": ["null", "string"], "default": None, "aliases": ["label"]},
    share="double",
    place={"type": record("P", floor="long"), "default": {"floor": 1}},
)


def fill(topics, chance, configs):
    """Fill a topic in transactions, with two schemas and timestamps in any order."""
    topic = topics.new(partitions=3, configs=configs)
    prefixes = [topics.register(f"{topic}-value", each) for each in (OLD, NEW)]
    with Producer(**topics.options, transactional_id=topic) as producer:
        for turn in range(10):
            producer.begin_transaction()
            for _ in range(25):
                name, version = chance.choice(["a", "b", "é", None]), chance.randrange(2)
                value = {"n": chance.randrange(40), "label": name, "name": name}
                value |= {
                    "share": chance.choice([0.5, 7.0, float("nan")]),
                    "place": {"floor": turn},
                }
                content = prefixes[version] + avro((OLD, NEW)[version], value)
                producer.send(
                    topic,
                    None if chance.random() < 0.1 else content,
                    key=b"k%d" % chance.randrange(40),
                    timestamp_ms=T0 + 4 * turn + chance.randrange(12),
                )
            producer.flush()
            producer.abort_transaction() if turn % 3 == 1 else producer.commit_transaction()
    return topic


def by_the_consumer(topics, topic, *, is_latest):
    records = topics.consume(topic, value_type=dict)
    if is_latest:
        records = [r for r in {(r.partition, r.key): r for r in records}.values() if r.value]
    return pa.Table.from_pylist(
        [
            {"n": value.get("n"), "name": value.get("name", value.get("label"))}
            | {
                "share": value.get("share"),
                "place": value.get("place", {"floor": 1} if value else None),
            }
            | {"_partition": r.partition, "_offset": r.offset, "_key": r.key.decode()}
            | {"_timestamp": datetime.fromtimestamp(r.timestamp_ms / 1000, UTC)}
            for r in records
            for value in [r.value or {}]
        ]
    )


def condition(chance, depth=0):
    if depth < 2 and chance.random() < 0.6:
        one, other = condition(chance, depth + 1), condition(chance, depth + 1)
        return chance.choice([f"({one} and {other})"] * 3 + [f"({one} or {other})", f"not {one}"])
    column, constant = chance.choice(
        [
            ("_partition", lambda: chance.randrange(4)),
            ("_offset", lambda: chance.randrange(-5, 100)),
            ("_timestamp", lambda: f"'2023-11-14 22:13:20.{chance.randrange(100) * 5:04}Z'"),
        ]
        * 2
        + [
            ("_key", lambda: f"'k{chance.randrange(40)}'"),
            ("n", lambda: chance.choice([3, 20, 20.5])),
            ("name", lambda: chance.choice(["'a'", "'é'", "null"])),
            ("share", lambda: chance.choice([0.5, 5, "'nan'"])),
            ("place.floor", lambda: chance.randrange(9)),
        ]
    )
    return "({} {})".format(
        column,
        chance.choice(
            [f"{sign} {constant()}" for sign in ("=", "<>", "<", "<=", ">", ">=", ">", ">=")]
            + [f"in ({constant()}, {constant()})", f"not in ({constant()}, {constant()})"]
            + [f"between {constant()} and {constant()}", "is null", "is not null"]
        ),
    )


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(n, marks=pytest.mark.slow) for n in range(2, 14))]
)
@pytest.mark.slow
@pytest.mark.usefixtures("frequent_compaction")
def test_generated_queries_give_the_rows_of_a_copy_of_what_the_consumer_reads(topics, seed):
    chance, is_latest = random.Random(seed), bool(seed % 2)
    topic = fill(topics, chance, EAGERLY_COMPACTED if is_latest else {})
    wait_until(
        lambda: topics.admin.describe_transaction(topic).state.lower().startswith("complete")
    )
    if is_latest:
        wait_until(lambda: len(topics.read(topic, latest=False)) < 175)
    expected = by_the_consumer(topics, topic, is_latest=is_latest)
    query = " union all ".join(
        f"select {number} as q, _partition, _offset, n, name from {topic} where {condition(chance)}"
        for number in range(25)
    )
    query += " order by all"

    with duckdb.connect(config=OFF) as copy:
        copy.register("records", expected)
        copy.execute(
            f"create table {topic} as from records; set disabled_optimizers = 'filter_pushdown'"
        )
        rows = copy.sql(query).to_arrow_table().to_pylist()

    assert topics.sql(query).to_pylist() == rows
    assert len(rows) > 100


@pytest.fixture(scope="module")
def wide(topics):
    """Three partitions of three responses each, with 24 records."""
    topic = topics.new(partitions=3)
    for n in range(72):
        topics.send(topic, [b"x" * (FETCH_BYTES // 8 - 200)], partition=n % 3, timestamp_ms=T0 + n)
    return topic


def fetched_bytes(topics, query):
    sizes = []
    with Cluster(SchemaSettings(**topics.options)) as cluster:
        table, _ = run_query(
            cluster,
            query,
            Selection(),
            lambda schema, batches: pa.Table.from_batches(batches, schema),
            advance=lambda _, size_bytes: sizes.append(size_bytes),
        )
    return len(table), sum(sizes)


@pytest.fixture(scope="module")
def sample_bytes(topics, wide):
    return fetched_bytes(topics, f"select _offset from {wide} limit 0")[1]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("where", "rows", "responses"),
    [
        ("true", 72, 9),
        ("_partition = 1", 24, 3),
        ("_partition in (0, 2) and _offset between 8 and 15", 16, 3),
        ("_offset < 2", 6, 3),
        ("_timestamp >= '2023-11-14 22:13:20.069Z'", 3, 0.4),
        ("_timestamp > now() + interval 100 years", 0, 0),
    ],
)
def test_condition_narrows_what_is_fetched(*, topics, wide, sample_bytes, where, rows, responses):
    found, total_bytes = fetched_bytes(topics, f"select _offset from {wide} where {where}")

    assert found == rows
    assert total_bytes - sample_bytes <= responses * FETCH_BYTES


def test_topics_are_joined_with_each_other_and_with_a_file(topics, tmp_path):
    orders = topics.new([{"who": "é", "sum": 2}, {"who": "é", "sum": 3}, {"who": "b", "sum": 9}])
    people = topics.new([("é".encode(), {"land": "DE"})], name="shop.new-people")
    (path := tmp_path / "lands.csv").write_text("land,name\nDE,Germany\n")

    table = topics.sql(
        f"with {orders} as (from {orders} where sum<?) select name, sum(sum) total from {orders} "
        f"join \"{people}\" p on who = p._key join '{path}' using (land) group by 1",
        [5],
    )

    assert table.to_pylist() == [{"name": "Germany", "total": 5}]


@pytest.mark.extended
def test_query_restarts_for_values_beyond_the_sample(topics):
    ends = [{"n": 1}] * SAMPLE_ROWS
    topic = topics.new([*ends, {"n": 0.5, "late": 1}, *ends])

    assert topics.sql(f"select sum(n) as n from {topic}")["n"].to_pylist() == [
        2 * SAMPLE_ROWS + 0.5
    ]
    assert "late" in topics.sql(f"from {topic}").column_names
    assert topics.sql(f"select count(late) as n from {topic}", infer_all=True)["n"][0].as_py() == 1


def test_error_of_a_read_keeps_its_class_and_skipped_records_are_counted(topics):
    topic = topics.new([{"n": 1}, b"{"])

    with pytest.raises(DeserializationError, match="offset 1"):
        topics.sql(f"select sum(n) from {topic}")
    table = topics.sql(f"select count(*) as n from {topic}", on_error="skip")
    assert (table["n"].to_pylist(), tables.skipped_in(table)) == ([1], 1)


def test_hidden_columns_exist_when_they_are_named(topics):
    topic = topics.new([{"n": 1}], headers=[("h", b"v")])

    assert topics.sql(
        f"select decode(_VALUE) as v, _headers[1].key as k from {topic}"
    ).to_pylist() == [{"v": '{"n": 1}', "k": "h"}]
    assert "_value" not in topics.sql(f"from {topic}").column_names


def test_session_is_in_utc_and_loads_no_extension(topics):
    settings = ("TimeZone", "autoload_known_extensions", "autoinstall_known_extensions")

    table = topics.sql("select " + ", ".join(f"current_setting('{each}')" for each in settings))

    assert list(table.to_pylist()[0].values()) == ["UTC", False, False]


@pytest.mark.extended
def test_topic_wins_over_a_file_of_its_name(topics, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "orders.csv").write_text("n\n1\n")
    topics.new([{"n": 2}], name="orders.csv")

    assert topics.sql('select n from "orders.csv"')["n"].to_pylist() == [2]
    assert topics.sql("select n from './orders.csv'")["n"].to_pylist() == [1]
    with pytest.raises(tables.TableError, match=r'double quotes: "orders\.csv"'):
        topics.sql("select n from orders.csv")


@pytest.mark.parametrize("name", ["shop.old-orders", "page-views", "order"])
def test_name_that_needs_quotes_is_shown_with_them(topics, name):
    topics.new(name=name)

    with pytest.raises(tables.TableError, match=f'double quotes: "{name}"'):
        topics.sql(f"select * from {name} where true")


@pytest.mark.extended
def test_topics_that_differ_only_in_case_are_not_confused(topics):
    for name in ("twin", "Twin"):
        topics.new([{"name": name}], name=name)

    assert topics.sql("select name from Twin")["name"].to_pylist() == ["Twin"]
    for query in ("from TWIN", "from twin a, Twin b"):
        with pytest.raises(tables.TableError, match="SQL ignores case"):
            topics.sql(query)


def test_fields_that_differ_only_in_case_are_not_confused(topics):
    topic = topics.new([{"a": 1, "A": 2, "_Offset": 3, "": 4, "inner": {"b": 5, "B": 6}}])

    table = topics.sql(
        f"select a_1, A_2, _Offset_1, _offset, _, \"inner\"->>'B' from {topic} where A_2 = 2"
    )

    assert list(table.to_pylist()[0].values()) == [1, 2, 3, 0, 4, "6"]


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("from nothing_here", "there is no topic 'nothing_here'"),
        ("show tables", "SHOW does not list topics"),
        ("selec 1", "not valid SQL"),
        ("select 1; select 2", "not a single SELECT"),
        ("create table t (a int)", "not a single SELECT"),
        ("", "not a single SELECT"),
        ("select 'x'::int", "Could not convert"),
    ],
)
def test_invalid_query_is_explained(topics, query, message):
    with pytest.raises(tables.TableError, match=message):
        topics.sql(query)


def test_name_of_a_record_is_a_column_on_request_unless_it_has_such_a_field(topics):
    topic, schemas = topics.new(), [record(name, n="long") for name in ("Paid", "Refunded")]
    values = [topics.register(f"{topic}-value", each) + avro(each, {"n": 1}) for each in schemas]
    topics.send(topic, values)
    assert "_type" not in topics.sql(f"from {topic}").column_names

    topics.send(topic, [{"_type": "own"}])

    assert topics.sql(f"select _type from {topic}")[0].to_pylist() == ["Paid", "Refunded", "own"]
