"""Line charts, by default of the last hour: the points of each line and the labels of both axes."""

from bisect import bisect_left
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.common.metrics.history import HISTORY_MS, TRAFFIC_INTERVAL_MS

WIDTH: Final = 600
HEIGHT: Final = 100
"""Of the SVG's coordinates; the browser stretches them."""

INTERVALS: Final = 4
"""Between the labels of each axis."""

WINDOWS_MS: Final = (240_000, 1_200_000, HISTORY_MS)
"""A chart shows the shortest that holds its data, so that a new broker has more than a sliver."""

RATE_POINTS_MAX: Final = 120

Series = Sequence[tuple[int, int]]
"""Age in milliseconds and value, oldest first."""


class Chart(NamedTuple):
    """What a template draws."""

    lines: Mapping[str, str]
    """SVG points, by the name of the series."""
    y_labels: Sequence[str]
    """Evenly spaced, from the top."""
    x_labels: Sequence[str]
    """Evenly spaced, from the left."""


def chart(
    series: Mapping[str, Series], label: Callable[[int], str], *, window_ms: int = 0
) -> Chart:
    """Lay out series on common axes; ``label`` formats a value. By default the window fits them."""
    oldest_ms = window_ms or HISTORY_MS
    points = [point for each in series.values() for point in each if point[0] <= oldest_ms]
    window_ms = window_ms or _window_ms(max((age_ms for age_ms, _ in points), default=0))
    step = _round_step(max((value for _, value in points), default=0))

    def line(each: Series) -> str:
        shown = [point for point in each if point[0] <= window_ms]
        return " ".join(
            f"{WIDTH * (1 - age_ms / window_ms):.1f},{HEIGHT * (1 - value / step / INTERVALS):.1f}"
            for age_ms, value in shown * (2 if len(shown) == 1 else 1)  # one point is not drawn
        )

    unit, unit_ms = ("h", 3_600_000) if window_ms > HISTORY_MS else ("min", 60_000)
    ticks = range(INTERVALS, -1, -1)
    return Chart(
        {name: line(each) for name, each in series.items()},
        [label(step * tick) for tick in ticks],
        [
            f"-{window_ms * tick // INTERVALS // unit_ms} {unit}" if tick else "now"
            for tick in ticks
        ],
    )


def rates(counters: Sequence[Series]) -> Series:
    """Return the summed growth per second of counters, which are sampled at different moments."""
    oldest_ms = min(HISTORY_MS, max((each[0][0] for each in counters if each), default=0))
    step_ms = max(TRAFFIC_INTERVAL_MS, _window_ms(oldest_ms) // RATE_POINTS_MAX)
    ages = [*range(0, oldest_ms, step_ms), oldest_ms]
    totals = [sum(_value_at(each, age_ms) for each in counters if each) for age_ms in ages]
    found = [
        (ages[at], round((totals[at] - totals[at + 1]) * 1000 / (ages[at + 1] - ages[at])))
        for at in range(len(ages) - 1)
    ]
    return found[::-1]


def _value_at(counter: Series, age_ms: int) -> float:
    """Interpolate between the two nearest samples."""
    index = bisect_left(counter, -age_ms, key=lambda sample: -sample[0])
    if index in (0, len(counter)):
        return counter[min(index, len(counter) - 1)][1]
    (older_ms, older), (newer_ms, newer) = counter[index - 1], counter[index]
    return older + (newer - older) * (older_ms - age_ms) / (older_ms - newer_ms)


def _window_ms(oldest_ms: int) -> int:
    return next(each for each in WINDOWS_MS if oldest_ms <= each)


def _round_step(highest: int) -> int:
    """Return the smallest round distance between labels with which the axis reaches ``highest``."""
    power = 1
    while True:
        for step in (power, 2 * power, 3 * power, 5 * power):
            if step * INTERVALS >= highest:
                return step
        power *= 10
