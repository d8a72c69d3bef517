"""Do the main job with the Ottla that is installed: a broker up, records in, the same records out.

By the command line and by the Python client. The first argument says what this is a trial of.
Further arguments name installed extras, each of which is used instead. ``--extras`` lists them.
"""

import asyncio
import json
import os
import re
import runpy
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from importlib import import_module
from importlib.metadata import version
from pathlib import Path
from urllib.request import urlopen

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import BrokerIdNotRegisteredError

OTTLA = str(Path(sys.executable).parent / "ottla")
ANY_PORTS = ("--grpc-port", "0", "--kafka-port", "0", "--http-port", "0")
PROJECT = Path(__file__).resolve().parent.parent
TOUR = PROJECT / "docs" / "getting-started.md"
LINES = ["one", "two", "three"]
CODECS = ("gzip", "snappy", "lz4", "zstd")
NEED_QUIX_STREAMS = {"elasticsearch", "opensearch", "postgresql", "streams"}
"""The versions of confluent-kafka that it allows have no builds for Python 3.15."""

SCHEMAS = {
    "avro": '{"type": "record", "name": "Price", "fields": [{"name": "units", "type": "long"}]}',
    "json": '{"type": "object", "properties": {"units": {"type": "integer"}}}',
    "protobuf": 'syntax = "proto3"; import "google/type/money.proto"; '
    "message Price { int64 units = 1; google.type.Money tax = 2; }",
}

TESTS_OF_A_USER = """
def test_of_somebody_who_does_not_use_the_fixtures():
    assert True

def test_broker_is_there(ottla_broker):
    assert ottla_broker.grpc
"""

WITHOUT_GRPCIO = """
import sys
from ottla.client import blocking, host_process
host_process.state.has_lost_grpc = True  # as in the child of a fork, which uses h2 instead
with blocking.Admin(sys.argv[1]) as admin:
    assert admin.list_topics() == ["tour"] and "h2" in sys.modules
"""

GROWING_HEAP = """
import gc, sys, time
from ottla.common.runtime.garbage_collection import freeze_survivors
gc.freeze()
if sys.argv[1] == "hooked":
    freeze_survivors()
kept = [[number] for number in range(1_000_000)]
print(time.process_time())
"""

CHORD = """
import sys
import celery, ottla.celery
from celery.contrib.testing.worker import start_worker
app = celery.Celery(broker=f"ottla://{sys.argv[1]}", backend=f"ottla://{sys.argv[1]}")
@app.task
def total(numbers):
    return sum(numbers)
with start_worker(app, perform_ping_check=False, shutdown_timeout=60):
    assert celery.chord([total.s([1, 2]), total.s([3])])(total.s()).get(timeout=60) == 6
"""

DJANGO_TASKS = """
import django, importlib
@importlib.import_module("django.tasks" if django.VERSION >= (6,) else "django_tasks").task
def double(number):
    return 2 * number
"""

DJANGO_PROGRAM = """
import os, signal, sys, threading, time
import django
from django.conf import settings
from django.core.management import call_command
options = {"bootstrap_servers": sys.argv[1], "store_results": True}
backend = {"BACKEND": "ottla.django.OttlaBackend", "OPTIONS": options}
settings.configure(INSTALLED_APPS=["ottla.django"], TASKS={"default": backend})
django.setup()
from tasks_of_a_user import double
result = double.enqueue(21)
def stop_when_finished():
    while not result.is_finished:
        time.sleep(0.1)
        result.refresh()
    os.kill(os.getpid(), signal.SIGTERM)
threading.Thread(target=stop_when_finished, daemon=True).start()
call_command("ottla_worker")
assert result.return_value == 42
"""

TRACED = """
import sys
from ottla.client.blocking import Producer
with Producer(sys.argv[1]) as producer:
    producer.send("traced", b"")
"""


def main() -> None:
    """Start a broker of its own, use it, and end it."""
    up = subprocess.Popen(
        [OTTLA, "up", "--brokers", "1", "--ephemeral", "--json", *ANY_PORTS],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert up.stdout is not None
    try:
        ready = up.stdout.readline()
        assert ready, up.communicate()[1].decode()
        addresses = json.loads(ready)
        for extra in sys.argv[2:]:
            EXTRAS[extra](addresses["kafka" if extra == "streams" else "grpc"])
        if not sys.argv[2:]:
            for job in (by_command_line, by_client, without_the_extra):
                job(addresses["grpc"])
            by_http(addresses["http"])
            without_a_broker()
        assert up.poll() is None, "the broker has ended"
    finally:
        up.terminate()
        _, output = up.communicate(timeout=30)
    assert up.returncode == 0, output.decode()
    print(f"{sys.argv[1]}: works, with protobuf {version('protobuf')}, grpcio {version('grpcio')}")


def ottla(address: str, *arguments: str, stdin: str = "") -> str:
    """Return the output of a command."""
    command = [OTTLA, "--bootstrap", address, *arguments]
    return subprocess.check_output(command, input=stdin, text=True, timeout=120)


def by_command_line(address: str) -> None:
    """Produce and consume as the README's tour does."""
    ottla(address, "topic", "create", "tour")
    ottla(address, "produce", "tour", stdin="\n".join(LINES) + "\n")
    read = ottla(address, "consume", "tour", "--from-beginning", "--max", "3", "--format", "%v")
    assert read.splitlines() == LINES, read


def by_client(address: str) -> None:
    """Produce with each codec, consume in a group, delete the topic, and get a typed error."""
    for codec in CODECS:
        with Producer(address, compression_type=codec) as producer:
            producer.send("web", codec.encode() * 100, partition=0)
    with Consumer(
        "web", bootstrap_servers=address, group_id="readers", auto_offset_reset="earliest"
    ) as consumer:
        assert [consumer.getone().value for _ in CODECS] == [c.encode() * 100 for c in CODECS]
        consumer.commit()
    with Admin(address) as admin:
        admin.delete_topics(["web"])
        assert admin.list_topics() == ["tour"]
        with suppress(BrokerIdNotRegisteredError):  # its type travels in the details of a status
            admin.unregister_broker(99)
            raise AssertionError("the request was not rejected")
    run_python(WITHOUT_GRPCIO, address)


def by_http(address: str) -> None:
    """Get a page of the console, and the metrics."""
    for path, text in {"/topics": b"tour", "/metrics": b"process_cpu_seconds"}.items():
        with urlopen(f"http://{address}{path}") as response:
            assert text in response.read(), path


def without_a_broker() -> None:
    """Create certificates, and check that the hook of the garbage collector costs little."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([OTTLA, "certs", "create", "--out", folder], capture_output=True, check=True)
    plain_s, hooked_s = (float(run_python(GROWING_HEAP, each)) for each in ("plain", "hooked"))
    assert hooked_s < 3 * plain_s, (plain_s, hooked_s)


def run_python(program: str, *arguments: str, **variables: str) -> str:
    """Return the output of a program that needs a process of its own."""
    command = [sys.executable, "-c", program, *arguments]
    return subprocess.check_output(command, env=os.environ | variables, text=True, timeout=120)


def with_testing(_: str) -> None:
    """Run a user's tests, with and without the fixtures."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "test_of_a_user.py").write_text(TESTS_OF_A_USER)
        subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=folder, check=True)


def by_sql(address: str) -> None:
    """Type the tour's commands for its topic ``ports``, which end with a query."""
    lines = TOUR.read_text().splitlines()
    typed = [line for line in lines if re.match(r"ottla (topic create|produce|sql) .*ports", line)]
    path = f"{Path(OTTLA).parent}:{os.environ['PATH']}"
    environment = os.environ | {"OTTLA_BOOTSTRAP": address, "PATH": path}
    printed = subprocess.check_output(["sh", "-ec", "\n".join(typed)], env=environment, text=True)
    tcp = re.findall(r"(?m)^[^#\n].*?\d/(\w+)", Path("/etc/services").read_text()).count("tcp")
    assert f"tcp\t{tcp}" in printed.splitlines(), printed


def without_the_extra(address: str) -> None:
    """Check that schemas and SQL say what to install, and do not blame their input."""
    command = [OTTLA, "--bootstrap", address, "sql", "from tour"]
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.stderr.endswith(b"pip install '.[tables]'\n"), done
    command = [OTTLA, "--bootstrap", address, "schema", "register", "web-value", "-"]
    done = subprocess.run(
        [*command, "--type", "avro"], input=b'"int"', capture_output=True, check=False
    )
    assert done.returncode == 1, done
    assert b"pip install '.[schemas]'" in done.stderr, done


def with_schemas(address: str, prefix: str = "price") -> None:
    """Register a schema of each type, each with a library of its own, and send a value by it."""
    for kind, text in SCHEMAS.items():
        topic = f"{prefix}-{kind}"
        ottla(address, "schema", "register", f"{topic}-value", "-", "--type", kind, stdin=text)
        ottla(address, "produce", topic, "--schema", stdin='{"units": 5}')
        read = ottla(address, "consume", topic, "--from-beginning", "--max", "1", "--json")
        assert json.loads(read)["value_decoded"]["units"] == 5, read  # noqa: PLR2004


def with_tables(address: str) -> None:
    """Query JSON and each type of schema, which has its own decoder, and copy through Parquet."""
    by_sql(address)
    with_schemas(address, "table")
    query = " union all ".join(f'select units from "table-{kind}"' for kind in SCHEMAS)
    with tempfile.TemporaryDirectory() as folder:
        ottla(address, "sql", query, "--output", f"{folder}/units.parquet")
        ottla(address, "produce", "units", f"{folder}/units.parquet")
    assert ottla(address, "sql", "select sum(units) from units").split()[-1] == "15"


def with_celery(address: str) -> None:
    """Run a chord, and send from inside another event loop, which depends on Python's version."""
    from celery import Celery

    import_module("ottla.celery")  # registers ottla://

    async def view() -> None:
        app.send_task("welcome", queue="mail")
        await asyncio.sleep(0)

    with Celery(broker=f"ottla://{address}") as app:
        app.send_task("welcome", queue="mail")
        asyncio.run(view())
    with Admin(address) as admin:
        assert "mail" in admin.list_topics()
    run_python(CHORD, address)


def with_django(address: str) -> None:
    """Enqueue a task, run it in a worker, and get its result."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "tasks_of_a_user.py").write_text(DJANGO_TASKS)
        run_python(DJANGO_PROGRAM, address, PYTHONPATH=folder)


def with_eventsourcing(address: str) -> None:
    """Save an aggregate, and get it in another instance of the application."""
    from eventsourcing.application import Application
    from eventsourcing.domain import Aggregate

    environment = {"PERSISTENCE_MODULE": "ottla.eventsourcing", "OTTLA_BOOTSTRAP": address}
    with Application(environment) as writer, Application(environment) as reader:
        writer.save(aggregate := Aggregate())
        assert reader.repository.get(aggregate.id) == aggregate


def with_streams(address: str) -> None:
    """Count the records of a topic through Kafka's protocol."""
    from ottla.streams import Application

    with tempfile.TemporaryDirectory() as state:
        app = Application(address, consumer_group="count", state_dir=state)
        topic = app.topic("views")
        with app.get_producer() as producer:
            producer.produce(topic.name, b'{"url": "/"}')
        app.dataframe(topic)
        assert app.run(count=1, timeout=60) == [{"url": "/"}]


def with_buckets(_: str) -> None:
    """Load the library; ``make buckets`` uses it with servers."""
    from obstore.store import AzureStore, GCSStore, S3Store  # noqa: F401


def with_tracing(address: str) -> None:
    """Export a producer's span by each protocol."""
    receiving = runpy.run_path(str(PROJECT / "tests/common/tracing/receiver.py"))["receiving"]
    with receiving() as receiver:
        for protocol, url in {"http/protobuf": receiver.http, "grpc": receiver.grpc}.items():
            receiver.spans.clear()
            run_python(
                TRACED,
                address,
                OTEL_EXPORTER_OTLP_ENDPOINT=url,
                OTEL_EXPORTER_OTLP_PROTOCOL=protocol,
            )
            receiver.wait_for("send traced")


def with_opensearch(address: str) -> None:
    """Create the sink, which connects only to write."""
    from ottla.streams.search import OpenSearchSink

    OpenSearchSink(f"http://{address}", "logs")


def with_elasticsearch(address: str) -> None:
    """Create the sink, which connects only to write."""
    from ottla.streams.search import ElasticsearchSink

    ElasticsearchSink(f"http://{address}", "logs")


def with_loader(_: str) -> None:
    """Load the loader with its driver and its decoders."""
    import_module("ottla.tools.loading.loader")
    import_module("ottla.tools.loading.schema_shapes")


def with_postgresql(_: str) -> None:
    """Load the sink and its driver, which fails without a libpq."""
    import_module("psycopg")
    import_module("ottla.streams.postgresql")


EXTRAS: dict[str, Callable[[str], None]] = {
    "buckets": with_buckets,
    "celery": with_celery,
    "elasticsearch": with_elasticsearch,
    "eventsourcing": with_eventsourcing,
    "frameworks": with_django,
    "loader": with_loader,
    "opensearch": with_opensearch,
    "postgresql": with_postgresql,
    "schemas": with_schemas,
    "streams": with_streams,
    "tables": with_tables,
    "testing": with_testing,
    "tracing": with_tracing,
}

if __name__ == "__main__":
    if sys.argv[1:] == ["--extras"]:
        unavailable = NEED_QUIX_STREAMS if sys.version_info >= (3, 15) else ()
        print(*(each for each in EXTRAS if each not in unavailable))
    else:
        main()
