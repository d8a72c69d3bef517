"""The commands that docs/warehouse.md begins with work word for word; only the ports differ.

The other tests continue with the same cluster, worker and databases.
"""

import json
import os
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from pathlib import Path
from threading import Event
from urllib.parse import urlsplit

import psycopg
import pytest

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.client import NewTopic
from ottla.client.blocking import Admin
from ottla.tools.connect.jars import cache_directory
from tests.docs.test_tour import reserve_ports
from tests.docs.test_tutorial import Terminal, is_as_shown
from tests.integration.advice.elsewhere import User
from tests.support.polling import wait_until
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(300)]

PAGE = ROOT / "docs" / "warehouse.md"
PATIENCE_S = 120
TYPES = {
    "real": "NaN",
    "float8": "5e-324",
    "numeric": "1e-30",
    "money": "92233720368547758.07",
    "char(4)": "a",
    "date": "0044-03-15 BC",
    "timestamp(3)": "2026-03-29 02:30:00.12",
    "timestamptz": "infinity",
    "time": "24:00",
    "timetz": "02:30+02",
    "interval day to second(3)": "-1 day 00:00:00.001",
    "json": "null",
    "jsonb[]": '{"[1.10]",NULL}',
    "bytea[]": r'{"\\x0001"}',
    "int[]": "{{1,2},{3,NULL}}",
    "varchar(3)[]": "[0:0]={a}",
    "bit(3)": "101",
    "varbit": "1",
    "inet": "10.0.0.1/8",
    "int4range": "[1,5)",
    "point": "(1,2)",
    "tsvector": "a b",
    "xml": "<a/>",
    "pg_lsn": "1/2",
}


class Reader:
    """Has typed the page's commands."""

    def __init__(self, server, home, held):
        self.server, self.home = server, home
        grpc, kafka, http, self.port = reserve_ports(10, held)[::3]
        self.environment = {
            "HOME": str(home),
            "XDG_CACHE_HOME": str(cache_directory(os.environ).parents[1]),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "PGPORT": str(urlsplit(server.address).port),
            "PGPASSWORD": "open sesame",
            "OTTLA_BOOTSTRAP": f"127.0.0.1:{grpc}",
            "OTTLA_KAFKA_BOOTSTRAP": f"127.0.0.1:{kafka}",
            "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{self.port}",
            "OTTLA_GRPC_LISTEN": f"127.0.0.1:{grpc}",
            "OTTLA_LISTENERS": f"PLAINTEXT://127.0.0.1:{kafka}",
            "OTTLA_HTTP_LISTEN": f"127.0.0.1:{http}",
        }
        self.store, self.warehouse = (
            held.enter_context(
                psycopg.connect(
                    server.address, dbname=name, autocommit=True, prepare_threshold=None
                )
            )
            for name in ("store", "warehouse")
        )

    def start(self, command, held):
        terminal = held.enter_context(closing(Terminal(self.home, self.environment)))
        terminal.type(command)
        wait_until(lambda: "Ctrl-C" in terminal.printed(), terminal.printed, timeout_s=PATIENCE_S)

    def run(self, command, status=0):
        options = {"cwd": self.home, "env": self.environment, "text": True}
        done = subprocess.run(["bash", "-c", command], capture_output=True, check=False, **options)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def until_equal(self, table):
        def content(database):
            try:
                rows = database.execute(f"SELECT to_jsonb(t) FROM {table} t ORDER BY t::text")
            except psycopg.errors.UndefinedTable:
                return None
            return [
                each.name for each in database.execute(f"SELECT * FROM {table} t").description
            ], [*rows]

        wait_until(
            lambda: content(self.warehouse) == content(self.store),
            lambda: f"{content(self.warehouse)}\n{self.run('ottla connect list')}",
            timeout_s=PATIENCE_S,
            interval_s=0.5,
        )


@pytest.fixture(scope="module")
def reader(server, tmp_path_factory):
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
    server.run("""CREATE ROLE ann SUPERUSER LOGIN; CREATE DATABASE store; CREATE DATABASE warehouse;
        \\c store
        CREATE TYPE plan AS ENUM ('free');
        CREATE TABLE users (id int PRIMARY KEY, name varchar(9), plan plan, paid numeric(8,2),
            seen timestamptz, tags text[], extra jsonb, photo bytea);
        INSERT INTO users SELECT n, 'ann', 'free', 1.5, now(), '{a}', '{"a": 1}', 'x'
            FROM generate_series(1, 100) n;
        CREATE TABLE empty (id int PRIMARY KEY)""")
    (_, commands), (_, shown), *_ = re.findall(r"```(\w+)\n(.*?)```", PAGE.read_text(), re.DOTALL)
    brokers, worker, copy = commands.splitlines()
    with ExitStack() as held:
        reader = Reader(server, tmp_path_factory.mktemp("reader"), held)
        reader.start(brokers, held)
        reader.start(f"{worker} --port {reader.port}", held)
        printed = reader.run(copy)
        assert is_as_shown(printed, f"{shown}..."), printed
        counts = "SELECT (SELECT count(*) FROM users), (SELECT count(*) FROM empty)"
        reader.counts = reader.warehouse.execute(counts).fetchone()
        yield reader


def test_tables_are_loaded_when_the_last_command_ends(reader):
    assert reader.counts == (100, 0)
    reader.until_equal("users")


def test_password_is_neither_shown_nor_stored_in_the_settings(reader):
    described = json.loads(reader.run("ottla connect describe shop-load --json"))

    assert described["config"]["database.password"].startswith("${directory:")


def test_copies_follow_migrations(reader):
    reader.store.execute("ALTER TYPE plan ADD VALUE 'gold'")
    reader.store.execute("""
        ALTER TABLE users ADD age int DEFAULT 7, DROP tags, ALTER id TYPE bigint;
        ALTER TABLE users RENAME name TO nick;
        UPDATE users SET plan = 'gold' WHERE id < 5;
        CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)""")
    reader.until_equal("users")
    reader.until_equal("orders")

    reader.store.execute("TRUNCATE orders")
    reader.warehouse.execute("DROP TABLE users")

    reader.until_equal("orders")
    reader.until_equal("users")


def test_types_and_odd_names_arrive_unchanged(reader):
    table, numbered = '"Odd one"."a ""b"" %s"', list(enumerate(TYPES.items()))
    columns = ", ".join(f'"C {number}" {kind}' for number, (kind, _) in numbered)
    reader.store.execute(
        f'CREATE SCHEMA "Odd one"; CREATE TABLE {table} (id int PRIMARY KEY, {columns})'
    )
    values = ", ".join(f"'{text}'" for text in TYPES.values())
    for number in (1, 2):  # the first row is copied with the table, and the second is a change
        reader.store.execute(f"INSERT INTO {table} VALUES ({number}, {values})")
        reader.until_equal(table)

    query = f"""SELECT format_type(atttypid, atttypmod) FROM pg_attribute
        WHERE attrelid = '{table}'::regclass ORDER BY attnum"""
    assert reader.warehouse.execute(query).fetchall() == reader.store.execute(query).fetchall()


def test_paused_loader_catches_up_when_it_is_resumed(reader):
    reader.run("ottla connect pause shop-load")
    wait_until(lambda: "paused" in reader.run("ottla connect list"), str, timeout_s=PATIENCE_S)
    reader.store.execute("INSERT INTO empty VALUES (1)")
    reader.run("ottla connect resume shop-load")

    reader.until_equal("empty")


def test_loader_is_moved_to_another_destination(reader):
    reader.server.run("CREATE DATABASE one; CREATE DATABASE two")
    for name in ("one", "two"):
        destination = f"--to postgres://ann@localhost/{name} --schema copies"
        reader.run(f"ottla connect load moved --connector shop {destination} --replace --wait")

        assert reader.server.run(f"\\c {name}\nSELECT count(*) FROM copies.users") == "100"
    reader.run("ottla connect remove moved")
    reader.run("ottla erase forget moved --yes")  # or later erasures would wait for it


def test_wait_ends_if_there_is_nothing_to_load(reader):
    reader.run("ottla topic create quiet")
    load = "ottla connect load idle --topic quiet --to postgres://ann@localhost/warehouse --wait"

    assert "idle has loaded its topics" in reader.run(load)
    reader.run("ottla connect remove idle; ottla erase forget idle --yes")


def test_topic_with_a_schema_is_loaded_and_a_bad_record_is_reported(reader):
    fields = [{"name": "id", "type": "int"}, {"name": "note", "type": "string"}]
    schema = {"type": "record", "name": "Note", "fields": fields}
    (reader.home / "note.avsc").write_text(json.dumps(schema))
    reader.run("ottla schema register notes-value note.avsc")
    reader.run("""echo '{"id": 1, "note": "a"}' | ottla produce notes""")
    load = "ottla connect load events --key id --to postgres://ann@localhost/warehouse --wait"
    assert "there is no topic nots" in reader.run(f"{load} --topic nots", status=1)

    reader.run(f"{load} --topic notes")

    assert reader.warehouse.execute("TABLE notes").fetchall() == [(1, "a")]

    reader.run("""echo '{"id": 2, "note": "\\u0000"}' | ottla produce notes""")

    until_listed(reader, "it has 1 dead letter")
    user, said = User(reader.run), reader.run(f"{load} --topic notes --replace")
    assert "cannot be converted" in user.follow("cli/connect/load.py", "connect dead-letters", said)
    assert "1 dead letter failed again" in reader.run("ottla connect resend events --all", status=1)
    assert "discarded 1 dead letter" in reader.run("ottla connect discard events 1-9 --yes")


def test_loader_is_failing_if_most_records_fail_until_it_is_resumed(reader):
    reader.warehouse.execute("ALTER TABLE notes ADD CONSTRAINT few CHECK (id < 2)")
    reader.run("""seq 3 40 | sed 's/.*/{"id": &, "note": "b"}/' | ottla produce notes""")
    until_listed(reader, "events\tsink\tfailing")

    user, said = User(reader.run), reader.run("ottla connect list")
    assert "sets aside the" in user.follow("tools/loading/topic_copy.py", "connect resume", said)
    until_listed(reader, "events\tsink\trunning\t1\twarning: it has 38 dead letters")
    reader.warehouse.execute("ALTER TABLE notes DROP CONSTRAINT few")

    assert "has loaded 38 dead letters" in reader.run("ottla connect resend events --all")
    assert "tables remain" in reader.run("ottla connect remove events")


def test_table_without_a_key_is_copied_with_its_equal_rows_while_it_is_written_to(reader):
    reader.store.execute("CREATE TABLE audit (what text); INSERT INTO audit VALUES ('a'), ('a')")
    stop = Event()

    def write():
        with psycopg.connect(reader.server.address, dbname="store", autocommit=True) as store:
            while not stop.wait(0.002):
                store.execute("INSERT INTO audit VALUES ('b')")

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            wait_until(
                lambda: reader.warehouse.execute("SELECT to_regclass('audit')").fetchone()[0]
            )
            reader.store.execute("UPDATE audit SET what = 'c' WHERE ctid = '(0,1)'")
            rows = "SELECT count(*) FROM audit WHERE what = 'c'"
            wait_until(lambda: reader.warehouse.execute(rows).fetchone()[0], timeout_s=PATIENCE_S)
        finally:
            stop.set()
        writing.result()

    reader.until_equal("(SELECT what FROM audit)")
    assert "equal" in reader.run("ottla connect verify shop-load --table audit")


def test_rows_that_differ_are_named_and_repaired(reader):
    reader.store.execute("""CREATE TABLE stock (id int PRIMARY KEY, n int);
        INSERT INTO stock SELECT n, n FROM generate_series(1, 9) n""")
    reader.until_equal("stock")
    reader.warehouse.execute("""UPDATE stock SET n = 0 WHERE id = 1; DELETE FROM stock WHERE id = 2;
        INSERT INTO stock VALUES (10, 10)""")

    said = reader.run("ottla connect verify shop-load", status=1)

    named = ("changed in public.stock: id=1", "missing in public.stock: id=2", "extra in public")
    assert [each for each in named if each not in said] == [], said
    assert said.count("difference") == 1
    assert "3 rows repaired" in reader.run("ottla connect verify shop-load --repair")
    reader.until_equal("stock")


def test_repair_does_not_bring_an_erased_row_back(reader):
    reader.run("ottla erase shop.public.stock --key 3 --yes")
    wait_until(lambda: not reader.warehouse.execute("SELECT FROM stock WHERE id = 3").rowcount)

    said = reader.run("ottla connect verify shop-load --table stock --repair", status=1)

    assert "missing in public.stock: id=3" in said
    reader.store.execute("DELETE FROM stock WHERE id = 3")
    user = User(reader.run)
    user.follow("cli/connect/verify.py", "connect snapshot", said)
    reader.run("ottla connect verify shop-load --table stock")


def until_listed(reader, text):
    def listed():
        return reader.run("ottla connect list")

    wait_until(lambda: text in listed(), listed, timeout_s=PATIENCE_S)


def test_customer_is_erased_from_the_warehouse_as_the_page_on_erasures_shows(reader):
    reader.store.execute("""
        DROP TABLE IF EXISTS orders;
        CREATE TABLE customers (id int PRIMARY KEY, email text);
        CREATE TABLE orders (id int PRIMARY KEY, customer_id int, address text);
        INSERT INTO customers VALUES (777, 'quince@example.com'), (8, 'other@example.com');
        INSERT INTO orders VALUES (1, 777, 'quince lane'), (777, 8, 'other lane')""")
    reader.until_equal("customers")
    reader.until_equal("orders")
    page = PAGE.with_name("erasure.md").read_text()
    delete, erase, prove = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)[0].splitlines()

    reader.run(delete)
    reader.run(f"{erase} --yes")
    proof = reader.run(prove)

    assert re.search(r"confirmed by\s+all brokers; the loader shop-load", proof), proof
    assert reader.warehouse.execute("SELECT id FROM orders").fetchall() == [(777,)]
    for table in ("customers", "orders"):
        records = reader.run(f"ottla consume shop.public.{table} --from-beginning")
        assert ("quince" in records, "other" in records) == (False, True)


def test_topic_that_is_created_again_without_a_rebalance_is_loaded_under_its_new_id(reader):
    create = "ottla topic create payments && echo '{\"n\": 1}' | ottla produce payments"
    reader.run(create)
    reader.run(
        "ottla connect load pay --topic payments --to postgres://ann@localhost/warehouse --wait"
    )
    query = "SELECT topic_id FROM ottla.loads WHERE topic = 'payments' AND offsets <> '{}'"
    (old,) = reader.warehouse.execute(query)

    with Admin(reader.environment["OTTLA_BOOTSTRAP"]) as admin:
        admin.delete_topics(["payments"])
        admin.create_topics([NewTopic("payments")])
    reader.warehouse.execute("DROP TABLE payments")
    reader.run(create.partition("&& ")[2])

    wait_until(lambda: {*reader.warehouse.execute(query)} - {old}, "new id", timeout_s=PATIENCE_S)
