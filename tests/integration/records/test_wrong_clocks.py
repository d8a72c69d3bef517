"""One broker's wrong clock or settings delete nothing, and reject no correct record."""

import asyncio
import time

import pytest

from ottla.client import EARLIEST, LATEST, Admin, NewTopic, Producer, TopicPartition
from ottla.testing.cluster_processes import ClusterProcesses
from ottla.testing.forked_brokers import launch
from tests.checks.chaos.cluster import wait_healed
from tests.support.cluster_load import account_is_clean, acknowledging
from tests.support.cluster_requests import have_lead
from tests.support.kept_records import FREQUENT_CHECKS, KeptRecords
from tests.support.log_checks import wait_for_checks
from tests.support.polling import until
from tests.support.wall_clocks import CACHE_S, DAY_S, HOUR_S, MINUTE_S, YEAR_S
from tests.support.workload import Workload

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(120)]

WITH_SECRET = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}
"""Brokers then sign their calls with the secret that the cluster's fixture creates."""
MAIL = TopicPartition("mail", 0)


@pytest.fixture
def settings():
    return {}


@pytest.fixture
def cluster(tmp_path, clocks, settings):
    with ClusterProcesses(
        data_directory=tmp_path, settings=FREQUENT_CHECKS | settings, launcher=clocks
    ) as cluster:
        yield cluster


def timestamp_ms(*, ahead_s):
    return int((time.time() + ahead_s) * 1000)


async def wait_for_offset(admin, partition, which, offset):
    async def is_reached():
        return (await admin.list_offsets({partition: which}))[partition].offset >= offset

    await until(is_reached, f"{partition} has not reached offset {offset}", interval_s=0.1)


@pytest.mark.parametrize("settings", [{}, WITH_SECRET], ids=["open", "secret"])
async def test_leader_whose_clock_jumps_rejects_no_correct_record(cluster, clocks):
    configs = {"message.timestamp.before.max.ms": str(HOUR_S * 1000)}
    workload = Workload(
        cluster.bootstrap, partitions=3, configs=configs, producers=1, records_per_second=100
    )
    async with workload, Admin(cluster.bootstrap) as admin:
        await have_lead(admin, "chaos", 1)
        for ahead_s in (-61 * MINUTE_S, 61 * MINUTE_S, -YEAR_S, YEAR_S, 0):
            await clocks.jump(cluster, 1, ahead_s=ahead_s)
            await acknowledging(workload)

        await account_is_clean(workload)


async def test_broker_that_starts_with_a_wrong_clock_serves_and_deletes_nothing(cluster, clocks):
    records = KeptRecords(cluster)
    await records.create()

    async with Admin(cluster.bootstrap) as admin:
        for ahead_s in (YEAR_S, -YEAR_S):
            await asyncio.to_thread(cluster.brokers[1].stop)
            clocks.set(1, ahead_s=ahead_s)
            await asyncio.to_thread(cluster.brokers[1].start)
            await wait_healed(cluster.bootstrap, "orders")
            await have_lead(admin, "orders", 1)
            await records.write()
            await wait_for_checks(cluster)

    await records.check_every_replica()


@pytest.mark.parametrize("settings", [WITH_SECRET], ids=["secret"])
async def test_broker_that_its_clock_locks_out_deletes_nothing_and_rejoins(cluster, clocks):
    """Its peers reject the time in its signatures, so it can confirm nothing."""
    records, broker = KeptRecords(cluster), cluster.brokers[1]
    await records.create()
    await asyncio.to_thread(broker.stop)
    clocks.set(1, ahead_s=YEAR_S)
    broker.launch()
    await until(lambda: "synchronize the brokers' clocks" in broker.stderr(), interval_s=0.1)

    await records.write()
    await wait_for_checks(cluster, without=[1])  # It has not registered, so it runs no checks.
    clocks.set(1, ahead_s=0)
    await asyncio.to_thread(broker.wait_ready)

    await records.check_every_replica()


@pytest.mark.parametrize(
    "setting", ["log.retention.ms=1", "log.retention.bytes=1", "log.cleanup.policy=compact"]
)
async def test_broker_whose_static_settings_differ_deletes_nothing(tmp_path, setting):
    with ClusterProcesses(
        data_directory=tmp_path,
        settings=FREQUENT_CHECKS,
        settings_of={1: dict([setting.split("=")])},
        launcher=launch,
    ) as cluster:
        records = KeptRecords(cluster)
        await records.create({"segment.index.bytes": "12"})  # one batch per segment
        for _ in range(2):
            await wait_for_checks(cluster)
            await records.write()  # into a new segment
        await wait_for_checks(cluster)

        await records.check_every_replica()


async def test_lone_broker_whose_clock_jumps_by_a_month_warns_and_keeps_working(tmp_path, clocks):
    with ClusterProcesses(
        size=1, data_directory=tmp_path, settings=FREQUENT_CHECKS, launcher=clocks
    ) as cluster:
        records = KeptRecords(cluster)
        await records.create()

        await clocks.jump(cluster, 0, ahead_s=30 * DAY_S)
        await wait_for_checks(cluster)

        await records.write()
        await records.write(timestamp_ms=timestamp_ms(ahead_s=30 * DAY_S))  # a client beside it
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_topics([NewTopic(MAIL.topic)])
            await (await producer.send(MAIL.topic, b"soon", delay=0.5))
            await wait_for_offset(admin, MAIL, LATEST, 1)
        await records.check_every_replica()
        lines = cluster.brokers[0].stderr().lower().splitlines()
        assert [line for line in lines if "warn" in line and "clock." in line]


async def test_cluster_that_wakes_up_ten_hours_later_needs_no_command(cluster, clocks):
    records, hourly = KeptRecords(cluster), TopicPartition("hourly", 0)
    await records.create()
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        expiring = NewTopic(hourly.topic, configs={"retention.ms": str(HOUR_S * 1000)})
        await admin.create_topics([NewTopic(MAIL.topic), expiring])
        await producer.send_and_wait(hourly.topic, b"expires during the sleep")
        await (await producer.send(MAIL.topic, b"due during the sleep", delay=5 * HOUR_S))

        for broker in cluster.brokers:
            broker.pause()
        clocks.set(0, 1, 2, ahead_s=10 * HOUR_S)
        await asyncio.sleep(
            2 * CACHE_S
        )  # The pause outlasts the cache, which counts whole seconds.
        for broker in cluster.brokers:
            broker.resume()
        for broker_id in range(cluster.size):
            await clocks.wait_shown(cluster, broker_id, ahead_s=10 * HOUR_S)

        await records.write(timestamp_ms=timestamp_ms(ahead_s=10 * HOUR_S))
        await wait_for_offset(admin, MAIL, LATEST, 1)
        await wait_for_offset(admin, hourly, EARLIEST, 1)
    await records.check_every_replica()
