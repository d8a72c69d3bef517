"""Copies of the directories of running brokers can be restored as a backup."""

import shutil
import subprocess
import threading
from pathlib import Path
from typing import Self

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

TOPIC = "web"
SEGMENTS = {"segment.bytes": "1048576"}


class Writer:
    """Writes numbered records until it is stopped."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._stop = threading.Event()
        self._progress = threading.Condition()
        self._thread = threading.Thread(target=self._write)
        self.acknowledged = 0

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def wait_for(self, count: int) -> int:
        """Wait until so many are acknowledged; return how many are."""
        with self._progress:
            assert self._progress.wait_for(lambda: self.acknowledged >= count, timeout=60)
            return self.acknowledged

    def _write(self) -> None:
        with Producer(self._address) as producer:
            while not self._stop.is_set():
                producer.send_and_wait(TOPIC, value(self.acknowledged))
                with self._progress:
                    self.acknowledged += 1
                    self._progress.notify_all()


def value(number: int) -> bytes:
    return b"%d " % number * 10_000


def back_up(directory: Path, backup: Path) -> None:
    """Do what docs/operations.md says."""
    links = backup.with_name("links")
    while subprocess.run(["cp", "-al", directory, links], check=False).returncode:
        shutil.rmtree(links)
    subprocess.run(["sleep", "1"], check=True)  # a step of the procedure
    shutil.copytree(links, backup)
    shutil.rmtree(links)
    shutil.rmtree(backup / "journal", ignore_errors=True)  # as if it had been reused meanwhile
    for checkpoint in backup.glob("*-offset-checkpoint"):
        checkpoint.unlink()


def read(address: str, count: int) -> list[bytes]:
    with Consumer(TOPIC, bootstrap_servers=address) as consumer:
        consumer.seek_to_beginning()
        return [consumer.getone().value for _ in range(count)]


def test_copy_of_a_running_broker_has_what_was_acknowledged_before(tmp_path: Path) -> None:
    original, restored = tmp_path / "original", tmp_path / "restored"
    restored.mkdir()
    with BrokerProcess(data_directory=original) as broker:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic(TOPIC, partitions=1, configs=SEGMENTS)])
        with Writer(broker.grpc_address) as writer:
            before = writer.wait_for(60)
            back_up(original / "broker-0", restored / "broker-0")
            writer.wait_for(before + 30)

    with BrokerProcess(data_directory=restored) as broker:
        assert read(broker.grpc_address, before) == [value(number) for number in range(before)]


def test_copies_of_a_cluster_that_were_made_one_after_another_fit_together(tmp_path: Path) -> None:
    original, restored = tmp_path / "original", tmp_path / "restored"
    restored.mkdir()
    with ClusterProcesses(data_directory=original) as cluster:
        with Admin(cluster.bootstrap) as admin:
            topic = NewTopic(TOPIC, partitions=1, replication_factor=3, configs=SEGMENTS)
            admin.create_topics([topic])
        with Writer(cluster.bootstrap) as writer:
            before = count = writer.wait_for(60)
            for broker in range(3):
                back_up(cluster.directory_of(broker), restored / f"broker-{broker}")
                count = writer.wait_for(count + 30)

    with ClusterProcesses(data_directory=restored) as cluster:
        assert read(cluster.bootstrap, before) == [value(number) for number in range(before)]
