"""Generated windows and joins equal the same queries in DuckDB, whatever the order of reading.

An application finds a backlog in one to twelve partitions, is killed at generated points, and gets
more history while it runs. ``make streams`` tries twelve seeds, one for each partition count;
``STREAM_SEEDS="7 8"`` chooses others.
"""

import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack, closing

import duckdb
import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer

pytestmark = [
    pytest.mark.streams,
    pytest.mark.timeout(600),
    pytest.mark.ottla(settings={"group.initial.rebalance.delay.ms": "0"}),
]
pytest.importorskip("quixstreams")
confluent_kafka = pytest.importorskip("confluent_kafka")

from tests.streams import generated  # noqa: E402

SEEDS = [int(seed) for seed in os.environ.get("STREAM_SEEDS", "").split()] or range(12)
PATIENCE_S = 100
OUTPUTS = ("results", "late__judge", "unmatched__judge")


class Instance:
    """Restarts an application, which kills itself after each of these numbers of steps."""

    def __init__(self, arguments, kills):
        self._command = [sys.executable, generated.__file__, *map(str, arguments)]
        self._kills = list(kills)
        self._start()

    def _start(self):
        steps = self._kills.pop(0) if self._kills else 0
        self._process = subprocess.Popen([*self._command, str(steps)])

    def supervise(self):
        if self._process.poll() is not None:
            assert self._process.returncode == -9, "the application failed"
            self._start()

    def close(self):
        self._process.kill()
        self._process.wait()


def send(broker, events):
    with Producer(broker.grpc) as producer:
        for event in events:
            producer.send("events", event, key=event["key"], timestamp_ms=event["t"])


def prepare(broker, scenario):
    sizes = dict(zip(("events", "customers"), scenario.partitions, strict=True))
    with Admin(broker.grpc) as admin:
        admin.create_topics(
            [
                NewTopic(name, partitions=sizes.get(name, 1), configs={"retention.ms": "-1"})
                for name in (*sizes, *OUTPUTS)
            ]
        )
    with Producer(broker.grpc) as producer:
        for timestamp_ms, customer, country in scenario.rows:
            row = country and json.dumps({"id": customer, "country": country}).encode()
            producer.send("customers", row, key=b'{"id":%d}' % customer, timestamp_ms=timestamp_ms)


def judge(broker, state, seed, size):
    scenario = generated.Scenario(seed, size)
    chance, expected = scenario.chance, scenario.expected(duckdb.connect(config={"threads": 1}))
    backlog, *later = scenario.parts
    prepare(broker, scenario)
    send(broker, sorted(backlog, key=lambda event: event["t"]) if seed % 2 else backlog)
    kills = [[]]
    if size == "full":
        kills = [[chance.randrange(200, 1500) for _ in range(2)], []][: chance.randint(1, 2)]
    consumer = confluent_kafka.Consumer({"bootstrap.servers": broker.kafka, "group.id": "test"})
    consumer.assign([confluent_kafka.TopicPartition(name, 0, 0) for name in OUTPUTS])
    records, found = [], scenario.found([])
    with ExitStack() as stack, closing(consumer):
        arguments = [seed, size, broker.kafka, state]
        instances = [stack.enter_context(closing(Instance(arguments, each))) for each in kills]
        deadline_s = time.monotonic() + PATIENCE_S
        while found != expected and not found["late"] and time.monotonic() < deadline_s:
            for instance in instances:
                instance.supervise()
            if messages := consumer.consume(10_000, 0.5):
                records += [(message.topic(), message.value()) for message in messages]
                found, deadline_s = scenario.found(records), time.monotonic() + PATIENCE_S
            if found["join"] and later:
                send(broker, later.pop())
    assert found["late"] == []
    for name, rows in expected.items():
        assert found[name] == rows, f"{name} of {scenario.queries}"


def test_a_backlog_gives_the_results_of_duckdb(ottla_broker, tmp_path):
    judge(ottla_broker, tmp_path, 1, "quick")


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_backlogs_replays_and_restarts_give_the_results_of_duckdb(ottla_broker, tmp_path, seed):
    judge(ottla_broker, tmp_path, seed, "full")
