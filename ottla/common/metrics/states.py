"""The sampled state of a broker as gauges."""

from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

from ottla.common.metrics.degradation import degradation_metrics
from ottla.common.metrics.delivery import delivery_metrics
from ottla.common.metrics.metric import Metric, single
from ottla.common.metrics.samples import (
    BrokerSample,
    ClusterSample,
    DirectorySample,
    GroupsSample,
    PartitionSample,
    TransactionsSample,
)
from ottla.common.metrics.scheduled import scheduled_metrics
from ottla.model.confirmation import Confirmation


def state_gauges(sample: BrokerSample) -> Iterable[Metric]:
    """Return a sample as metrics."""
    yield single(
        "ottla_metadata_offset",
        "Metadata log offset that this broker has applied.",
        sample.metadata_offset,
    )
    yield single(
        "ottla_offline_partitions",
        "Replicas on this broker whose log cannot be used; the broker's log gives the reason.",
        sample.offline_partitions,
    )
    yield single(
        "ottla_kept_truncations",
        "Directories of truncated records that may have been acknowledged; the log event "
        "replica.records_kept names each one.",
        sample.kept_truncations,
    )
    yield single(
        "ottla_compaction_failed_logs",
        "Logs whose last compaction failed or is waiting for free space; the events "
        "compaction.failed and compaction.waiting_for_space say why.",
        sample.failed_compactions,
    )
    yield single(
        "ottla_coordinator_memory_ratio",
        "Memory of groups, offsets and transactional ids, of the size at which the broker rejects "
        "new groups and ids.",
        sample.coordinator_memory_share,
    )
    yield from _cluster_gauges(sample.cluster)
    yield from _confirmation_gauges(sample.confirmation)
    yield from degradation_metrics(sample.degradation)
    yield from _partition_totals(sample.partitions)
    yield from _partition_gauges(sample.partitions)
    yield from _status_gauges(sample.partitions, "archive", _ARCHIVE_GAUGES)
    yield from _status_gauges(sample.partitions, "size_limit", _SIZE_LIMIT_GAUGES)
    yield from _status_gauges(sample.partitions, "mirror", _MIRROR_GAUGES)
    yield from _key_index_gauges(sample.partitions)
    yield from _directory_gauges(sample.directories)
    yield from _group_gauges(sample.groups)
    yield from _lag_gauges(sample.groups)
    yield from delivery_metrics(sample.delivery)
    yield from _transaction_gauges(sample.transactions)
    yield from scheduled_metrics(sample.scheduled)


def unchecked_gauge(sample: BrokerSample | None) -> Metric:
    """Return what alerts cannot see. Without a sample, that is the whole state of the broker."""
    counts = {"broker": int(sample is None)}
    if sample is not None:
        counts |= {"group": sample.groups.unchecked, "share_partition": sample.delivery.unchecked}
    return Metric(
        "ottla_unchecked_objects",
        "Groups and partitions of share groups that are omitted from the metrics, and are not "
        "known to be healthy. The kind broker is 1 if the broker could not sample its state.",
        ("kind",),
        [((kind,), count) for kind, count in counts.items()],
    )


def _cluster_gauges(cluster: ClusterSample) -> Iterable[Metric]:
    yield single(
        "ottla_broker_is_controller", "1 if this broker is the controller.", cluster.is_controller
    )
    yield Metric(
        "ottla_cluster_brokers",
        "Registered brokers, according to this broker's metadata.",
        ("state",),
        [(("serving",), cluster.serving_brokers), (("fenced",), cluster.fenced_brokers)],
    )
    yield single(
        "ottla_cluster_leaderless_partitions",
        "Offline partitions in the whole cluster, according to this broker's metadata.",
        cluster.leaderless_partitions,
    )


def _confirmation_gauges(confirmation: Confirmation) -> Iterable[Metric]:
    yield single(
        "ottla_clock_offset_seconds",
        "How far this machine's clock is ahead of the time that most brokers' machines have.",
        confirmation.clock_ahead_ms / 1000,
    )
    yield single(
        "ottla_deletions_are_postponed",
        "1 while this broker keeps data because its peers have not confirmed its time or its "
        "settings, or because the time jumped ahead.",
        not confirmation.is_confirmed
        or confirmation.postponed_ms > 0
        or bool(confirmation.replaced_settings),
    )


def _partition_totals(partitions: Sequence[PartitionSample]) -> Iterable[Metric]:
    for name, help_text, count in (
        ("hosted", "Partition replicas on this broker.", len(partitions)),
        ("led", "Partitions that this broker leads.", sum(p.is_leader for p in partitions)),
        (
            "under_replicated",
            "Under-replicated partitions that this broker leads: not all replicas are in sync.",
            sum(p.is_under_replicated for p in partitions),
        ),
        (
            "under_min_insync",
            "Partitions led by this broker that are below min.insync.replicas and reject acks=all.",
            sum(p.is_under_min_insync for p in partitions),
        ),
    ):
        yield single(f"ottla_partitions_{name}", help_text, count)


_PARTITION_GAUGES: Final = (
    ("log_start_offset", "Log start offset: the first offset that can be read."),
    ("log_end_offset", "Log end offset: the offset that the next record will get."),
    ("durable_end_offset", "Offset up to which this replica is synced to disk (exclusive)."),
    ("high_watermark", "High watermark: the offset up to which records are committed (exclusive)."),
    ("size_bytes", "Total size of the partition's segments, in bytes."),
    ("segments", "Number of segments in the partition's log."),
)


def _partition_gauges(partitions: Sequence[PartitionSample]) -> Iterable[Metric]:
    for name, help_text in _PARTITION_GAUGES:
        labels = ((each.topic, str(each.partition)) for each in partitions)
        series = zip(labels, map(attrgetter(name), partitions), strict=True)
        yield Metric(f"ottla_partition_{name}", help_text, ("topic", "partition"), series)


_ARCHIVE_GAUGES: Final = {
    "ottla_partition_archived_bytes": ("archived_bytes", "Size of the partition's archive."),
    "ottla_partition_upload_waiting_bytes": (
        "waiting_bytes",
        "Size of the closed segments that wait to be archived.",
    ),
    "ottla_partition_upload_is_behind": (
        "is_behind",
        "1 if uploads to the archive fail, or a segment has waited for ten minutes.",
    ),
}


_SIZE_LIMIT_GAUGES: Final = {
    "ottla_partition_size_limit_bytes": (
        "share_bytes",
        "The partition's share of max.topic.bytes, at which its leader rejects producers.",
    ),
    "ottla_partition_size_limit_used_bytes": (
        "used_bytes",
        "Bytes of the partition that count towards max.topic.bytes.",
    ),
}

_MIRROR_GAUGES: Final = {
    "ottla_mirror_lag_offsets": ("lag_offsets", "Offsets of the source that a copy lacks."),
    "ottla_mirror_behind_seconds": (
        "behind_s",
        "Time since the mirror reported the oldest offset that a copy lacks.",
    ),
    "ottla_mirror_report_age_seconds": (
        "report_age_s",
        "Time since the leader of a copy's partition last heard from a mirror.",
    ),
    "ottla_mirror_has_problem": ("has_problem", "1 if the mirror does not copy the partition."),
}


def _status_gauges(
    partitions: Sequence[PartitionSample], status: str, gauges: dict[str, tuple[str, str]]
) -> Iterable[Metric]:
    """Yield the gauges of the partitions that have the field ``status``."""
    found = [each for each in partitions if getattr(each, status)]
    for name, (attribute, help_text) in gauges.items():
        labels = ((each.topic, str(each.partition)) for each in found)
        series = zip(labels, map(attrgetter(f"{status}.{attribute}"), found), strict=True)
        yield Metric(name, help_text, ("topic", "partition"), series)


def _key_index_gauges(partitions: Sequence[PartitionSample]) -> Iterable[Metric]:
    indexes = [(each.key_index, each.high_watermark) for each in partitions if each.key_index]
    yield single(
        "ottla_key_index_size_bytes",
        "Total size of the files of this broker's key indexes.",
        sum(index.size_bytes for index, _ in indexes),
    )
    yield single(
        "ottla_key_index_lag_offsets",
        "Committed offsets that this broker has not indexed yet, including open transactions.",
        sum(max(0, high_watermark - index.end_offset) for index, high_watermark in indexes),
    )
    yield single(
        "ottla_key_index_failed_partitions",
        "Replicas whose key index cannot be built or written; the event key_index.failed says why.",
        sum(bool(index.failure) for index, _ in indexes),
    )


_DIRECTORY_GAUGES: Final = (
    ("total_bytes", "Size of the disk that holds the data directory."),
    ("usable_bytes", "Free bytes on the data directory's disk that this broker may use."),
    ("is_full", "1 if the disk is full and the broker rejects records until space is freed."),
    ("is_stalled", "1 while a disk operation has taken longer than log.disk.timeout.ms."),
    ("has_failed", "1 if the data directory failed; the broker rejects writes until it restarts."),
    ("damaged_files", "Files with read errors or wrong checksums since the broker started."),
)


def _directory_gauges(directories: Sequence[DirectorySample]) -> Iterable[Metric]:
    for name, help_text in _DIRECTORY_GAUGES:
        series = [((each.path,), getattr(each, name)) for each in directories]
        yield Metric(f"ottla_directory_{name}", help_text, ("path",), series)


def _group_gauges(sample: GroupsSample) -> Iterable[Metric]:
    yield Metric(
        "ottla_groups",
        "Groups that this broker coordinates, by group state.",
        ("state",),
        [((state,), count) for state, count in sample.states.items()],
    )
    yield Metric(
        "ottla_group_state",
        "1 for the current state of a group.",
        ("group", "state"),
        (((each.group, each.state), 1) for each in sample.groups),
    )
    yield Metric(
        "ottla_group_members",
        "Number of members of a group.",
        ("group",),
        (((each.group,), each.members) for each in sample.groups),
    )
    yield single(
        "ottla_groups_left_out",
        "Groups omitted from per-group metrics, because there are too many or their ids are too "
        "long.",
        sum(sample.states.values()) - len(sample.groups),
    )


def _lag_gauges(sample: GroupsSample) -> Iterable[Metric]:
    yield Metric(
        "ottla_group_lag_records",
        "Records that are there and that a group coordinated here has not committed.",
        ("group", "topic", "partition"),
        (((lag.group, lag.topic, str(lag.partition)), lag.records) for lag in sample.lags),
    )
    yield Metric(
        "ottla_group_lag_seconds",
        "Age of the first record that a group has not committed, by its timestamp; 0 without one.",
        ("group", "topic", "partition"),
        (
            ((lag.group, lag.topic, str(lag.partition)), lag.seconds)
            for lag in sample.lags
            if lag.seconds is not None
        ),
    )
    yield Metric(
        "ottla_group_missed_records",
        "Records that were deleted before a group read them; an upper bound. Counted until a day "
        "after the group has moved on, or until a reset. Absent if there are none.",
        ("group", "topic", "partition"),
        (
            ((lag.group, lag.topic, str(lag.partition)), lag.missed_records)
            for lag in sample.lags
            if lag.missed_records
        ),
    )
    yield single(
        "ottla_group_lags_left_out",
        "Lag series omitted, entirely or from the lag in seconds, because there are too many or "
        "measuring timed out.",
        sample.lags_left_out,
    )


def _transaction_gauges(sample: TransactionsSample) -> Iterable[Metric]:
    yield single(
        "ottla_transactions_open", "Open transactions that this broker coordinates.", sample.open
    )
    yield single(
        "ottla_transactions_overdue",
        "Open transactions that are older than their timeout.",
        sample.overdue,
    )
    yield single(
        "ottla_transactions_oldest_age_seconds",
        "Age of the oldest open transaction; it blocks read_committed consumers.",
        sample.oldest_seconds,
    )
