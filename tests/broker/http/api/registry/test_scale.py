"""With 10,000 schemas a broker stays fast and small, and an unused registry loads nothing."""

import hashlib
import http.client
import json
import random
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from benchmarks.processes import cpu_s, resident_mb
from ottla.testing.broker_process import BrokerProcess
from tests.broker.http.api.registry.served import avro, port_of

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

SCHEMAS = 10_000
CLIENTS = 4
STARTS = 3


def schema(number):
    """Return a record of 16 fields, about 1 KiB."""
    names = (hashlib.sha256(b"%d/%d" % (number, n)).hexdigest()[:12] for n in range(16))
    return avro(*(f"field_{name}?" for name in names))


def connect(broker):
    return closing(http.client.HTTPConnection("127.0.0.1", port_of(broker.schema_registry_url)))


def ask(connection, path, body=None):
    method, headers = "POST" if body else "GET", {"content-type": "application/json"}
    connection.request(method, path, body and json.dumps(body).encode(), headers)
    response = connection.getresponse()
    value = json.load(response)
    assert response.status == 200, value
    return value


def start_cost_s(broker):
    """Return the CPU time of a start after a crash."""
    broker.kill()
    broker.start()
    return cpu_s([broker.pid])


def test_ten_thousand_schemas_cost_little_time_and_memory(tmp_path):
    def register(client):
        with connect(broker) as connection:
            for number in range(client, SCHEMAS, CLIENTS):
                ask(connection, f"/subjects/topic-{number % 5_000}-value/versions", schema(number))

    with (
        BrokerProcess(data_directory=tmp_path / "filled") as broker,
        BrokerProcess(data_directory=tmp_path / "empty") as empty,
    ):
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(register, range(CLIENTS)))
        filled_mb = resident_mb(broker.pid)
        # In turns, because the speed of a shared processor changes within minutes.
        starts = [(start_cost_s(empty), start_cost_s(broker)) for _ in range(STARTS)]
        look_ups_s = []
        with connect(broker) as connection:
            ask(connection, "/schemas/ids/1")  # imports the registry
            began_cpu_s = cpu_s([broker.pid])
            for schema_id in random.Random(0).sample(range(1, SCHEMAS + 1), 500):
                began_s = time.perf_counter()
                ask(connection, f"/schemas/ids/{schema_id}")
                look_ups_s.append(time.perf_counter() - began_s)
            look_up_cpu_ms = (cpu_s([broker.pid]) - began_cpu_s) / len(look_ups_s) * 1000
        empty_mb, restarted_mb = resident_mb(empty.pid), resident_mb(broker.pid)

    empty_start_s, start_s = map(min, zip(*starts, strict=True))
    # Other programs delay most look-ups, but a wait in the broker would delay the fastest too.
    look_up_ms = statistics.quantiles(look_ups_s, n=20)[0] * 1000
    print(  # noqa: T201 -- for the documentation, with pytest -s
        f"look-up {look_up_ms:.2f} ms; start {empty_start_s:.2f} s, then {start_s:.2f} s; "
        f"{empty_mb:.0f} MB, then {filled_mb:.0f} MB, and {restarted_mb:.0f} MB after a restart"
    )
    assert max(look_up_ms, look_up_cpu_ms) < 5
    assert max(filled_mb, restarted_mb) - empty_mb < 40  # 31 with Python 3.14
    assert start_s <= 2 * empty_start_s


def test_broker_imports_no_part_of_an_unused_registry():
    program = "import sys, ottla.cli.server.run_broker; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()

    unused = (
        "avro",
        "jsonschema",
        "grpc_tools.",
        "ottla.cluster.serving.schemas",
        "ottla.broker.http.api",
    )
    assert [name for name in loaded if name.startswith(unused)] == []
