"""The metrics of share groups in the partitions that this broker leads."""

from collections.abc import Iterable
from typing import Final

from ottla.common.metrics.metric import Metric, Series, single
from ottla.common.metrics.samples import DeliverySample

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
    yield single("ottla_share_sessions", "Open share sessions, of both protocols.", sample.sessions)
    yield single(
        "ottla_share_partitions_left_out",
        "Partitions of share groups that are omitted from the metrics, because there are too many "
        "or their state is not available.",
        sample.left_out,
    )
    yield Metric(
        "ottla_share_records",
        "Unfinished records of a share group, by state: waiting, locked, retrying (in back-off) or "
        "archiving (the dead letter is not yet written).",
        (*_LABELS, "state"),
        _counts(sample, "records"),
    )
    yield Metric(
        "ottla_share_oldest_age_seconds",
        "Age of a share group's oldest unfinished record, by its timestamp; 0 without one.",
        _LABELS,
        _values(sample, "oldest_age_seconds"),
    )
    yield Metric(
        "ottla_share_dead_records",
        "Records that a share group rejected or that used up their attempts, since its last reset.",
        _LABELS,
        _values(sample, "dead_records"),
    )
    yield Metric(
        "ottla_share_acknowledged_records_total",
        "Records that the members of a share group acknowledged, by type.",
        (*_LABELS, "type"),
        _counts(sample, "acknowledged"),
    )
    for name, help_text in _COUNTERS:
        attribute = name.removeprefix("ottla_share_").removesuffix("_total")
        yield Metric(name, help_text, _LABELS, _values(sample, attribute))


def _values(sample: DeliverySample, attribute: str) -> Series:
    for each in sample.partitions:
        if (value := getattr(each, attribute)) is not None:
            yield (each.group, each.topic, str(each.partition)), value


def _counts(sample: DeliverySample, attribute: str) -> Series:
    for each in sample.partitions:
        for kind, count in getattr(each, attribute).items():
            yield (each.group, each.topic, str(each.partition), kind), count
