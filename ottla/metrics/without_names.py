"""Metrics without topic and group names, for a port without authentication.

Series that differ only in such names become one, under the same metric, so that alerts and
dashboards work as before: they say that a group is behind, and not which one.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from prometheus_client.metrics_core import Metric
from prometheus_client.samples import Sample

_NAMING: Final = frozenset(("topic", "partition", "group"))
_OFFSETS: Final = ("_offset", "_watermark")
"""Those of different partitions have no sum."""


def without_names(metric: Metric) -> list[Sample]:
    """Return the samples of a metric: of ages the largest, of offsets none, else the sum."""
    if not metric.samples or _NAMING.isdisjoint(metric.samples[0].labels):
        return metric.samples
    if metric.name.endswith(_OFFSETS):
        return []
    merged: dict[tuple[str, tuple[tuple[str, str], ...]], list[float]] = defaultdict(list)
    for sample in metric.samples:
        labels = tuple(each for each in sample.labels.items() if each[0] not in _NAMING)
        merged[sample.name, labels].append(sample.value)
    return [
        Sample(name, dict(labels), max(values) if name.endswith("_seconds") else sum(values))
        for (name, labels), values in merged.items()
    ]
