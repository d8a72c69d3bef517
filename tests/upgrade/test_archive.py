"""A release's archive stays readable; settings that it ignored take effect after the upgrade."""

import asyncio
import re
import shutil
import subprocess
import sys

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer
from ottla.cluster.replicas.archive.archiver import ROUND_INTERVAL_MS
from ottla.model.metadata_levels import ARCHIVE
from tests.commands import run_ottla
from tests.integration.kept_records import FREQUENT_CHECKS
from tests.integration.log_checks import wait_for_checks
from tests.polling import wait_until
from tests.upgrade.release import RELEASES
from tests.upgrade.versions import NEW, Version, cluster_of

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(900)]

ARCHIVED = {"remote.storage.enable": "true", "local.retention.ms": "1", "segment.bytes": "1048576"}
VALUES = [b"%01000d" % number for number in range(3_000)]
CHECK_INTERVAL_MS = 200
RARE_CHECKS = dict.fromkeys(FREQUENT_CHECKS, str(4 * ROUND_INTERVAL_MS))
"""Between two of them, the same event loop has run several rounds of the archiver."""
IGNORING = [each for each in RELEASES if each.metadata_level == ARCHIVE - 1]
UNDESCRIBED = [each for each in RELEASES if each.metadata_level == ARCHIVE]


async def write(cluster):
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        compacted = ARCHIVED | {"cleanup.policy": "compact"}
        await admin.create_topics(
            [NewTopic("old", 1, 1, ARCHIVED), NewTopic("keys", 1, 1, compacted)]
        )
        for number, value in enumerate(VALUES):
            await producer.send("old", value)
            await producer.send("keys", value, key=b"%d" % number)


async def read(cluster, topic, rounds=1):
    consumer = Consumer(topic, bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest")
    async with consumer, asyncio.timeout(60):
        return [(await consumer.getone()).value for _ in VALUES * rounds]


def finish_upgrade(cluster):
    run_ottla("cluster", "finish-upgrade", "--yes", "--bootstrap", cluster.bootstrap)


@pytest.mark.parametrize("release", IGNORING, indirect=True, ids=str)
def test_topic_of_a_release_is_archived_only_after_the_upgrade_is_finished(release, tmp_path):
    data, store = tmp_path / "data", tmp_path / "store"
    first_segment = data / "broker-0" / "old-0" / f"{0:020}.log"

    def upgraded():
        cluster = cluster_of(NEW, release, 1, data)
        cluster.settings |= {"archive.location": str(store), **RARE_CHECKS}
        return cluster

    with cluster_of(Version.of(release), release, 1, data) as cluster:
        asyncio.run(write(cluster))
        cluster.stop()
    with upgraded() as cluster:
        asyncio.run(wait_for_checks(cluster))
        cluster.stop()
    assert first_segment.exists()
    assert not store.exists()
    with cluster_of(Version.of(release), release, 1, data) as cluster:
        assert asyncio.run(read(cluster, "old")) == VALUES
        cluster.stop()

    with upgraded() as cluster:
        finish_upgrade(cluster)
        wait_until(lambda: not first_segment.exists())

        assert asyncio.run(read(cluster, "old")) == asyncio.run(read(cluster, "keys")) == VALUES
        enabled = [
            line for line in cluster.brokers[0].stderr().splitlines() if "topic_enabled" in line
        ]
        assert ["topic=old" in line for line in enabled] == [True]


@pytest.mark.from_level(ARCHIVE)
def test_each_version_reads_and_continues_the_archive_of_the_other(release, tmp_path):
    old, data = Version.of(release), tmp_path / "data"
    for rounds, version in enumerate((old, NEW, old), start=1):
        cluster = cluster_of(version, release, 1, data)
        cluster.settings |= {
            "archive.location": str(tmp_path / "store"),
            "log.retention.check.interval.ms": str(CHECK_INTERVAL_MS),
        }
        with cluster:
            asyncio.run(archive_more(cluster, data / "broker-0" / "old-0"))

            assert asyncio.run(read(cluster, "old", rounds)) == VALUES * rounds
            cluster.kill()


@pytest.mark.parametrize("release", UNDESCRIBED, indirect=True, ids=str)
@pytest.mark.parametrize("is_upgraded", [True, False])
def test_the_quiet_archive_of_a_release_is_enough_for_a_restore(release, tmp_path, is_upgraded):
    data, store = tmp_path / "data", tmp_path / "store"
    restore = [sys.executable, "-m", "ottla", "restore", store, "--data", data, "--yes"]

    def archiving(version):
        cluster = cluster_of(version, release, 1, data)
        cluster.settings |= {
            "archive.location": str(store),
            "log.retention.check.interval.ms": str(CHECK_INTERVAL_MS),
        }
        return cluster

    with archiving(Version.of(release)) as cluster:
        asyncio.run(archive_more(cluster, partition := data / "broker-0" / "old-0"))
        wait_until(lambda: [int(each.stem) for each in partition.glob("*.log")] == [len(VALUES)])
        cluster.stop()
    if is_upgraded:
        with archiving(NEW) as cluster:
            wait_until(lambda: any(store.glob("*/description/*.topics")))
            cluster.kill()
    shutil.rmtree(data)

    if not is_upgraded:
        listed = subprocess.run(restore, capture_output=True, text=True, check=False).stderr
        restore.append(re.search(r"(--name=\S+=)NAME", listed)[1] + "old")
    subprocess.run(restore, check=True)

    with archiving(NEW) as cluster:
        assert asyncio.run(read(cluster, "old")) == VALUES


async def archive_more(cluster, partition):
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        if not partition.exists():
            await admin.create_topics([NewTopic("old", 1, 1, ARCHIVED)])
        first = await producer.send_and_wait("old", VALUES[0])
        for value in VALUES[1:]:
            await producer.send("old", value)
    wait_until(lambda: all(int(each.stem) > first.offset for each in partition.glob("*.log")))
