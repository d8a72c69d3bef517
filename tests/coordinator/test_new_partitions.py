"""A group reads partitions that are made while it reads from their first record on."""

from uuid import UUID

import pytest

from ottla.coordinator.requests import (
    CommitOffsets,
    ConsumerHeartbeat,
    FetchOffsets,
    OffsetToCommit,
)
from ottla.model.ids import TopicPartition
from tests.coordinator.shell import DAY_MS, Member, Shell, stable, subscription

MINUTE_MS = 60_000
T2 = TopicPartition("t", 2)


@pytest.fixture
def shell() -> Shell:
    shell = Shell()
    shell.make_topics(t=2, other=1)
    return shell


def begins(shell: Shell, topic: str, partition: int = 0) -> int:
    """Return the answer to a member that is given a partition."""
    requested = [TopicPartition(topic, partition)]
    (found,) = shell.answered(FetchOffsets(group_id="g", partitions=requested))
    return int(found.offset)


def join_by_heartbeat(shell: Shell, *topics: str, expression: str = ""):
    return shell.answered(
        ConsumerHeartbeat(
            group_id="g",
            member_id="m",
            member_epoch=0,
            rebalance_timeout_ms=MINUTE_MS,
            subscribed_topic_names=list(topics),
            subscribed_topic_regex=expression,
            owned={},
            client_id="client",
            client_host="/127.0.0.1",
        )
    )


def test_offset_left_from_a_deleted_topic_does_not_keep_members_from_the_first_record(shell):
    outdated = OffsetToCommit(
        topic_partition=TopicPartition("new", 0), topic_id=UUID(int=1), offset=7
    )
    shell.answered(CommitOffsets(group_id="g", offsets=[outdated]))
    join_by_heartbeat(shell, "new")

    shell.make_topics(t=2, other=1, new=1)

    assert begins(shell, "new") == 0


def test_members_begin_a_partition_that_is_added_at_its_first_record(shell: Shell) -> None:
    stable(Member(shell))

    shell.make_topics(t=3, other=1)

    assert shell.committed("g") == {T2: 0}


def test_partitions_that_were_there_before_stay_with_the_policy_of_the_client(
    shell: Shell,
) -> None:
    stable(Member(shell))

    shell.make_topics(t=3, other=1)

    assert begins(shell, "t", 0) == -1


def test_beginning_survives_a_change_of_coordinator(shell: Shell) -> None:
    stable(Member(shell))
    shell.make_topics(t=3, other=1)

    shell.reload()

    assert shell.committed("g") == {T2: 0}


def test_group_whose_members_are_away_begins_what_is_added_at_its_first_record(
    shell: Shell,
) -> None:
    member = Member(shell)
    stable(member)
    member.commit("t", 7)
    member.leave()

    shell.make_topics(t=3, other=1)

    assert begins(shell, "t", 2) == 0


def test_what_the_group_does_not_read_is_not_committed_for_it(shell: Shell) -> None:
    stable(Member(shell))

    shell.make_topics(t=2, other=5)

    assert shell.committed("g") == {}


def test_topic_that_is_made_after_members_subscribed_to_it_is_read_from_the_beginning(
    shell: Shell,
) -> None:
    stable(Member(shell, protocols={"range": subscription("t", "later")}))

    shell.make_topics(t=2, other=1, later=1)

    assert begins(shell, "later") == 0


def test_topic_that_classic_members_find_minutes_later_is_read_from_the_beginning(
    shell: Shell,
) -> None:
    stable(Member(shell, session_timeout_ms=1_800_000))
    shell.wait(1)
    shell.make_topics(t=2, other=1, matching=1)
    shell.wait(5 * MINUTE_MS)

    assert begins(shell, "matching") == 0


def test_group_that_is_younger_than_the_topic_goes_by_its_own_policy(shell: Shell) -> None:
    shell.make_topics(t=2, other=1, matching=1)
    shell.wait(1)
    stable(Member(shell))

    assert begins(shell, "matching") == -1


def test_topic_of_yesterday_is_not_new(shell: Shell) -> None:
    member = Member(shell, session_timeout_ms=1_800_000)
    stable(member)
    shell.wait(1)
    shell.make_topics(t=2, other=1, matching=1)
    for _ in range(DAY_MS // 1_000_000):
        shell.wait(1_000_000)
        member.heartbeat()
    shell.make_topics(t=2, other=1, matching=1, newer=1)

    assert begins(shell, "matching") == -1


@pytest.mark.parametrize(("names", "expression"), [(["later"], ""), (["t"], "lat.*")])
def test_consumer_group_reads_a_new_topic_that_it_means_from_the_beginning(
    shell: Shell, names: list[str], expression: str
) -> None:
    join_by_heartbeat(shell, *names, expression=expression)

    shell.make_topics(t=2, other=1, later=2)

    later = {TopicPartition("later", number): 0 for number in range(2)}
    assert shell.committed("g") == later


def test_topic_that_is_made_again_is_read_from_the_beginning(shell: Shell) -> None:
    member = Member(shell)
    stable(member)
    member.commit("t", 7)
    shell.make_topics(other=1)

    shell.make_topics(other=1, t=1)

    assert shell.committed("g") == {TopicPartition("t", 0): 0}
