"""Counters, gauges and histograms as plain numbers, which are read at a scrape.

Those of ``prometheus_client`` take a lock and four calls per increment, and a batch causes fifteen
increments. These are changed only on the event loop, so they need neither.
"""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import Any

type Registry = "list[Family[Any]]"
"""The metrics of one page, in its order."""


class CounterSeries:
    """One series of a counter."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value: float = 0

    def inc(self, amount: float = 1) -> None:
        """Add ``amount``."""
        self.value += amount


class GaugeSeries:
    """One series of a gauge."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value: float = 0

    def set(self, value: float) -> None:
        """Set the value."""
        self.value = value

    def inc(self) -> None:
        """Add one."""
        self.value += 1

    def dec(self) -> None:
        """Subtract one."""
        self.value -= 1


class HistogramSeries:
    """One series of a histogram."""

    __slots__ = ("_bounds", "counts", "total")

    def __init__(self, bounds: Sequence[float]) -> None:
        self._bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        """Per bucket, not cumulative; the last one counts values above all bounds."""
        self.total = 0.0

    def observe(self, value: float) -> None:
        """Count one value."""
        self.counts[bisect_left(self._bounds, value)] += 1
        self.total += value


class Family[Series]:
    """The series of one metric, by the values of their labels."""

    def __init__(
        self,
        name: str,
        text: str,
        labels: Sequence[str],
        new: Callable[[], Series],
        registry: Registry,
    ) -> None:
        self.name = name
        self.text = text
        self.label_names = labels
        self._new = new
        self._series: dict[tuple[str, ...], Series] = {}
        registry.append(self)

    def labels(self, *values: str) -> Series:
        """Return a series, to be kept; from now on it is on the page."""
        assert len(values) == len(self.label_names), (self.name, values)
        if values not in self._series:
            self._series[values] = self._new()
        return self._series[values]

    def remove(self, *values: str) -> None:
        """Take a series off the page, if it is there."""
        self._series.pop(values, None)

    def series(self) -> dict[tuple[str, ...], Series]:
        """Return a copy of the series, which can be read over several turns."""
        return self._series.copy()


class Counter(Family[CounterSeries]):
    """A counter."""

    def __init__(
        self, name: str, text: str, labels: Sequence[str] = (), *, registry: Registry
    ) -> None:
        super().__init__(name, text, labels, CounterSeries, registry)


class Gauge(Family[GaugeSeries]):
    """A gauge."""

    def __init__(
        self, name: str, text: str, labels: Sequence[str] = (), *, registry: Registry
    ) -> None:
        super().__init__(name, text, labels, GaugeSeries, registry)


class Histogram(Family[HistogramSeries]):
    """A histogram."""

    def __init__(
        self,
        name: str,
        text: str,
        labels: Sequence[str] = (),
        *,
        buckets: Sequence[float],
        registry: Registry,
    ) -> None:
        super().__init__(name, text, labels, lambda: HistogramSeries(buckets), registry)
        self.buckets = buckets
