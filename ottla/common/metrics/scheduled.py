"""The metrics of scheduled records."""

from collections.abc import Iterable

from ottla.common.metrics.metric import Metric, single
from ottla.common.metrics.samples import ScheduledSample


def scheduled_metrics(sample: ScheduledSample) -> Iterable[Metric]:
    """Return a sample as metrics."""
    yield single(
        "ottla_scheduled_pending_records",
        "Scheduled records that are not delivered yet; 0 except on the leader of their topic.",
        sample.pending,
    )
    yield single(
        "ottla_scheduled_overdue_seconds",
        "Time since the earliest undelivered scheduled record became due.",
        sample.overdue_seconds,
    )
    yield Metric(
        "ottla_scheduled_records_total",
        "Due scheduled records by outcome: delivered, failed (it is retried), or dropped (its "
        "topic was deleted).",
        ("outcome",),
        [
            (("delivered",), sample.delivered),
            (("failed",), sample.failed),
            (("dropped",), sample.dropped),
        ],
    )
