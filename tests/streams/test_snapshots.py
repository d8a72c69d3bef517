"""After a snapshot, requested or not, a topic equals its table, whatever has happened to it."""

# ruff: noqa: F811 -- the fixtures are imported
import json
import random
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.timeout(300),
]
pytest.importorskip("quixstreams")
psycopg = pytest.importorskip("psycopg")

from ottla.client.blocking import Keys, Producer  # noqa: E402
from ottla.common.record.captured_tables import TABLES_TOPIC, captured_tables  # noqa: E402
from ottla.common.record.key_hash import partition_for_key  # noqa: E402
from ottla.tools.connect import postgres  # noqa: E402
from ottla.tools.connect.problems import Problem, problems_of  # noqa: E402
from ottla.tools.connect.reports import report  # noqa: E402
from ottla.tools.connect.worker_client import WorkerClient  # noqa: E402
from tests.streams.source_database import server, source  # noqa: E402, F401
from tests.support.commands import run_ottla  # noqa: E402


def reported(source):
    client = WorkerClient(source.connect.url)
    return report(client, client.status(source.name), source.connect.home)


def differing(source, table):
    """Return the rows that only the table or only its topic has."""
    latest = {each.key(): each.value() for each in source.messages(table)}
    in_topic = [value.decode() for value in latest.values() if value is not None]
    in_table = {row for (row,) in source.sql(f"SELECT row_to_json(t)::text FROM {table} t")}
    repeated = len(in_topic) - len(set(in_topic))
    return sorted(in_table.symmetric_difference(in_topic))[:5] + ["repeated"] * bool(repeated)


def follow_advice(source):
    (command,) = re.findall(r"`ottla connect (.*?)`", source.connect.warnings(source.name))
    return source.connect(*shlex.split(command))


def until_equal(source, *tables):
    for table in sorted(tables):  # the order in which they are copied
        source.until(lambda table=table: not differing(source, table))


def described(source):
    pairs = [(each.key(), each.value()) for each in source.messages_of(TABLES_TOPIC)]
    found = captured_tables(pairs).values()
    return {each.table: each for each in found if each.connector == source.name}


MIGRATIONS = {
    "emptied": "TRUNCATE emptied",
    "added": "ALTER TABLE added ADD plain int, ADD filled int DEFAULT 7",
    "narrowed": "ALTER TABLE narrowed DROP n",
    "renamed": "UPDATE renamed SET n = 3; ALTER TABLE renamed RENAME id TO code",
    "rewritten": "ALTER TABLE rewritten ALTER n TYPE int USING n + 1",
    "rekeyed": "DELETE FROM rekeyed WHERE id = 2; "
    "ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (n, id)",
    "relabelled": "ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'",
    "returned": "ALTER TABLE returned RENAME TO away; DELETE FROM away WHERE id = 1; "
    "ALTER TABLE away RENAME TO returned",
    "swapped": "DROP TABLE swapped; CREATE TABLE swapped (id int PRIMARY KEY); "
    "INSERT INTO swapped VALUES (9)",
}


@pytest.mark.parametrize("is_stopped", [False, True])
def test_topics_follow_all_that_the_log_does_not_carry(source, is_stopped):
    source.sql("CREATE TYPE mood AS ENUM ('ok')")
    for table in (*MIGRATIONS, "dropped", "moved"):
        source.sql(f"""CREATE TABLE {table} (id int PRIMARY KEY, n int);
            INSERT INTO {table} VALUES (1, 10), (2, 20)""")
    source.sql("""ALTER TABLE relabelled ADD moods mood[] DEFAULT '{ok}';
        CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (5);
        CREATE TABLE high PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (1), (7)""")
    assert ": 24 rows" in source.add("--wait", "--set", "topic.creation.default.partitions=3")

    with source.stopped() if is_stopped else nullcontext():
        for migration in MIGRATIONS.values():
            source.sql(migration)
        source.sql("""DROP TABLE dropped, low; ALTER TABLE moved RENAME TO arrived;
            CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)""")

    until_equal(source, "later", "arrived", "parts", *MIGRATIONS)
    source.until(lambda: reported(source).snapshot.is_finished)
    assert (source.rows("dropped"), source.rows("moved")) == ([], [])
    assert max(source.messages("rekeyed"), key=lambda each: each.timestamp()).value() is not None
    assert source.connect.warnings(source.name) == ""
    assert {name for name, each in described(source).items() if each.is_dropped} == {
        "dropped",
        "moved",
    }


def test_named_table_loses_its_rows_if_it_is_dropped_but_not_if_it_is_renamed(source):
    for table in ("dropped", "moved"):
        source.sql(f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (1)")
    source.add("--wait", "--table=dropped", "--table=moved")

    source.sql("DROP TABLE dropped; ALTER TABLE moved RENAME TO elsewhere")

    source.until_warned("dropped is not copied", "moved is not copied")
    source.until(lambda: source.rows("dropped") == [] and reported(source).snapshot.is_finished)
    assert source.rows("moved") == [{"id": 1}]


def test_changes_from_before_a_new_type_do_not_stop_the_connector(source):
    source.sql("CREATE TABLE typed (id int PRIMARY KEY, flag boolean, size text)")
    source.add("--wait")

    with source.stopped():
        source.sql("INSERT INTO typed VALUES (1, true, NULL), (2, NULL, 'large')")
        source.sql("ALTER TABLE typed ALTER flag TYPE text, ALTER size TYPE int USING length(size)")

    until_equal(source, "typed")
    source.until(lambda: reported(source).snapshot.is_finished)
    source.sql("INSERT INTO typed VALUES (3, 'yes', 1)")
    until_equal(source, "typed")


def test_partition_leads_to_a_copy_only_if_it_brings_rows(source):
    source.sql("CREATE TABLE parts (id int PRIMARY KEY, n int) PARTITION BY LIST (id)")
    source.add("--wait")
    source.sql("CREATE TABLE one PARTITION OF parts FOR VALUES IN (1); INSERT INTO one VALUES (1)")
    source.sql("CREATE UNLOGGED TABLE cache (n int)")
    source.until_warned("cache")  # so the connector has seen the partition
    assert reported(source).snapshot.is_initial

    source.sql("""CREATE TABLE two (LIKE parts); INSERT INTO two VALUES (2);
        ALTER TABLE parts ATTACH PARTITION two FOR VALUES IN (2)""")

    until_equal(source, "parts")


def test_table_is_described_before_and_after_a_migration(source):
    source.sql("""CREATE TYPE mood AS ENUM ('ok'); CREATE DOMAIN price AS numeric(6,2);
        CREATE TABLE users (id int PRIMARY KEY, gone int, moods mood[], due price, name varchar(5));
        INSERT INTO users VALUES (1)""")
    source.add("--wait")
    first = described(source)["users"]

    source.sql("ALTER TABLE users DROP gone; ALTER TABLE users RENAME name TO title")
    source.until(lambda: described(source)["users"].version > first.version)
    source.until(lambda: not described(source)["users"].is_copying)

    second, (_, row) = described(source)["users"], source.messages("users")
    header = json.loads(dict(row.headers())["ottla.table"])
    columns = [
        [1, "id", "integer"],
        [3, "moods", "text[]"],
        [4, "due", "numeric(6,2)"],
        [5, "title", "character varying(5)"],
    ]
    assert (first.has_all_rows, first.current_from, first.key) == (True, {}, ("id",))
    assert [[each.number, each.name, each.type] for each in second.columns] == columns
    assert (header["version"], header["columns"]) == (second.version, columns)
    assert second.current_from[row.partition()] == row.offset()


@pytest.mark.parametrize("layout", ["(id int, n int, {})", "(n int, {}) PARTITION BY LIST (n)"])
def test_table_that_needs_a_key_stops_alone_until_its_remedy_is_run(source, layout):
    source.sql("CREATE TABLE users (id int PRIMARY KEY)")
    source.add("--wait")
    source.sql("CREATE TABLE log " + layout.format("one int GENERATED ALWAYS AS (1) STORED"))
    if "PARTITION" in layout:
        source.sql("CREATE TABLE rest PARTITION OF log DEFAULT")
    source.sql("INSERT INTO log (n) VALUES (1), (1); INSERT INTO users VALUES (1)")
    source.until_warned("log is not copied")
    until_equal(source, "users")

    source.sql(re.search(r"\((ALTER TABLE .*)\)", source.connect.warnings(source.name))[1])

    until_equal(source, "log")
    assert source.connect.warnings(source.name) == ""


def test_table_without_a_key_follows_all_changes_and_accepts_them_at_any_time(source):
    def until_copied():
        rows = [n for (n,) in source.sql("SELECT n FROM log ORDER BY n")]
        source.until(lambda: sorted(each["n"] for each in source.rows("log")) == rows)

    source.sql("""CREATE TABLE log (n int) PARTITION BY LIST (n); SET lock_timeout = '1s';
        CREATE TABLE rest PARTITION OF log DEFAULT; INSERT INTO log VALUES (1), (1)""")
    with psycopg.connect(source.address) as reporting:
        reporting.execute("TABLE log")
        assert "waiting for a moment without transactions" in source.add("--wait")
        source.sql("UPDATE log SET n = 2")
    until_copied()

    source.sql(
        "DELETE FROM log WHERE ctid = (SELECT min(ctid) FROM log); INSERT INTO log VALUES (3)"
    )
    until_copied()
    before = len(source.messages("log"))
    source.sql("INSERT INTO log VALUES (3), (3)")
    until_copied()
    assert len(source.messages("log")) == before + 2


def test_changes_have_generated_columns_as_the_snapshot_has_them(source):
    expressions = {
        "int": "n * 2",
        "numeric(6,2)": "n",
        "text": "n::text",
        "date": "'2026-01-31'::date + n",
        "interval": "n * interval '1 day 1.5 s'",
        "money": "n * '1.5'::money",
        "int[]": "ARRAY[n]",
    }
    columns = ", ".join(
        f"c{number} {kind} GENERATED ALWAYS AS ({expression}) STORED"
        for number, (kind, expression) in enumerate(expressions.items())
    )
    source.sql(f"""CREATE TABLE sums (id int PRIMARY KEY, {columns}, n int);
        INSERT INTO sums (id, n) VALUES (1, 3)""")
    source.add("--wait")

    source.sql("UPDATE sums SET n = 3; INSERT INTO sums (id) VALUES (2)")

    copied, changed, _ = source.messages("sums", 2)
    assert changed.value() == copied.value()
    assert json.loads(changed.headers()[0][1]) == json.loads(copied.headers()[0][1])
    assert source.connect.warnings(source.name) == ""


def test_copy_gives_way_to_the_next_statement_of_a_migration(source):
    source.sql("""CREATE TABLE big (id int PRIMARY KEY); CREATE TABLE small (id int PRIMARY KEY);
        INSERT INTO big SELECT generate_series(1, 2000000)""")
    source.add("--wait", "--table", "small")
    source.add("--replace", "--table", "big")
    source.until(lambda: (now := reported(source).snapshot).table == "public.big" and now.rows)

    source.sql("SET lock_timeout = '10s'; TRUNCATE big")

    assert reported(source).snapshot.rows < 1_000_000


def test_rows_that_change_during_an_interrupted_snapshot_never_go_back(source):
    rows, chance = 30_000, random.Random(1)
    source.sql(f"""CREATE TABLE busy (id int PRIMARY KEY, version bigserial);
        INSERT INTO busy SELECT generate_series(1, {rows})""")
    source.add("--wait", "--set", "topic.creation.default.partitions=2")
    source.sql(f"TRUNCATE busy; INSERT INTO busy SELECT generate_series(1, {rows}, 2)")

    with ThreadPoolExecutor(1) as pool:
        snapshot = pool.submit(source.connect, "snapshot", source.name, "--table", "busy")
        was_interrupted = False
        while not snapshot.done():
            for _ in range(20):
                source.sql(f"""DELETE FROM busy WHERE id = {chance.randrange(rows)};
                    INSERT INTO busy VALUES ({chance.randrange(rows)})
                    ON CONFLICT (id) DO UPDATE SET version = excluded.version""")
            progress = reported(source).snapshot
            if not was_interrupted and not progress.is_finished and progress.rows:
                WorkerClient(source.connect.url).restart_all(source.name)
                was_interrupted = True

    assert (was_interrupted, "finished" in snapshot.result()) == (True, True)
    source.until(lambda: differing(source, "busy") == [])
    versions = {}
    for each in source.messages("busy"):
        if each.value() is not None:
            version = json.loads(each.value())["version"]
            assert version >= versions.get(each.key(), 0)
            versions[each.key()] = version


def test_snapshot_of_a_new_table_includes_a_transaction_from_before_it_was_published(source):
    source.sql("CREATE TABLE first (id int PRIMARY KEY)")
    source.add("--wait")
    with psycopg.connect(source.address) as writer:
        with source.stopped():
            source.sql("CREATE TABLE later (id int PRIMARY KEY)")
            writer.execute("INSERT INTO later VALUES (1)")
        source.until(lambda: "waiting for open transactions" in source.connect("list"))
        source.sql("INSERT INTO first VALUES (5)")
        source.records("first", 5)

    assert source.records("later", 1) == [({"id": 1}, {"id": 1})]


def test_snapshot_that_loses_its_connection_deletes_nothing_and_is_retried(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2)")
    source.add("--wait")
    disconnect = """SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE wait_event_type = 'Lock' AND application_name LIKE 'Debezium%'"""

    def is_retrying_after_disconnect():
        source.sql(disconnect)  # The report may come later, when there is nothing to disconnect.
        return "retry" in reported(source).snapshot.phase

    with psycopg.connect(source.address, autocommit=True) as blocker:
        blocker.execute("BEGIN; LOCK users IN ROW EXCLUSIVE MODE")
        source.connect("snapshot", source.name, "--no-wait")
        blocker.execute("COMMIT; BEGIN; LOCK users")
        source.until(is_retrying_after_disconnect)

    source.until(lambda: reported(source).snapshot.is_finished)

    assert [each.value() for each in source.messages("users")] == [b'{"id":1}', b'{"id":2}'] * 2


def test_connector_that_wrote_null_for_deletions_is_mended_with_its_topic(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2), (3)")
    config = postgres.connector_config(source.name, source.address, [], {})
    old = {key: value for key, value in config.items() if not re.search("^ottla|tombstone", key)}
    WorkerClient(source.connect.url).create(source.name, old)
    source.messages("users", 3)
    source.sql("DELETE FROM users WHERE id = 1")
    source.until(lambda: differing(source, "users") == ["null"])

    assert "warning" not in follow_advice(source)

    source.sql("DELETE FROM users WHERE id = 2")
    source.until(lambda: differing(source, "users") == [])
    last_row = [each for each in source.messages("users") if each.value()][-1]
    assert dict(last_row.headers())["ottla.types"] == b"{}"


def test_only_topics_that_the_last_release_warned_of_are_copied_after_the_upgrade(source):
    for table in ("emptied", "whole"):
        source.sql(f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (1)")
    source.add("--wait")
    with source.stopped(), Producer(source.connect.broker.grpc_address) as producer:
        state = postgres.stored_state(
            WorkerClient(source.connect.url).offsets(source.name), "tables"
        )
        old = {key: "|".join(state[key].split("|")[:4]) for key in state if key.startswith("shape")}
        old["warning lasting truncate public.emptied"] = "table public.emptied was truncated"
        key = f'["{source.name}",{{"ottla":"tables"}}]'.encode()
        producer.send_and_wait("connect-offsets", old, key=key)

    source.until(lambda: len(source.messages("emptied")) == 2)
    source.until(lambda: reported(source).snapshot.is_finished)

    assert (len(source.messages("whole")), source.connect.warnings(source.name)) == (1, "")


def test_lost_slot_is_announced_reported_and_mended_without_deleting_topics(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users VALUES (1), (2)")
    source.add("--wait", "--set", "ottla.wal.warning.bytes=10MB")
    assert problems_of(reported(source)) == {}
    WorkerClient(source.connect.url).stop(source.name)
    source.until(lambda: not reported(source).status.tasks)
    source.sql("DELETE FROM users WHERE id = 1")
    source.sql("SELECT pg_logical_emit_message(true, 'filler', repeat('x', 50000000))")
    assert list(problems_of(reported(source))) == [Problem.WAL_RETAINED]
    try:
        source.sql("ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'")
        source.sql("SELECT pg_reload_conf()")
        source.until(
            lambda: source.sql("CHECKPOINT") and Problem.SLOT_LOST in problems_of(reported(source))
        )
    finally:
        source.sql("ALTER SYSTEM RESET max_slot_wal_keep_size")
        source.sql("SELECT pg_reload_conf()")

    source.connect("remove", source.name, "--yes")
    assert "1 key deleted" in source.add("--wait")

    assert differing(source, "users") == []


def test_patterns_select_and_exclude_tables_and_an_empty_one_has_a_topic(source):
    source.sql("""CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE order_log (what text);
        CREATE TABLE users (id int PRIMARY KEY)""")
    assert "did you mean public.order_log" in source.add("--exclude-table", "orderlog", status=1)

    source.add("--table", "order.*", "--exclude-table", ".*_log", "--wait")

    assert source.sql("SELECT tablename FROM pg_publication_tables").fetchall() == [("orders",)]
    assert source.messages("orders") == []
    said = source.connect("snapshot", source.name, "--table=users", "--table=ordrs", status=1)
    assert "does not copy table public.users" in said
    assert "did you mean public.orders" in said


def test_snapshot_is_rejected_where_tables_may_share_a_topic(source):
    source.sql("CREATE TABLE users (id int PRIMARY KEY)")
    router = {
        "type": "org.apache.kafka.connect.transforms.RegexRouter",
        "regex": "a",
        "replacement": "b",
    }
    options = [f"--set=transforms.route.{key}={value}" for key, value in router.items()]
    source.add("--set=transforms=row,route", *options)

    assert "RegexRouter, a topic may not" in source.connect("snapshot", source.name, status=1)
    source.sql("TRUNCATE users")
    source.until_warned("users differs from its topic, and cannot be copied again: with transforms")


def test_rows_are_read_by_their_composite_key_before_and_after_a_snapshot(source):
    source.sql("""CREATE TABLE lines (n int, shop text, PRIMARY KEY (shop, n));
        INSERT INTO lines VALUES (1, 'größe'), (2, '007'), (3, E'😀/\\x1f')""")
    heartbeat = f'{{"serverName":"{source.name}"}}'.encode()  # Debezium sends it to partition 0.
    count = next(n for n in range(2, 30) if partition_for_key(heartbeat, n))
    source.add("--wait", "--key-index", "--set", f"topic.creation.default.partitions={count}")
    with Keys(f"__debezium-heartbeat.{source.name}", source.connect.broker.grpc_address) as beats:
        assert beats.wait(heartbeat, timeout=60).partition > 0
    topic, servers = f"{source.name}.public.lines", source.connect.broker.grpc_address
    typed = ("--fields", "n=2,shop=007", "shop=größe,n=1")

    printed = run_ottla("--bootstrap", servers, "key", "get", topic, *typed).stdout
    assert [json.loads(line)["n"] for line in printed.splitlines()] == [2, 1]
    with Keys(topic, servers, value_type=dict) as keys:
        row = {"shop": "😀/\x1f", "n": 3}
        assert keys.get(row).value == row
        source.sql("TRUNCATE lines")
        source.connect("snapshot", source.name)
        assert keys.get(row) is None
