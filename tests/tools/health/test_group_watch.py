"""A group is stuck if it commits nothing while it is watched, and slow if it does."""

import pytest

from ottla.client.admin.groups import GroupDescription
from ottla.client.admin.lags import GroupLag, PartitionLag
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.health.group_watch import WATCH_MS, GroupWatch
from tests.tools.health.test_checks import NOW_MS, member

WEB, OTHER = TopicPartition("web", 0), TopicPartition("web", 1)


def lag(committed, *, state="Stable", epoch=1, reader=True):
    group = GroupDescription(
        group_id="g",
        type="classic",
        state=state,
        protocol_type="consumer",
        assignor="",
        epoch=epoch,
        coordinator_id=0,
        members=(member(0),),
    )
    assignee = member(0) if reader else None
    return GroupLag(group, [PartitionLag(WEB, committed, assignee, range(99), 9, oldest_ms=1)])


def last_observation(*looks):
    watch = GroupWatch()
    return [watch.observe(each, NOW_MS + after_ms) for after_ms, each in looks][-1]


def test_group_that_commits_nothing_is_stuck():
    assert last_observation((0, lag(1)), (WATCH_MS, lag(1))).backlog.unmoved == (WEB,)


def test_group_that_commits_is_not_stuck():
    backlog = last_observation((0, lag(1)), (WATCH_MS, lag(2))).backlog

    assert (backlog.unmoved, backlog.watched_ms) == ((), WATCH_MS)


def test_two_looks_between_two_commits_prove_nothing():
    backlog = last_observation((0, lag(1)), (WATCH_MS - 1, lag(1))).backlog

    assert (backlog.unmoved, backlog.watched_ms) == ((), 0)


def test_topic_that_the_members_no_longer_read_is_no_backlog():
    assert last_observation((0, lag(1, reader=False))).backlog is None


def test_only_one_long_rebalance_is_reported():
    first, second = (lag(1, state="PreparingRebalance", epoch=epoch) for epoch in (1, 2))

    assert last_observation((0, first), (WATCH_MS, first)).rebalancing_ms == WATCH_MS
    assert last_observation((0, first), (WATCH_MS, second)).rebalancing_ms is None


@pytest.mark.parametrize(("owner", "unmoved"), [("m", ()), ("other", (OTHER,))])
def test_waiting_partition_is_stuck_only_if_its_member_commits_nothing(owner, unmoved):
    waiting = PartitionLag(OTHER, 0, replace(member(1), member_id=owner), range(99), 9, oldest_ms=1)
    first, second = (GroupLag(each.group, [*each.partitions, waiting]) for each in (lag(1), lag(2)))

    assert last_observation((0, first), (WATCH_MS, second)).backlog.unmoved == unmoved
