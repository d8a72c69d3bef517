"""How fast a log is compacted, and what producers notice of it.

The speed is that of the work alone, as the process beside the broker does it: bytes read in a
second, of a log in which each key comes ten times. For the producers, a broker has such a log as a
topic that is compacted from a certain moment on; another topic gets one record after another before
and meanwhile.
"""

import time
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Final

from confluent_kafka import Producer as KafkaProducer

from benchmarks.report import Figure
from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.cluster.replicas.compaction.messages import CompactionJob, JobFinished
from ottla.cluster.replicas.compaction.worker import work
from ottla.common.record.batch import RecordBatch, restamped
from ottla.common.record.builder import BatchBuilder
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.storage.compaction.rules import CompactionRules, SegmentToCompact
from ottla.testing.broker_process import BrokerProcess

GOAL_MB_PER_S: Final = 40
P99_GOAL: Final = 1.5
ROUNDS: Final = 3
LOG_BYTES: Final = 200_000_000
SEGMENT_BYTES: Final = 50_000_000
BATCH_BYTES: Final = 16_384
"""What clients of Kafka send by default."""
RECORD_BYTES: Final = 110
SAMPLES: Final = 2_000


def measure(directory: Path) -> list[Figure]:
    """Compact logs of small and of larger records, then one beside a producer."""
    figures: list[Figure] = []
    for size_bytes in (RECORD_BYTES, 1_000):
        speeds = _speeds(directory / f"log-{size_bytes}", size_bytes)
        passed, worked = zip(*speeds, strict=True)
        name = f"Compaction, records of {size_bytes:,} bytes"
        figures += [
            Figure(name=name, unit="MB/s", rounds=passed, goal=GOAL_MB_PER_S),
            Figure(name="... of processor time", unit="MB/s", rounds=worked),
        ]
    alone, beside = zip(*(_p99s(directory / f"beside-{n}") for n in range(ROUNDS)), strict=True)
    return [
        *figures,
        Figure(name="Produce one record, p99", unit="ms", rounds=alone),
        Figure(name="... while a log is compacted", unit="ms", rounds=beside),
        Figure(
            name="... compared",
            unit="times",
            rounds=[after / before for before, after in zip(alone, beside, strict=True)],
            goal=P99_GOAL,
            lower_is_better=True,
        ),
    ]


# --- The work alone ---


def _speeds(directory: Path, record_bytes: int) -> Iterator[tuple[float, float]]:
    """Yield megabytes by the time that passed, and by that for which a processor was busy."""
    directory.mkdir()
    job = CompactionJob(
        directory=str(directory),
        rules=CompactionRules(now_ms=0, delete_retention_ms=0),
        start_offset=0,
        groups=tuple((segment,) for segment in _write_log(directory, record_bytes)),
        key_bytes_max=1 << 27,
        index_interval_bytes=4096,
        bytes_per_second=1e300,
        gives_way=False,
    )
    size_bytes = sum(segment.size_bytes for (segment,) in job.groups)
    for _ in range(ROUNDS):
        began_s, busy_s = time.perf_counter(), time.process_time()
        *_, last = work(job, file_system=PosixFileSystem(), has_read=lambda _: None)
        assert isinstance(last, JobFinished)
        assert last.offset == job.groups[-1][0].next_offset, "the keys do not fit"
        took_s = time.perf_counter() - began_s, time.process_time() - busy_s
        yield size_bytes / 1e6 / took_s[0], size_bytes / 1e6 / took_s[1]


def _write_log(directory: Path, record_bytes: int) -> Iterator[SegmentToCompact]:
    random = Random(1)
    keys = LOG_BYTES // record_bytes // 10
    value = random.randbytes(record_bytes - 30)
    offset = 0
    for _ in range(LOG_BYTES // SEGMENT_BYTES):
        base_offset, size_bytes = offset, 0
        with (directory / f"{base_offset:020d}.log").open("wb") as log:
            while size_bytes < SEGMENT_BYTES:
                builder = BatchBuilder()
                for _ in range(BATCH_BYTES // record_bytes):
                    key = b"customer-%08d" % random.randrange(keys)
                    builder.append(key=key, value=value, timestamp_ms=1_700_000_000_000 + offset)
                batch = RecordBatch.at(builder.build())
                log.writelines(restamped(batch, base_offset=offset, leader_epoch=1))
                offset += batch.header.record_count
                size_bytes += batch.header.size_bytes
        yield SegmentToCompact(base_offset=base_offset, next_offset=offset, size_bytes=size_bytes)


# --- Beside a producer ---


def _p99s(directory: Path) -> tuple[float, float]:
    """Return the 99th percentile, in ms, before a log is compacted and while it is."""
    environment = {"OTTLA_LOG_CLEANER_BACKOFF_MS": "50"}
    with (
        BrokerProcess(data_directory=directory, environment=environment) as broker,
        Admin(broker.grpc_address) as admin,
        Producer(broker.grpc_address) as producer,
    ):
        configs = {"segment.bytes": str(SEGMENT_BYTES), "cleanup.policy": "delete"}
        topics = [NewTopic("table", partitions=1, configs=configs), NewTopic("other", partitions=1)]
        admin.create_topics(topics)
        _fill(broker.kafka_address)
        _latencies(producer)
        before = _latencies(producer)
        change = ConfigChange("cleanup.policy", "compact")
        admin.alter_configs({ConfigResource.topic("table"): [change]})
        meanwhile: list[float] = []
        while not _is_compacted(admin):
            meanwhile += _latencies(producer, samples=SAMPLES // 10)
    return _p99_ms(before), _p99_ms(meanwhile)


def _fill(address: str) -> None:
    random = Random(1)
    settings = {"bootstrap.servers": address, "queue.buffering.max.messages": 500_000}
    producer = KafkaProducer({**settings, "linger.ms": 20})
    value = random.randbytes(RECORD_BYTES - 30)
    records = LOG_BYTES // RECORD_BYTES
    for number in range(records):
        producer.produce("table", value, b"customer-%08d" % random.randrange(records // 10))
        if number % 100_000 == 0:
            producer.flush()
    producer.flush()


def _latencies(producer: Producer, *, samples: int = SAMPLES) -> list[float]:
    found: list[float] = []
    for _ in range(samples):
        began_s = time.perf_counter()
        producer.send_and_wait("other", b"value")
        found.append(time.perf_counter() - began_s)
    return found


def _is_compacted(admin: Admin) -> bool:
    (directory,) = admin.describe_broker().log_directories
    return any(
        each.compaction is not None and each.compaction.finished_at_ms is not None
        for each in directory.partitions
    )


def _p99_ms(seconds: list[float]) -> float:
    return sorted(seconds)[len(seconds) * 99 // 100] * 1e3
