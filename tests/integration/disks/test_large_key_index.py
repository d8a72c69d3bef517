"""An index of a million keys survives power cuts, and its build takes only space that is there."""

import asyncio
import os
from contextlib import suppress

import pytest
from confluent_kafka import Producer

from ottla.client import Admin, Keys, NewTopic
from ottla.testing.forked_brokers import launch
from tests.checks.chaos.power import powered_cluster
from tests.support.loop_disk import FILE_SYSTEMS, MIB
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.faults, pytest.mark.timeout(240)]

TOPIC = "accounts"
KEYS = 1_000_000
RESERVE_BYTES = 16 * MIB
BUILD_TIMEOUT_S = 120


@pytest.fixture(params=FILE_SYSTEMS)
def cluster(request, tmp_path):
    with powered_cluster(
        tmp_path,
        request.param,
        size=1,
        free_bytes=300 * MIB,
        settings={"log.disk.reserve.bytes": str(RESERVE_BYTES)},
        launcher=launch,
    ) as cluster:
        yield cluster


def write_keys(cluster):
    """Write key *n* at offset *n*, through restarts of the broker."""
    errors = []
    producer = Producer(
        {
            "bootstrap.servers": cluster.kafka_bootstrap,
            "enable.idempotence": True,
            "queue.buffering.max.messages": KEYS,
            "reconnect.backoff.max.ms": 200,
            "message.timeout.ms": BUILD_TIMEOUT_S * 1000,
            "delivery.report.only.error": True,
            "on_delivery": lambda error, _: errors.append(error),
            "log_level": 0,
        }
    )
    for number in range(KEYS):
        producer.produce(TOPIC, b"v%d" % number, b"%d" % number)
    producer.flush()
    assert errors[:1] == []


async def wait_for_index(cluster, condition):
    """Return the status of the index once it meets the condition."""
    seen = []

    async def is_met():
        (directory,) = (await admin.describe_broker()).log_directories
        seen[:] = [each.key_index for each in directory.partitions if each.key_index]
        return seen and condition(seen[0])

    async with Admin(cluster.bootstrap) as admin:
        with suppress(TimeoutError):
            await until(is_met, seen.__repr__, timeout_s=BUILD_TIMEOUT_S, interval_s=0.05)
    assert seen
    assert condition(seen[0]), seen
    return seen[0]


async def check_keys(cluster):
    """Read a sample that has keys of every flush, and the newest keys."""
    await wait_for_index(cluster, lambda index: index.end_offset == KEYS and not index.failure)
    numbers = [*range(0, KEYS, 199), *range(KEYS - 100, KEYS)]
    async with Keys(TOPIC, cluster.bootstrap) as keys:
        records = await keys.get_many(str(number) for number in numbers)
        assert await keys.get(str(KEYS)) is None
    found = [each and (each.offset, each.value) for each in records]
    assert found == [(number, b"v%d" % number) for number in numbers]


async def cut_power_in_build(cluster, *, after_keys):
    index = await wait_for_index(cluster, lambda index: index.end_offset > after_keys)
    assert index.end_offset < KEYS
    await cluster.power_cycle(0)


async def rebuild_with_too_little_space(cluster):
    """Return the index's status when its build has stopped, and the least free space until then."""
    (disk,) = cluster.disks
    await cluster.stop(0)
    for file in disk.directory.glob(f"{TOPIC}-0/key-index.sqlite*"):
        os.truncate(file, 0)  # xfs frees the blocks of an unlinked file later, in the background
        file.unlink()
    disk.fill(leave_bytes=RESERVE_BYTES + 14 * MIB)
    free_bytes = []

    def has_stopped(index):
        free_bytes.append(disk.free_bytes)
        return index.failure or index.end_offset == KEYS

    await cluster.start(0)
    return await wait_for_index(cluster, has_stopped), min(free_bytes)


async def test_index_survives_power_cuts_and_its_rebuild_waits_for_space(cluster):
    """One test, because writing the keys takes much of its time."""
    async with Admin(cluster.bootstrap) as admin:
        await admin.create_topics([NewTopic(TOPIC, 1, configs={"key.index": "true"})])
    writing = asyncio.create_task(asyncio.to_thread(write_keys, cluster))
    for after_keys in (KEYS // 5, KEYS // 2):
        await cut_power_in_build(cluster, after_keys=after_keys)
    await writing
    await check_keys(cluster)
    await cluster.power_cycle(0)
    await check_keys(cluster)

    index, least_free_bytes = await rebuild_with_too_little_space(cluster)

    assert 0 < index.end_offset < KEYS
    assert "space" in index.failure
    assert least_free_bytes >= RESERVE_BYTES
    assert "storage.directory_full" not in cluster.brokers[0].stderr()

    cluster.disks[0].clear()
    await cut_power_in_build(cluster, after_keys=index.end_offset)
    await check_keys(cluster)
    assert cluster.false_alarms() == []
