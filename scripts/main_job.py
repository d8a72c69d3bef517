"""Do the main job with the Ottla that is installed: a broker up, records in, the same records out.

By the command line and by the Python client. The first argument says what this is a trial of.
Further arguments name installed extras, each of which is used instead. ``--extras`` lists them.
"""

from __future__ import annotations

import asyncio
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path

from ottla.client.blocking import Admin, Consumer, Producer

OTTLA = str(Path(sys.executable).parent / "ottla")
ANY_PORTS = ("--grpc-port", "0", "--kafka-port", "0", "--http-port", "0")
TOUR = Path(__file__).resolve().parent.parent / "docs" / "getting-started.md"
LINES = [b"one", b"two", b"three"]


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
        for job in () if sys.argv[2:] else (by_command_line, by_client, without_the_extra):
            job(addresses["grpc"])
        assert up.poll() is None, "the broker has ended"
    finally:
        up.terminate()
        _, output = up.communicate(timeout=30)
    assert up.returncode == 0, output.decode()
    print(f"{sys.argv[1]}: works, with protobuf {version('protobuf')}, grpcio {version('grpcio')}")


def by_command_line(address: str) -> None:
    """Produce and consume as the README's tour does."""

    def ottla(*arguments: str, stdin: bytes = b"") -> bytes:
        command = [OTTLA, "--bootstrap", address, *arguments]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout

    ottla("topic", "create", "tour")
    ottla("produce", "tour", stdin=b"\n".join(LINES) + b"\n")
    read = ottla("consume", "tour", "--from-beginning", "--max", "3", "--format", "%v")
    assert read.splitlines() == LINES, read


def by_client(address: str) -> None:
    """Produce, consume as a member of a group, delete the topic."""
    with Producer(address, compression_type="zstd") as producer:
        for line in LINES:
            producer.send("web", line)
    with Consumer(
        "web", bootstrap_servers=address, group_id="readers", auto_offset_reset="earliest"
    ) as consumer:
        assert [consumer.getone().value for _ in LINES] == LINES
    with Admin(address) as admin:
        admin.delete_topics(["web"])
        assert admin.list_topics() == ["tour"]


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


def with_schemas(address: str) -> None:
    """Register a schema of each type; each has a library of its own."""
    for kind, text in {
        "avro": b'"int"',
        "json": b'{"type": "integer"}',
        "protobuf": b'syntax = "proto3"; import "google/type/date.proto"; '
        b"message Day { google.type.Date date = 1; }",
    }.items():
        command = [OTTLA, "--bootstrap", address, "schema", "register", f"{kind}-value", "-"]
        subprocess.run([*command, "--type", kind], input=text, stdout=subprocess.PIPE, check=True)


def with_celery(address: str) -> None:
    """Send a task, also from inside another event loop, which depends on Python's version."""
    from celery import Celery

    import ottla.celery  # noqa: F401 -- registers ottla://

    async def view() -> None:
        app.send_task("welcome", queue="mail")
        await asyncio.sleep(0)

    with Celery(broker=f"ottla://{address}") as app:
        app.send_task("welcome", queue="mail")
        asyncio.run(view())
    with Admin(address) as admin:
        assert "mail" in admin.list_topics()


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


def with_tracing(_: str) -> None:
    """Load the SDK and both exporters, which connect only to send a span."""
    from ottla.tracing.export import exporting_provider

    exporting_provider(["otlp_proto_http", "otlp_proto_grpc"], "trial").shutdown()


def with_opensearch(address: str) -> None:
    """Create the sink, which connects only to write."""
    from ottla.streams.search import OpenSearchSink

    OpenSearchSink(f"http://{address}", "logs")


def with_elasticsearch(address: str) -> None:
    """Create the sink, which connects only to write."""
    from ottla.streams.search import ElasticsearchSink

    ElasticsearchSink(f"http://{address}", "logs")


def with_postgresql(_: str) -> None:
    """Load the sink and its driver, which fails without a libpq."""
    import psycopg  # noqa: F401

    import ottla.streams.postgresql  # noqa: F401


EXTRAS: dict[str, Callable[[str], None]] = {
    "buckets": with_buckets,
    "celery": with_celery,
    "elasticsearch": with_elasticsearch,
    "eventsourcing": with_eventsourcing,
    "opensearch": with_opensearch,
    "postgresql": with_postgresql,
    "schemas": with_schemas,
    "streams": with_streams,
    "tables": by_sql,
    "tracing": with_tracing,
}

if __name__ == "__main__":
    if sys.argv[1:] == ["--extras"]:
        print(*EXTRAS)
    else:
        main()
