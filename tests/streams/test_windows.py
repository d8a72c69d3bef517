"""History holds windows open while it is being sent, and no longer."""

import pytest

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")

from ottla.streams.history import HISTORY_PAUSE_MS, History  # noqa: E402

NOW_MS = 1_000_000_000


def limit_after(history, elapsed_ms):
    return history.limit(NOW_MS + elapsed_ms, NOW_MS + elapsed_ms)


def test_records_that_are_on_time_hold_nothing_back():
    history = History()
    history.observe("views/0", NOW_MS - 1000, NOW_MS, is_overdue=False)
    assert limit_after(history, 1) == NOW_MS + 1


def test_an_overdue_record_holds_all_windows_for_a_pause():
    history = History()
    history.observe("views/0", 500, NOW_MS, is_overdue=True)
    assert limit_after(history, HISTORY_PAUSE_MS - 1) == 0
    assert limit_after(history, HISTORY_PAUSE_MS) == NOW_MS + HISTORY_PAUSE_MS


def test_time_follows_the_slowest_partition_as_of_a_pause_ago():
    history = History()
    for second in range(60):
        for partition, pace in enumerate((1000, 10)):
            at_ms = NOW_MS + second * 1000
            history.observe(f"views/{partition}", second * pace, at_ms, is_overdue=True)
    assert limit_after(history, HISTORY_PAUSE_MS + 30_000) == 300


def test_a_sender_with_a_wrong_clock_delays_a_live_partition_only_by_a_pause():
    history = History()
    for at_ms in range(NOW_MS, NOW_MS + 60_000, 1000):
        history.observe("views/0", 1, at_ms, is_overdue=True)
        history.observe("views/0", at_ms, at_ms, is_overdue=False)
    assert limit_after(history, HISTORY_PAUSE_MS + 30_000) == NOW_MS + 30_000
