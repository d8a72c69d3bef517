"""Alerts about disks, connections and certificates fire when these are in trouble."""

import os
import socket
import time
from contextlib import ExitStack, suppress

import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import OttlaError
from tests.checks.monitoring.brokers import broker_of, fall_behind
from tests.integration.access.closed_broker import closed_broker
from tests.support.small_disk import SmallDisk

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


@pytest.fixture(scope="module")
def broker(jobs, tmp_path_factory):
    data = tmp_path_factory.mktemp("alone")
    with broker_of(jobs["alone"], data, "max.connections.per.ip=1") as started:
        yield started


def test_one_connection_too_many_is_refused(jobs, broker):
    job, address = jobs["alone"], ("127.0.0.1", broker.kafka_port)
    with socket.create_connection(address):
        job.wait_for('ottla_kafka_connections{job="$job"} == 1')

        with job.causing("OttlaConnectionsRefused"):
            socket.create_connection(address).close()


def test_compaction_fails_that_cannot_write_its_checkpoint(jobs, broker):
    settings = {"cleanup.policy": "compact", "segment.bytes": str(2**20)}
    with Admin(broker.grpc_address) as admin:
        admin.create_topics([NewTopic("table", configs=settings)])
    (log,) = broker.data_directory.rglob("table-0")

    with jobs["alone"].causing("OttlaCompactionFailing"), Producer(broker.grpc_address) as producer:
        (log / "log-compaction-checkpoint.tmp").mkdir()
        for _ in range(3):
            producer.send_and_wait("table", os.urandom(600_000), key=b"key")


def test_flipped_bit_raises_the_alert_for_its_disk(jobs, tmp_path):
    job = jobs["broken"]
    with broker_of(job, tmp_path) as broker, Producer(broker.grpc_address) as producer:
        producer.send_and_wait("web", os.urandom(200_000))  # too large for the tail in memory
        (segment,) = tmp_path.rglob("web-0/*.log")
        with job.causing("OttlaDiskDamaged"):
            with segment.open("r+b") as file:
                file.seek(100)
                file.write(b"wrong")
            with (
                suppress(OttlaError),
                Consumer(
                    "web", bootstrap_servers=broker.grpc_address, auto_offset_reset="earliest"
                ) as consumer,
            ):
                consumer.getmany(timeout_ms=2_000)


def test_directory_that_vanishes_has_failed_and_takes_no_replica(jobs, tmp_path):
    job, data = jobs["broken"], tmp_path / "data"
    with (
        broker_of(job, data, "log.flush.offset.checkpoint.interval.ms=100") as broker,
        Admin(broker.grpc_address) as admin,
        Producer(broker.grpc_address) as producer,
    ):
        producer.send_and_wait("web", b"x")
        with job.causing("OttlaDiskFailed"), job.causing("OttlaReplicasOffline"):
            data.rename(tmp_path / "gone")
            data.touch()
            with suppress(OttlaError):  # the topic is made, and its log is not
                admin.create_topics([NewTopic("new")])
            admin.delete_topics(["web"])


def test_archive_that_vanishes_is_unreadable_and_stops_uploads(jobs, tmp_path):
    job, store = jobs["broken"], tmp_path / "store"
    settings = f"archive.location={store}", "log.retention.check.interval.ms=100"
    configs = {"remote.storage.enable": "true", "local.retention.ms": "100"}
    with (
        broker_of(job, tmp_path / "data", *settings) as broker,
        Admin(broker.grpc_address) as admin,
        Producer(broker.grpc_address) as producer,
    ):
        admin.create_topics([NewTopic("old", 1, configs=configs)])
        producer.send_and_wait("old", b"x", timestamp_ms=int(time.time() * 1000))
        job.wait_for('ottla_partition_archived_bytes{job="$job"} > 0')
        job.wait_for('ottla_partition_size_bytes{job="$job", topic="old"} == 0')
        with job.causing("OttlaArchivingBehind"), job.causing("OttlaArchiveUnreadable"):
            store.rename(tmp_path / "gone")
            store.touch()
            producer.send_and_wait("old", b"x")
            with (
                pytest.raises(OttlaError),
                Admin(broker.grpc_address, request_timeout_ms=2_000) as it,
            ):
                it.list_offsets({TopicPartition("old", 0): 0})


def make_pipe(path):
    with suppress(FileExistsError):
        os.mkfifo(path)
    return path.is_fifo()


def test_open_that_never_returns_stalls_the_disk(jobs, tmp_path):
    job = jobs["broken"]
    settings = ("log.flush.offset.checkpoint.interval.ms=100", "log.disk.timeout.ms=2000")
    with broker_of(job, tmp_path, *settings) as broker, Admin(broker.grpc_address) as admin:
        job.wait_for('ottla_directory_is_stalled{job="$job"} == 0')
        (lock,) = tmp_path.rglob(".lock")
        with job.causing("OttlaDiskStalled"):
            # Opening a pipe for writing blocks until it has a reader.
            while not make_pipe(lock.parent / "replication-offset-checkpoint.tmp"):
                pass  # the broker is writing that checkpoint right now
            admin.create_topics([NewTopic("web")])
        broker.kill()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can mount a disk of a chosen size")
def test_disk_that_is_filled_raises_all_three_alerts(jobs, tmp_path):
    job, disk = jobs["small"], SmallDisk(tmp_path / "disk")
    with ExitStack() as stack:
        stack.callback(disk.unmount)
        (disk.directory / "other").write_bytes(bytes(2**20))
        stack.enter_context(broker_of(job, disk.directory / "data"))
        job.wait_for('ottla_directory_usable_bytes{job="$job"}')
        (disk.directory / "other").unlink()  # the trend is upwards, whatever the start wrote

        with (
            job.causing("OttlaDiskFillingUp"),
            job.causing("OttlaDiskAlmostFull"),
            job.causing("OttlaDiskFull"),
        ):
            disk.fill()


class TestAccessControl:
    @pytest.fixture(scope="class")
    @classmethod
    def closed(cls, jobs, tmp_path_factory):
        with closed_broker(
            tmp_path_factory.mktemp("closed"),
            http_listen=f"127.0.0.1:{jobs['closed'].ports[0]}",
            offsets_topic_num_partitions="1",
        ) as broker:
            yield broker

    def test_certificate_of_one_day_ends_soon(self, jobs, closed):
        jobs["closed"].wait_firing("OttlaCertificateEnding", 'file=~".*broker-0.pem"')

    def test_group_that_is_behind_is_reported_without_any_name(self, jobs, closed):
        job, address = jobs["closed"], closed.process.grpc_address
        with job.causing("OttlaGroupBehind"):
            fall_behind(address, "secret-group", "secret-topic", ssl_ca_location=closed.authority)

        assert "secret-" not in str(job.query('{job="$job"}'))
