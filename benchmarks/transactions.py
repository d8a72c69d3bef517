"""What do transactions and idempotence cost, here and with Apache Kafka beside it?

Three brokers of each, three replicas of everything, on the same disk. librdkafka talks to both, a
short round with one and then a short round with the other, so that what else the machine does hurts
both alike. Ottla has synced what it acknowledges; Apache Kafka, with its defaults, has not.
"""

import contextlib
import os
import time
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from typing import Final

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from benchmarks.load.tool import BULK, Load, build_for_kafka
from benchmarks.report import Figure
from benchmarks.systems.apache_kafka import ApacheKafka
from benchmarks.systems.system import addresses_of
from ottla.testing.cluster_processes import ClusterProcesses

PARTITIONS: Final = 3
RECORDS: Final = 100
"""Of one transaction."""
VALUE: Final = b"v" * 100
TRANSACTIONS: Final = 200
"""Of one round."""
ROUNDS: Final = 5

PLAIN_SECONDS: Final = 1.5
PLAIN_ROUNDS: Final = 6
PRODUCERS: Final = {
    "idempotent": {"enable.idempotence": "true", "max.in.flight": "5"},
    "not idempotent, one request in flight": {"max.in.flight": "1"},
    "not idempotent, five in flight": {"max.in.flight": "5"},
}
"""With idempotence librdkafka has one request of a partition in flight, whatever is set (its pull
request 4989). Each broker leads one partition, so brokers get the first two at the same depth."""

Rounds = defaultdict[tuple[str, str], list[float]]
"""By system, and by what was measured."""


def measure(directory: Path) -> list[Figure]:
    """Commit transactions, then produce with and without idempotence."""
    with _systems(directory) as systems:
        found: Rounds = defaultdict(list)
        _commit_transactions(systems, found)
        _produce(systems, build_for_kafka(directory), found)
    return [figure for system in systems for figure in _figures(system, found)]


@contextmanager
def _systems(directory: Path) -> Iterator[Mapping[str, str]]:
    """Run both systems; give the addresses of each by its name."""
    with contextlib.ExitStack() as running:
        cluster = ClusterProcesses(data_directory=directory / "transactions")
        systems = {"Ottla": running.enter_context(cluster).kafka_bootstrap}
        other = running.enter_context(ApacheKafka(directory, 3))
        systems[f"{other.name} {other.version}"] = addresses_of(other.ports)
        yield systems


def _create_topic(bootstrap: str, name: str) -> None:
    admin = AdminClient({"bootstrap.servers": bootstrap})
    topic = NewTopic(name, PARTITIONS, 3, config={"min.insync.replicas": "2"})
    admin.create_topics([topic])[name].result(60)


def _commit_transactions(systems: Mapping[str, str], found: Rounds) -> None:
    producers = {}
    for system, bootstrap in systems.items():
        _create_topic(bootstrap, "transfers")
        settings = {"bootstrap.servers": bootstrap, "transactional.id": "benchmark"}
        producers[system] = Producer(settings)
        producers[system].init_transactions(60)
    for number in range(1 + ROUNDS):
        for system, producer in producers.items():
            os.sync()  # what one has not synced must not slow the other
            taken_ms = sorted(_transaction_ms(producer) for _ in range(TRANSACTIONS))
            if number:  # the first warms up
                found[system, "p50"].append(taken_ms[len(taken_ms) // 2])
                found[system, "p99"].append(taken_ms[len(taken_ms) * 99 // 100])


def _transaction_ms(producer: Producer) -> float:
    began_s = time.perf_counter()
    producer.begin_transaction()
    for number in range(RECORDS):
        producer.produce("transfers", VALUE, partition=number % PARTITIONS)
    producer.commit_transaction(60)
    return (time.perf_counter() - began_s) * 1e3


def _produce(systems: Mapping[str, str], program: Path, found: Rounds) -> None:
    kinds = deque(PRODUCERS)
    for bootstrap in systems.values():
        _create_topic(bootstrap, "plain")
    for number in range(1 + PLAIN_ROUNDS):
        kinds.rotate()
        for (system, bootstrap), kind in product(systems.items(), kinds):
            os.sync()
            produced = Load(
                program=program,
                addresses=bootstrap,
                topic="plain",
                partitions=PARTITIONS,
                record_bytes=len(VALUE),
                settings=BULK | PRODUCERS[kind],
            ).produce(seconds=PLAIN_SECONDS)
            if number:
                found[system, kind].append(produced.records_per_s)


def _figures(system: str, found: Rounds) -> Iterator[Figure]:
    def figure(name: str, kind: str, unit: str) -> Figure:
        rounds = found[system, kind]
        return Figure(name=name, unit=unit, rounds=rounds, lower_is_better=unit == "ms")

    transaction = f"{system}: a transaction of {RECORDS} records in {PARTITIONS} partitions"
    yield figure(f"{transaction}, p50", "p50", "ms")
    yield figure("... p99", "p99", "ms")
    for kind in PRODUCERS:
        yield figure(f"{system}: 100-byte records, {kind}", kind, "records/s")
