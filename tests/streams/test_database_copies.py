"""A table that goes through ``ottla connect`` and the PostgreSQL sink comes out as it went in.

What cannot be copied is rejected before the database is changed, or shows in the connector's state.
"""

# ruff: noqa: F811 -- the fixtures are imported
import json
from pathlib import Path

import pytest

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.timeout(300),
]
pytest.importorskip("quixstreams")
psycopg = pytest.importorskip("psycopg")

from ottla.common.record.captured_tables import ROW_ID  # noqa: E402
from ottla.tools.connect import postgres as settings  # noqa: E402
from ottla.tools.connect.worker_client import WorkerClient  # noqa: E402
from tests.streams.source_database import Source, postgres, server, source  # noqa: E402, F401

LARGE = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, {}) n)"
GENERATED = "one int GENERATED ALWAYS AS (1) STORED"
"""A table with such a column needs a primary key."""

# Each type with the text of some values, and how the first of them arrives.
TYPES = {
    "boolean DEFAULT true": (["f", "t"], False),
    "int DEFAULT 1": (["-2147483648"], -2147483648),
    "bigint": (["9223372036854775807"], 9223372036854775807),
    "real": (["NaN", "0.1", "-Infinity", "3.4e38"], "NaN"),
    "float8": (["0.1", "NaN", "Infinity", "5e-324"], 0.1),
    "numeric DEFAULT 1.5": (["12.30", "NaN", "Infinity", "-Infinity", "1e-30", "1e40"], "12.30"),
    "numeric(10,2)": (["12.3", "NaN"], "12.30"),
    "money": (["1234.5", "-0.01", "92233720368547758.07"], "1234.50"),
    "text DEFAULT 'new'": (['ü"\\\n😀', "", "new"], 'ü"\\\n😀'),
    "char(4)": (["a"], "a   "),
    "varchar(4)": (["a"], "a"),
    "date DEFAULT '2000-01-01'": (
        [
            "2026-01-31",
            "infinity",
            "-infinity",
            "0044-03-15 BC",
            "0001-01-01",
            "1500-01-01",
            "12345-01-01",
        ],
        "2026-01-31Z",
    ),
    "timestamp DEFAULT now()": (
        [
            "2026-03-29 02:30",
            "infinity",
            "-infinity",
            "0044-03-15 12:00 BC",
            "0001-01-01",
            "1969-12-31 23:59:59.999999",
            "12345-01-01",
        ],
        "2026-03-29T02:30:00Z",
    ),
    "timestamptz": (
        [
            "2026-01-31 02:30+02",
            "infinity",
            "-infinity",
            "0044-03-15 12:00+00 BC",
            "1800-01-01 00:00:00.000001+00",
            "12345-01-01",
        ],
        "2026-01-31T00:30:00.000000Z",
    ),
    "timestamptz(3)": (["2026-01-31 02:30:00.12Z"], "2026-01-31T02:30:00.120Z"),
    "timestamptz(0)": (["2026-01-31 02:30Z"], "2026-01-31T02:30:00Z"),
    "time": (["02:30", "24:00", "23:59:59.999999"], "02:30:00Z"),
    "timetz": (["02:30+02"], "02:30:00+02"),
    "interval": (
        [
            "1 year 2 mons 3 days 04:05:06.78",
            "-1 day 00:00:00.000001",
            "-00:00:00.5",
            "100000:00:59.999999",
        ],
        "P1Y2M3DT4H5M6.78S",
    ),
    "uuid": (["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"], "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"),
    "json": (['{"a":  1, "a": 2}', "null", '"text"'], '{"a":  1, "a": 2}'),
    "jsonb DEFAULT '{}'": (['{"a": 1.10}', "null", '"12"', "[]"], '{"a": 1.10}'),
    "bytea DEFAULT ''": (["\\x0001ff", ""], "AAH/"),
    "int[] DEFAULT '{}'": (["{{1,2},{3,NULL}}", "{}", "{1}", "[0:1]={1,2}"], [[1, 2], [3, None]]),
    "text[]": (['{"a,\\"}",NULL,"NULL",""}'], ['a,"}', None, "NULL", ""]),
    "float8[]": (["{NaN,0.1}"], ["NaN", 0.1]),
    "boolean[]": (["{t,f}"], [True, False]),
    "numeric[]": (["{1.10,NaN}"], ["1.10", "NaN"]),
    "bytea[]": (['{"\\\\x0001"}'], ["AAE="]),
    "jsonb[]": (['{"[1]","null"}'], ["[1]", "null"]),
    "date[]": (["{2026-01-31,infinity}"], ["2026-01-31Z", "infinity"]),
    "timestamptz[]": (['{"2026-01-31 02:30Z"}'], ["2026-01-31T02:30:00.000000Z"]),
    "interval[]": (['{"1 day"}'], ["1 day"]),
    "mood DEFAULT 'ok'": (["so,so", "ok"], "so,so"),
    "mood[]": (["{ok,NULL}"], ["ok", None]),
    "positive": (["7"], 7),
    "day": (["2026-01-31"], "2026-01-31Z"),
    "numbers": (["{1}"], [1]),
    "pair": (['(1,"a b")'], '(1,"a b")'),
    "pair[]": (['{"(1,a)"}'], ["(1,a)"]),
    "int4range": (["[1,5)", "empty"], "[1,5)"),
    "daterange": (["[2026-01-01,)"], "[2026-01-01,)"),
    "tstzrange": (["empty", "[2026-01-01 00:00Z,infinity)"], "empty"),
    "int4multirange": (["{[1,3),[5,7)}"], "{[1,3),[5,7)}"),
    "inet": (["192.0.2.1/24", "2001:db8::1"], "192.0.2.1/24"),
    "macaddr": (["08:00:2b:01:02:03"], "08:00:2b:01:02:03"),
    "bit(1)": (["1", "0"], "1"),
    "varbit": (["0010", "", "1"], "0010"),
    "xml": (["<a>b</a>"], "<a>b</a>"),
    "tsvector": (["'a':1 'b'"], "'a':1 'b'"),
    "point": (["(1.5,2.5)"], "(1.5,2.5)"),
    "box[]": (["{(1,1),(0,0);(2,2),(0,0)}"], ["(1,1),(0,0)", "(2,2),(0,0)"]),
    "hstore": (['"a"=>"b"', '"a"=>NULL', ""], '"a"=>"b"'),
    "citext": (["Ann"], "Ann"),
}
ROWS = 8
"""One more than any type has values, so that each column is also NULL."""


def create_kinds(source):
    columns = ", ".join(f"c{number} {kind}" for number, kind in enumerate(TYPES))
    source.sql(f"""CREATE EXTENSION hstore; CREATE EXTENSION citext;
        CREATE TYPE mood AS ENUM ('ok', 'so,so'); CREATE TYPE pair AS (a int, b text);
        CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE DOMAIN day AS date;
        CREATE DOMAIN numbers AS int[];
        CREATE TABLE kinds (id int PRIMARY KEY, {columns});
        CREATE TABLE copied (LIKE kinds INCLUDING ALL)""")


def insert_kinds(source, first_id):
    for row in range(ROWS):
        values = [texts[row] if row < len(texts) else None for texts, _ in TYPES.values()]
        source.sql(f"INSERT INTO kinds VALUES (%s{', %s' * len(TYPES)})", [first_id + row, *values])


def test_table_without_a_key_has_each_type_as_one_with_a_key_has_it(source):
    def rows(table):
        found = ({n: x for n, x in each.items() if n != ROW_ID} for each in source.rows(table))
        return sorted(found, key=lambda each: each["id"])

    create_kinds(source)
    insert_kinds(source, 0)
    source.sql("CREATE TABLE log AS TABLE kinds")
    source.add("--table", "kinds", "--table", "log", "--wait")
    insert_kinds(source, 100)
    source.sql("INSERT INTO log SELECT * FROM kinds WHERE id >= 100")
    source.until(lambda: len(rows("log")) == 2 * ROWS)

    assert rows("log") == rows("kinds")


def test_every_type_arrives_as_documented_and_comes_back_equal(source):
    create_kinds(source)
    insert_kinds(source, 0)
    source.add("--table", "kinds")
    source.records("kinds", ROWS - 1)
    insert_kinds(source, 100)
    source.sql("DELETE FROM kinds WHERE id = 107; INSERT INTO kinds (id) VALUES (999)")
    records = source.records("kinds", 999)
    source.copy(records, "copied")
    before = source.messages("kinds")
    source.connect("snapshot", source.name)
    again = source.messages("kinds")[len(before) :]
    assert len(again) == 2 * ROWS
    assert [each.value() for each in again[:ROWS]] == [each.value() for each in before[:ROWS]]

    wrong = []
    for number, (kind, (_, first)) in enumerate(TYPES.items()):
        arrived = [value[f"c{number}"] for key, value in records if key["id"] in {0, 100}]
        wrong += [(kind, arrived)] if arrived != [first, first] else []
        query = f"SELECT id, c{number}::text FROM {{}} ORDER BY id"
        original, copy = (set(source.sql(query.format(name))) for name in ("kinds", "copied"))
        wrong += [(kind, original - copy, copy - original)] if original != copy else []
    assert wrong == []


def test_rows_declare_their_types_and_a_deletion_is_a_bare_tombstone(source):
    declared = {
        "numeric(12,2)": "decimal(12,2)",
        "numeric(5)": "decimal(5,0)",
        "varchar(5)": "text",
        "int": "bigint",
        "real": "float",
        "float8": "double",
        "bytea": "blob",
        "jsonb": "json",
        "inet": "text",
        "numeric(4,1)[]": ["decimal"],
        "date[]": ["date"],
        "uuid[]": ["uuid"],
        **dict.fromkeys(("numeric", "numeric(3,-1)", "money", '"Price"', "amount"), "decimal"),
        **{name: name for name in ("date", "time", "timestamp", "timestamptz", "interval", "uuid")},
    }
    columns = ", ".join(f'"c{number}" {kind}' for number, kind in enumerate(declared))
    source.sql(f"""CREATE DOMAIN "Price" AS money; CREATE DOMAIN amount AS numeric(6,3);
        CREATE TABLE kinds (id int PRIMARY KEY, "größe ""x" boolean, {columns});
        CREATE TABLE empty (id int PRIMARY KEY); INSERT INTO kinds VALUES (1)""")
    source.add()
    source.messages("kinds", 1)
    source.sql("DELETE FROM kinds; INSERT INTO kinds VALUES (2)")

    copied, deleted, inserted = source.messages("kinds", 2)

    expected = {f"c{number}": name for number, name in enumerate(declared.values())}
    for row in (copied, inserted):
        assert json.loads(dict(row.headers())["ottla.types"]) == {'größe "x': "boolean", **expected}
    assert (deleted.value(), deleted.headers()) == (None, None)


def test_large_values_survive_updates_and_new_keys_in_a_table_with_odd_names(source):
    table, large = '"Big (Rows)"', LARGE.format(500)
    source.sql(f"""CREATE TABLE {table} ("Row Id" int, day date, "n %" int, body text NOT NULL,
          raw bytea, doc jsonb, figures numeric[], PRIMARY KEY ("Row Id", day));
        CREATE TABLE copied (LIKE {table} INCLUDING ALL);
        INSERT INTO {table} SELECT n, '2026-01-31', 0, {LARGE.format(70_000)}, {large}::bytea,
          to_jsonb({large}), (SELECT array_agg(random()) FROM generate_series(1, 2000))
          FROM generate_series(1, 3) n""")
    source.add("--table", "Big (Rows)")
    source.records("Big__Rows_", 3)
    source.sql(f"""UPDATE {table} SET "n %" = 1;
        UPDATE {table} SET "Row Id" = 4 WHERE "Row Id" = 2;
        UPDATE {table} SET "Row Id" = 5 WHERE "Row Id" = 4;
        DELETE FROM {table} WHERE "Row Id" = 3;
        INSERT INTO {table} VALUES (999, 'infinity', 0, '')""")
    records = source.records("Big__Rows_", 999)
    source.copy(records, "copied")

    digests = "SELECT md5(t::text) FROM {} t ORDER BY 1"
    assert (
        source.sql(digests.format("copied")).fetchall()
        == source.sql(digests.format(table)).fetchall()
    )
    assert None not in {key["Row Id"]: row for key, row in records}[1].values()


def test_table_that_cannot_be_followed_is_a_warning_that_outlives_a_restart(source):
    source.sql("""CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE unkeyed (id int PRIMARY KEY)""")
    source.add("--wait")

    source.sql(f"""ALTER TABLE unkeyed DROP CONSTRAINT unkeyed_pkey, ADD {GENERATED};
        INSERT INTO unkeyed VALUES (1); CREATE TABLE later (n int, {GENERATED})""")
    warnings = ("unkeyed is not copied", "later is not copied")
    source.until_warned(*warnings)
    source.sql("DELETE FROM unkeyed")

    source.connect("restart", source.name)
    source.sql("INSERT INTO users VALUES (3)")
    source.records("users", 3)
    source.sql("DELETE FROM later; DELETE FROM unkeyed")
    source.until_warned(*warnings)


def test_every_reason_is_given_and_nothing_is_changed(source):
    source.sql(f"""CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE audit ({GENERATED});
        CREATE TABLE deferred (id int PRIMARY KEY DEFERRABLE);
        CREATE UNLOGGED TABLE cache (id int PRIMARY KEY);
        CREATE TABLE blind (id int PRIMARY KEY); ALTER TABLE blind REPLICA IDENTITY NOTHING;
        CREATE TABLE "a b" (id int PRIMARY KEY); CREATE TABLE a_b (id int PRIMARY KEY);
        CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child () INHERITS (parent);
        CREATE ROLE guest LOGIN;
        CREATE TABLE secret (id int PRIMARY KEY); ALTER TABLE secret OWNER TO guest;
        ALTER TABLE secret ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY""")
    said = source.add(status=1)
    reasons = (
        "audit has no primary key",
        "deferred has a deferrable",
        "cache is unlogged",
        "blind has a replica identity",
        "would share its topic",
        "parent has tables that inherit from it",
    )
    assert [reason for reason in reasons if reason not in said] == []
    assert "no such table: public.order (did you mean public.orders?)" in source.add(
        "--table", "order", status=1
    )
    said = source.add("--table", "orders", status=1, user="guest")
    reasons = ("REPLICATION", "GRANT CREATE", "orders belongs to another user")
    assert [reason for reason in reasons if reason not in said] == []
    assert "row-level security" in source.add("--table", "secret", status=1, user="guest")
    source.sql("""SELECT pg_create_physical_replication_slot('full' || n)
        FROM generate_series(1, current_setting('max_replication_slots')::int) n""")
    said = source.add("--table", "orders", status=1)
    source.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
    assert "all replication slots are in use" in said
    assert source.left() == []


def test_a_server_with_the_default_wal_level_is_rejected_unchanged(connect):
    with postgres(wal_level="replica") as server:
        source = Source(server, connect, "plain")
        with source.connection:
            source.sql("CREATE TABLE orders (id int PRIMARY KEY)")

            assert "ALTER SYSTEM SET wal_level = logical" in source.add(status=1)
            assert source.left() == []


def test_an_owner_who_is_no_superuser_adds_and_removes_without_a_trace(source):
    source.sql(f"""CREATE ROLE ann LOGIN REPLICATION PASSWORD 'geheim';
        GRANT CREATE ON DATABASE {source.name} TO ann;
        CREATE TABLE users (id int PRIMARY KEY); ALTER TABLE users OWNER TO ann;
        CREATE TABLE audit (what text); INSERT INTO users VALUES (1)""")
    (rules,) = source.sql("SHOW hba_file").fetchone()
    Path(rules).write_text(f"host all ann 127.0.0.1/32 scram-sha-256\n{Path(rules).read_text()}")
    source.sql("SELECT pg_reload_conf()")
    assert "authentication failed" in source.add("--table", "users", user="ann:wrong", status=1)
    source.add("--table", "users", user="ann:geheim")
    source.records("users", 1)
    source.connect("pause", source.name)

    removed, *warnings = source.connect("remove", source.name, "--yes").splitlines()

    assert removed == f"{source.name} is removed; its topics remain"
    assert ["--keep-slot" in each for each in warnings] == [True]
    assert source.left() == []
    assert list(source.connect.home.glob("ottla/connect/secrets/*")) == []


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_connector_of_the_last_release_is_taken_over_and_removed(source, is_replaced):
    source.sql("""CREATE TABLE users (id int, day date, at timestamp, since timestamptz, t time,
          n numeric, b bytea, PRIMARY KEY (id, day, at, since, t, n, b));
        INSERT INTO users
        VALUES (1, '2026-01-31', '2026-01-31 02:30:00.5', now(), '02:30', 1.10, 'a')""")
    config = settings.connector_config(source.name, source.address, [], {})
    WorkerClient(source.connect.url).create(
        source.name, {**config, "connector.class": settings.DEBEZIUM_CLASS}
    )
    ((first_key, _),) = source.records("users", 1)
    if is_replaced:
        source.add("--replace")
        source.sql("UPDATE users SET id = 2")
        assert [key for key, _ in source.records("users", 2)] == [
            first_key,
            first_key,
            {**first_key, "id": 2},
        ]
        assert source.connect.warnings(source.name) == ""

    source.connect("remove", source.name, "--yes")
    assert source.left() == []
