"""Rounds overlap only while they wait for a link or a disk, and not for a processor."""

import pytest

from ottla.cluster.replicas.rounds.overlap import WINDOW_S, WINDOWS_IN_A_ROW, RoundOverlap


class Leader:
    def __init__(self):
        self.now_s = self.used_s = 0.0
        self.overlap = RoundOverlap(lambda: self.used_s, self.now_s)

    def after_window(self, rounds_ms, *, used_share=0.0):
        """``rounds_ms`` has the durations of each follower's rounds."""
        self.used_s += used_share * WINDOW_S
        rounds = [(follower, ms) for follower, each in enumerate(rounds_ms) for ms in each]
        for number, (follower, ms) in enumerate(rounds, 1):
            self.now_s += WINDOW_S * (number == len(rounds))
            self.overlap.on_acknowledged(follower, self.now_s - ms / 1000, self.now_s)
        return self.overlap.is_worthwhile


@pytest.mark.parametrize(
    ("rounds_ms", "used_share", "overlaps"),
    [
        ([[30, 31], [30, 33]], 0.05, True),
        ([[1, 1], [30, 33]], 0.05, True),
        ([[1, 1], [1, 1]], 0.05, False),
        ([[9, 2, 9], [8, 3, 20]], 0.05, False),
        ([[30, 31], [30, 33]], 0.2, False),
    ],
    ids=["distant", "one distant", "near", "short of processors", "busy leader"],
)
def test_rounds_overlap_if_a_follower_is_always_slow_and_the_leader_has_spare_time(
    rounds_ms, used_share, overlaps
):
    leader = Leader()

    windows = [
        leader.after_window(rounds_ms, used_share=used_share) for _ in range(WINDOWS_IN_A_ROW)
    ]

    assert windows == [False] * (WINDOWS_IN_A_ROW - 1) + [overlaps]


@pytest.mark.parametrize(("round_ms", "used_share"), [(1, 0), (30, 0.9)])
def test_one_window_with_a_fast_round_or_a_busy_leader_suspends_overlapping(round_ms, used_share):
    leader = Leader()
    for _ in range(WINDOWS_IN_A_ROW):
        leader.after_window([[30]])

    assert not leader.after_window([[round_ms]], used_share=used_share)
    later = [leader.after_window([[30]]) for _ in range(WINDOWS_IN_A_ROW)]

    assert later == [False] * (WINDOWS_IN_A_ROW - 1) + [True]
