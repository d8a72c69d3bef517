"""A coordinator knows how far groups other than a topic's queue have read it."""

import pytest

from ottla.cluster.coordination.coordinator.unread import unread_here
from ottla.coordinator.share.requests import AlterShareOffsets
from ottla.model.ids import TopicPartition
from tests.cluster.coordination.coordinator.group_world import WEB
from tests.cluster.coordination.transactions.transactional_groups import TransactionalGroups

SECOND = TopicPartition("web", 1)


@pytest.fixture
async def groups():
    running = TransactionalGroups()
    await running.start()
    await running.create_topic("web", partitions=2)
    await running.create_offsets_topic()
    await running.led()
    yield running
    await running.stop()


async def unread(groups, topic="web"):
    return await unread_here(groups.shards.shards, [topic], groups.image)


async def test_slowest_group_counts_and_has_read_nothing_where_it_has_no_offset(groups):
    await groups.commit(7, group_id="fast")
    await groups.commit(4, group_id="slow")

    assert await unread(groups) == ([0], {WEB: 4, SECOND: 0})


async def test_groups_of_other_topics_do_not_count(groups):
    await groups.create_topic("jobs")
    await groups.commit(7)

    assert await unread(groups, "jobs") == ([0], {})


async def test_share_groups_count_except_for_the_queue_itself(groups):
    for group_id, offset in (("web", 1), ("audit", 5)):
        offsets = [(WEB, offset), (SECOND, offset)]
        await groups.groups.submit(AlterShareOffsets(group_id=group_id, offsets=offsets))

    assert await unread(groups) == ([0], {WEB: 5, SECOND: 5})


async def test_shard_that_may_have_another_coordinator_does_not_answer(groups):
    groups.lease.is_held = False

    assert await unread(groups) == ([], {})
