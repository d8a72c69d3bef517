"""Writes the metrics page in Prometheus' text format, as bulk work on the event loop.

``prometheus_client`` writes a page in one step, and several times slower. A test compares the two.

This module is imported at the first scrape, because that library also imports an HTTP server and
client, which would cost nearly 3 MB in a broker that is never scraped.
"""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from io import BytesIO
from itertools import accumulate
from typing import Any

from prometheus_client import CollectorRegistry, ProcessCollector, generate_latest
from prometheus_client.utils import floatToGoString

from ottla.common.metrics.counters import Family, Histogram, Registry
from ottla.common.metrics.metric import Metric
from ottla.common.metrics.samples import BrokerSample
from ottla.common.metrics.states import state_gauges, unchecked_gauge
from ottla.common.metrics.without_names import without_names
from ottla.common.runtime.scheduler import paced

_number: Callable[[float], str] = floatToGoString


async def page(counted: Registry, sample: BrokerSample | None, *, shows_names: bool) -> bytes:
    """Return what was counted, the state and the figures of the process."""
    written = BytesIO()
    async for metric in paced(_metrics(counted, sample)):
        if isinstance(metric, Histogram):
            lines = _histogram_lines(metric)
        else:
            lines = _lines(metric if shows_names else await without_names(metric))
        async for line in paced(lines):
            written.write(line.encode())
    written.write(await asyncio.to_thread(_of_process))  # The kernel lists all open files.
    return written.getvalue()


def _of_process() -> bytes:
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    return generate_latest(registry)


def _metrics(counted: Registry, sample: BrokerSample | None) -> Iterator[Metric | Histogram]:
    for family in counted:
        yield family if isinstance(family, Histogram) else _metric(family)
    if sample is not None:
        yield from state_gauges(sample)
    yield unchecked_gauge(sample)


def _metric(family: Family[Any]) -> Metric:
    series = ((labels, each.value) for labels, each in family.series().items())
    return Metric(family.name, family.text, family.label_names, series)


def _lines(metric: Metric) -> Iterator[str]:
    kind = "counter" if metric.name.endswith("_total") else "gauge"
    yield _heading(metric.name, metric.text, kind)
    line = _line_writer(metric.name, metric.labels)
    for labels, value in metric.series:
        yield line(labels, value)


def _histogram_lines(family: Histogram) -> Iterator[str]:
    yield _heading(family.name, family.text, "histogram")
    bounds = [*(repr(float(bound)) for bound in family.buckets), "+Inf"]
    bucket_line = _line_writer(f"{family.name}_bucket", (*family.label_names, "le"))
    count_line = _line_writer(f"{family.name}_count", family.label_names)
    sum_line = _line_writer(f"{family.name}_sum", family.label_names)
    for labels, series in family.series().items():
        counts, total = list(accumulate(series.counts)), series.total  # of one moment
        for bound, count in zip(bounds, counts, strict=True):
            yield bucket_line((*labels, bound), count)
        yield count_line(labels, counts[-1])
        yield sum_line(labels, total)


def _heading(name: str, text: str, kind: str) -> str:
    return f"# HELP {name} {text}\n# TYPE {name} {kind}\n"


def _line_writer(name: str, labels: Sequence[str]) -> Callable[[Sequence[str], float], str]:
    """Return a function of a series' label values and its value. Lines have their labels sorted."""
    pairs = ",".join(f'{label}="{{{labels.index(label)}}}"' for label in sorted(labels))
    template = name + ("{{" + pairs + "}}" if labels else "")
    return lambda values, value: f"{template.format(*map(_escaped, values))} {_number(value)}\n"


def _escaped(value: str) -> str:
    return value.replace("\\", r"\\").replace("\n", r"\n").replace('"', r"\"")
