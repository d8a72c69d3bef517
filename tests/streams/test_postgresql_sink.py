"""A table is as its topic says, however often records are delivered."""

import random
import sys
from contextlib import closing
from types import SimpleNamespace

import pytest

from tests.support.repository import ROOT

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")
pytest.importorskip("psycopg")

from quixstreams.sinks import SinkBackpressureError  # noqa: E402

from ottla.streams.postgresql import NoPrimaryKeyError, NoTableError, PostgreSQLSink  # noqa: E402
from ottla.streams.retrying_sink import RejectedError  # noqa: E402
from tests.tools.loading.pooler import changed_settings, pooled  # noqa: E402

sys.path.append(str(ROOT / "examples" / "drills" / "cdc"))
from database import NotAvailableError, postgres  # noqa: E402

ANN = {"id": 1, "name": "ann", "born": "1990-02-03", "tags": ["a"]}


@pytest.fixture(scope="module")
def server():
    try:
        with postgres() as database:
            yield database
    except NotAvailableError as error:
        pytest.skip(str(error))


@pytest.fixture
def table(server):
    server.run("""
        DROP TABLE IF EXISTS people;
        CREATE TABLE people (id int PRIMARY KEY, name text, born date, tags jsonb DEFAULT '[]')""")
    return server


def deliver(database, *records, table="people", first_offset=0, **options):
    """Have a program deliver keys and values, or values alone."""
    with closing(PostgreSQLSink(database.address, table, **options)) as sink:
        for offset, record in enumerate(records, first_offset):
            key, value = record if isinstance(record, tuple) else (None, record)
            sink.add(value, key, 1, [], "t", 0, offset)
        sink.flush()


def rows(table):
    return table.run("SELECT * FROM people ORDER BY id").splitlines()


def test_a_record_that_is_delivered_by_two_programs_is_one_row(table):
    for _ in range(2):
        deliver(table, ANN, {**ANN, "id": 2, "name": None})
    assert rows(table) == ['1|ann|1990-02-03|["a"]', '2||1990-02-03|["a"]']


def test_a_later_record_changes_the_row_and_leaves_alone_what_it_does_not_name(table):
    deliver(table, ANN, table="public.people")
    deliver(table, {"id": 1, "name": "bea"}, {"id": 1, "tags": []}, first_offset=1)
    assert rows(table) == ["1|bea|1990-02-03|[]"]


def test_omitted_as_null_clears_what_the_last_record_does_not_name(table):
    deliver(table, ANN)
    later = {"id": 1, "born": "2000-01-01"}, {"id": 1, "name": "bea"}
    deliver(table, *later, first_offset=1, omitted_as_null=True)
    assert rows(table) == ["1|bea||"]


def test_a_record_without_a_value_deletes_the_row_of_its_key(table):
    deliver(table, ANN, {"id": 2}, ({"id": 1}, None), ({"id": 2}, None), {"id": 2, "name": "new"})
    assert rows(table) == ["2|new||[]"]


@pytest.mark.parametrize(
    "value",
    [
        {"id": "one"},
        {"id": None},
        {"id": [1]},
        {"name": "nobody"},
        [1],
        "text",
        {"id": "02"},
        {"id": 2, "born": "1990-02-03T12:00"},
        {"id": 2, "name": "\x00"},
        {"id": 2, "tags": [float("nan")]},
        (b"\xff", None),
    ],
)
def test_a_record_that_is_no_row_is_refused_alone(table, value):
    refused = []
    put_aside = lambda record, _: refused.append(record.offset)  # noqa: E731
    deliver(table, {"id": 1}, value, {"id": 3}, on_refused=put_aside)
    assert [row[0] for row in rows(table)] == ["1", "3"]
    assert refused == [1]


def test_a_change_may_leave_out_a_column_that_is_not_null(table):
    table.run("ALTER TABLE people ALTER name SET NOT NULL")
    deliver(table, ANN)
    deliver(table, {"id": 1, "born": None})
    assert rows(table) == ['1|ann||["a"]']


def test_a_key_that_was_not_deserialized_deletes_too(table):
    deliver(table, ANN)
    deliver(table, (b'{"id":1}', None))
    assert rows(table) == []


@pytest.mark.parametrize(
    ("column", "value", "text"),
    [
        ("jsonb", '{"a": 1.10}', '{"a": 1.10}'),
        ("jsonb", "null", "null"),
        ("jsonb", "plain", '"plain"'),
        ("jsonb", "[-Infinity]", '"[-Infinity]"'),
        ("numeric(4,2)", 0.1 + 0.2, "0.30"),
        ("json[]", ['{"a":1}', None], '{"{\\"a\\":1}",NULL}'),
        ("bytea", "AAE=", "\\x0001"),
        ("bytea", "\\x0001", "\\x0001"),
        ("bytea", b"\x00\x01", "\\x0001"),
        ("int[]", [[1], [2]], "{{1},{2}}"),
        ("float8", float("-inf"), "-Infinity"),
        ("int GENERATED ALWAYS AS (id * 2) STORED", 9, "2"),
        ("int GENERATED ALWAYS AS IDENTITY", 9, "9"),
    ],
)
def test_a_value_arrives_in_a_table_with_odd_names(server, column, value, text):
    server.run(f"""DROP TABLE IF EXISTS "Odd %s";
        CREATE TABLE "Odd %s" (id int PRIMARY KEY, "cpu % ""$1" {column})""")
    for _ in range(2):
        deliver(server, {"id": 1, 'cpu % "$1': value}, table="Odd %s")
    assert server.run('TABLE "Odd %s"') == f"1|{text}"


@pytest.mark.parametrize(
    "guard",
    [
        "ALTER TABLE people ALTER name TYPE varchar(5)",
        "CREATE INDEX ON people (name)",
        """CREATE OR REPLACE FUNCTION no() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN RAISE ''no''; END';
        CREATE TRIGGER no BEFORE INSERT ON people FOR EACH ROW EXECUTE FUNCTION no()""",
    ],
    ids=["length", "index", "trigger"],
)
def test_a_row_that_the_table_rejects_is_refused(table, guard):
    table.run(guard)
    with pytest.raises(RejectedError):
        deliver(table, {"id": 1, "name": random.Random(1).randbytes(9000).hex()})


def test_a_column_that_is_added_while_the_sink_runs_is_written(table):
    with closing(PostgreSQLSink(table.address, "people")) as sink:
        sink.add({"id": 1}, None, 1, [], "t", 0, 0)
        sink.flush()
        table.run("ALTER TABLE people ADD age int")
        sink.add({"id": 1, "age": 7}, None, 1, [], "t", 0, 1)
        sink.flush()
    assert table.run("SELECT age FROM people") == "7"


def test_new_field_becomes_a_column_with_its_declared_type_or_that_of_its_values(table):
    headers = [("ottla.types", b'{"paid":"decimal(8,2)"}')]
    with closing(PostgreSQLSink(table.address, "people")) as sink:
        sink.add({"id": 1, "age": None, "unseen": None}, None, 1, [], "t", 0, 0)
        sink.add({"id": 2, "age": 7, "paid": "1.5"}, None, 1, headers, "t", 0, 1)
        sink.flush()
    assert table.run("SELECT pg_typeof(age), age, paid FROM people ORDER BY id").split() == [
        "bigint||",
        "bigint|7|1.50",
    ]


def test_enum_gets_a_new_value(table):
    table.run("CREATE TYPE mood AS ENUM ('ok'); ALTER TABLE people ADD mood mood, ADD past mood[]")
    deliver(table, {"id": 1, "mood": "it's fine", "past": ["ok", "sad"]})
    assert table.run("SELECT mood, past FROM people") == "it's fine|{ok,sad}"


def test_integer_column_widens_for_a_larger_value(table):
    deliver(table, {"id": 1}, {"id": 2**40})
    assert table.run("SELECT max(id) FROM people") == str(2**40)


def test_new_field_is_rejected_with_the_reason_if_the_table_cannot_be_altered(table):
    table.run("CREATE ROLE guest LOGIN; GRANT ALL ON people TO guest")
    with pytest.raises(RejectedError, match="no column 'age', and cannot be altered: must be own"):
        deliver(table, {"id": 1, "age": 7}, user="guest")


def test_a_missing_table_is_named(server):
    with pytest.raises(NoTableError, match="no such table: nobody"):
        deliver(server, ANN, table="nobody")


def test_without_somewhere_to_put_it_a_refused_record_ends_the_program(table):
    with pytest.raises(RejectedError, match="primary key"):
        deliver(table, {"name": "nobody"})


def test_a_table_without_a_primary_key_is_not_written_to(table):
    table.run("ALTER TABLE people DROP CONSTRAINT people_pkey")
    with pytest.raises(NoPrimaryKeyError):
        deliver(table, ANN)


def test_settings_of_a_replica_do_not_reach_other_clients_of_a_pooler(table):
    with pooled(table.address) as address:
        for _ in range(2):
            deliver(SimpleNamespace(address=address), ANN, as_replica=True)

        assert not changed_settings(address)


@pytest.fixture(params=[("customers", "orders"), ("orders", "customers")], ids="-".join)
def flush_shop(server, request):
    """Flushes records through two sinks of one application, and returns the rows of both tables."""
    server.run("""DROP TABLE IF EXISTS orders, customers;
        CREATE TABLE customers (id int PRIMARY KEY);
        CREATE TABLE orders (id int PRIMARY KEY, customer int REFERENCES customers);
        INSERT INTO customers VALUES (1); INSERT INTO orders VALUES (1, 1)""")
    sinks = {name: PostgreSQLSink(server.address, name) for name in request.param}

    def flush(**records):
        for name, sink in sinks.items():
            sink.set_neighbours(list(sinks.values()))
            sink.on_paused()
            for offset, (number, fields) in enumerate(records.get(name, ())):
                key = {"id": number}
                sink.add(None if fields is None else key | fields, key, 1, [], name, 0, offset)
        for sink in sinks.values():
            sink.flush()
        return server.run("TABLE customers ORDER BY 1; TABLE orders ORDER BY 1").split()

    yield flush
    for sink in sinks.values():
        sink.close()


@pytest.mark.parametrize(
    ("customers", "orders", "expected"),
    [
        ([(1, None)], [(1, None)], []),
        ([(2, {})], [(2, {"customer": 2})], ["1", "2", "1|1", "2|2"]),
        ([(2, {}), (1, None)], [(1, {"customer": 2})], ["2", "1|2"]),
        ([(1, None), (1, {})], [(1, None), (2, {"customer": 1})], ["1", "2|1"]),
    ],
    ids=["deleted", "inserted", "moved", "replaced"],
)
def test_tables_with_a_foreign_key_are_written_together(flush_shop, customers, orders, expected):
    assert flush_shop(customers=customers, orders=orders) == expected


def test_row_waits_for_the_row_that_it_references(flush_shop):
    orders = [(1, {"customer": 2})]
    with pytest.raises(SinkBackpressureError):
        flush_shop(orders=orders)

    assert flush_shop(orders=orders, customers=[(2, {})]) == ["1", "2", "1|2"]


def test_reference_that_never_arrives_is_rejected_with_a_remedy_that_works(server, flush_shop):
    for _ in range(5):
        with pytest.raises(SinkBackpressureError):
            flush_shop(orders=[(1, {"customer": 2})])
    with pytest.raises(RejectedError, match="as_replica=True"):
        flush_shop(orders=[(1, {"customer": 2})])

    deliver(server, {"id": 1, "customer": 2}, table="orders", as_replica=True)

    assert server.run("TABLE orders") == "1|2"


def test_replica_without_the_privilege_is_told_the_grant(table):
    table.run("CREATE ROLE writer LOGIN")
    with pytest.raises(PermissionError, match="GRANT SET ON PARAMETER"):
        deliver(table, ANN, as_replica=True, user="writer")
