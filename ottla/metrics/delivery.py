"""The metrics of share groups in the partitions that this broker leads."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric

from ottla.metrics.samples import DeliverySample

_LABELS: Final = ("group", "topic", "partition")

_COUNTERS: Final = (
    (
        "ottla_share_expired_locks_total",
        "Records of a share group whose lock expired before an acknowledgement.",
    ),
    (
        "ottla_share_deleted_records_total",
        "Records that were deleted from the log before a share group finished them.",
    ),
    ("ottla_share_dead_letters_total", "Dead letters that were written for a share group."),
    (
        "ottla_share_dead_letter_failures_total",
        "Failed attempts to write dead letters; the event share.dead_letter_failed says why.",
    ),
)


def delivery_metrics(sample: DeliverySample) -> Iterable[Metric]:
    """Return a sample as metrics."""
    yield GaugeMetricFamily(
        "ottla_share_sessions", "Open share sessions, of both protocols.", sample.sessions
    )
    yield GaugeMetricFamily(
        "ottla_share_partitions_left_out",
        "Partitions of share groups that are omitted from the metrics, because there are too many "
        "or their state is not available.",
        sample.left_out,
    )
    records = GaugeMetricFamily(
        "ottla_share_records",
        "Unfinished records of a share group, by state: waiting, locked, retrying (in back-off) or "
        "archiving (the dead letter is not yet written).",
        labels=(*_LABELS, "state"),
    )
    ages = GaugeMetricFamily(
        "ottla_share_oldest_age_seconds",
        "Age of a share group's oldest unfinished record, by its timestamp; 0 without one.",
        labels=_LABELS,
    )
    dead = GaugeMetricFamily(
        "ottla_share_dead_records",
        "Records that a share group rejected or that used up their attempts, since its last reset.",
        labels=_LABELS,
    )
    acknowledged = CounterMetricFamily(
        "ottla_share_acknowledged_records_total",
        "Records that the members of a share group acknowledged, by type.",
        labels=(*_LABELS, "type"),
    )
    counters = {
        name: CounterMetricFamily(name, help_text, labels=_LABELS) for name, help_text in _COUNTERS
    }
    for each in sample.partitions:
        labels = each.group, each.topic, str(each.partition)
        for state, count in each.records.items():
            records.add_metric((*labels, state), count)
        if each.oldest_age_seconds is not None:
            ages.add_metric(labels, each.oldest_age_seconds)
        dead.add_metric(labels, each.dead_records)
        for kind, count in each.acknowledged.items():
            acknowledged.add_metric((*labels, kind), count)
        for name, counter in counters.items():
            counter.add_metric(
                labels, getattr(each, name.removeprefix("ottla_share_").removesuffix("_total"))
            )
    yield from (records, ages, dead, acknowledged, *counters.values())
