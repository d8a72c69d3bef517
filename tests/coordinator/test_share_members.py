"""Members of a share group get all partitions at once, and share groups coexist with others."""

import pytest

from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.config.brokers.share_settings import ShareSettings
from ottla.coordinator.requests import (
    ConsumerHeartbeat,
    DeleteGroup,
    DeleteOffsets,
    DescribeClassicGroup,
    DescribeConsumerGroup,
    ListGroups,
)
from ottla.coordinator.share.requests import DeleteShareOffsets
from ottla.model import errors
from tests.coordinator.share_shell import JOBS, ShareShell
from tests.coordinator.shell import DAY_MS, Member, commit_of


@pytest.fixture
def shell():
    return ShareShell()


def test_every_member_gets_every_partition_in_its_first_response(shell):
    assignments = [shell.join(name).assignment for name in "abc"]

    assert assignments == [{shell.topic_id(): range(2)}] * 3


def test_member_is_not_affected_by_others_that_join_and_leave(shell):
    epoch = shell.join("a").member_epoch
    shell.join("b")
    shell.heartbeat("b", -1)
    written = len(shell.log)

    answer = shell.heartbeat("a", epoch)

    assert (answer.member_epoch, answer.assignment, len(shell.log)) == (epoch, None, written)


def test_new_partitions_and_topics_are_assigned_in_the_next_response(shell):
    epoch = shell.join(topics=["jobs", "later"]).member_epoch
    assert not shell.shard.has_updates("g", "a")

    shell.make_topics(jobs=3, later=1)

    assert shell.shard.has_updates("g", "a")
    assert shell.heartbeat("a", epoch).assignment == {
        shell.topic_id(): range(3),
        shell.topic_id("later"): range(1),
    }


def test_assignment_is_repeated_until_its_response_arrives(shell):
    epoch = shell.join().member_epoch
    for count in (3, 4):
        shell.make_topics(jobs=count)
        shell.heartbeat("a", epoch)

    assert shell.heartbeat("a", epoch).assignment == {shell.topic_id(): range(4)}


def test_member_that_unsubscribes_gets_an_empty_assignment(shell):
    assert shell.heartbeat("a", shell.join().member_epoch, []).assignment == {}


@pytest.mark.parametrize(
    ("heartbeat", "error"),
    [
        (("a", 7), errors.FencedMemberEpochError),
        (("b", 1), errors.UnknownMemberIdError),
        (("b", -1), errors.UnknownMemberIdError),
        (("a", 1, None, "missing"), errors.UnknownMemberIdError),
        (("a", -2), errors.InvalidRequestError),
        (("b", 0, []), errors.InvalidRequestError),
        (("", 0, ["jobs"]), errors.InvalidRequestError),
        (("b" * 9_000, 0, ["jobs"]), errors.InvalidRequestError),
        (("b", 0, [""] * 10_001), errors.InvalidRequestError),
        (("b", 0, ["jobs"], ""), errors.InvalidGroupIdError),
    ],
)
def test_invalid_heartbeat_is_rejected_and_changes_nothing(shell, heartbeat, error):
    shell.join()
    before = list(shell.log), shell.shard.list_groups(ListGroups())

    with pytest.raises(error):
        shell.heartbeat(*heartbeat)

    assert (shell.log, shell.shard.list_groups(ListGroups())) == before


def test_full_group_admits_only_members_that_rejoin():
    shell = ShareShell(GroupSettings(share=ShareSettings(group_size_max=1)))
    shell.join("a")

    with pytest.raises(errors.GroupMaxSizeReachedError, match=r"group\.share\.max\.size"):
        shell.join("b")
    assert shell.join("a").assignment


def test_silent_member_is_removed_after_the_groups_own_session_timeout(shell):
    shell.change_image(group_configs={"g": {"share.session.timeout.ms": "6000"}})
    epoch = shell.join("a").member_epoch
    shell.join("b")
    shell.wait(5_999)
    shell.heartbeat("a", epoch)

    shell.wait(1)

    assert shell.members() == ["a"]


def test_member_continues_with_the_next_coordinator_until_its_session_expires(shell):
    epoch = shell.join("a").member_epoch
    shell.join("b")
    shell.reload()
    shell.wait(44_000)

    assert shell.heartbeat("a", epoch).assignment == {shell.topic_id(): range(2)}
    shell.wait(1_000)
    assert shell.members() == ["a"]


def test_share_group_is_listed_by_its_type(shell):
    shell.join()
    shell.commit("other", "jobs", 1)

    (listed,) = shell.shard.list_groups(ListGroups(types=["Share"]))

    assert (listed.group_id, listed.protocol_type, listed.state) == ("g", "share", "Stable")


def test_share_group_has_no_consumer_lag_in_metrics(shell):
    shell.join()

    assert shell.shard.summaries() == [("g", "Stable", 1, ())]


@pytest.mark.parametrize(
    "request_",
    [
        commit_of("g", ("jobs", 0, 5)),
        DeleteOffsets(group_id="g", partitions=[JOBS]),
        DescribeClassicGroup(group_id="g"),
        DescribeConsumerGroup(group_id="g"),
        ConsumerHeartbeat(
            group_id="g",
            member_id="m",
            member_epoch=0,
            rebalance_timeout_ms=1,
            subscribed_topic_names=["jobs"],
            owned={},
            client_id="",
            client_host="",
        ),
    ],
    ids=lambda request: type(request).__name__,
)
def test_empty_share_group_rejects_requests_of_consumers(shell, request_):
    shell.reset(3)

    with pytest.raises(errors.GroupIdNotFoundError, match="is a share group"):
        shell.answered(request_)
    assert shell.starts() == {JOBS: 3}


def test_classic_member_cannot_join_an_empty_share_group(shell):
    shell.reset(3)

    with pytest.raises(errors.InconsistentGroupProtocolError, match="is a share group"):
        shell.answer(Member(shell).ask_to_join())


def test_share_member_cannot_take_over_a_group_with_committed_offsets(shell):
    shell.commit("g", "jobs", 1)

    with pytest.raises(errors.GroupIdNotFoundError, match="not a share group"):
        shell.join()


@pytest.mark.parametrize(
    "change",
    [
        lambda shell: shell.reset(0),
        lambda shell: shell.answered(DeleteGroup(group_id="g")),
        lambda shell: shell.answered(DeleteShareOffsets(group_id="g", topics=["jobs"])),
    ],
)
def test_progress_cannot_be_changed_while_the_group_has_members(shell, change):
    shell.reset(3)
    shell.join()

    with pytest.raises(errors.NonEmptyGroupError):
        change(shell)


def test_only_groups_without_progress_and_settings_expire(shell):
    shell.reset(3)
    shell.change_image(group_configs={"configured": {"share.acquire.strict": "true"}})
    for name in ("configured", "unused"):
        shell.join(group_id=name)

    shell.wait(8 * DAY_MS)

    assert [one.group_id for one in shell.shard.list_groups(ListGroups())] == ["g", "configured"]


def test_members_are_loaded_from_a_rewritten_log(shell):
    epoch = shell.join("a").member_epoch
    shell.join("b")

    shell.log = [(each.key, each.value, 0) for each in shell.shard.live_records()]
    shell.reload()

    assert shell.members() == ["a", "b"]
    assert shell.heartbeat("a", epoch).member_epoch >= epoch
