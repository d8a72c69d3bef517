"""Measures the archive against its goals, with three brokers and SeaweedFS on this machine.

    scripts/setup-buckets
    python -m benchmarks.archive volume --gb 20   # memory, every record, and replacing a broker
    python -m benchmarks.archive reading          # beside obstore alone; the first record at a time
    python -m benchmarks.archive many             # the latency of ordinary traffic; needs Go

``volume`` needs its size and 8 GB more of free space. The others are timings: run them alone.
"""

import argparse
import os
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple

import confluent_kafka

from benchmarks import machine, processes
from benchmarks.load import programs
from benchmarks.load.tool import BULK, BenchmarkError, Load, build_for_kafka
from benchmarks.peers.ordinary import MANY, MANY_PARTITIONS
from benchmarks.report import HEADING, Figure
from compat.object_stores import SeaweedFs, without_clouds
from compat.polling import holds_within
from compat.verdict import NotAvailableError
from ottla.client import NewTopic
from ottla.client.blocking import Admin
from ottla.cluster.replicas.archive.cache import DOWNLOADS_AT_ONCE
from ottla.common.runtime.stores import open_blocking_store
from ottla.testing.cluster_processes import ClusterProcesses

RECORD_BYTES: Final = 10_000
LOCAL_BYTES: Final = 10**9
LOCAL_MB_MAX: Final = 2_500
"""Brokers do not slow producers down for their uploads, so this program does it."""
VOLUME_PARTITIONS: Final = 3
DELAY_MS: Final = 50
LOOKUPS: Final = 20
PATIENCE_S: Final = 300
LEAD_IN_S: Final = 8
WINDOW_MIN_S: Final = 15
FIRST_MS: Final = int(time.time() - 86_400) * 1000
"""Record *n* of a partition has this timestamp plus *n*."""

_FILLER: Final = os.urandom(RECORD_BYTES - 8)
_SETTINGS: Final = {"log.retention.check.interval.ms": "1000", "log.segment.delete.delay.ms": "100"}
_ARCHIVED: Final = {"remote.storage.enable": "true", "segment.bytes": str(64 << 20)}


class Site(NamedTuple):
    """Where a measurement runs."""

    home: Path
    store: SeaweedFs
    gb: float | None
    rounds: int
    period_s: int

    def cluster(self, name: str, location: str | None = None) -> ClusterProcesses:
        """Return brokers with their data, and by default their archive, under ``name``."""
        settings = _SETTINGS | {"archive.location": location or self.store.url(name)}
        return ClusterProcesses(data_directory=self.home / name, settings=settings)


def _wait(condition: Callable[[], object], what: str) -> None:
    if not holds_within(condition, PATIENCE_S, interval_s=0.2):
        raise BenchmarkError(f"waited {PATIENCE_S} s in vain until {what}")


def _create(cluster: ClusterProcesses, topic: str, count: int, configs: Mapping[str, str]) -> None:
    with Admin(cluster.bootstrap) as admin:
        admin.create_topics([NewTopic(topic, count, 3, configs)])


def _archives(cluster: ClusterProcesses, topic: str) -> list[tuple[int, int, int]]:
    """Return the archived, waiting and local bytes of each partition, from its leader."""
    with Admin(cluster.bootstrap) as admin:
        return [
            (each.archive.archived_bytes, each.archive.waiting_bytes, each.size_bytes)
            for broker_id in range(cluster.size)
            for each in admin.describe_broker(broker_id).log_directories[0].partitions
            if each.topic_partition.topic == topic and each.archive is not None
        ]


def _value(partition: int, offset: int) -> bytes:
    return (partition << 56 | offset).to_bytes(8) + _FILLER


def _produce(
    cluster: ClusterProcesses, partitions: int, count: int, watch: Callable[[], None] = lambda: None
) -> None:
    """Write ``count`` records to each partition of ``web``."""
    settings = {"bootstrap.servers": cluster.kafka_bootstrap, "enable.idempotence": True}
    producer = confluent_kafka.Producer(settings | {"linger.ms": 10})
    for offset in range(count):
        for partition in range(partitions):
            value = _value(partition, offset)
            producer.produce("web", value, partition=partition, timestamp=FIRST_MS + offset)
        if offset % 2_000 == 1_999:
            producer.flush()
            watch()
    producer.flush()


def _consumer(cluster: ClusterProcesses) -> confluent_kafka.Consumer:
    return confluent_kafka.Consumer(
        {"bootstrap.servers": cluster.kafka_bootstrap, "group.id": "none", "check.crcs": True}
        | {"auto.offset.reset": "error", "enable.auto.commit": False, "fetch.queue.backoff.ms": 10}
    )


def _check_every_record(cluster: ClusterProcesses, count: int) -> None:
    consumer, offsets = _consumer(cluster), [0] * VOLUME_PARTITIONS
    consumer.assign([confluent_kafka.TopicPartition("web", n, 0) for n in range(len(offsets))])
    while min(offsets) < count:
        wanted = min(500, len(offsets) * count - sum(offsets))
        if not (messages := consumer.consume(wanted, timeout=60)):
            raise BenchmarkError(f"the consumer got nothing for a minute at offsets {offsets}")
        for message in messages:
            partition = message.partition()
            if message.error() or message.value() != _value(partition, offsets[partition]):
                raise BenchmarkError(f"wrong record at {offsets}: {message.error()}")
            offsets[partition] += 1
    consumer.close()


def _disk_mb(directory: Path, pattern: str = "**/*") -> float:
    size_bytes = 0
    for path in directory.glob(pattern):
        with suppress(FileNotFoundError):
            size_bytes += path.stat().st_size
    return size_bytes / 1e6


def _children(pid: int) -> list[int]:
    tasks = Path(f"/proc/{pid}/task").iterdir()
    return [int(each) for task in tasks for each in (task / "children").read_text().split()]


def _one_volume(site: Site, gb: float) -> Iterator[Figure]:
    count, name = int(gb * 1e9 / RECORD_BYTES / VOLUME_PARTITIONS), f"volume-{gb:g}"
    local = {"local.retention.bytes": str(LOCAL_BYTES // VOLUME_PARTITIONS)}
    disk_mb, uploader_mb, paused_s = [0.0], [0.0], [0.0]

    def local_mb() -> float:
        return _disk_mb(cluster.directory_of(0), "web-*/*")

    def watch() -> None:
        disk_mb.append(local_mb())
        began_s = time.monotonic()
        _wait(lambda: local_mb() < LOCAL_MB_MAX, "the uploads catch up")
        paused_s.append(time.monotonic() - began_s if disk_mb[-1] >= LOCAL_MB_MAX else 0)
        with suppress(OSError, StopIteration):
            children = (pid for each in cluster.brokers for pid in _children(each.pid))
            uploader_mb.extend(map(processes.peak_mb, children))

    def figure(what: str, unit: str, value: float) -> Figure:
        return Figure(name=f"{gb:g} GB: {what}", unit=unit, rounds=[value])

    with site.cluster(name) as cluster:
        _create(cluster, "web", VOLUME_PARTITIONS, _ARCHIVED | local)
        _produce(cluster, VOLUME_PARTITIONS, count, watch)
        _wait(lambda: not any(each[1] for each in _archives(cluster, "web")), "all is uploaded")
        _check_every_record(cluster, count)
        yield figure("records read back and compared", "records", count * VOLUME_PARTITIONS)
        peak_mb = max(processes.peak_mb(each.pid) for each in cluster.brokers)
        yield figure("a broker's memory, at most", "MB", peak_mb)
        yield figure("its upload process, at most", "MB", max(uploader_mb))
        yield figure("the topic on a broker's disk, at most", "MB", max(disk_mb))
        yield figure("the same at the end", "MB", local_mb())
        yield figure("the producer waited for uploads", "s", sum(paused_s))
        cluster.brokers[2].kill()
        shutil.rmtree(cluster.directory_of(2))
        cluster.brokers[2].launch()
        readmit = [sys.executable, "-m", "ottla", "cluster", "readmit-voter", "2", "--yes"]
        readmit += ["--bootstrap", cluster.brokers[0].grpc_address]
        _wait(
            lambda: not subprocess.run(readmit, capture_output=True, check=False).returncode,
            "it is readmitted",
        )
        cluster.brokers[2].wait_ready()
        with Admin(cluster.bootstrap) as admin:
            _wait(lambda: _is_in_sync(admin), "the new broker is in sync")
        yield figure("a replaced broker has copied", "MB", _disk_mb(cluster.directory_of(2)))
    shutil.rmtree(site.home / name)


def _is_in_sync(admin: Admin) -> bool:
    hosted = admin.describe_broker(2).log_directories[0].partitions
    (topic,) = admin.describe_topics(["web"])
    return sum(each.log_end_offset > 0 for each in hosted) >= len(topic.partitions) and all(
        len(each.in_sync_replicas) == len(each.replicas) for each in topic.partitions
    )


def volume(site: Site) -> Iterator[Figure]:
    """A tenth of the size, then all of it, each on a new cluster."""
    gb = site.gb or 20
    if shutil.disk_usage(site.home).free < (1.1 * gb + 8) * 1e9:
        raise NotAvailableError(f"{site.home} has no space for {gb:g} GB; lower --gb")
    for size in (gb / 10, gb):
        yield from _one_volume(site, size)


@contextmanager
def _delayed(store: SeaweedFs, name: str) -> Iterator[str]:
    command = [sys.executable, "-m", "benchmarks.delaying_proxy", str(store.port), str(DELAY_MS)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as proxy:
        assert proxy.stdout is not None
        try:
            endpoint = f"http://127.0.0.1:{int(proxy.stdout.readline())}"
            yield store.url(name).replace(store.endpoint, endpoint)
        finally:
            proxy.kill()


def _download_mb_per_s(location: str, at_once: int) -> float:
    """Download the chunks as brokers do, and drop them."""
    store = open_blocking_store(location)
    names = [each.name for each in store.list() if each.name.endswith(".log")]
    began_s = time.monotonic()
    with ThreadPoolExecutor(at_once) as threads:
        size_bytes = sum(threads.map(lambda name: len(store.get(name)), names))
    return size_bytes / 1e6 / (time.monotonic() - began_s)


def _first_records_ms(cluster: ClusterProcesses, count: int) -> Iterator[float]:
    """Each with a new consumer, which has connected, and at a time in another chunk."""
    for part in random.sample(range(LOOKUPS), LOOKUPS):
        consumer, offset = _consumer(cluster), random.randrange(count // LOOKUPS)
        offset += part * (count // LOOKUPS)
        consumer.list_topics("web", timeout=30)
        began_s = time.monotonic()
        at = confluent_kafka.TopicPartition("web", 0, FIRST_MS + offset)
        consumer.assign(consumer.offsets_for_times([at], timeout=30))
        message = consumer.poll(30)
        yield (time.monotonic() - began_s) * 1e3
        if message is None or message.value() != _value(0, offset):
            raise BenchmarkError(f"the first record at the time of offset {offset} is another")
        consumer.close()


def _read_from(site: Site, location: str, count: int, how: str) -> Iterator[Figure]:
    with site.cluster("reading", location) as cluster:
        _wait(lambda: _archives(cluster, "web"), "the partition has a leader")
        times_ms = list(_first_records_ms(cluster, count))
        load = Load(
            program=build_for_kafka(site.home),
            addresses=cluster.kafka_bootstrap,
            topic="web",
            record_bytes=RECORD_BYTES,
            settings=BULK,
        )
        rounds = []
        for _ in range(site.rounds):
            alone = [_download_mb_per_s(location, at_once) for at_once in (1, DOWNLOADS_AT_ONCE)]
            moved = load.consume(records=count)
            rounds.append((*alone, moved.megabytes / moved.seconds))
    single, several, consumed = zip(*rounds, strict=True)
    yield Figure(name=f"{how}: one consumer", unit="MB/s", rounds=consumed)
    for what, alone in (("in sequence", single), (f"{DOWNLOADS_AT_ONCE} at once", several)):
        yield Figure(name=f"{how}: obstore alone, {what}", unit="MB/s", rounds=alone)
        ratios = [ours / its for ours, its in zip(consumed, alone, strict=True)]
        yield Figure(name=f"{how}: relative to that", unit="", rounds=ratios, goal=0.6)
    name = f"{how}: the first record at a time"
    yield Figure(name=name, unit="ms", rounds=times_ms, goal=1_000, lower_is_better=True)


def reading(site: Site) -> Iterator[Figure]:
    """One partition, several times the size of the cache, of which the disks have nothing."""
    count = int((site.gb or 2) * 1e9 / RECORD_BYTES)
    with site.cluster("reading") as cluster:
        with Admin(cluster.bootstrap) as admin:  # Further replicas would only slow the filling.
            admin.create_topics([NewTopic("web", 1, 1, _ARCHIVED | {"local.retention.ms": "1000"})])
        _produce(cluster, 1, count)
        _wait(lambda: not _archives(cluster, "web")[0][2], "the leader's disk has no records")
    os.sync()
    yield from _read_from(site, site.store.url("reading"), count, "nearby")
    with _delayed(site.store, "reading") as location:
        yield from _read_from(site, location, count, f"{DELAY_MS} ms per request")


def _p99_of_many(site: Site, program: str, name: str, *, is_archived: bool) -> float:
    """The window is one period, and begins just before the first segments are closed."""
    configs = {"local.retention.ms": str(site.period_s * 1000), "local.retention.bytes": "1"}
    with site.cluster(name) as cluster:
        _create(cluster, "web", MANY_PARTITIONS, _ARCHIVED | configs if is_archived else {})
        target = {"brokers": cluster.kafka_bootstrap, "topic": "web", "consumers": 2}
        lead_in_s = max(LEAD_IN_S, site.period_s - 2 if is_archived else 0)
        window = {"lead-in": lead_in_s, "seconds": max(site.period_s, WINDOW_MIN_S)}
        flags = programs.flags({**MANY, **target, **window, "partitions": MANY_PARTITIONS})
        p99 = programs.run_windowed([program, *flags], lambda: 0.0)["p99"]
        if is_archived and sum(each[0] > 0 for each in _archives(cluster, "web")) < MANY_PARTITIONS:
            raise BenchmarkError("some partitions were not archived during the load")
    return p99


def many(site: Site) -> Iterator[Figure]:
    """Once per period, every partition closes a segment, archives it and deletes it.

    The comparison is with a topic that closes no segment.
    """
    program = str(programs.build_applications(site.home))
    p99: dict[bool, list[float]] = {False: [], True: []}
    for number in range(site.rounds):
        for is_archived in (True, False) if number % 2 else (False, True):
            name = f"many-{number}-{is_archived}"
            p99[is_archived].append(_p99_of_many(site, program, name, is_archived=is_archived))
    yield Figure(name="`many`: p99", unit="ms", rounds=p99[False])
    yield Figure(name="`many`: p99 while it is archived", unit="ms", rounds=p99[True])
    ratio = statistics.median(p99[True]) / statistics.median(p99[False])
    yield Figure(name="`many`: ratio", unit="", rounds=[ratio], goal=1.3, lower_is_better=True)


def main() -> int:
    """Measure, and print the rows for ``docs/benchmarks.md``."""
    measurements = {each.__name__: each for each in (volume, reading, many)}
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("--gb", type=float, help="size of the topic (volume: 20, reading: 2)")
    parser.add_argument("--rounds", type=int, default=3, help="of the timings (3)")
    parser.add_argument("--period", type=int, default=60, help="many: seconds per segment (60)")
    parser.add_argument("--data", type=Path, help="a directory on the disk to measure")
    options = parser.parse_args()
    if not SeaweedFs.program.exists():
        print("not run: SeaweedFS is not installed; run scripts/setup-buckets", file=sys.stderr)
        return 77
    try:
        with tempfile.TemporaryDirectory(dir=options.data) as name, SeaweedFs(Path(name)) as store:
            environment = without_clouds(dict(os.environ)) | store.environment
            os.environ.clear()
            os.environ.update(environment)
            print(f"{machine.describe()}\n\n{HEADING}", flush=True)
            site = Site(Path(name), store, options.gb, options.rounds, options.period)
            for figure in measurements[options.measurement](site):
                print(figure.row(), flush=True)
    except NotAvailableError as error:
        print(f"not run: {error}", file=sys.stderr)
        return 77
    return 0


if __name__ == "__main__":
    sys.exit(main())
