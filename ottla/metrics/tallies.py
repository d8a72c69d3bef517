"""Counters and histograms for what happens with every batch: plain numbers, read at a scrape.

Those of ``prometheus_client`` take a lock and four calls for each increment, fifteen times for a
batch. These are changed on the event loop alone, so they need neither; any thread may collect them.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from itertools import accumulate
from typing import Generic, TypeVar

from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

Series = TypeVar("Series")


class Tally:
    """One series of a counter."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0

    def inc(self, amount: int = 1) -> None:
        """Count."""
        self.value += amount


class Distribution:
    """One series of a histogram."""

    __slots__ = ("_bounds", "counts", "total")

    def __init__(self, bounds: Sequence[float]) -> None:
        self._bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        """For each bound what is above the one before and not above it; last, all above."""
        self.total = 0.0

    def observe(self, value: float) -> None:
        """Count one value."""
        self.counts[bisect_left(self._bounds, value)] += 1
        self.total += value


class _Family(Collector, Generic[Series]):
    """The series of one metric, by the values of their labels."""

    def __init__(
        self, name: str, text: str, labels: Sequence[str], new: Callable[[], Series]
    ) -> None:
        self._name = name
        self._text = text
        self._labels = labels
        self._new = new
        self._series: dict[tuple[str, ...], Series] = {}

    def labels(self, *values: str) -> Series:
        """Return a series, to be kept; from now on it is on the page."""
        assert len(values) == len(self._labels), (self._name, values)
        if values not in self._series:
            self._series[values] = self._new()
        return self._series[values]

    def remove(self, *values: str) -> None:
        """Take a series off the page, if it is there."""
        self._series.pop(values, None)


class Tallies(_Family[Tally]):
    """A counter."""

    def __init__(
        self, name: str, text: str, labels: Sequence[str] = (), *, registry: CollectorRegistry
    ) -> None:
        super().__init__(name, text, labels, Tally)
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Called by the registry."""
        family = CounterMetricFamily(self._name, self._text, labels=self._labels)
        for values, tally in self._series.copy().items():
            family.add_metric(values, tally.value)
        yield family


class Distributions(_Family[Distribution]):
    """A histogram."""

    def __init__(
        self,
        name: str,
        text: str,
        labels: Sequence[str] = (),
        *,
        buckets: Sequence[float],
        registry: CollectorRegistry,
    ) -> None:
        super().__init__(name, text, labels, lambda: Distribution(buckets))
        self._bucket_names = [*(repr(float(bound)) for bound in buckets), "+Inf"]
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Called by the registry."""
        family = HistogramMetricFamily(self._name, self._text, labels=self._labels)
        for values, series in self._series.copy().items():
            buckets = zip(self._bucket_names, accumulate(series.counts.copy()), strict=True)
            family.add_metric(values, list(buckets), series.total)
        yield family
