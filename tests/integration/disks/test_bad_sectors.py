"""A bit that flips under btrfs, which then fails the read, stops no consumer."""

import asyncio
import os

import pytest

from ottla.client import Admin, Consumer, NewTopic, Producer
from ottla.testing.forked_brokers import launch
from tests.checks.chaos.cluster import wait_healed
from tests.checks.chaos.power import powered_cluster
from tests.support.commands import run_ottla
from tests.support.loop_disk import MIB
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(180)]


@pytest.fixture
def cluster(tmp_path):
    settings = {"offsets.topic.num.partitions": "1"}
    with powered_cluster(
        tmp_path, "btrfs", free_bytes=300 * MIB, settings=settings, launcher=launch
    ) as cluster:
        yield cluster


async def test_flipped_bit_on_btrfs_is_repaired_and_doctor_names_the_disk(cluster):
    values, found = [os.urandom(50_000) for _ in range(60)], []
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        await admin.create_topics([NewTopic("orders", 1, configs={"segment.bytes": str(MIB)})])
        for value in values:
            await producer.send_and_wait("orders", value)
        (topic,) = await admin.describe_topics(["orders"])
    leader = topic.partitions[0].leader
    disk = cluster.disks[leader]
    segment = disk.directory / "orders-0" / f"{0:020}.log"
    await asyncio.to_thread(disk.flip_bit, segment, values[10][:64])
    with pytest.raises(OSError, match="Input/output error"):
        segment.read_bytes()

    async with (
        Consumer("orders", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest") as it,
        asyncio.timeout(60),
    ):
        while len(found) < len(values):
            found.append((await it.getone()).value)

    assert found == values
    await until(lambda: "replica.repaired" in cluster.brokers[leader].stderr(), timeout_s=60)
    await wait_healed(cluster.bootstrap, "orders")
    assert values[10] in segment.read_bytes()
    doctor = await asyncio.to_thread(
        run_ottla, "doctor", "--json", "--bootstrap", cluster.bootstrap, status=None
    )
    assert f"The disk of broker {leader} with {disk.directory} has damaged 1 file" in doctor.stdout
