"""Before an upgrade is finished, a wrong clock and the freeing of space lose nothing."""

from __future__ import annotations

import asyncio
from contextlib import closing
from itertools import count

import pytest

from ottla.client import EARLIEST, LATEST, Admin, NewTopic, Producer, TopicPartition, blocking
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.metadata_levels import BROKER_VIEWS
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.cluster_requests import have_lead
from tests.integration.kept_records import FREQUENT_CHECKS, KeptRecords
from tests.integration.log_checks import wait_for_checks
from tests.integration.test_full_disk import values_of
from tests.integration.test_wrong_clocks import wait_for_offset
from tests.integration.wall_clocks import YEAR_S, WallClocks
from tests.polling import wait_until
from tests.upgrade.release import RELEASES
from tests.upgrade.versions import NEW, Version, cluster_of, wait_in_sync

PREVIOUS = [each for each in RELEASES if each.metadata_level == BROKER_VIEWS - 1]
UPGRADED = 0

pytestmark = [
    pytest.mark.integration,
    pytest.mark.upgrade,
    pytest.mark.timeout(300),
    pytest.mark.parametrize("release", PREVIOUS, indirect=True, ids=str),
]


@pytest.fixture
def clocks(tmp_path):
    with closing(WallClocks(tmp_path)) as launcher:
        yield launcher


@pytest.fixture
def cluster(release, tmp_path, clocks):
    """Old brokers, of which one is upgraded by its next start."""
    with ClusterProcesses(
        data_directory=tmp_path, settings=FREQUENT_CHECKS, launcher=release.launch
    ) as cluster:
        cluster.brokers[UPGRADED].launcher = clocks
        yield cluster


async def restart(cluster, broker_id):
    broker = cluster.brokers[broker_id]
    for step in (broker.stop, broker.start, lambda: wait_in_sync(cluster)):
        await asyncio.to_thread(step)


async def make_controller(cluster, admin):
    while (controller := (await admin.describe_cluster()).controller_id) != UPGRADED:
        if controller >= 0:
            await restart(cluster, controller)


async def check_that_time_passes(cluster, admin, topic):
    """The upgraded broker delivers a scheduled record, which then expires there."""
    await admin.create_topics([NewTopic(topic, 1, configs={"retention.ms": "1000"})])
    async with Producer(cluster.bootstrap) as producer:
        await (await producer.send(topic, b"creates the schedule", delay=3600))
        (schedule,) = await admin.describe_topics([SCHEDULED_RECORDS])
        for number in range(len(schedule.partitions)):
            await have_lead(admin, SCHEDULED_RECORDS, UPGRADED, partition=number)
        await have_lead(admin, topic, UPGRADED)
        await (await producer.send(topic, b"soon", delay=0.5))
    for end in (LATEST, EARLIEST):
        await wait_for_offset(admin, TopicPartition(topic, 0), end, 1)


async def test_only_upgraded_broker_expires_and_delivers_under_either_controller(cluster):
    await restart(cluster, UPGRADED)
    async with Admin(cluster.bootstrap) as admin:
        await check_that_time_passes(cluster, admin, "under-old")
        await make_controller(cluster, admin)
        await check_that_time_passes(cluster, admin, "under-new")


async def test_only_upgraded_broker_deletes_nothing_by_its_wrong_clock(cluster, clocks):
    old = set(range(len(cluster.brokers))) - {UPGRADED}
    records = KeptRecords(cluster)
    await records.create()
    clocks.set(UPGRADED, ahead_s=YEAR_S)
    await restart(cluster, UPGRADED)
    async with Admin(cluster.bootstrap) as admin:
        await have_lead(admin, "orders", UPGRADED)
        await wait_for_checks(cluster, without=old)
        await make_controller(cluster, admin)
        await wait_for_checks(cluster, without=old)

    await records.check_every_replica()


def test_release_opens_a_log_whose_segment_was_split(release, tmp_path):
    values = [b"%04d" % number * 10_000 for number in range(200)]
    limits = count(60 * len(values[0]), -1)

    def is_split():
        """Lower the limit again, because a broker misses a change before its first maintenance."""
        lower = ConfigChange("retention.bytes", str(next(limits)))
        admin.alter_configs({ConfigResource.topic("web"): [lower]})
        return "retention.segment_split" in broker.stderr()

    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        (broker,) = cluster.brokers
        with blocking.Producer(cluster.bootstrap) as producer:
            for value in values:
                producer.send_and_wait("web", value, partition=0)
        broker.stop()
        broker.launcher = NEW.launch
        broker.start()
        with blocking.Admin(cluster.bootstrap) as admin:
            wait_until(is_split, interval_s=0.5)
        broker.kill()
        broker.launcher = release.launch
        broker.start()

        with blocking.Producer(cluster.bootstrap) as producer:
            producer.send_and_wait("web", b"after", partition=0)
        kept = values_of(broker, "web")

    assert 50 <= len(kept) < 100
    assert kept == [*values, b"after"][-len(kept) :]
