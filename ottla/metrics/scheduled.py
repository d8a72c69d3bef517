"""The metrics of scheduled records."""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric

from ottla.metrics.samples import ScheduledSample


def scheduled_metrics(sample: ScheduledSample) -> Iterable[Metric]:
    """Return a sample as metrics."""
    yield GaugeMetricFamily(
        "ottla_scheduled_pending_records",
        "Scheduled records that are not delivered yet; 0 except on the leader of their topic.",
        sample.pending,
    )
    yield GaugeMetricFamily(
        "ottla_scheduled_overdue_seconds",
        "Time since the earliest undelivered scheduled record became due.",
        sample.overdue_seconds,
    )
    records = CounterMetricFamily(
        "ottla_scheduled_records_total",
        "Due scheduled records by outcome: delivered, failed (it is retried), or dropped (its "
        "topic was deleted).",
        labels=("outcome",),
    )
    records.add_metric(("delivered",), sample.delivered)
    records.add_metric(("failed",), sample.failed)
    records.add_metric(("dropped",), sample.dropped)
    yield records
