"""One PostgreSQL as a source, as a sink, and for the right answers about captured tables."""

import os
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from pathlib import Path

from compat.connect_jars import ensure_connect
from ottla.testing.broker_process import free_port
from tests.checks.journeys.entrances import as_json
from tests.checks.journeys.site import HAS_KEYS, RefusedError, json_rows
from tests.support.repository import ROOT

TOPIC_PREFIX = "shop.public."
PATIENCE_S = 600
STREAMS_PYTHON = ROOT / ".venv-streams/bin/python"


def answer(database, query):
    return json_rows(database.run(f"set timezone = utc; select to_json(r) from ({query}) r"))


def capture(site, database, originals):
    """Copy half of each table by the snapshot, and the rest as changes."""
    halves = [(each, len(each.inserted) // 2 + 2) for each in originals]
    for each, half in halves:
        database.run(each.definition(each.name) + _insertion(each, each.inserted[:half]))
    database.run("create table marks (id text primary key); insert into marks values ('begun')")
    with _worker(site) as connect:
        connect("add", "shop", "--from", database.address, *["--key-index"] * HAS_KEYS)
        _await_mark(site, b"begun")
        for each, half in halves:
            database.run(_insertion(each, each.inserted[half:]) + "".join(_changes(each)))
        database.run("insert into marks values ('ended')")
        _await_mark(site, b"ended")


def sink(site, database, originals):
    """Copy each topic into ``copy_NAME``; return the reasons for rejected records, by table."""
    database.run("".join(each.definition(f"copy_{each.name}") for each in originals.values()))
    servers = (site.cluster.kafka_bootstrap, site.cluster.brokers[0].schema_registry_url)
    pairs = [f"{topic}=copy_{each.name}" for topic, each in originals.items()]
    command = [STREAMS_PYTHON, "-P", Path(__file__).with_name("sink.py"), *servers]
    printed = subprocess.check_output([*command, database.address, *pairs], cwd=site.folder)
    return dict(json_rows(printed))


def _selection(original, rows):
    rows = [
        {name: f"\\x{x.hex()}" if isinstance(x, bytes) else x for name, x in row.items()}
        for row in rows
    ]
    document = as_json(rows).decode()
    return f"select * from json_populate_recordset(null::{original.name}, $json${document}$json$)"


def _insertion(original, rows):
    return f"insert into {original.name} {_selection(original, rows)};"


def _changes(original):
    table, names = original.name, ", ".join(each.name for each in original.columns)
    for key, row in original.updated.items():
        yield f"update {table} set ({names}) = ({_selection(original, [row])}) where id = {key};"
    for key in original.deleted:
        yield f"delete from {table} where id = {key};"


@contextmanager
def _worker(site):
    """Yield a function that runs ``ottla connect`` with a new worker."""
    ensure_connect(os.environ, print)
    port, command = str(free_port()), [sys.executable, "-m", "ottla", "connect"]
    environment = os.environ | {
        "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # for a short run
        "XDG_DATA_HOME": str(site.folder),
        "OTTLA_CONNECT_WORKER": f"http://127.0.0.1:{port}",
        "OTTLA_BOOTSTRAP": site.cluster.bootstrap,
        "OTTLA_KAFKA_BOOTSTRAP": site.cluster.kafka_bootstrap,
    }
    start = [*command, "up", "--port", port, "--log-level", "error", "--json"]
    with subprocess.Popen(start, stdout=subprocess.PIPE, env=environment) as worker:
        try:
            assert worker.stdout.readline(), "Kafka Connect did not start; see above"
            yield lambda *words: subprocess.check_output([*command, *words], env=environment)
        finally:
            worker.terminate()


def _await_mark(site, mark):
    deadline_s = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline_s:
        with suppress(RefusedError):  # The topic may not exist yet.
            if mark in site.ottla("sql", f'from "{TOPIC_PREFIX}marks"'):
                return
        time.sleep(1)
    raise TimeoutError(f"the row {mark} was not captured in {PATIENCE_S} s")
