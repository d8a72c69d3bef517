"""Renders the metrics page for Prometheus.

This module is imported at the first scrape, because ``prometheus_client`` also imports an HTTP
server and client, which would cost nearly 3 MB in a broker that is never scraped.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import accumulate
from typing import Any

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from ottla.metrics.counters import Counter, Family, Histogram, Registry
from ottla.metrics.samples import BrokerSample
from ottla.metrics.states import state_gauges
from ottla.metrics.without_names import without_names


def page(counted: Registry, sample: BrokerSample | None, *, shows_names: bool) -> bytes:
    """Return what was counted, the state and the figures of the process, in the text format."""
    registry = CollectorRegistry()
    registry.register(_Page(counted, sample, shows_names=shows_names))
    return generate_latest(registry)


class _Page(Collector):
    def __init__(
        self, counted: Registry, sample: BrokerSample | None, *, shows_names: bool
    ) -> None:
        self._counted = counted
        self._sample = sample
        self._shows_names = shows_names

    def collect(self) -> Iterator[Metric]:
        for metric in self._with_names():
            if not self._shows_names:
                metric.samples = without_names(metric)
            yield metric

    def _with_names(self) -> Iterator[Metric]:
        yield from map(_metric, self._counted)
        if self._sample is not None:
            yield from state_gauges(self._sample)
        yield from ProcessCollector(registry=None).collect()


def _metric(family: Family[Any]) -> Metric:
    if isinstance(family, Histogram):
        return _histogram(family)
    kind = CounterMetricFamily if isinstance(family, Counter) else GaugeMetricFamily
    metric = kind(family.name, family.text, labels=family.label_names)
    for values, series in family.series().items():
        metric.add_metric(values, series.value)
    return metric


def _histogram(family: Histogram) -> Metric:
    metric = HistogramMetricFamily(family.name, family.text, labels=family.label_names)
    bounds = [*(repr(float(bound)) for bound in family.buckets), "+Inf"]
    for values, series in family.series().items():
        buckets = zip(bounds, accumulate(series.counts.copy()), strict=True)
        metric.add_metric(values, list(buckets), series.total)
    return metric
