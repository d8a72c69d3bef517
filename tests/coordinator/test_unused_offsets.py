"""Unused offsets last as long as their records, unless they crowd their broker."""

import pytest

from ottla.coordinator.memory import CoordinatorMemory
from ottla.model.ids import TopicPartition
from tests.coordinator.shell import DAY_MS, Member, Shell, commit_of, stable

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
MONTH_MS = 31 * DAY_MS


def broker(bytes_max=10**9):
    shell = Shell(memory=CoordinatorMemory(bytes_max))
    shell.make_topics(t=2)
    return shell


def answer(shell, *logs):
    topic_id = shell.image.topics["t"].topic_id
    shell.memory.logs.offsets = {(topic_id, number): log for number, log in enumerate(logs)}


@pytest.mark.extended
def test_offset_stays_while_nothing_is_known_of_its_log():
    shell = broker()
    shell.commit("monthly", "t", 100)

    shell.wait(MONTH_MS)

    assert shell.committed("monthly") == {T0: 100}
    assert shell.memory.logs.wanted == {(shell.image.topics["t"].topic_id, 0)}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("log", "stays"),
    [
        (range(99, 100), True),
        (range(100, 101), True),
        (range(100, 100), False),
        (range(101, 200), False),
    ],
    ids=["a record before it", "its own record", "empty log", "overtaken"],
)
def test_offset_stays_as_long_as_a_record_next_to_it(log, stays):
    shell = broker()
    shell.commit("monthly", "t", 100)
    answer(shell, log)

    shell.wait(MONTH_MS)

    assert bool(shell.committed("monthly")) is stays


@pytest.mark.extended
def test_offsets_of_a_topic_stay_together():
    shell = broker()
    shell.answered(commit_of("monthly", ("t", 0, 100), ("t", 1, 0)))
    answer(shell, range(100), range(0))

    shell.wait(MONTH_MS)

    assert shell.committed("monthly") == {T0: 100, T1: 0}


def run(shell, group_id):
    member = Member(shell, group_id=group_id)
    stable(member)
    member.commit("t", 100)
    member.leave()


@pytest.mark.extended
def test_groups_that_ran_once_make_room_before_one_that_returns():
    shell = broker(bytes_max=100_000)
    run(shell, "monthly")
    run(shell, "monthly")

    for number in range(60):  # far more than fit
        run(shell, f"made-up-{number}")
        shell.wait(DAY_MS)

    assert shell.committed("monthly") == {T0: 100}
    assert shell.committed("made-up-0") == {}
    assert shell.memory.used_share < 0.5


def test_crowded_broker_keeps_offsets_for_their_retention():
    shell = broker(bytes_max=5_000)
    run(shell, "once")

    shell.wait(6 * DAY_MS)
    assert shell.committed("once") == {T0: 100}
    shell.wait(2 * DAY_MS)

    assert shell.committed("once") == {}
