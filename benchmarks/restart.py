"""What does it cost to start a broker that has data, after a stop and after ``kill -9``?"""

import os
import time
from collections.abc import Callable
from pathlib import Path
from uuid import uuid4

from benchmarks.report import Figure
from ottla.client import LATEST, NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.common.record.batch import split_batches
from ottla.common.record.builder import BatchBuilder
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import LeaderEpoch, TopicPartition
from ottla.storage.directory.checkpoints import read_meta_properties
from ottla.storage.directory.log_manager import LogManager
from ottla.storage.journal.contents import JOURNAL_FILE_BYTES
from ottla.storage.journal.entries import log_key
from ottla.storage.log_config import LogConfig
from ottla.testing.broker_process import BrokerProcess

STARTS = 3
RECORD_BYTES = 1_000_000
JOURNALED_PARTITIONS = [TopicPartition("web", number) for number in range(100)]
JOURNALED_VALUE = bytes(500)


def measure(directory: Path) -> list[Figure]:
    """With many partitions that hold little, with few that hold 10 GB, and with a full journal."""
    return [
        *_starts(directory / "many", partitions=1_000, records=1_000, size=100),
        *_starts(directory / "large", partitions=10, records=10_000, size=RECORD_BYTES),
        *_starts_with_full_journal(directory / "journal"),
    ]


def _starts(directory: Path, *, partitions: int, records: int, size: int) -> list[Figure]:
    what = f"{partitions:,} partitions, {records * size / 1e9:.2g} GB"
    with BrokerProcess(data_directory=directory) as broker:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic("web", partitions=partitions)])
        with Producer(broker.grpc_address) as producer:
            value = os.urandom(size)
            for number in range(records):
                producer.send("web", value, partition=number % partitions)
        stopped = [_start_s(broker, broker.stop) for _ in range(STARTS)]
        killed = [_start_s(broker, broker.kill) for _ in range(STARTS)]
    return [
        Figure(name=f"{what}: start after a stop", unit="s", rounds=stopped),
        Figure(name="... after kill -9", unit="s", rounds=killed),
    ]


def _starts_with_full_journal(directory: Path) -> list[Figure]:
    empty, full = [], []
    for number in range(STARTS):
        data = directory.with_suffix(f".{number}")
        with BrokerProcess(data_directory=data) as broker:
            with Admin(broker.grpc_address) as admin:
                admin.create_topics([NewTopic("web", partitions=len(JOURNALED_PARTITIONS))])
            empty.append(_start_s(broker, broker.kill))
            broker.stop()
            end_offset = _fill_journal(next(data.rglob("web-0")).parent)
            full.append(_start_s(broker, lambda: None))
            with Admin(broker.grpc_address) as admin:
                found = admin.list_offsets(dict.fromkeys(JOURNALED_PARTITIONS, LATEST))
            assert {each.offset for each in found.values()} == {end_offset}, found
    batches = end_offset * len(JOURNALED_PARTITIONS)
    return [
        Figure(name="100 empty partitions: start after kill -9", unit="s", rounds=empty),
        Figure(name=f"... with a full journal of {batches:,} batches", unit="s", rounds=full),
    ]


def _fill_journal(directory: Path) -> int:
    """Append until the journal takes no more, and stop as a killed broker does; return the end.

    A running broker releases its journal when it is half full, so load alone would not fill it.
    """
    file_system = PosixFileSystem()
    meta = read_meta_properties(file_system, directory)
    assert meta is not None
    manager = LogManager.claim(
        directory,
        file_system=file_system,
        cluster_id=None,
        node_id=meta.node_id,
        new_directory_id=uuid4(),
    )
    now_ms = int(time.time() * 1000)
    manager.open_all(lambda _: LogConfig(), wall_ms=now_ms)
    for _ in JOURNAL_FILE_BYTES:
        manager.journal.grow()
    logs = [manager.logs[partition] for partition in JOURNALED_PARTITIONS]
    topic_id = manager.topic_id(JOURNALED_PARTITIONS[0])
    assert topic_id is not None
    for log in logs:
        log.finish()
        log.keep_tail()
    while True:
        offset, parts = logs[0].log_end_offset, list[bytes]()
        builder = BatchBuilder(producer_id=1, producer_epoch=0, base_sequence=offset)
        builder.append(key=None, value=JOURNALED_VALUE, timestamp_ms=now_ms)
        batches = split_batches(builder.build())
        for log in logs:
            log.append(batches, leader_epoch=LeaderEpoch(0), now_ms=now_ms)
            key = log_key(topic_id, log.topic_partition.partition)
            part = log.journal_part(key, RECORD_BYTES)
            assert part is not None
            parts += (part[0], part[1].records)
        if not manager.journal.write(b"".join(parts)):
            manager.abandon()
            return offset
        for log in logs:
            log.durability.journaled_end = log.log_end_offset
            log.write_behind()


def _start_s(broker: BrokerProcess, end: Callable[[], object]) -> float:
    end()
    started_s = time.perf_counter()
    broker.start()
    return time.perf_counter() - started_s
