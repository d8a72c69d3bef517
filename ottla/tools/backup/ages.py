"""Decides which backups are kept because of their age, although any clock may have been wrong.

There are three views: the numbers, which give the order of the backups; the brokers' clocks, which
gave each its time; and the clock of the machine that prunes. A backup is old only if all agree.
"""

from collections.abc import Mapping
from itertools import accumulate, pairwise
from typing import Final

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS

CLOCK_TOLERANCE_MS: Final = 300_000
"""The local clock is trusted up to this long after the time of the newest backup."""

LEAP_MIN_MS: Final = 2 * DAY_MS
LEAP_DOUBTED_MS: Final = DAY_MS
"""A gap between two backups may be a jump of all clocks, if it is longer than ``LEAP_MIN_MS`` and
than the period to keep. It ages no backup until the later ones span ``LEAP_DOUBTED_MS``.
"""


def kept_backups(
    times_ms: Mapping[int, int],
    *,
    keep: int,
    since_ms: int | None,
    period_ms: int | None = None,
    thins: bool = False,
) -> set[int]:
    """Return the newest ``keep`` of some backups, and those since ``since_ms``.

    ``period_ms`` is the duration that was subtracted from the local clock, if ``since_ms`` is not a
    date. It counts from the newest backup instead, unless that confirms the local clock.

    With ``thins``, of those that are over an hour older than the newest, only the first of each
    hour counts, and after a day only the first of each day.
    """
    assert keep >= 1, keep
    numbers = sorted(times_ms)
    if since_ms is None or not numbers:
        return set(numbers[-keep:])
    own_ms = [times_ms[number] for number in numbers]
    # No backup is older than its predecessor.
    ordered_ms = list(accumulate(own_ms if period_ms is None else _without_future(own_ms), max))
    newest_ms = own_ms[-1]
    if period_ms is not None:
        newest_ms = _before_leap(ordered_ms, period_ms)
        if since_ms + period_ms > newest_ms + CLOCK_TOLERANCE_MS:
            since_ms = newest_ms - period_ms
    firsts: dict[tuple[int, int], int] = {}
    for number, latest_ms in zip(numbers, ordered_ms, strict=True):
        if latest_ms >= since_ms:
            age_ms = newest_ms - max(latest_ms, times_ms[number]) if thins else 0
            unit_ms = DAY_MS if age_ms > DAY_MS else HOUR_MS if age_ms > HOUR_MS else 0
            firsts.setdefault((unit_ms, times_ms[number] // unit_ms if unit_ms else number), number)
    return {*numbers[-keep:], *firsts.values()}


def _without_future(times_ms: list[int]) -> list[int]:
    """Replace each time that is after the newest backup's by the next, so that it does not last."""
    plausible_ms = list(times_ms)
    for index in reversed(range(len(times_ms))):
        if times_ms[index] > times_ms[-1]:
            plausible_ms[index] = plausible_ms[index + 1]
    return plausible_ms


def _before_leap(ordered_ms: list[int], period_ms: int) -> int:
    """Return the time of the newest backup that does not follow a doubtful gap."""
    for earlier_ms, later_ms in pairwise(ordered_ms):
        is_recent = ordered_ms[-1] - later_ms < LEAP_DOUBTED_MS
        if is_recent and later_ms - earlier_ms > max(period_ms, LEAP_MIN_MS):
            return earlier_ms
    return ordered_ms[-1]
