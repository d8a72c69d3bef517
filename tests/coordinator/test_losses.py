"""A group's loss counts each missed offset once, and ends with a reset or after a day."""

import random

import pytest

from ottla.coordinator.losses import Gap, UpdateLosses
from ottla.model.ids import TopicPartition
from ottla.model.missed_records import MISSED_RECORDS_KEPT_MS
from tests.coordinator.shell import Shell

WEB = TopicPartition("web", 0)


def new_shell():
    shell = Shell()
    shell.make_topics(web=1, other=1)
    return shell


def report(shell, offsets, *, topic="web", is_empty=False):
    gap = Gap(WEB, shell.image.topics[topic].topic_id, offsets, is_empty)
    shell.answered(UpdateLosses(group_id="g", gaps=[gap]))


def counted(shell):
    return sum(each.records for each in shell.shard.losses("g", shell.now_ms).values())


@pytest.mark.parametrize("seed", range(10))
def test_each_missed_offset_counts_once_through_repeats_resets_and_new_coordinators(seed):
    chance, shell = random.Random(seed), new_shell()
    committed, log_start, missed = 0, 0, set()
    shell.commit("g", "web", committed)

    for _ in range(40):
        match chance.choice(["delete", "delete", "commit", "reset", "reload", "other topic"]):
            case "delete":
                log_start += chance.choice([0, 1, 10])
                report(shell, range(committed, log_start))
                missed.update(range(committed, log_start))
            case "commit":
                committed = max(committed, log_start) + chance.choice([0, 3])
                shell.commit("g", "web", committed)
            case "reset":
                shell.answered(UpdateLosses(group_id="g", reset=[WEB]))
                missed.clear()
            case "reload":
                shell.reload()
            case "other topic":
                report(shell, range(committed, committed + 99), topic="other")

        assert counted(shell) == len(missed)


@pytest.mark.parametrize(
    ("committed", "is_empty", "after_a_day"), [(0, False, 5), (5, False, 0), (5, True, 0)]
)
def test_loss_outlasts_a_day_only_while_the_group_has_not_moved_on(
    committed, is_empty, after_a_day
):
    shell = new_shell()
    shell.commit("g", "web", 0)
    report(shell, range(5))
    shell.commit("g", "web", committed)
    shell.wait(MISSED_RECORDS_KEPT_MS - 1)
    if is_empty:
        report(shell, range(5, 9), is_empty=True)
    before = counted(shell)
    shell.wait(1)

    assert (before, counted(shell)) == (5, after_a_day)


def test_loss_is_stored_in_one_record():
    shell = new_shell()
    shell.commit("g", "web", 0)
    length = len(shell.log)
    report(shell, range(5))

    assert (counted(shell), len(shell.log) - length) == (5, 1)
