"""PostgreSQL is the source of the tables, and a loader copies them into a warehouse."""

import json
import os
import re
import signal
import subprocess
from contextlib import suppress

import psycopg

from compat.connect_jars import ensure_connect
from ottla.testing.broker_process import free_port
from tests.checks.company.feature import Feature, absence, step
from tests.checks.company.model import FaultError, compare, markers_in
from tests.checks.company.site import Program
from tests.checks.table_migrations.site import Database, program
from tests.support.commands import OTTLA, run_ottla

WORKER, CONNECTOR, LOADER = "connect", "shop", "shop-load"
_TABLES = """
CREATE TABLE customers (id int PRIMARY KEY, email text, note text);
CREATE TABLE orders (id int PRIMARY KEY, customer_id int, note text);
CREATE TABLE audit (customer_id int, note text)
"""


class Warehouse(Feature):
    IS_HEAVY = True
    NEEDS = ("tables",)

    def start(self):
        ensure_connect(os.environ, print)
        self.site.grant(WORKER, f"--connector {CONNECTOR} --loader {LOADER}")
        self._start_worker()
        self.source, self.database = Database(self.site), Database(self.site)
        self.source.sql(_TABLES)
        self._dump = None
        self.company.await_none(self._worker_is_starting)
        addresses = ["--from", self.source.address, "--to", self.database.address]
        partitions = "--set=topic.creation.default.partitions=2"
        self.connect("add", CONNECTOR, *addresses, partitions, "--wait")

    def put_row(self, table, row):
        changes = ", ".join(f"{name} = excluded.{name}" for name in row)
        insertion = f"INSERT INTO {table} ({', '.join(row)}) VALUES (%s, %s, %s)"
        self.source.sql(f"{insertion} ON CONFLICT (id) DO UPDATE SET {changes}", [*row.values()])

    def delete_row(self, table, key):
        self.source.sql(f"DELETE FROM {table} WHERE id = %s", [key])

    def before_erasure(self, customer):
        """The dump is older than every customer's erasure."""
        self._dump = self._dump or self._dumped("--clean", "--if-exists")

    def after_erasure(self, customer):
        if self.chance.random() < 0.5:
            self.company.say(self.restore_warehouse())

    @step
    def restore_warehouse(self):
        if self._dump is None:
            self.before_erasure(None)
            self.company.work()
        command = [program("psql"), "-1", "-v", "ON_ERROR_STOP=1", self.database.address]
        subprocess.run(command, input=self._dump, check=True, stdout=subprocess.DEVNULL)
        self.company.await_none(self._erased_rows)
        return "restored the warehouse"

    @step
    def crash_warehouse(self):
        self.database.crash()
        return "crashed the warehouse"

    @absence
    def loader_is_paused(self):
        self.connect("pause", LOADER)
        yield LOADER
        self.connect("resume", LOADER)

    def differences(self):
        tables = self.company.features["tables"]
        for name in tables.rows:
            seen = self.column(name, "note")
            yield from compare(f"the warehouse's table {name}", seen, tables.expected(name))

    def finish(self):
        """The source still has some erased rows. The copy lacks them, also after a repair."""
        words = ("connect", "verify", LOADER, "--table=orders", "--repair", "--json")
        done = run_ottla(*words, status=None, env=self._worker.environment)
        (table,) = json.loads(done.stdout)["tables"]
        found = {f"{x['kind']} {x['key']['id']}" for x in table["outcome"]["differences"]}
        orders = self.company.features["tables"].rows["orders"].values()
        erased = {f"missing {each['id']}" for each in orders if each["note"] in self.model.erased}
        if faults := [*compare("the comparison", found, erased), *self.differences()]:
            raise FaultError("\n".join(faults))

    def column(self, table, name):
        """Return the markers in a column. A loader adds a field's column after it has the table."""
        try:
            return markers_in(self.database.sql(f"SELECT {name} FROM {table}").fetchall())
        except psycopg.errors.UndefinedTable, psycopg.errors.UndefinedColumn:
            return set()

    def places(self):
        yield "the warehouse", markers_in(self._dumped())
        letters = self.database.sql("SELECT key, value FROM ottla.dead_letters").fetchall()
        yield "the loaders' dead letters", markers_in(letters)  # A dump has them in hexadecimal.
        yield "the worker's log", markers_in(self._worker.log.read_bytes())

    def _erased_rows(self):
        erased = self.model.erased.union(*self.company.unproven.values())
        if found := markers_in(self._dumped()) & erased:
            yield f"the restored warehouse still has {sorted(found)}"

    def _dumped(self, *options):
        return subprocess.check_output([program("pg_dump"), *options, self.database.address])

    def _start_worker(self):
        port = free_port()
        self._worker = Program(
            self.site,
            WORKER,
            *(*OTTLA, "connect", "up", "--port", port, "--json"),
            *("--heap", "400m"),
            JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # for a short life
            OTTLA_CONNECT_WORKER=f"http://127.0.0.1:{port}",
        )
        self._worker.start()
        self.site.callback(self._kill_java)

    def _kill_java(self):
        """It has a process group of its own, and without brokers it is slow to stop."""
        for pid in re.findall(r'"pid": ?(\d+)', self._worker.log.read_text())[-1:]:
            with suppress(ProcessLookupError):
                os.kill(int(pid), signal.SIGKILL)

    def _worker_is_starting(self):
        if '"pid"' not in (log := self._worker.log.read_text()):
            yield f"the worker has not started:\n{log[-3000:]}"

    def connect(self, *words):
        done = run_ottla("connect", *words, status=None, env=self._worker.environment)
        if done.returncode:
            raise FaultError(f"`ottla connect {words[0]}` failed:\n{done.stdout}{done.stderr}")
