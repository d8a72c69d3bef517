"""The advice of ``ottla doctor`` on a real disk frees what it says, and deletes nothing else."""

import os
import re
from contextlib import ExitStack, contextmanager

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.user import eventually, page
from tests.support.loop_disk import MIB, LoopDisk

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

RECORD_BYTES = 100_000
SETTINGS = {
    "offsets.topic.num.partitions": "1",
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
    "log.segment.delete.delay.ms": "500",
    "log.retention.check.interval.ms": "1000",
}
SHORT = "Space used"


@contextmanager
def on_disks(user, directory, size, **settings):
    """Yield a cluster whose brokers have a disk each, and the first disk."""
    with ExitStack() as stack:
        disks = [
            stack.enter_context(LoopDisk(directory / f"broker-{each}", free_bytes=free_mib * MIB))
            for each, free_mib in enumerate((100, 200)[:size])
        ]
        for disk in disks:
            (disk.directory / "ballast").unlink()
        cluster = ClusterProcesses(
            size=size, data_directory=directory, settings=SETTINGS | settings
        )
        user.connect_to(stack.enter_context(cluster).bootstrap)
        yield cluster, disks[0]


def write(cluster, topic, size_bytes):
    with Producer(cluster.bootstrap, compression_type="none") as producer:
        for _ in range(size_bytes // RECORD_BYTES):
            producer.send(topic, os.urandom(RECORD_BYTES))


def fill(cluster, disk, topic):
    """Write to a topic until a third of the disk is free; another program then fills it."""
    write(cluster, topic, 2 * disk.free_bytes // 3)
    disk.fill(leave_bytes=8 * MIB)


def megabytes(text):
    return float(re.search(r"frees (?:about )?([\d.]+) MB", text)[1])


def test_size_limit_frees_and_deletes_what_it_says(user, tmp_path):
    with on_disks(user, tmp_path, 1) as (cluster, disk):
        user.run("topic", "create", "clicks", "--partitions", 2)
        user.run("group", "reset-offsets", "late", "--topic", "clicks", "--to-earliest", "--yes")
        user.holdings()
        fill(cluster, disk, "clicks")
        free_bytes = disk.free_bytes

        with user.resolving(
            "tools/health/disk_remedies.py:_retentions",
            "topic alter --config",
            SHORT,
            changes={"clicks"},
        ) as advice:
            assert "Space used: topic clicks" in advice.problem
            assert "Group late" in advice.remedy
            eventually(lambda: "retention.bytes=" in page(cluster.brokers[0], "/"))
            advice.follow("--yes")
            eventually(lambda: disk.free_bytes - free_bytes > 0.9e6 * megabytes(advice.remedy))

    stated = int(re.search(r"oldest (\d+) of", advice.remedy)[1])
    assert 0.7 * stated < len(advice.lost) < 1.05 * stated


def test_local_retention_frees_the_disk_and_deletes_no_record(user, tmp_path):
    archive = {"archive.location": str(tmp_path / "store")}
    with on_disks(user, tmp_path, 1, **archive) as (cluster, disk):
        settings = ("--config", "remote.storage.enable=true", "--config", "segment.bytes=4000000")
        user.run("topic", "create", "events", "--config", "retention.ms=-1", *settings)
        user.holdings()
        fill(cluster, disk, "events")
        eventually(lambda: user.finding(SHORT))

        with user.resolving(
            "tools/health/disk_remedies.py:_local_retentions", "topic alter --config", SHORT
        ) as advice:
            assert "deletes no record" in advice.remedy
            advice.follow()


def test_replicas_move_to_a_broker_with_space(user, tmp_path):
    with on_disks(user, tmp_path, 2) as (cluster, disk):
        create = ("topic", "create", "history", "--config", "retention.ms=-1")
        user.run(*create, "--partitions", 4)
        partitions = [word for each in range(4) for word in ("--partition", each)]
        user.run("topic", "reassign", "history", *partitions, "--replicas", 0)
        user.holdings()
        fill(cluster, disk, "history")

        with user.resolving(
            "tools/health/disk_remedies.py:_moves", "topic reassign --partition --replicas", SHORT
        ) as advice:
            advice.follow()


def test_backlog_is_left_to_workers(user, tmp_path):
    with on_disks(user, tmp_path, 1) as (cluster, disk), Admin(cluster.bootstrap) as admin:
        user.run("queue", "create", "mail")
        user.holdings()
        fill(cluster, disk, "mail")
        held = user.holdings()

        (finding,) = eventually(lambda: user.findings(SHORT))
        assert finding["remedy"].startswith("Start or add workers for queue mail")
        assert not finding["command"]
        with Worker("mail", ignore, bootstrap_servers=cluster.bootstrap):
            eventually(lambda: not admin.describe_queue("mail").unfinished)

        eventually(lambda: user.findings(SHORT) == [])
        assert {each[0] for each in user.lost(held)} == {"mail"}


def test_finished_jobs_are_deleted_and_unfinished_ones_stay(user, tmp_path):
    with on_disks(user, tmp_path, 1) as (cluster, disk), Admin(cluster.bootstrap) as admin:
        user.run("queue", "create", "mail", "--config", "retention.ms=604800000")
        user.holdings()
        with Worker("mail", ignore, bootstrap_servers=cluster.bootstrap):
            write(cluster, "mail", 2 * disk.free_bytes // 3)
            eventually(lambda: not admin.describe_queue("mail").unfinished)
        write(cluster, "mail", 10 * RECORD_BYTES)
        disk.fill(leave_bytes=8 * MIB)

        with user.resolving(
            "tools/health/disk_remedies.py:_jobs", "topic alter --config", SHORT, changes={"mail"}
        ) as advice:
            advice.follow("--yes")

        assert admin.describe_queue("mail").waiting == 10


def ignore(value: bytes, job):
    pass


def test_other_files_and_exhausted_inodes_are_named_and_no_topic_is_blamed(user, tmp_path):
    with on_disks(user, tmp_path, 1) as (cluster, disk), Admin(cluster.bootstrap) as admin:
        held = user.holdings()
        disk.fill(leave_bytes=5 * MIB)
        error = eventually(lambda: admin.describe_broker(0).log_directories[0].error)
        shown = user.follow(
            "cluster/replicas/partitions/data_directory.py", "doctor", str(error), status=1
        )
        assert SHORT in shown
        (finding,) = user.findings(SHORT)
        assert "Space used: files that are not the broker's" in finding["problem"]
        assert not finding["command"]
        disk.clear()
        eventually(lambda: user.findings("The disk of") == [])

        (small := disk.directory / "sessions").mkdir()
        for number in range(os.statvfs(small).f_favail):
            os.mknod(small / str(number))
        (finding,) = user.findings("The disk of")

        assert "has 0 of" in finding["problem"]
        assert finding["remedy"].startswith("Remove small files of other programs")
        assert not user.lost(held)
