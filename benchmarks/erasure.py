"""Erases one key from a large topic, and measures what another topic's writer notices.

    python -m benchmarks.erasure --gb 10

Three brokers have three replicas of each partition, and archive to a directory. The newer half of
the topic is also on their disks. The key is spread over its whole partition, so every segment and
chunk of that partition is rewritten, and all others are searched. For comparison, the brokers then
compact a topic that is as large as the half on their disks. It has each key twice, as when
compaction begins by default. Both start with a cold page cache. The run needs up to 4.5 times its
size of free space.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from threading import Event
from typing import Final, NamedTuple

import confluent_kafka

from benchmarks import machine
from benchmarks.load.tool import BenchmarkError
from benchmarks.report import HEADING, Figure
from compat.polling import holds_within
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.model.administration import ConfigChange, ConfigResource, HostedPartition
from ottla.testing.cluster_processes import ClusterProcesses

PARTITIONS: Final = 6
RECORD_BYTES: Final = 2_000
KEYS: Final = 1_000
ERASED_KEY: Final = b"customer-%06d" % 7
SEGMENTS: Final = 12
"""Per partition."""
WRITE_INTERVAL_S: Final = 0.005
QUIET_S: Final = 10
PATIENCE_S: Final = 300

_SETTINGS: Final = {
    "log.retention.check.interval.ms": "1000",
    "log.segment.delete.delay.ms": "1000",
    "log.cleaner.backoff.ms": "500",
    "archive.delete.delay.ms": "1000",
}
"""With the default delays, the erasure would also wait idly for five to ten minutes."""


class Phase(NamedTuple):
    """How long something took, and the latencies of the writes meanwhile."""

    seconds: float
    latencies_ms: list[float]

    @property
    def p99_ms(self) -> float:
        """The 99th percentile."""
        return sorted(self.latencies_ms)[len(self.latencies_ms) * 99 // 100]


def _wait(condition: Callable[[], object], what: str) -> None:
    if not holds_within(condition, PATIENCE_S, interval_s=0.5):
        raise BenchmarkError(f"waited {PATIENCE_S} s in vain until {what}")


def _fill(cluster: ClusterProcesses, topic: str, size_bytes: int, prefix: bytes, keys: int) -> None:
    settings = {"bootstrap.servers": cluster.kafka_bootstrap, "enable.idempotence": True}
    errors: list[object] = []
    reports = {"delivery.report.only.error": True, "on_delivery": lambda it, _: errors.append(it)}
    producer = confluent_kafka.Producer(settings | reports | {"linger.ms": 20})
    value = os.urandom(RECORD_BYTES)
    for number in range(size_bytes // RECORD_BYTES):
        producer.produce(topic, value, b"%b-%06d" % (prefix, number % keys))
        if number % 20_000 == 0:
            producer.flush()
    producer.flush()
    if errors:
        raise BenchmarkError(f"{len(errors)} records were not written: {errors[0]}")


def _replicas(admin: Admin, topic: str) -> list[HostedPartition]:
    return [
        each
        for broker_id in range(3)
        for each in admin.describe_broker(broker_id).log_directories[0].partitions
        if each.topic_partition.topic == topic
    ]


def _beside_a_writer(producer: Producer, work: Callable[[], object]) -> Phase:
    has_ended, latencies_ms = Event(), []

    def write() -> None:
        while not has_ended.wait(WRITE_INTERVAL_S):
            began_s = time.perf_counter()
            producer.send_and_wait("other", b"value")
            latencies_ms.append((time.perf_counter() - began_s) * 1e3)

    with ThreadPoolExecutor(1) as thread:
        writing, began_s = thread.submit(write), time.monotonic()
        try:
            work()
        finally:
            has_ended.set()
        writing.result()
    return Phase(time.monotonic() - began_s, latencies_ms)


def _drop_from_page_cache(home: Path) -> None:
    os.sync()
    for path in home.rglob("*.log"):
        with suppress(FileNotFoundError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _erase(admin: Admin) -> None:
    erasure_id = admin.erase(["events"], keys=[ERASED_KEY])
    _wait(lambda: admin.describe_erasures([erasure_id])[0].is_done, "the erasure is done")


def _compact(admin: Admin) -> None:
    def is_compacted() -> bool:
        progress = [each.compaction for each in _replicas(admin, "table")]
        return all(each is not None and each.finished_at_ms is not None for each in progress)

    change = ConfigChange("cleanup.policy", "compact")
    admin.alter_configs({ConfigResource.topic("table"): [change]})
    _wait(is_compacted, "the table is compacted")


def _file_with_key(home: Path) -> str:
    command = ["grep", "-rlF", "--no-messages", "--devices=skip", ERASED_KEY.decode(), str(home)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as search:
        assert search.stdout is not None
        found: str = search.stdout.readline().strip()
        search.kill()
    return found


def _create_topics(admin: Admin, size_bytes: int) -> None:
    def segments(topic_bytes: int) -> dict[str, str]:
        return {"segment.bytes": str(max(1 << 20, topic_bytes // PARTITIONS // SEGMENTS))}

    local = {"local.retention.bytes": str(size_bytes // PARTITIONS // 2)}
    events = {"remote.storage.enable": "true", **local, **segments(size_bytes)}
    admin.create_topics(
        [
            NewTopic("events", PARTITIONS, 3, events),
            NewTopic("table", PARTITIONS, 3, segments(size_bytes // 2)),
            NewTopic("other", PARTITIONS, 3),
        ]
    )


def measure(home: Path, size_bytes: int) -> Iterator[Figure]:
    """Raise :exc:`BenchmarkError` if a file has the key when the erasure is done."""
    (home / "archive").mkdir()
    settings = _SETTINGS | {"archive.location": str(home / "archive")}
    with (
        ClusterProcesses(data_directory=home / "brokers", settings=settings) as cluster,
        Admin(cluster.bootstrap) as admin,
        Producer(cluster.bootstrap) as producer,
    ):

        def local_bytes() -> float:
            return sum(each.size_bytes for each in _replicas(admin, "events")) / 3

        _create_topics(admin, size_bytes)
        _fill(cluster, "events", size_bytes, b"customer", KEYS)
        _wait(
            lambda: (
                not any(it.archive.waiting_bytes for it in _replicas(admin, "events") if it.archive)
            ),
            "all closed segments are archived",
        )
        _wait(lambda: local_bytes() < 0.65 * size_bytes, "the older half has left the disks")
        _drop_from_page_cache(home)
        yield Figure(
            name="The topic on each broker's disk", unit="MB", rounds=[local_bytes() / 1e6]
        )
        _beside_a_writer(producer, lambda: time.sleep(2))
        before = _beside_a_writer(producer, lambda: time.sleep(QUIET_S))
        erasure = _beside_a_writer(producer, lambda: _erase(admin))
        yield Figure(name="Erasing one key, until done", unit="s", rounds=[erasure.seconds])
        _fill(cluster, "table", size_bytes // 2, b"account", size_bytes // 4 // RECORD_BYTES)
        _drop_from_page_cache(home)
        compaction = _beside_a_writer(producer, lambda: _compact(admin))
    yield Figure(name="Compacting half of the size", unit="s", rounds=[compaction.seconds])
    for when, phase in (("before", before), ("erasure", erasure), ("compaction", compaction)):
        for name, value_ms in (
            ("median", statistics.median(phase.latencies_ms)),
            ("p99", phase.p99_ms),
            ("maximum", max(phase.latencies_ms)),
        ):
            yield Figure(name=f"A write, {when}: {name}", unit="ms", rounds=[value_ms])
    if found := _file_with_key(home):
        raise BenchmarkError(f"{found} still has the erased key")


def main() -> int:
    """Measure, and print the rows for ``docs/benchmarks.md``."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--gb", type=float, default=10, help="size of the topic (10)")
    parser.add_argument("--data", type=Path, help="a directory on the disk to measure")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.data) as name:
        if shutil.disk_usage(name).free < 4.5 * options.gb * 1e9:
            print(f"not run: {name} has no space for {options.gb:g} GB", file=sys.stderr)
            return 77
        print(f"{machine.describe()}\n\n{HEADING}", flush=True)
        for figure in measure(Path(name), int(options.gb * 1e9)):
            print(figure.row(), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
