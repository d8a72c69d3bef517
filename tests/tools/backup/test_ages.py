"""No wrong clock, now or at an earlier backup, makes pruning remove a backup of the period."""

import pytest

from ottla.tools.backup.ages import CLOCK_TOLERANCE_MS, DAY_MS, HOUR_MS, kept_backups

TODAY, YEAR = 20_000, 365


def kept(*days, local_day=TODAY, thins=False):
    """Return the positions of the backups that remain of the last 30 days."""
    times_ms = {number: round(day * DAY_MS) for number, day in enumerate(days)}
    since_ms, period_ms = round((local_day - 30) * DAY_MS), 30 * DAY_MS
    return sorted(
        kept_backups(times_ms, keep=1, since_ms=since_ms, period_ms=period_ms, thins=thins)
    )


@pytest.mark.parametrize("local_day", [TODAY, TODAY + YEAR])
def test_the_period_does_not_depend_on_a_local_clock_that_is_ahead(local_day):
    assert kept(TODAY - 31, TODAY - 29, TODAY - 1, TODAY, local_day=local_day) == [1, 2, 3]


def test_a_local_clock_that_the_newest_backup_confirms_is_used():
    times_ms, since_ms = {1: 0, 2: 1}, CLOCK_TOLERANCE_MS - 1_000
    assert kept_backups(times_ms, keep=1, since_ms=since_ms, period_ms=1_000) == {2}


def test_a_backup_from_a_clock_that_was_behind_is_as_old_as_its_predecessor():
    assert kept(TODAY - 40, TODAY - YEAR, TODAY - 20, TODAY - YEAR, TODAY) == [2, 3, 4]


def test_a_backup_from_a_clock_that_was_ahead_is_as_old_as_its_successor():
    assert kept(TODAY + YEAR, TODAY - 40, TODAY + YEAR, TODAY - 20, TODAY) == [2, 3, 4]


def test_a_newest_backup_from_a_clock_that_is_behind_removes_nothing():
    assert kept(TODAY - 20, TODAY - 1, TODAY - YEAR) == [0, 1, 2]


def test_a_date_keeps_every_backup_after_the_first_that_reaches_it():
    assert kept_backups({1: 5, 2: 10, 3: 1, 4: 2}, keep=1, since_ms=10) == {2, 3, 4}


def test_a_jump_of_all_clocks_neither_removes_nor_thins_for_a_day():
    earlier, ahead = (TODAY - 20, TODAY - 0.02, TODAY - 0.01), TODAY + YEAR
    almost = ahead + 1 - HOUR_MS / DAY_MS
    assert kept(*earlier, ahead, almost, local_day=almost, thins=True) == [0, 1, 2, 3, 4]
    assert kept(*earlier, ahead, ahead + 1, local_day=ahead + 1, thins=True) == [3, 4]
