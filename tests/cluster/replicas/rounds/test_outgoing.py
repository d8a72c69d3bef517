"""When the next round of a leader is due."""

from math import inf

import pytest

from ottla.cluster.replicas.rounds.outgoing import (
    BUSY_WAITS_MAX,
    WAIT_MAX_S,
    WAITING_BYTES_MAX,
    OutgoingRounds,
)
from ottla.cluster.replicas.rounds.overlap import WINDOW_S, WINDOWS_IN_A_ROW, RoundOverlap

ONE, TWO, BOTH = frozenset({1}), frozenset({2}), frozenset({1, 2})
DISTANT_S = WINDOWS_IN_A_ROW * WINDOW_S


def with_busy_follower(writes_used_s=lambda: 0):
    """Follower 1 has not acknowledged its last round; follower 2 was sent none."""
    rounds = OutgoingRounds(RoundOverlap(lambda: 0, 0), writes_used_s)
    rounds.on_sent(1, 0)
    return rounds


def with_distant_follower(*, in_flight=1):
    """Follower 1 took a whole window for each round, and has just been sent more."""
    rounds = with_busy_follower()
    for window, count in enumerate([1] * (WINDOWS_IN_A_ROW - 1) + [in_flight], 1):
        for _ in range(count):
            rounds.on_sent(1, window * WINDOW_S)
        rounds.on_acknowledged(1, count, window * WINDOW_S)
    return rounds


def time_when(rounds, state, now_s):
    """Review when the shell would, and return when ``state`` is reached."""
    while not getattr(rounds, state):
        rounds.review(now_s := rounds.review_at_s)
    return now_s


@pytest.mark.parametrize(
    ("in_flight", "after_ms", "due_ms"), [(1, 0, 2), (1, 7, 7), (20, 0, 10), (200, 0, 50)]
)
def test_rounds_to_a_distant_follower_overlap_the_less_the_more_are_in_flight(
    in_flight, after_ms, due_ms
):
    rounds, now_s = with_distant_follower(in_flight=in_flight), DISTANT_S + after_ms / 1000

    assert rounds.add("web", BOTH, 1, now_s)

    assert time_when(rounds, "is_due", now_s) == pytest.approx(DISTANT_S + due_ms / 1000)


def test_round_that_has_begun_leaves_no_review_for_the_next():
    rounds = with_distant_follower()
    rounds.add("web", ONE, 1, DISTANT_S)

    rounds.take()
    rounds.review(DISTANT_S + 1)

    assert (rounds.review_at_s, rounds.is_due) == (inf, False)


@pytest.mark.parametrize(("size_bytes", "may_precede"), [(1, True), (WAITING_BYTES_MAX, False)])
def test_only_a_small_round_precedes_the_journal(size_bytes, may_precede):
    rounds = with_distant_follower()

    rounds.add("web", TWO, size_bytes, DISTANT_S)

    assert rounds.may_precede_journal == may_precede


def test_broker_that_is_busy_with_writes_waits_longer_before_it_overlaps_rounds():
    rounds = with_busy_follower(iter(range(100)).__next__)

    rounds.add("web", ONE, 1, 0)

    assert time_when(rounds, "is_due", 0) == pytest.approx((1 + BUSY_WAITS_MAX) * WAIT_MAX_S)


@pytest.mark.parametrize(
    "release",
    [
        lambda rounds: rounds.on_acknowledged(1, 0, 0),
        lambda rounds: rounds.release(1),
        lambda rounds: rounds.add("mail", TWO, 0, 0),
        lambda rounds: rounds.add("mail", ONE, 1, 0),
    ],
    ids=["acknowledged", "stream ends", "idle follower", "size"],
)
def test_appends_wait_for_a_busy_follower_until_something_begins_their_round(release):
    rounds = with_busy_follower()
    rounds.add("web", BOTH, WAITING_BYTES_MAX - 1, 0)
    assert not rounds.release(2)
    assert not rounds.is_due

    assert release(rounds)

    assert rounds.is_due
    assert "web" in rounds.take()


def test_next_round_is_due_when_the_last_round_in_flight_is_acknowledged():
    rounds = with_busy_follower()
    rounds.on_sent(1, 0)
    rounds.add("web", ONE, 1, 0)

    assert [rounds.on_acknowledged(1, in_flight, 0) for in_flight in (1, 0)] == [False, True]


def test_next_round_starts_afresh_and_has_its_own_deadline():
    rounds = with_busy_follower()
    rounds.add("web", TWO, 1, 0)
    rounds.take()

    rounds.add("web", ONE, WAITING_BYTES_MAX - 1, 0.03)
    rounds.release(2)
    rounds.add("mail", ONE, 0, 0.04)

    assert time_when(rounds, "is_due", 0.04) == pytest.approx(0.03 + WAIT_MAX_S)


def test_round_that_the_journal_does_not_take_is_overdue_after_another_wait():
    rounds = with_busy_follower()

    rounds.add("web", ONE, 1, 0)

    assert time_when(rounds, "is_overdue", 0) == pytest.approx(2 * WAIT_MAX_S)
