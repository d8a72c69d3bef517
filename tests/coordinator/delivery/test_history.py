"""The history of attempts has the last day, per minute, in bounded memory."""

import pytest

from ottla.coordinator.delivery.history import COUNTS_MAX, HISTORY_MS, MINUTE_MS, AttemptHistory
from ottla.model.jobs import MinuteCounts


def test_attempts_are_summed_per_key_and_minute_for_a_day():
    history = AttemptHistory()
    history.add("mail", 2, 0, wall_ms=1)
    history.add("mail", 3, 1, wall_ms=MINUTE_MS - 1)
    history.add("other", 9, 9, wall_ms=MINUTE_MS)
    history.add("mail", 0, 1, wall_ms=MINUTE_MS)
    second = MinuteCounts(MINUTE_MS, 0, 1)

    assert history.of("mail", wall_ms=MINUTE_MS) == [MinuteCounts(0, 5, 1), second]
    assert history.of("mail", wall_ms=HISTORY_MS) == [second]


@pytest.mark.extended
def test_the_oldest_minutes_are_dropped_at_the_limit_of_counts():
    history = AttemptHistory()
    for minute in range(101):
        for key in range(COUNTS_MAX // 100):
            history.add(key, 1, 0, wall_ms=minute * MINUTE_MS)

    assert history.of(0, wall_ms=0)[0].start_ms == MINUTE_MS


def test_minutes_of_a_clock_that_was_ahead_are_dropped_after_its_correction():
    history = AttemptHistory()
    history.add("mail", 1, 0, wall_ms=365 * HISTORY_MS)
    history.add("mail", 2, 0, wall_ms=0)

    assert history.of("mail", wall_ms=0) == [MinuteCounts(0, 2, 0)]
