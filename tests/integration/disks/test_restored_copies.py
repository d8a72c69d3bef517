"""All brokers die, and one gets an older copy of its directory: it does not decide anything."""

import os
import shutil
import time
import urllib.request
from functools import partial
from pathlib import Path

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.record.batch import split_batches
from ottla.controller.log_reports import LEADERLESS_WAIT_MAX_MS
from ottla.model.ids import TopicPartition
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.disks.test_hot_copy import back_up
from tests.support import polling
from tests.support.cluster_requests import DEADLINE_S, QUICK
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

WEB = TopicPartition("web", 0)


wait_until = partial(polling.wait_until, timeout_s=DEADLINE_S, interval_s=0.1)


def restore(cluster: ClusterProcesses, broker_id: int, backup: Path) -> None:
    cluster.kill()
    shutil.rmtree(cluster.directory_of(broker_id))
    shutil.copytree(backup, cluster.directory_of(broker_id))


def produce(cluster: ClusterProcesses, count: int) -> None:
    with Producer(cluster.bootstrap) as producer:
        for number in range(count):
            producer.send_and_wait("web", b"%d" % number, partition=0)


def leader_of_web(address: str) -> int | None:
    with Admin(address) as admin:
        (topic,) = admin.describe_topics(["web"])
        return topic.partitions[0].leader


def test_older_copy_does_not_lead_however_long_the_others_are_away(tmp_path: Path) -> None:
    with ClusterProcesses(size=4, data_directory=tmp_path / "data", settings=QUICK) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", partitions=1, replication_factor=2)])
            admin.reassign({WEB: [3, 0]})
            wait_until(
                lambda: (
                    set(admin.describe_topics(["web"])[0].partitions[0].in_sync_replicas) == {0, 3}
                )
            )
        produce(cluster, 10)
        back_up(cluster.directory_of(3), tmp_path / "backup")
        produce(cluster, 20)
        restore(cluster, 3, tmp_path / "backup")
        others = [cluster.brokers[broker_id] for broker_id in (1, 2, 3)]
        for broker in others:
            broker.launch()
        for broker in others:
            broker.wait_ready()

        wait_until(lambda: leader_of_web(others[0].grpc_address) != 0)
        until_s = time.monotonic() + LEADERLESS_WAIT_MAX_MS / 1000 + 2
        while time.monotonic() < until_s:
            assert leader_of_web(others[0].grpc_address) in {None, -1}
            time.sleep(0.2)
        cluster.brokers[0].start()

        with Consumer("web", bootstrap_servers=cluster.bootstrap) as consumer:
            consumer.seek_to_beginning()
            assert len([consumer.getone() for _ in range(30)]) == 30


def reported_ends(address: str) -> dict[int, int]:
    """Return where the logs of partitions without a leader end, by broker."""
    with Admin(address) as admin:
        return {log.broker_id: log.end_offset for log in admin.list_reported_logs()}


def cut_last_batches(log: Path, count: int) -> None:
    """Take whole batches from the end of a segment, as a disk does that lost what it had synced."""
    content = log.read_bytes()
    batches = split_batches(content)
    os.truncate(log, len(content) - sum(len(batch.view) for batch in batches[-count:]))


def test_records_that_a_leader_lost_unnoticed_are_kept_where_they_are_left(tmp_path: Path) -> None:
    with ClusterProcesses(size=4, data_directory=tmp_path / "data", settings=QUICK) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", partitions=1, replication_factor=2)])
            admin.reassign({WEB: [3, 0]})
            wait_until(
                lambda: (
                    set(admin.describe_topics(["web"])[0].partitions[0].in_sync_replicas) == {0, 3}
                )
            )
        produce(cluster, 20)
        segment = cluster.directory_of(3) / "web-0" / f"{0:020d}.log"
        wait_until(lambda: len(split_batches(segment.read_bytes())) == 20)
        cluster.kill()
        cut_last_batches(segment, 5)
        shutil.rmtree(cluster.directory_of(3) / "journal")  # or it would bring them back
        for broker_id in (1, 2, 3):
            cluster.brokers[broker_id].launch()
        for broker_id in (1, 2, 3):
            cluster.brokers[broker_id].wait_ready()
        wait_until(lambda: reported_ends(cluster.brokers[1].grpc_address) == {3: 15})
        with Admin(cluster.brokers[1].grpc_address) as admin:
            admin.elect_leaders([WEB], unclean=True)
        wait_until(lambda: leader_of_web(cluster.brokers[1].grpc_address) == 3)

        cluster.brokers[0].start()

        wait_until(lambda: "replica.records_kept" in cluster.brokers[0].stderr())
        (kept,) = cluster.directory_of(0).glob("web-0.*-truncated")
        with urllib.request.urlopen(f"{cluster.brokers[0].http_url}/metrics") as response:
            assert b"ottla_kept_truncations 1.0" in response.read()
        status = run_ottla("cluster", "status", "--bootstrap", cluster.bootstrap)
        size_bytes = sum(file.stat().st_size for file in kept.glob("*.log"))
        assert f"kept\tweb-0\t0\t15\t{size_bytes}\t{kept}\n" in status.stdout
        dumped = run_ottla("log", "dump", "--records", kept)
        assert all(f'"{number}"' in dumped.stdout for number in range(15, 20)), dumped.stdout


def test_voter_with_an_older_copy_forgets_no_metadata_for_the_others(tmp_path: Path) -> None:
    with ClusterProcesses(data_directory=tmp_path / "data", settings=QUICK) as cluster:
        back_up(cluster.directory_of(1), tmp_path / "backup")
        cluster.brokers[2].kill()
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", partitions=1, replication_factor=2)])
        restore(cluster, 1, tmp_path / "backup")

        # Neither of them knows the topic, and they are a majority.
        for broker_id in (1, 2):
            cluster.brokers[broker_id].launch()
        wait_until(lambda: "is a copy" in cluster.brokers[2].stderr())
        cluster.start()

        produce(cluster, 1)
        with Admin(cluster.bootstrap) as admin:
            assert admin.list_topics() == ["web"]
            wait_until(lambda: all(node.is_connected for node in admin.describe_quorum(0).nodes))


def test_operator_lets_copies_vote_when_the_other_voters_are_gone_for_good(tmp_path: Path) -> None:
    with ClusterProcesses(data_directory=tmp_path / "data", settings=QUICK) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", partitions=1, replication_factor=3)])
        produce(cluster, 10)
        back_up(cluster.directory_of(1), tmp_path / "backup")
        restore(cluster, 1, tmp_path / "backup")
        left = [cluster.brokers[broker_id] for broker_id in (1, 2)]
        for broker in left:
            broker.launch()
        wait_until(lambda: "is a copy" in cluster.brokers[2].stderr())
        before = [broker.arguments for broker in left]

        for broker in left:
            broker.kill()
            broker.arguments = (*broker.arguments, "--set", "controller.quorum.copies.enable=true")
            broker.launch()
        for broker in left:
            broker.wait_ready()
        # It is needed once.
        for broker, arguments in zip(left, before, strict=True):
            broker.stop()
            broker.arguments = arguments
            broker.start()

        with Admin(left[0].grpc_address) as admin:
            admin.create_topics([NewTopic("new", partitions=1, replication_factor=2)])
            assert admin.list_topics() == ["new", "web"]
