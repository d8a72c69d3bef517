"""Writes what recovery found at startup to the broker's log."""

from pathlib import Path

from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from ottla.model.log_condition import LogCondition
from ottla.storage.directory.opening_report import OpeningReport
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.salvage import total

LOG_OFFLINE = Event("broker.log_offline", Severity.ERROR)
LOG_TRUNCATED = Event("broker.log_truncated", Severity.WARNING)
RECORDS_LOST = Event("broker.records_lost", Severity.ERROR)
LOG_SUSPECT = Event("broker.log_suspect", Severity.WARNING)
LEFTOVERS_REMOVED = Event("broker.leftovers_removed")
DIRECTORY_COPIED = Event("broker.directory_copied", Severity.WARNING)
DIRECTORY_REMOVED = Event("broker.directory_removed")
CHECKPOINT_DAMAGED = Event("broker.checkpoint_damaged", Severity.WARNING)
JOURNAL_DAMAGED = Event("broker.journal_damaged", Severity.ERROR)
DIRECTORY_DAMAGED = Event("broker.directory_damaged", Severity.WARNING)
DIRECTORY_IGNORED = Event("broker.directory_ignored", Severity.WARNING)


def report_directory(directory: Path, report: OpeningReport) -> None:
    """Log what was removed from a data directory, and what in it is not ours."""
    if report.copied_from is not None:
        reason = "it may be out of date, so other brokers' replicas are preferred"
        emit(DIRECTORY_COPIED, path=directory, copied_from=report.copied_from, reason=reason)
    for name in report.removed:
        emit(DIRECTORY_REMOVED, path=directory / name)
    for name in report.ignored:
        reason = "it is named like a partition but contains something else; it is left untouched"
        emit(DIRECTORY_IGNORED, path=directory / name, reason=reason)
    for error in report.damaged_checkpoints:
        emit(CHECKPOINT_DAMAGED, path=error.path, reason=str(error))
    if report.journal_damage is not None:
        reason = (
            f"{report.journal_damage}; any log on this broker may lack records, so other replicas "
            "are preferred as leaders"
        )
        emit(JOURNAL_DAMAGED, path=directory, reason=reason)
    for name in report.damaged:
        reason = "it is a damaged replica, kept until its replacement is in sync"
        emit(DIRECTORY_DAMAGED, path=directory / name, reason=reason)


def report_log(topic_partition: TopicPartition, result: PartitionLog | StorageError) -> None:
    """Log what opening a log took, or why it cannot be used; on the log thread."""
    if isinstance(result, StorageError):
        emit(LOG_OFFLINE, partition=topic_partition, reason=str(result))
        return
    report = result.recovery
    if report.removed:
        emit(LEFTOVERS_REMOVED, partition=topic_partition, files=", ".join(report.removed))
    if report.cut is not None:
        emit(
            LOG_TRUNCATED,
            partition=topic_partition,
            bytes_scanned=report.bytes_scanned,
            cut=report.cut,
        )
    if report.lost:
        emit(
            RECORDS_LOST,
            partition=topic_partition,
            records=total(report.lost),
            offsets=", ".join(map(str, report.lost)),
        )
    if report.condition is LogCondition.SUSPECT:
        reason = "records that were synced may be missing; other replicas are preferred as leaders"
        emit(
            LOG_SUSPECT, partition=topic_partition, end_offset=result.log_end_offset, reason=reason
        )
