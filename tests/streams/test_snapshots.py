"""After ``ottla connect snapshot``, a topic equals its table, whatever has happened to it."""

# ruff: noqa: F811 -- the fixtures are imported
import json
import random
import re
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

pytestmark = [
    pytest.mark.streams,
    pytest.mark.slow,
    pytest.mark.integration,
    pytest.mark.timeout(300),
]
pytest.importorskip("quixstreams")
psycopg = pytest.importorskip("psycopg")

from ottla.client.blocking import Keys  # noqa: E402
from ottla.connect import postgres  # noqa: E402
from ottla.connect.problems import Problem, problems_of  # noqa: E402
from ottla.connect.reports import report  # noqa: E402
from ottla.connect.worker_client import WorkerClient  # noqa: E402
from ottla.record.key_hash import partition_for_key  # noqa: E402
from tests.commands import run_ottla  # noqa: E402
from tests.streams.source_database import server, source  # noqa: E402, F401


def reported(source):
    client = WorkerClient(source.connect.url)
    return report(client, client.status(source.name), source.connect.home)


def differing(source, table):
    """Return the rows that only the table or only its topic has."""
    latest = {each.key(): each.value() for each in source.messages(table)}
    in_topic = [value.decode() for value in latest.values() if value is not None]
    in_table = {row for (row,) in source.sql(f"SELECT row_to_json(t)::text FROM {table} t")}
    assert len(set(in_topic)) == len(in_topic)
    return sorted(in_table.symmetric_difference(in_topic))[:5]


def follow_advice(source):
    (command,) = re.findall(r"`ottla connect (.*?)`", source.connect.warnings(source.name))
    return source.connect(*shlex.split(command))


def test_snapshot_mends_all_that_the_log_does_not_carry(source):
    for table in ("emptied", "altered", "rekeyed", "dropped"):
        source.sql(f"""CREATE TABLE {table} (id int PRIMARY KEY, n int);
            INSERT INTO {table} VALUES (1, 10), (2, 20)""")
    source.sql("""CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (5);
        CREATE TABLE high PARTITION OF parts DEFAULT; INSERT INTO parts VALUES (1), (7)""")
    assert ": 10 rows" in source.add("--wait", "--set", "topic.creation.default.partitions=3")
    source.sql("""TRUNCATE emptied; ALTER TABLE altered ADD added int DEFAULT 7;
        ALTER TABLE rekeyed DROP CONSTRAINT rekeyed_pkey, ADD PRIMARY KEY (n, id);
        DROP TABLE dropped, low;
        CREATE TABLE later (id int PRIMARY KEY); INSERT INTO later VALUES (1)""")

    assert ": 6 rows, 5 keys deleted" in source.connect("snapshot", source.name)

    tables = ("emptied", "altered", "rekeyed", "parts", "later")
    assert [row for table in tables for row in differing(source, table)] == []
    assert max(source.messages("rekeyed"), key=lambda each: each.timestamp()).value() is not None
    assert ": 0 rows, 2 keys deleted" in follow_advice(source)  # only when it is named
    assert source.connect.warnings(source.name) == ""
    assert len(source.left()) == 2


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
    source.sql("CREATE TABLE later (id int PRIMARY KEY)")
    with psycopg.connect(source.address) as writer:
        writer.execute("INSERT INTO later VALUES (1)")
        source.connect("snapshot", source.name, "--table", "later", "--no-wait")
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
    assert last_row.headers() == [("ottla.types", b"{}")]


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
    assert "an earlier connector" in source.add("--wait")
    follow_advice(source)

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
