"""Backups keep a topic's protection, and operations on a protected queue change nothing."""

import pytest

from ottla.client import PolicyViolationError, TopicDeletionDisabledError, TopicPartition
from ottla.client.admin.cancelling import change_partition
from ottla.client.admin.job_requests import purge_scheduled
from ottla.client.admin.session import session_of
from ottla.v1.share_groups_pb2 import JOB_ACTION_PURGE

PROTECTED = {"deletion.protection": "true"}


@pytest.mark.extended
async def test_restored_topic_and_cluster_are_protected(world, source):
    await source.create("kept", deletion_protection="true")
    await source.write("kept", b"a")
    await world.back_up(source)

    await world.restore_topic(source, "kept", "copy")

    for cluster, name in ((source, "copy"), (await world.restored(), "kept")):
        with pytest.raises(PolicyViolationError, match="is protected"):
            await cluster.admin.delete_topics([name])


@pytest.mark.extended
async def test_protected_queue_keeps_its_jobs(source):
    admin = source.admin
    await admin.create_queue("jobs", partitions=1, configs=PROTECTED)
    await source.write("jobs", b"a")
    await (await source.producer()).send_and_wait("jobs", b"later", delay=600)

    for call in (
        lambda: admin.purge_queue("jobs"),
        lambda: admin.delete_queue("jobs"),
        lambda: change_partition(admin, "jobs", TopicPartition("jobs", 0), JOB_ACTION_PURGE, ()),
        lambda: purge_scheduled(session_of(admin), "jobs"),
    ):
        with pytest.raises(PolicyViolationError, match="is protected"):
            await call()

    assert (await admin.describe_queue("jobs")).waiting == 1


async def test_queue_stays_whole_if_its_topics_cannot_be_deleted(world):
    admin = (await world.start(delete_topic_enable="false")).admin
    await admin.create_queue("jobs", partitions=1)
    await admin.purge_queue("jobs")  # creates the group

    with pytest.raises(TopicDeletionDisabledError):
        await admin.delete_queue("jobs")

    assert await admin.describe_group("jobs")
