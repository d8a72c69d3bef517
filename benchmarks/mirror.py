"""``ottla mirror run`` beside MirrorMaker 2, as ``ottla connect`` runs it.

    make bench-mirror SCALE=1

Each copies the same backlog of compressed batches from Apache Kafka into a new broker. Kafka has
its default settings, and a host of its own whose link can be delayed, so this needs root. A rate is
the growth of the copy after a warm-up; start-up is not counted.
"""

import argparse
import json
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from itertools import cycle, islice
from pathlib import Path
from typing import Final

from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic, OffsetSpec

from benchmarks.hosts.network import Hosts, connected
from benchmarks.machine import caption
from benchmarks.processes import peak_mb
from compat.checkout import commit_if_clean
from compat.connect_jars import ensure_connect
from compat.installation import KAFKA_VERSION, ROOT
from compat.kafka_process import KafkaProcess
from compat.suites.connect import worker
from compat.verdict import NotAvailableError, status_of
from ottla.testing.broker_process import BrokerProcess

TOPIC: Final = "orders"
PARTITIONS: Final = 12
RECORDS: Final = 4_500_000
FAR_MS: Final = 80
MEASURED_S: Final = 8.0
JAVA_WARM_UP_S: Final = 12.0

_OTTLA: Final = (sys.executable, "-m", "ottla")
_JUMBO_MTU: Final = 9_000
"""Less work for the router than Ethernet's, and still small beside Java's receive buffer."""
_PATIENCE_S: Final = 120.0

Copier = Callable[[str, BrokerProcess, Path], AbstractContextManager[int]]
"""Copies from an address into a broker, with files in a directory; gives its process id."""


@contextmanager
def _mirror(source: str, target: BrokerProcess, directory: Path) -> Iterator[int]:
    where = ("--from", f"kafka://{source}", "--bootstrap", target.grpc_address)
    command = [*_OTTLA, "mirror", "run", *where]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, cwd=directory) as process:
        try:
            yield process.pid
        finally:
            process.kill()


@contextmanager
def _mirrormaker(source: str, target: BrokerProcess, directory: Path) -> Iterator[int]:
    with worker(target.kafka_address, directory) as environment:
        add = ("connect", "add", "copy", "--from", f"kafka://{source}", "--topic", TOPIC)
        subprocess.run([*_OTTLA, *add], env=environment, check=True, stdout=subprocess.DEVNULL)
        yield int(environment["WORKER_PID"])


@dataclass(frozen=True, slots=True)
class _Backlog:
    hosts: Hosts
    address: str
    records: int

    def copy(
        self, copier: Copier, round_trips_ms: Sequence[int], warm_up_s: float
    ) -> tuple[list[float], float]:
        """Return the records per second at each round trip in turn, and the peak memory in MB."""
        with (
            tempfile.TemporaryDirectory(prefix="ottla-mirror-") as directory,
            BrokerProcess(data_directory=Path(directory)) as broker,
        ):
            admin = AdminClient({"bootstrap.servers": broker.kafka_address, "log_level": 0})
            self.hosts.set_all(round_trip_ms=round_trips_ms[0])
            with copier(self.address, broker, Path(directory)) as pid:
                rates = []
                for round_trip_ms in round_trips_ms:
                    self.hosts.set_all(round_trip_ms=round_trip_ms)
                    rates.append(self._rate(admin, warm_up_s))
                return rates, peak_mb(pid)

    def _rate(self, admin: AdminClient, warm_up_s: float) -> float:
        deadline_s = time.monotonic() + _PATIENCE_S
        while not _copied(admin):
            assert time.monotonic() < deadline_s, "nothing is copied"
            time.sleep(0.1)
        time.sleep(warm_up_s)
        copied = first = _copied(admin)
        began_s = time.monotonic()
        assert first < self.records, "the backlog ended during the warm-up; raise SCALE"
        while copied < self.records and time.monotonic() < began_s + MEASURED_S:
            time.sleep(0.1)
            copied = _copied(admin)
        return (copied - first) / (time.monotonic() - began_s)


def _copied(admin: AdminClient) -> int:
    topic = admin.list_topics(timeout=_PATIENCE_S).topics.get(TOPIC)
    if topic is None or any(each.leader < 0 for each in topic.partitions.values()):
        return 0
    wanted = {TopicPartition(TOPIC, each): OffsetSpec.latest() for each in topic.partitions}
    ends = admin.list_offsets(wanted).values()
    return sum(end.result().offset for end in ends if end.exception() is None)


def _fill(address: str, records: int) -> None:
    """Write JSON records of about 500 bytes, in lz4 batches of up to 256 kB."""
    admin = AdminClient({"bootstrap.servers": address})
    admin.create_topics([NewTopic(TOPIC, PARTITIONS)])[TOPIC].result()
    chance = random.Random(1)

    def order() -> bytes:
        items = [
            {"article": f"article-{chance.randrange(300)}", "quantity": chance.randrange(9)}
            for _ in range(11)
        ]
        return json.dumps({"id": chance.randbytes(8).hex(), "items": items}).encode()

    batches = {"compression.type": "lz4", "batch.size": 256_000, "linger.ms": 200}
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, **batches})
    for number, value in enumerate(islice(cycle([order() for _ in range(10_007)]), records)):
        producer.produce(TOPIC, value, partition=number % PARTITIONS)
        while not number % 10_000 and len(producer) > 50_000:  # half its queue
            producer.poll(0.01)
    assert producer.flush(_PATIENCE_S) == 0


def _kafka(hosts: Hosts, directory: Path) -> KafkaProcess:
    host = hosts.address(0)
    return KafkaProcess(
        directory=directory / "kafka",
        log=directory / "kafka.log",
        properties=f"""
            node.id=0
            process.roles=broker,controller
            controller.quorum.voters=0@127.0.0.1:9093
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://{host}:9092,CONTROLLER://127.0.0.1:9093
            offsets.topic.replication.factor=1
        """,
        address=(host, 9092),
        java=(*hosts.launcher(0), "java", "-Xmx512m"),
    )


def _compare(directory: Path, records: int) -> None:
    ensure_connect(os.environ, print)
    with connected(directory, 1, mtu=_JUMBO_MTU) as hosts, _kafka(hosts, directory) as kafka:
        kafka.wait_ready()
        backlog = _Backlog(hosts, "{}:{}".format(*kafka.address), records)
        _fill(backlog.address, records)
        size_mb = sum(each.stat().st_size for each in kafka.data.glob(f"{TOPIC}-*/*.log")) / 1e6
        os.sync()
        (near,), near_mb = backlog.copy(_mirror, [0], 0)
        (far,), far_mb = backlog.copy(_mirror, [FAR_MS], 2)
        (java_far, java_near), java_mb = backlog.copy(_mirrormaker, [FAR_MS, 0], JAVA_WARM_UP_S)
    print(f"| {records:,} records, {size_mb:,.0f} MB | `ottla mirror` | MirrorMaker 2 | ratio |")
    print("| --- | --: | --: | --: |")
    for name, ours, theirs in (
        ("records per second", near, java_near),
        (f"with a round trip of {FAR_MS} ms", far, java_far),
        ("peak memory, MB", max(near_mb, far_mb), java_mb),
    ):
        print(f"| {name} | {ours:,.0f} | {theirs:,.0f} | {ours / theirs:.2f} |")
    print(f"\n{caption(commit_if_clean(ROOT), [f'Apache Kafka {KAFKA_VERSION}'])}")


def main() -> int:
    """Measure one round, and print the table of docs/benchmarks.md."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=1, help="of the backlog")
    records = int(RECORDS * parser.parse_args().scale)
    with tempfile.TemporaryDirectory(prefix="ottla-mirror-") as directory:
        try:
            _compare(Path(directory), records)
        except NotAvailableError as error:
            return status_of(error)
    return 0


if __name__ == "__main__":
    sys.exit(main())
