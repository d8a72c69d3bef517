"""Metrics without topic and group names, for a port without authentication.

Series that differ only in such names become one, under the same metric, so that alerts and
dashboards work as before: they say that a group is behind, and not which one.
"""

from collections import defaultdict
from itertools import compress
from typing import Final

from ottla.common.metrics.metric import Metric
from ottla.common.runtime.scheduler import paced

_NAMING: Final = frozenset(("topic", "partition", "group"))
_OFFSETS: Final = ("_offset", "_watermark")
"""Those of different partitions have no sum."""


async def without_names(metric: Metric) -> Metric:
    """Merge the series of a metric: of ages the largest, of offsets none, else the sum."""
    if _NAMING.isdisjoint(metric.labels):
        return metric
    kept = [label not in _NAMING for label in metric.labels]
    merged: dict[tuple[str, ...], list[float]] = defaultdict(list)
    if not metric.name.endswith(_OFFSETS):
        async for labels, value in paced(metric.series):
            merged[tuple(compress(labels, kept))].append(value)
    is_age = metric.name.endswith("_seconds")
    series = [(labels, max(values) if is_age else sum(values)) for labels, values in merged.items()]
    return Metric(metric.name, metric.text, list(compress(metric.labels, kept)), series)
