"""Three brokers, a worker and two databases, each of which can be killed."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import psycopg

from compat.connect_jars import ensure_connect
from compat.verdict import NotAvailableError
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses

CONNECTOR = "shop"
_CONNECT = (sys.executable, "-m", "ottla", "connect")


def program(name):
    folders = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parts[4]))
    found = shutil.which(name, path=os.pathsep.join([*map(str, folders[::-1]), os.environ["PATH"]]))
    if found is None:
        raise NotAvailableError(f"needs {name}: sudo apt install postgresql")
    return found


class Database:
    def __init__(self, stack):
        self._user = "postgres" if os.geteuid() == 0 else None
        self._folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="ottla-database-"))
        if self._user:
            shutil.chown(self._folder, self._user)
        self._port = free_port()
        self.address = f"postgres://app@127.0.0.1:{self._port}/postgres"
        self._run("initdb", "-U", "app", "-A", "trust", "-E", "UTF8", "--no-sync")
        self._start()
        stack.callback(self._stop)

    def sql(self, statement, parameters=None):
        return self._connection.execute(statement, parameters)

    def crash(self):
        self._stop()
        self._start()

    def _start(self):
        options = f"-p {self._port} -h 127.0.0.1 -k '' -F -c wal_level=logical -c timezone=UTC"
        self._run("pg_ctl", "start", "-l", "log", "-o", options)
        self._connection = psycopg.connect(self.address, autocommit=True, prepare_threshold=None)

    def _stop(self):
        self._run("pg_ctl", "stop", "-m", "immediate")
        self._connection.close()

    def _run(self, name, *arguments):
        command = [program(name), "-D", "data", *arguments]
        options = {"cwd": self._folder, "user": self._user, "stdout": subprocess.DEVNULL}
        subprocess.run(command, check=True, **options)


class Site(ExitStack):
    VICTIMS = ("broker", "worker", "source", "warehouse")

    def __enter__(self):
        ensure_connect(os.environ, print)
        with ExitStack() as stack:
            self._folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self.source, self.warehouse = Database(stack), Database(stack)
            self.cluster = ClusterProcesses(data_directory=self._folder / "brokers")
            stack.enter_context(self.cluster)
            self._port = str(free_port())
            self._environment = os.environ | {
                "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # for short lives
                "XDG_DATA_HOME": str(self._folder),
                "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{self._port}",
                "OTTLA_BOOTSTRAP": self.cluster.bootstrap,
                "OTTLA_KAFKA_BOOTSTRAP": self.cluster.kafka_bootstrap,
            }
            self._start_worker()
            stack.callback(self._kill_worker)
            self._await_worker()
            self.push(stack.pop_all())
        return self

    def add(self, settings, *, has_warehouse):
        settings = [*settings, "topic.creation.default.partitions=2"]
        add = ["add", CONNECTOR, "--from", self.source.address, *(f"--set={x}" for x in settings)]
        add += ["--to", self.warehouse.address] * has_warehouse
        added = self._connect(*add)
        assert added.returncode == 0, added.stderr

    def kill(self, victim, chance):
        if victim == "broker":
            chance.choice(self.cluster.running).kill()
        elif victim == "worker":
            self._kill_worker()
            self._start_worker()
        else:
            getattr(self, victim).crash()
        return victim

    def revive_brokers(self):
        for broker in self.cluster.brokers:
            if not broker.is_running:
                broker.start()

    def unrest(self):
        """Return what the connectors are still doing, or complain of."""
        listed = self._connect("list", "--json")
        if listed.returncode:
            return [listed.stderr.strip()]
        found = []
        for each in json.loads(listed.stdout):
            found += [f"{each['name']}: {x}" for x in (each["reason"], *each["warnings"]) if x]
            found += [f"{each['name']} is loading {topic}" for topic in each["copying"]]
            if each["snapshot"] and each["snapshot"]["finished_at_ms"] is None:
                found.append(f"{each['name']} is copying {each['snapshot']['table']}")
        return found

    def report(self, *, with_log):
        log = (self._folder / "worker.log").read_text().splitlines(keepends=True)
        events = [line[:400].rstrip() + "\n" for line in log if not line.startswith("\t")]
        return "".join(events[-60:] * with_log) + self._connect("list").stdout

    def _connect(self, *words):
        options = {"env": self._environment, "capture_output": True, "text": True}
        return subprocess.run([*_CONNECT, *words], check=False, **options)

    def _start_worker(self):
        command = [*_CONNECT, "up", "--port", self._port, "--json"]
        with (self._folder / "worker.log").open("a") as log:
            options = {"env": self._environment, "stdout": subprocess.PIPE, "stderr": log}
            self._worker, self._java = subprocess.Popen(command, **options), None

    def _await_worker(self):
        if self._java is None:
            line = self._worker.stdout.readline()
            assert line, (self._folder / "worker.log").read_text()[-4000:]
            self._java = json.loads(line)["pid"]

    def _kill_worker(self):
        with self._worker:
            try:
                self._await_worker()
                os.kill(self._java, signal.SIGKILL)
            finally:
                self._worker.kill()
