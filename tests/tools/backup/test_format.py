"""A backup that 0.3.0 wrote is restored whole. Never change ``format_1``: add another sample."""

from pathlib import Path

import pytest

from ottla.client import Admin
from ottla.model.ids import TopicPartition
from ottla.model.image import QuotaEntity
from ottla.tools.backup.maintenance import verify
from ottla.tools.backup.store import open_backups
from tests.tools.backup.world import eventually, unreported

SAMPLE = open_backups(Path(__file__).with_name("format_1"), read_only=True)
SETTINGS = {
    "authorizer.enable": "true",
    "super.users": "User:ANONYMOUS",
    "offsets.retention.minutes": str(100 * 365 * 24 * 60),
}


def test_sample_is_intact():
    assert verify(SAMPLE, SAMPLE.numbers(), unreported) == {1: [], 2: []}


@pytest.mark.extended
async def test_cluster_is_restored_from_the_sample(world):
    world.store = SAMPLE

    cluster = await world.restored(SETTINGS)

    assert [(each.offset, each.value) for each in await cluster.records("web")] == [
        (1, b"kept"),
        (2, b"committed"),
        (4, b"aborted"),
        (6, b"open"),
    ]
    assert await cluster.values("web") == [b"kept", b"committed"]
    assert await cluster.values("table") == [b"value", None]
    assert (await cluster.admin.group_offsets("billing"))[TopicPartition("web", 0)].offset == 2
    assert (await cluster.admin.describe_queue("jobs")).partitions[0].start_offset == 1
    assert list(await cluster.admin.list_quotas()) == [QuotaEntity(user="ann")]
    assert (await cluster.registry.ok("GET", "/subjects/web-value/versions/1"))["id"] == 1
    async with Admin(cluster.address, username="ann", password="correct horse") as ann:
        assert await ann.list_topics() == ["web"]
    await eventually(lambda: cluster.values("reminders"))
    assert await cluster.values("reminders") == [b"due"]


@pytest.mark.slow
async def test_topic_is_restored_from_the_older_backup_of_the_sample(world, source):
    world.store = SAMPLE

    await world.restore_topic(source, "web", "copy", number=1)

    assert [(each.offset, each.value) for each in await source.records("copy")] == [(1, b"kept")]
