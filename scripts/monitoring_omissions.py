"""The signals of what the metrics omit; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import WARNING, Alert, Signal

OMISSION_SIGNALS: Final = (
    Signal(
        "Omitted from the metrics, and not known to be healthy",
        "ottla_unchecked_objects{$job}",
        "{{instance}} {{kind}}",
        alert=Alert(
            "OttlaMetricsIncomplete",
            "> 0",
            "15m",
            WARNING,
            "a broker [omits metrics](monitoring.md#limits-of-metrics) that other alerts need",
            "`ottla doctor` checks all groups and queues; delete unused ones, or add brokers",
        ),
    ),
    Signal(
        "Omitted from the metrics, including the healthy",
        "ottla_groups_left_out{$job} + ottla_group_lags_left_out{$job}"
        " + ottla_share_partitions_left_out{$job}",
    ),
)


def rate_of_queues(counter: str) -> str:
    """Return the query for the rate of a counter of share groups, per group.

    A broker with too many series adds one when its counter leaves zero, which ``rate`` would miss.
    Its first value counts as the increase of five minutes.
    """
    series = f"{counter}{{$job}}"
    was_omitting = "ottla_share_partitions_left_out{$job} offset $window > 0"
    added = f"({series} unless {series} offset $window) and on (job, instance) {was_omitting}"
    return f"sum by (job, group) (({added}) / 300 or rate({series}[$window]))"
