"""A group reads the topics of its commits and its members, or else of its last members."""

import pytest

from ottla.common.wire.last_topics import LAST_TOPICS_KEY_PREFIX
from ottla.coordinator.requests import (
    ConsumerHeartbeat,
    DeleteGroup,
    DeleteOffsets,
    DescribeClassicGroup,
    DescribeConsumerGroup,
)
from ottla.model.ids import TopicPartition
from tests.coordinator.shell import DAY_MS, Member, Shell, image_of, stable, subscription
from tests.coordinator.test_new_partitions import join_by_heartbeat


def set_topics(shell, **ids):
    shell.image = image_of(ids)
    shell.perform(shell.shard.image_changed(shell.image, shell.now_ms))


@pytest.fixture
def shell():
    shell = Shell()
    set_topics(shell, t=1, other=2)
    return shell


def visit(shell, topic="t"):
    member = Member(shell, protocols={"range": subscription(topic)})
    stable(member)
    member.leave()


def topics(shell, describe=DescribeClassicGroup):
    (summary,) = shell.shard.summaries()
    assert shell.answered(describe(group_id="g")).topics == summary.topics
    return list(summary.topics)


def stored(shell):
    latest = {key: value for key, value, _ in shell.log if key.startswith(LAST_TOPICS_KEY_PREFIX)}
    return [value for value in latest.values() if value is not None]


def test_committed_and_subscribed_topics_are_read(shell):
    shell.commit("g", "other", 1)
    stable(Member(shell))

    assert topics(shell) == ["other", "t"]


def test_topic_of_the_last_member_survives_a_change_of_coordinator(shell):
    visit(shell)
    shell.reload()

    assert topics(shell) == ["t"]


def test_topic_of_the_last_member_survives_a_rewrite_of_the_log(shell):
    visit(shell)
    shell.log = [(each.key, each.value, 0) for each in shell.shard.live_records()]
    shell.reload()

    assert topics(shell) == ["t"]


def test_topic_of_a_member_that_timed_out_at_a_new_coordinator_is_remembered(shell):
    stable(Member(shell))
    shell.reload()
    shell.wait(120_000)

    assert (shell.shard.summaries()[0].members, topics(shell)) == (0, ["t"])


@pytest.mark.parametrize(("names", "expression"), [(["t"], ""), ([], "t.*")])
def test_topic_of_the_last_member_of_a_consumer_group_is_remembered(shell, names, expression):
    join_by_heartbeat(shell, *names, expression=expression)
    shell.wait(1_000)
    shell.answered(
        ConsumerHeartbeat(
            group_id="g", member_id="m", member_epoch=-1, client_id="client", client_host=""
        )
    )

    assert topics(shell, DescribeConsumerGroup) == ["t"]


def test_later_members_replace_the_topics(shell):
    visit(shell)
    visit(shell, "other")

    assert topics(shell) == ["other"]


def test_recreated_topic_is_not_read(shell):
    visit(shell)
    set_topics(shell, t=3)

    assert topics(shell) == []


def test_deleting_the_offsets_of_a_topic_forgets_it(shell):
    visit(shell)
    shell.answered(DeleteOffsets(group_id="g", partitions=[TopicPartition("t", 0)]))

    assert (topics(shell), stored(shell)) == ([], [])


@pytest.mark.parametrize(
    "end", [lambda it: it.answered(DeleteGroup(group_id="g")), lambda it: it.wait(DAY_MS)]
)
def test_record_ends_with_its_group(shell, end):
    visit(shell)
    assert stored(shell)

    end(shell)

    assert (stored(shell), shell.shard.memory_bytes) == ([], 0)


def test_group_that_has_committed_needs_no_record(shell):
    shell.commit("g", "t", 1)
    visit(shell)

    assert (topics(shell), stored(shell)) == (["t"], [])
