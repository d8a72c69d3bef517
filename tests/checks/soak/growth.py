"""Decides whether a measurement has levelled off.

Most measurements are sawteeth: logs grow until a snapshot or compaction, and memory until a
collection. A fitted slope would depend on where the run happens to end, so peaks are compared. The
first third of a run is its warm-up. The peak of the last third may exceed that of the middle third
only by a tolerance. A peak is the 95th percentile, which ignores spikes.
"""

from collections.abc import Sequence
from statistics import quantiles
from typing import Final, NamedTuple

JUDGED_MINUTES_MIN: Final = 90
"""Brokers keep an hour of charts and of new topics, so the middle third must reach that hour."""

SAMPLES_MIN: Final = 20
"""In each third."""


class Peaks(NamedTuple):
    """Of the middle third and the last third of a run."""

    middle: float
    last: float

    def is_level(self, tolerance: float) -> bool:
        """A measurement that is always zero has measured nothing."""
        return 0 < self.last <= self.middle + tolerance


def peaks_of(points: Sequence[tuple[float, float]], minutes: float) -> Peaks | None:
    """``points`` are minutes and values. Return ``None`` if there are too few."""
    middle = [value for minute, value in points if minutes / 3 <= minute < 2 * minutes / 3]
    last = [value for minute, value in points if minute >= 2 * minutes / 3]
    if min(len(middle), len(last)) < SAMPLES_MIN:
        return None
    return Peaks(*(quantiles(each, n=20, method="inclusive")[-1] for each in (middle, last)))
