"""A mirror commits for a group only until the group has moved to the copy."""

import random

import pytest

from ottla.coordinator.requests import FetchOffsets
from ottla.model.errors import (
    NonEmptyGroupError,
    PolicyViolationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.replacing import replace
from tests.coordinator.shell import NOBODY_LEADS, Member, Shell, commit_of, image_of, stable


def with_copies(*names, shell=None, partitions=2):
    shell = shell or Shell()
    shell.image = image_of({"t": 1, "other": 2})
    topics = {
        name: replace(
            topic,
            partitions=(NOBODY_LEADS,) * partitions,
            configs={"mirror.source": "old"} if name in names else {},
        )
        for name, topic in shell.image.topics.items()
    }
    shell.image = replace(shell.image, topics=topics)
    shell.perform(shell.shard.image_changed(shell.image, shell.now_ms))
    return shell


@pytest.mark.parametrize("seed", range(10))
def test_mirror_commits_until_the_first_own_commit_for_the_topic_also_after_a_reload(seed):
    shell, draw = with_copies("t", "other"), random.Random(seed)
    moved, expected = set(), {}
    for offset in range(30):
        topic, number = draw.choice(["t", "other"]), draw.randrange(2)
        is_mirrored, metadata = draw.random() < 0.9, draw.choice(["", "m"])
        request = commit_of(
            "g", (topic, number, offset), is_mirrored=is_mirrored, metadata=metadata
        )

        (error,) = shell.answered(request)

        if is_mirrored and topic in moved:
            assert isinstance(error, NonEmptyGroupError)
        else:
            expected[topic, number] = offset
        if not is_mirrored:
            moved.add(topic)
        if draw.random() < 0.3:
            shell.reload()
        assert shell.committed("g") == expected


@pytest.mark.parametrize(("mirrored", "expected"), [([3, 7], 7), ([], -1)])
def test_own_commits_keep_the_mirrors_last_offset_also_after_a_reload(mirrored, expected):
    shell = with_copies("t")
    for offset in mirrored:
        shell.commit("g", "t", offset, is_mirrored=True)
        assert [each.moved_at for each in shell.answered(FetchOffsets(group_id="g"))] == [None]

    for offset in (8, 9):
        shell.commit("g", "t", offset)
        shell.reload()

    assert [each.moved_at for each in shell.answered(FetchOffsets(group_id="g"))] == [expected]


def test_first_offset_of_a_new_partition_does_not_count_as_a_move():
    shell = with_copies("t")
    shell.commit("g", "t", 7, is_mirrored=True)

    with_copies("t", shell=shell, partitions=3)
    shell.commit("g", "t", 8, is_mirrored=True)

    assert shell.committed("g") == {("t", 0): 8, ("t", 2): 0}


def test_member_stops_the_mirror_only_for_the_topics_that_it_reads():
    shell = with_copies("t", "other")
    stable(member := Member(shell))

    shell.commit("g", "other", 7, is_mirrored=True)
    with pytest.raises(NonEmptyGroupError):
        shell.commit("g", "t", 7, is_mirrored=True)
    member.leave()
    shell.commit("g", "t", 8, is_mirrored=True)

    assert shell.committed("g") == {("other", 0): 7, ("t", 0): 8}


@pytest.mark.parametrize(
    ("topic", "error"), [("t", PolicyViolationError), ("new", UnknownTopicOrPartitionError)]
)
def test_mirror_commits_only_for_copies(topic, error):
    with pytest.raises(error):
        with_copies("other").commit("g", topic, 7, is_mirrored=True)
