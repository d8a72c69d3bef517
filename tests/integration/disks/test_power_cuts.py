"""Power cuts lose nothing that a client was told is stored, and raise no false alarm."""

import asyncio
import mmap
import operator
import random
import re
import shutil
import time
import urllib.request
from contextlib import asynccontextmanager

import pytest

from benchmarks.hosts.network import DISK, build_slow_syncs
from ottla.client import Admin, NewTopic, Producer, TopicPartition
from ottla.testing.broker_process import spawn
from ottla.testing.forked_brokers import launch
from tests.checks.chaos import applications, transaction_clients
from tests.checks.chaos.applications import Applications
from tests.checks.chaos.cluster import HEALED_TIMEOUT_S, controller_of, wait_healed
from tests.checks.chaos.power import powered_cluster
from tests.checks.chaos.transactions import BROKER_SETTINGS, TransactionWorkload
from tests.support.cluster_load import account_is_clean, healed, load
from tests.support.commands import run_ottla
from tests.support.loop_disk import FILE_SYSTEMS, MIB
from tests.support.polling import until
from tests.support.workload import Workload

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(300)]

SETTINGS = {
    **BROKER_SETTINGS,
    "offsets.topic.num.partitions": "3",
    "group.initial.rebalance.delay.ms": "0",
    "log.flush.offset.checkpoint.interval.ms": "3000",  # so that cuts also meet checkpoints
}
PLAIN = "plain"
SLOW_SYNC_MS = 40
OVERLAPS_PER_POLL_MIN = 5
COMPACTED = f"compaction.finished partition={transaction_clients.TOPIC}-0"


@pytest.fixture(params=FILE_SYSTEMS)
def cluster(request, tmp_path):
    with powered_cluster(
        tmp_path, request.param, free_bytes=300 * MIB, settings=SETTINGS, launcher=launch
    ) as cluster:
        yield cluster


async def power_cycle_twice(cluster, *victims):
    """Return how many of the second cuts interrupted a recovery."""
    await asyncio.gather(*map(cluster.cut_power, victims))
    interrupted = await asyncio.gather(
        *(cluster.cut_power_in_recovery(each, open_logs=random.randint(1, 12)) for each in victims)
    )
    await asyncio.gather(*map(cluster.start, victims))
    return sum(interrupted)


@asynccontextmanager
async def every_broker_logs(cluster, event, *, times=1):
    """After the block, wait until each broker has logged an event since the block began."""

    def counts():
        return [broker.stderr().count(event) for broker in cluster.brokers]

    goals = [count + times for count in counts()]
    yield
    await until(
        lambda: all(map(operator.ge, counts(), goals, strict=False)),
        event,
        timeout_s=60,
        interval_s=0.1,
    )


async def check_disks(cluster, topics=(PLAIN, *applications.TOPICS)):
    """Stop the brokers; their replicas must be intact and have the same bytes."""
    for topic in topics:
        await wait_healed(cluster.bootstrap, topic)
    assert await asyncio.to_thread(cluster.processes.stop) == [0, 0, 0]
    for topic in topics:
        first, *rest = cluster.replica_digests(topic)
        assert first
        assert rest == [first, first]
    for disk in cluster.disks:
        await asyncio.to_thread(run_ottla, "log", "verify", disk.directory)
    assert cluster.false_alarms() == []


async def test_power_cuts_under_load_lose_nothing_that_was_confirmed(cluster):
    everyone = cluster.broker_ids
    async with (
        load(cluster.bootstrap, PLAIN) as plain,
        TransactionWorkload(cluster, seed=1) as transactions,
        Applications(cluster.bootstrap) as others,
    ):

        async def everything_works():
            await plain.wait_acknowledged_everywhere(
                after_s=time.monotonic(), timeout_s=HEALED_TIMEOUT_S
            )
            await transactions.wait_committing()
            await others.wait_working()

        await everything_works()
        interrupted = 0
        for victims in ([await controller_of(cluster.bootstrap)], everyone):
            await cluster.power_cycle(*victims)
            await everything_works()
            interrupted += await power_cycle_twice(cluster, *victims)
            await everything_works()
        await others.finish()
        await cluster.power_cycle(*everyone)

        assert interrupted
        # The verdict also requires that compaction has removed tombstones, and then markers.
        async with every_broker_logs(cluster, COMPACTED, times=3):
            await others.check_stored()
            await account_is_clean(plain)
        verdict = await transactions.finish()
        assert verdict.is_clean, verdict.table()

    await check_disks(cluster)


def with_slow_syncs(directory):
    """Return a launcher of brokers whose rounds wait for the disk, so that they overlap."""
    if not shutil.which("cc"):
        pytest.skip("there is no C compiler")
    disk = directory / "slow-disk"
    disk.write_bytes(DISK.pack(SLOW_SYNC_MS, 0).ljust(mmap.PAGESIZE, b"\0"))
    slowed = {"LD_PRELOAD": str(build_slow_syncs(directory)), "SLOW_SYNCS": str(disk)}
    return lambda arguments, environment, stderr: spawn(
        arguments, {**environment, **slowed}, stderr
    )


def overlapping_rounds(broker):
    with urllib.request.urlopen(f"{broker.http_url}/metrics", timeout=20) as response:
        page = response.read().decode()
    return float(re.search(r"^ottla_overlapping_rounds_total (.*)", page, re.MULTILINE)[1])


async def leader_of_overlapping_rounds(cluster):
    """Return a broker whose rounds have overlapped within the last poll."""
    counts = {}

    async def find():
        for broker_id, broker in enumerate(cluster.brokers):
            count = await asyncio.to_thread(overlapping_rounds, broker)
            if count >= counts.get(broker_id, count) + OVERLAPS_PER_POLL_MIN:
                return [broker_id]
            counts[broker_id] = count
        return None

    found = await until(find, "no rounds overlap", timeout_s=HEALED_TIMEOUT_S, interval_s=0.2)
    return found[0]


@pytest.mark.parametrize("kind", FILE_SYSTEMS)
async def test_power_cuts_while_rounds_overlap_lose_nothing_that_was_confirmed(tmp_path, kind):
    launcher = with_slow_syncs(tmp_path)
    with powered_cluster(
        tmp_path, kind, free_bytes=200 * MIB, settings=SETTINGS, launcher=launcher
    ) as cluster:
        # A light load, because a busy leader does not overlap its rounds.
        async with Workload(
            cluster.bootstrap,
            topic=PLAIN,
            partitions=1,
            configs={"min.insync.replicas": "2"},
            producers=3,
            records_per_second=20,
        ) as plain:
            for others in ((), (1,), (1, 2)):  # the leader alone, with a follower, and with both
                leader = await leader_of_overlapping_rounds(cluster)
                await cluster.power_cycle(leader, *((leader + each) % 3 for each in others))
                await healed(cluster.bootstrap, PLAIN, plain)
            await account_is_clean(plain)
        await check_disks(cluster, topics=(PLAIN,))


async def test_disks_that_another_program_fills_lose_nothing_even_in_a_power_cut(cluster):
    """The reserve is gone too, so the brokers' writes fail with ENOSPC."""
    async with load(cluster.bootstrap, PLAIN) as plain, Applications(cluster.bootstrap) as others:
        await others.wait_working()
        for loses_power in (False, True):
            async with every_broker_logs(cluster, "storage.directory_full"):
                await asyncio.gather(*(asyncio.to_thread(disk.fill) for disk in cluster.disks))
            if loses_power:
                await asyncio.gather(*map(cluster.cut_power, cluster.broker_ids))
            for disk in cluster.disks:
                disk.clear()
            if loses_power:
                await asyncio.gather(*map(cluster.start, cluster.broker_ids))
            await healed(cluster.bootstrap, PLAIN, plain)
            await others.wait_working()
        await others.finish()

        await others.check_stored()
        await account_is_clean(plain)
    await check_disks(cluster)


async def test_replica_that_moved_away_is_not_missing_after_two_power_cuts(tmp_path):
    partition = TopicPartition("orders", 0)
    with powered_cluster(tmp_path, "ext4", free_bytes=100 * MIB, launcher=launch) as cluster:
        async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
            await admin.create_topics([NewTopic("orders", 1)])
            await producer.send_and_wait("orders", b"kept")
            await cluster.stop(2)  # its checkpoints now list the replica
            await cluster.start(2)
            await admin.reassign({partition: (0, 1)})
            await until(lambda: any(cluster.disks[2].directory.glob("orders-0.*-delete")))

            for _ in range(3):
                await cluster.power_cycle(2)

            await producer.send_and_wait("orders", b"after")
        assert cluster.false_alarms() == []
